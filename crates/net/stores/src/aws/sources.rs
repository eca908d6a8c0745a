//! The places that have AWS settings: the variables, and the chosen profile in the two files.

use std::ffi::OsString;
use std::io::{self, ErrorKind};

use super::ini::{self, Section};

/// The variables and files of a machine. Tests replace them.
pub(super) struct Machine<'a> {
    pub(super) variable: &'a dyn Fn(&str) -> Option<OsString>,
    pub(super) file: &'a dyn Fn(&str) -> io::Result<String>,
}

pub(super) struct Sources<'a> {
    pub(super) machine: Machine<'a>,
    /// The profile in the file `credentials`.
    pub(super) credentials: Section,
    /// The profile in the file `config`.
    pub(super) config: Section,
    /// The section of the file `config` that the profile's `services` names.
    services: Option<Section>,
}

impl Machine<'_> {
    /// Returns the first of these variables that is set and not empty.
    ///
    /// # Errors
    /// Its value could not be part of a request. The error leaves the value out, as it may be secret.
    pub(super) fn first_variable(&self, names: &[&str]) -> Result<Option<String>, String> {
        for name in names {
            let Some(value) = (self.variable)(name).filter(|it| !it.is_empty()) else { continue };
            let value = value.into_string().map_err(|_| format!("{name} is not valid UTF-8"))?;

            if value.contains(['\n', '\r']) {
                return Err(format!(
                    "{name} contains a line end; remove it. To encode a Kubernetes secret, use \
                     `printf %s VALUE | base64`, because `echo` adds one"
                ));
            }
            if value.contains(char::is_control) {
                return Err(format!("{name} contains a control character; remove it"));
            }
            return Ok(Some(value));
        }
        Ok(None)
    }

    /// Reads the file that `variable` names, or else the `usual` one. A missing file is empty.
    fn aws_file(&self, variable: &str, usual: &str) -> Result<String, String> {
        let mut path = self.first_variable(&[variable])?.unwrap_or_else(|| usual.to_owned());
        if let Some(rest) = ["~/", "$HOME/", "${HOME}/"].iter().find_map(|it| path.strip_prefix(it))
        {
            let Ok(Some(home)) = self.first_variable(&["HOME"]) else { return Ok(String::new()) };
            path = format!("{home}/{rest}");
        }

        (self.file)(&path).or_else(|error| match error.kind() {
            // A service may not be allowed to read its home directory.
            ErrorKind::NotFound | ErrorKind::PermissionDenied => Ok(String::new()),
            _ => Err(format!("read {path}: {error}")),
        })
    }
}

impl<'a> Sources<'a> {
    pub(super) fn read(machine: Machine<'a>) -> Result<Self, String> {
        let config_file = machine.aws_file("AWS_CONFIG_FILE", "~/.aws/config")?;
        let credentials_file =
            machine.aws_file("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")?;

        let mut chosen = None;
        for variable in ["AWS_DEFAULT_PROFILE", "AWS_PROFILE"] {
            if chosen.is_none() {
                chosen = machine.first_variable(&[variable])?.map(|name| (variable, name));
            }
        }
        let name = chosen.as_ref().map_or("default", |(_, name)| name);
        let (config, credentials) = profile(&config_file, &credentials_file, name);
        if let (Some((variable, _)), None, None) = (&chosen, &config, &credentials) {
            return Err(format!(
                "{variable} is {name:?}, but no readable AWS config or credentials file has that \
                 profile"
            ));
        }

        let mut sources = Self {
            machine,
            credentials: credentials.unwrap_or_default(),
            config: config.unwrap_or_default(),
            services: None,
        };
        if let Some(name) = sources.in_profile("services") {
            sources.services =
                ini::section(&config_file, |it| ini::is_named(it, "services", &name));
        }

        let mut all = sources
            .credentials
            .iter()
            .chain(&sources.config)
            .chain(sources.services.iter().flatten());
        match all.find(|(_, value)| value.contains(|it: char| it.is_control() && it != '\t')) {
            Some((name, _)) => {
                Err(format!("{name} in the AWS profile contains a control character"))
            }
            None => Ok(sources),
        }
    }

    /// Returns a setting of the profile. The file `credentials` takes precedence.
    pub(super) fn in_profile(&self, name: &str) -> Option<String> {
        self.credentials.get(name).or_else(|| self.config.get(name)).cloned()
    }

    /// Returns the endpoint that the profile's `services` has for a service.
    pub(super) fn service_endpoint(&self, service: &str) -> Result<Option<String>, String> {
        let Some(name) = self.in_profile("services") else { return Ok(None) };
        match &self.services {
            Some(services) => Ok(services.get(&format!("{service}.endpoint_url")).cloned()),
            None => Err(format!("the AWS config file lacks the section [services {name}]")),
        }
    }

    /// Returns the first of the variables, or else the setting of the profile.
    pub(super) fn setting(&self, variables: &[&str], name: &str) -> Result<Option<String>, String> {
        Ok(self.machine.first_variable(variables)?.or_else(|| self.in_profile(name)))
    }
}

/// Returns a profile's sections in the files `config` and `credentials`.
///
/// The first file needs `[profile NAME]` and the second `[NAME]`. Users often swap them, so the
/// other form counts too where it overrides nothing that botocore would use.
fn profile(config: &str, credentials: &str, name: &str) -> (Option<Section>, Option<Section>) {
    let is_bare = |heading: &str| heading == name;
    let is_named = |heading: &str| ini::is_named(heading, "profile", name);

    let config = ini::section(config, |it| is_named(it) || (name == "default" && is_bare(it)))
        .or_else(|| ini::section(config, is_bare));
    let has_keys = config.as_ref().is_some_and(|it| it.contains_key("aws_access_key_id"));
    let credentials = match ini::section(credentials, is_bare) {
        None if !has_keys => ini::section(credentials, is_named),
        found => found,
    };
    (config, credentials)
}

pub(super) fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}
