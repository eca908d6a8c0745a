//! The variables and the command line that `etcd.service` makes of its files.

use std::collections::{BTreeMap, BTreeSet};

use super::service::Service;
use super::systemd::{self, Assignment};
use crate::file::{self, LineError};
use crate::flags::{self, FLAG, Flag};
use crate::{args, environment};

/// The unit passes the words of this variable to the server.
pub(super) const ARGUMENTS: &str = "DAEMON_ARGS";
/// The variables other than settings that the server or its libraries read, in upper case.
const READ_ELSEWHERE: [&str; 10] = [
    "GOMAXPROCS",
    "GOMEMLIMIT",
    "HOME",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
    "SSL_CERT_DIR",
    "SSL_CERT_FILE",
    "TERM",
    "TZ",
];

/// The variables of the unit and of all files; a later one overrides an earlier one.
pub(super) struct Unit {
    pub(super) service: Service,
    variables: BTreeMap<String, String>,
}

impl Unit {
    pub(super) fn new(service: Service) -> Self {
        Self { variables: service.variables.clone(), service }
    }

    /// Whether the unit itself sets a variable to this value.
    pub(super) fn inherits(&self, name: &str, value: &str) -> bool {
        self.service.variables.get(name).is_some_and(|own| own == value)
    }

    /// Explains that a variable and its flag have different values.
    pub(super) fn conflict(&self, variable: &str) -> String {
        let remedy = if self.service.variables.contains_key(variable) {
            "etcd.service sets that variable, so use it in place of the flag"
        } else {
            "remove one of them"
        };
        format!("{variable} contradicts a flag in {ARGUMENTS}; {remedy}")
    }

    /// Adds the variables of a file, and returns those that the server would not use as written.
    pub(super) fn add_file(&mut self, bytes: &[u8]) -> Result<Vec<LineError>, LineError> {
        let mut problems = Vec::new();
        let mut lines = BTreeMap::new();
        for Assignment { line, name, value } in systemd::assignments(bytes)? {
            if let Some(earlier) = lines.insert(name.clone(), line) {
                problems
                    .push((line, format!("{name} overrides line {earlier}; remove one of them")));
            }
            match check_variable(&name, &value) {
                Ok(()) => drop(self.variables.insert(name, value)),
                Err(why) => problems.push((line, why)),
            }
        }
        Ok(problems)
    }

    pub(super) fn arguments(&self) -> Vec<String> {
        self.variables.get(ARGUMENTS).map(|text| words(text)).unwrap_or_default()
    }

    pub(super) fn variables(&self) -> Vec<(String, String)> {
        self.variables.clone().into_iter().collect()
    }

    /// Returns the settings of the variables and then of the arguments, without empty ones.
    pub(super) fn settings(&self) -> Vec<(&'static Flag, String)> {
        let variables = self.variables.iter();
        let variables = variables.filter_map(|(name, value)| Some((flag_of(name)?, value.clone())));
        let arguments = args::parse(&self.arguments()).map(|line| line.flags).unwrap_or_default();
        variables.chain(arguments).filter(|(_, value)| !value.is_empty()).collect()
    }
}

fn flag_of(name: &str) -> Option<&'static Flag> {
    flags::all().find(|flag| flag.env_name() == name && !environment::NOT_SETTINGS.contains(&name))
}

fn words(text: &str) -> Vec<String> {
    text.split_ascii_whitespace().map(str::to_owned).collect()
}

fn check_variable(name: &str, value: &str) -> Result<(), String> {
    let upper = name.to_ascii_uppercase();
    // Files are often shared with `etcdctl`, whose variables nobody takes for the server's.
    let is_for_others = ["AWS_", "ETCDCTL_"].iter().any(|prefix| name.starts_with(prefix))
        || READ_ELSEWHERE.contains(&upper.as_str())
        || environment::NOT_SETTINGS.contains(&name);
    match flag_of(name) {
        // An empty variable changes nothing, and sample files list those of other releases so.
        _ if value.is_empty() || is_for_others => Ok(()),
        Some(flag) => file::check(flag, name, value),
        None if name == ARGUMENTS => check_arguments(value).map_err(|why| format!("{name}: {why}")),
        None => {
            let meant = format!("ETCD_{}", upper.trim_start_matches("ETCD_"));
            let remedy = match flag_of(&meant) {
                Some(_) => format!("write {meant}"),
                None => "correct or remove it".to_owned(),
            };
            Err(format!("the server does not read the variable {name}; {remedy}"))
        }
    }
}

fn check_arguments(text: &str) -> Result<(), String> {
    if text.contains(['"', '\'', '\\']) {
        let why = "systemd and shells split a value with quotes or backslashes differently; \
                   remove them, or set that flag with its ETCD_ variable";
        return Err(why.to_owned());
    }
    let line = args::parse(&words(text)).map_err(|stop| match stop {
        args::Stop::Help => "the server would only print its help; remove --help".to_owned(),
        args::Stop::LineError(why, _) => why,
    })?;
    if let Some(operand) = line.operands.first() {
        return Err(format!("'{operand}' is not a valid flag"));
    }

    // Only feature gates accumulate.
    let mut seen = BTreeSet::new();
    for (flag, _) in line.flags.iter().filter(|(flag, _)| flag.name != FLAG.feature_gates.name) {
        if !seen.insert(flag.name) {
            return Err(format!("--{} is repeated, and the last one wins; remove one", flag.name));
        }
    }
    Ok(())
}
