//! The settings of a run: from flags, then variables, then confd.toml.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::{Flags, Stop, io_text};
use etch_client::{Config, User};
use registry::Zone;

use crate::child::Exec;
use crate::fields::{self, Fields, TOML_MAX_BYTES};
use crate::flags::{FLAGS, OTHER_BACKENDS};
use crate::log::{Level, Log};
use crate::resource::{Defaults, Resource};
use crate::schedule::Wait;
use crate::signals::{self, OwnSignals};
use crate::store::Backend;

/// Fields of confd's releases and forks that change no file: for logging, and for Vault.
const WITHOUT_EFFECT: [&str; 5] = ["debug", "verbose", "quiet", "log-format", "role"];

/// The program whose command line has the flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// `etcdctl template`.
    Etcdctl,
    /// A link named `confd`.
    Confd,
    /// That link, invoked like the fork abtreece/confd: `confd etcd`.
    Fork,
}

/// When files are rendered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Once,
    Every(Duration),
    Watch,
}

/// What happens to a rendered text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Write,
    PrintDifference,
    PrintText,
}

/// What is to be rendered, when, and from which cluster.
pub struct Settings {
    pub(crate) caller: Caller,
    pub(crate) log: Log,
    pub(crate) mode: Mode,
    pub(crate) output: Output,
    pub(crate) keeps_stage_file: bool,
    pub(crate) is_error_fatal: bool,
    /// `None` if there are only templates of `-template`.
    pub(crate) confdir: Option<PathBuf>,
    /// The templates of `-template`.
    pub(crate) resources: Vec<Resource>,
    pub(crate) defaults: Defaults,
    pub(crate) exec: Option<Exec>,
    pub(crate) signals: OwnSignals,
    pub(crate) backend: Backend,
    /// Zero for no limit.
    pub(crate) request_timeout: Duration,
    /// Zero if expired keys are never kept.
    pub(crate) outage_grace: Duration,
    pub(crate) zone: Zone,
    connection: Connection,
}

/// confd's connection settings, all optional.
struct Connection {
    nodes: Vec<String>,
    srv_record: Option<String>,
    /// Whether a flag has set one of these two.
    is_from_flags: bool,
    scheme: Option<String>,
    ca: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    is_insecure: bool,
    user: Option<User>,
}

impl Settings {
    /// Reads the flags of [`crate::FLAGS`], confd's variables, and the configuration file.
    ///
    /// # Errors
    /// A setting is wrong, or the file cannot be read. The exit code is 1.
    pub fn read(flags: &Flags, caller: Caller) -> Result<Self, Stop> {
        let log = Log::new(caller.program(), Level::Info);
        let path = PathBuf::from(flags.text("config-file").unwrap_or_default());
        let is_used = flags.is_given("config-file") || !flags.is_given("template");
        let bytes = match is_used.then(|| fields::read_text(&path, TOML_MAX_BYTES)) {
            Some(Ok(bytes)) => bytes,
            Some(Err(error)) => {
                // Only the default file is optional.
                let is_absent =
                    error.kind() == ErrorKind::NotFound && !flags.is_given("config-file");
                if !is_absent && !["", "/dev/null"].map(Path::new).contains(&path.as_path()) {
                    let (path, cause) = (path.display(), io_text(&error));
                    return Err(log.fatal(format!("Cannot read -config-file {path}: {cause}")));
                }
                Vec::new()
            }
            None => Vec::new(),
        };
        let invalid = |error: String| log.fatal(in_file(&path, &error));
        let text = fields::decode(&bytes).map_err(invalid)?;
        let file = Fields::parse(&text).map_err(invalid)?;
        let variable = &|name: &str| std::env::var(name).ok().filter(|it| !it.is_empty());
        Sources { flags, variable, file, path }.settings(caller).map_err(|error| log.fatal(error))
    }

    /// Sets the timeout for each request, in place of `-backend-timeout`. Zero means none.
    pub fn limit_requests(&mut self, limit: Duration) {
        self.request_timeout = limit;
    }

    /// Drops the endpoints of the configuration file, because the caller has been given its own.
    pub fn ignore_nodes_of_file(&mut self) {
        if !self.connection.is_from_flags {
            self.connection.nodes.clear();
            self.connection.srv_record = None;
        }
    }

    /// Reads the keys from one API, unless `-backend` names one.
    pub fn select_api(&mut self, is_v2: bool) {
        if self.backend == Backend::Either {
            self.backend = if is_v2 { Backend::V2 } else { Backend::V3 };
        }
    }

    /// Overrides a client's settings with those given to confd.
    pub(crate) async fn connect(&self, config: &mut Config) -> Result<(), String> {
        let it = &self.connection;
        if let Some(record) = &it.srv_record {
            self.log.info(format_args!("SRV record set to {record}"));
            let found = gonet::services(record).await;
            let found =
                found.map_err(|error| format!("Cannot get nodes from SRV records: {error}"))?;
            let scheme = it.scheme.as_ref().map(|it| format!("{it}://")).unwrap_or_default();
            config.endpoints = found.iter().map(|it| format!("{scheme}{}", it.address)).collect();
        } else if !it.nodes.is_empty() {
            config.endpoints.clone_from(&it.nodes);
        }
        config.tls.ca = it.ca.clone().or(config.tls.ca.take());
        config.tls.cert = it.cert.clone().or(config.tls.cert.take());
        config.tls.key = it.key.clone().or(config.tls.key.take());
        config.tls.skip_verify |= it.is_insecure;
        config.user = it.user.clone().or(config.user.take());
        Ok(())
    }
}

impl Caller {
    pub(crate) fn program(self) -> &'static str {
        if self == Self::Etcdctl { "etcdctl" } else { "confd" }
    }
}

fn in_file(path: &Path, error: &str) -> String {
    format!("{}: {error}", path.display())
}

/// The sources of settings.
struct Sources<'a> {
    flags: &'a Flags,
    variable: &'a dyn Fn(&str) -> Option<String>,
    file: Fields<'a>,
    path: PathBuf,
}

impl Sources<'_> {
    fn settings(&self, caller: Caller) -> Result<Settings, String> {
        self.check_fields()?;

        let log = Log::new(caller.program(), self.parsed("log-level", Level::parse)?);
        let defaults = self.defaults(caller)?;
        let templates = self.flags.texts("template");
        let resources = templates.iter().map(|text| Resource::of_flag(text, &defaults));
        let resources = resources.collect::<Result<Vec<_>, _>>()?;
        let output = match (self.is("dry")?, self.is("noop")?) {
            (true, _) => Output::PrintText,
            (false, true) => Output::PrintDifference,
            (false, false) => Output::Write,
        };
        if let Some(it) =
            resources.iter().find(|it| it.dest == Path::new("") && output != Output::PrintText)
        {
            return Err(format!("-template {}: write IN:OUT, or add -dry", it.src.display()));
        }
        let has_confdir = resources.is_empty() || self.is_given("confdir");
        let zone = self.text("zone")?;
        skydns::check_name(&zone).map_err(|error| format!("-zone {zone:?}: {error}"))?;
        Ok(Settings {
            caller,
            mode: self.mode()?,
            output,
            keeps_stage_file: self.is("keep-stage-file")?,
            is_error_fatal: self.is("template-error-fatal")?,
            confdir: has_confdir.then_some(self.text("confdir")?.into()),
            resources,
            defaults,
            exec: self.exec()?.filter(|_| output == Output::Write),
            signals: OwnSignals {
                reload: self.parsed("reload-signal", signals::parse_caught)?,
                kill: self.parsed("kill-signal", signals::parse_caught)?,
            },
            backend: self.parsed("backend", Backend::parse)?,
            request_timeout: self.time("backend-timeout")?,
            outage_grace: self.time("outage-grace")?,
            zone: Zone::new(&self.text("dns-prefix")?, &zone),
            connection: self.connection(caller, &log)?,
            log,
        })
    }

    fn check_fields(&self) -> Result<(), String> {
        let flags = FLAGS.iter().chain([&OTHER_BACKENDS]).flat_map(|flag| flag.names).copied();
        let flags = flags.filter(|name| *name != "template");
        let known: Vec<&str> = flags.chain(["nodes"]).chain(WITHOUT_EFFECT).collect();

        let remedy = "remove it, or write the name of a flag, outside any [table]";
        self.file.refuse_others(&known, remedy).map_err(|error| in_file(&self.path, &error))
    }

    /// Returns the name under which the file sets a flag, which may have several.
    fn field<'n>(&self, name: &'n str) -> &'n str {
        let names = FLAGS.iter().filter(|flag| flag.names[0] == name).flat_map(|flag| flag.names);
        names.copied().find(|name| self.file.has(name)).unwrap_or(name)
    }

    fn mode(&self) -> Result<Mode, String> {
        let is_implied = self.flags.is_given("template") && !self.is_given("interval");
        if self.is("onetime")? {
            Ok(Mode::Once)
        } else if self.is("watch")? || (is_implied && !self.is_given("watch")) {
            Ok(Mode::Watch)
        } else {
            self.parsed("interval", |text| match text.parse::<u32>() {
                Ok(seconds @ 1..) => Ok(Mode::Every(Duration::from_secs(seconds.into()))),
                _ => Err(format!(
                    "invalid value {text:?}: expected a whole number of seconds, at least 1"
                )),
            })
        }
    }

    fn defaults(&self, caller: Caller) -> Result<Defaults, String> {
        Ok(Defaults {
            prefix: self.text("prefix")?,
            joins_prefix: self.is("join-prefix")? || caller == Caller::Fork,
            wait: self.parsed("wait", Wait::parse)?,
            is_in_place: self.is("in-place")?,
            has_commands: !self.is("sync-only")?,
            check_timeout: self.time("check-cmd-timeout")?,
            reload_timeout: self.time("reload-cmd-timeout")?,
        })
    }

    fn exec(&self) -> Result<Option<Exec>, String> {
        let exec = Exec {
            line: self.text("exec")?,
            reload_signal: self.parsed("exec-reload-signal", supervisor::parse_signal)?,
            kill_signal: self.parsed("exec-kill-signal", supervisor::parse_signal)?,
            kill_timeout: self.time("exec-kill-timeout")?,
            splay: self.time("exec-splay")?,
        };
        Ok((!exec.line.trim().is_empty()).then_some(exec))
    }

    fn connection(&self, caller: Caller, log: &Log) -> Result<Connection, String> {
        let mut nodes = self.flags.texts("node");
        if nodes.is_empty() {
            for field in ["nodes", self.field("node")] {
                nodes.extend(self.file.texts(field).map_err(|it| in_file(&self.path, &it))?);
            }
        }
        if nodes.is_empty() && caller != Caller::Etcdctl {
            nodes.extend((self.variable)("ETCDCTL_PEERS"));
        }
        let nodes = nodes.iter().flat_map(|list| list.split(',')).map(str::trim);
        let optional = |name| Ok::<_, String>(Some(self.text(name)?).filter(|it| !it.is_empty()));
        let backend = self.text("backend")?;
        let backend = if caller == Caller::Fork { "etcd" } else { &backend };
        let of_domain = optional("srv-domain")?
            .map(|it| format!("_{backend}._tcp.{}.", it.trim_end_matches('.')));
        let mut name = optional("username")?;
        if !self.is("basic-auth")? && name.take().is_some() {
            log.warning("-username has no effect without -basic-auth");
        }
        let password = self.text("password")?;
        Ok(Connection {
            nodes: nodes.filter(|it| !it.is_empty()).map(str::to_owned).collect(),
            srv_record: optional("srv-record")?.or(of_domain),
            is_from_flags: ["node", "srv-record", "srv-domain"]
                .iter()
                .any(|it| self.flags.is_given(it)),
            scheme: optional("scheme")?,
            ca: self.tls_file("client-ca-keys", "CONFD_CLIENT_CAKEYS")?,
            cert: self.tls_file("client-cert", "CONFD_CLIENT_CERT")?,
            key: self.tls_file("client-key", "CONFD_CLIENT_KEY")?,
            is_insecure: self.is("client-insecure")?,
            user: name.map(|name| User::Password { name, password }),
        })
    }

    fn tls_file(&self, name: &str, variable: &str) -> Result<Option<PathBuf>, String> {
        let in_file = self.file.text(name).map_err(|error| in_file(&self.path, &error))?;
        let given = self.flags.text(name).map(PathBuf::from);
        Ok(given.or((self.variable)(variable).or(in_file).map(PathBuf::from)))
    }

    fn is_given(&self, name: &str) -> bool {
        self.flags.is_given(name) || self.file.has(name)
    }

    fn is(&self, name: &str) -> Result<bool, String> {
        self.parsed(name, |text| if text.is_empty() { Ok(false) } else { fields::switch(text) })
    }

    fn text(&self, name: &str) -> Result<String, String> {
        self.parsed(name, |text| Ok(text.to_owned()))
    }

    fn time(&self, name: &str) -> Result<Duration, String> {
        self.parsed(name, fields::duration)
    }

    /// Parses a setting from its flag, or else the config field of the same name, or else the
    /// default.
    fn parsed<T>(&self, name: &str, parse: fn(&str) -> Result<T, String>) -> Result<T, String> {
        if !self.flags.is_given(name)
            && let Some(value) =
                self.file.parsed(self.field(name), parse).map_err(|it| in_file(&self.path, &it))?
        {
            return Ok(value);
        }
        parse(&self.flags.display(name)).map_err(|reason| format!("-{name}: {reason}"))
    }
}

#[cfg(test)]
mod tests;
