//! The flags and variables of `service containers`, and their checks.

use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::{Call, Flag, Flags, Kind, Stop};
use containers::{Backend, Deregister, Engine, Rules, Settings, Socket, Tags};
use discovery::Timing;

use crate::commands::service::settings;
use crate::shared::session::FAILED;

/// registrator's exit code for wrong arguments.
const BAD_USAGE: i32 = 2;
/// The TTL without `-ttl`.
const TTL_SECONDS: u32 = 10;
/// Timeout for a request to the engine, unless `--engine-timeout` is shorter.
const ENGINE_REQUEST_TIME: Duration = Duration::from_secs(20);

pub(super) const ENGINE_HINT: &str = "start Docker, or Podman's socket with `systemctl start podman.socket`; \
                                      --engine or DOCKER_HOST names another socket";

pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        &["engine"],
        Kind::Text,
        "unix://PATH or tcp://HOST:PORT; default: DOCKER_HOST or a standard socket",
    ),
    Flag::new(
        &["engine-timeout"],
        Kind::Time,
        "how long to keep entries while the engine is down; 0 means forever",
    )
    .or("1m"),
    Flag::new(&["hostname"], Kind::Text, "host name in instance IDs; defaults to the system's"),
    settings::ZONE,
    settings::PREFIX,
    Flag::number(&["dns-ttl"], "seconds for which resolvers may cache a record").or("2"),
    Flag::new(
        &["ip"],
        Kind::Text,
        "address of published ports; defaults to their bind address, or this host's",
    ),
    Flag::new(
        &["internal"],
        Kind::Switch,
        "register all exposed ports, at the container's address",
    ),
    Flag::new(
        &["ip-from-container"],
        Kind::Switch,
        "register the published ports at the container's address",
    ),
    Flag::new(&["useIpFromLabel"], Kind::Text, "container label that holds its address"),
    Flag::new(&["explicit"], Kind::Switch, "register only containers with a SERVICE_NAME"),
    Flag::new(
        &["tags"],
        Kind::Text,
        "comma-separated tags for all instances: a Go template over the container",
    ),
    Flag::number(&["ttl"], "seconds for which entries outlive this process; 0 means 10"),
    Flag::number(&["ttl-refresh"], "seconds between renewals; required with --ttl"),
    Flag::new(
        &["deregister"],
        Kind::Choice(&["always", "on-success"]),
        "on-success keeps a failed container's entries until they expire",
    )
    .or("always"),
    Flag::number(&["resync"], "seconds between full comparisons of containers and entries"),
    Flag::new(&["cleanup"], Kind::Switch, "remove this host's entries that have no container"),
    Flag::number(&["retry-attempts"], "connection retries at startup; -1 means no limit"),
    Flag::number(&["retry-interval"], "milliseconds between those retries").or("2000"),
];

pub(super) struct Options {
    pub(super) settings: Settings,
    pub(super) timing: Timing,
    /// `None` for no limit.
    pub(super) retries: Option<u32>,
    pub(super) retry_backoff: Duration,
}

impl Options {
    pub(super) fn of(call: &Call, say: fn(&str)) -> Result<Self, Stop> {
        let flags = &call.flags;
        let (backend, timing) = (backend(call)?, timing(flags)?);
        let retries = match flags.number("retry-attempts") {
            -1 => None,
            _ => Some(count(flags, "retry-attempts")?),
        };
        let retry_backoff = match count(flags, "retry-interval") {
            Ok(milliseconds @ 1..) => Duration::from_millis(milliseconds.into()),
            _ => return Err(wrong("-retry-interval must be greater than 0")),
        };
        let deregister = match flags.string("deregister").as_str() {
            "always" => Deregister::Always,
            "on-success" => Deregister::OnSuccess,
            _ => return Err(wrong(r#"-deregister must be "always" or "on-success""#)),
        };
        let tags = match flags.text("tags") {
            Some(_) if backend.has_tags() => {
                Some(Tags::parse(&flags.bytes("tags")).map_err(wrong)?)
            }
            Some(_) => {
                say("-tags has no effect: registrator's keys cannot hold tags");
                None
            }
            None => None,
        };
        let resync_period = Duration::from_secs(count(flags, "resync")?.into());
        let engine_timeout = flags.time("engine-timeout").filter(|time| !time.is_zero());
        let timeout = ENGINE_REQUEST_TIME.min(engine_timeout.unwrap_or(Duration::MAX));
        let settings = Settings {
            rules: rules(flags)?,
            engine: engine(flags, timeout)?,
            engine_timeout,
            backend,
            tags,
            deregister,
            resync_period: Some(resync_period).filter(|period| !period.is_zero()),
            has_cleanup: flags.is("cleanup"),
            say,
        };
        Ok(Self { settings, timing, retries, retry_backoff })
    }
}

fn wrong(text: impl std::fmt::Display) -> Stop {
    Stop::error(FAILED, text)
}

fn count(flags: &Flags, name: &str) -> Result<u32, Stop> {
    let text = || wrong(format!("-{name} must be from 0 to {}", u32::MAX));
    flags.number(name).try_into().map_err(|_| text())
}

fn backend(call: &Call) -> Result<Backend, Stop> {
    let flags = &call.flags;
    if call.arguments.len() > 1 {
        let stop = Stop::error(BAD_USAGE, "service containers takes one URI at most");
        return Err(stop.with_hint("a boolean flag takes its value after =, as in -internal=true"));
    }
    if call.arguments.is_empty() {
        let (zone, name) = (settings::zone(call)?, flags.string("zone"));
        return match count(flags, "dns-ttl")? {
            0 => Err(wrong("--dns-ttl must be greater than 0")),
            dns_ttl => Ok(Backend::services(zone, &name, dns_ttl)),
        };
    }
    if let Some(name) = ["zone", "dns-prefix", "dns-ttl"].into_iter().find(|it| flags.is_given(it))
    {
        return Err(wrong(format!("--{name} cannot be used with a URI, which sets the layout")));
    }
    let backend =
        Backend::parse(&call.arg(0)).map_err(|error| wrong(format!("bad URI: {error}")))?;
    if backend.endpoint.is_some() && call.globals.is_given("endpoints") {
        return Err(wrong("both the URI and --endpoints name the cluster")
            .with_hint("leave the host out of the URI, as in etcd:///services"));
    }
    Ok(backend)
}

fn timing(flags: &Flags) -> Result<Timing, Stop> {
    match (count(flags, "ttl")?, count(flags, "ttl-refresh")?) {
        (0, 0) => Ok(Timing::of_ttl(TTL_SECONDS)),
        (0, _) | (_, 0) => {
            Err(wrong("-ttl and -ttl-refresh must be specified together or not at all"))
        }
        (ttl, refresh) if ttl <= refresh => Err(wrong("-ttl must be greater than -ttl-refresh")),
        (ttl_seconds, refresh) => {
            Ok(Timing { ttl_seconds, renewal: Duration::from_secs(refresh.into()) })
        }
    }
}

fn rules(flags: &Flags) -> Result<Rules, Stop> {
    let text = |name| flags.text(name).map(|_| flags.string(name));
    let ip = text("ip");
    let is_usable = |ip: &str| match ip.parse::<IpAddr>() {
        Ok(address) => !address.is_unspecified(),
        Err(_) => skydns::check_name(ip).is_ok(),
    };
    if let Some(ip) = ip.as_ref().filter(|ip| !is_usable(ip)) {
        return Err(wrong(format!("-ip {ip:?} is not a usable IP address or host name")));
    }
    let own = || nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
    let hostname = text("hostname").unwrap_or_else(own);
    if hostname.is_empty() || hostname.contains(|c: char| c.is_control() || matches!(c, '/' | ':'))
    {
        let stop = wrong(format!("the host name {hostname:?} cannot be part of an ID"));
        return Err(stop.with_hint("give another with --hostname"));
    }
    Ok(Rules {
        hostname,
        ip,
        is_internal: flags.is("internal"),
        is_ip_from_container: flags.is("ip-from-container"),
        ip_label: text("useIpFromLabel"),
        is_explicit: flags.is("explicit"),
    })
}

fn engine(flags: &Flags, timeout: Duration) -> Result<Engine, Stop> {
    let named = flags.text("engine").map(PathBuf::from).or_else(|| variable("DOCKER_HOST"));
    let runtime_dir = variable("XDG_RUNTIME_DIR");
    let user = nix::unistd::geteuid().as_raw();
    let owner = |path: &Path| Some(path.symlink_metadata().ok().filter(|_| path.exists())?.uid());
    let socket = match named {
        Some(named) => Socket::parse(&named.to_string_lossy()).ok_or_else(|| {
            wrong(format!(
                "invalid engine address {named:?}: expected unix://PATH or tcp://HOST:PORT"
            ))
        })?,
        None => Socket::find(runtime_dir.as_deref(), user, owner).ok_or_else(|| {
            let usual = Socket::usual(runtime_dir.as_deref());
            wrong(format!("found no engine: looked for {usual:?}")).with_hint(ENGINE_HINT)
        })?,
    };
    let has_tls = matches!(socket, Socket::Tcp(_)) && variable("DOCKER_TLS_VERIFY").is_some();
    Ok(Engine::new(socket, has_tls.then(connector).transpose()?, timeout))
}

/// Reads the certificates from where Docker's own client keeps them.
fn connector() -> Result<tls::Connector, Stop> {
    let usual = || variable("HOME").unwrap_or_default().join(".docker");
    let directory = variable("DOCKER_CERT_PATH").unwrap_or_else(usual);
    let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| Some(directory.join(name)));
    let settings = tls::ClientSettings { ca, cert, key, ..Default::default() };
    tls::client(&settings, tls::Alpn::Http1).map_err(|error| {
        wrong(error).with_hint(
            "with DOCKER_TLS_VERIFY, DOCKER_CERT_PATH needs ca.pem, cert.pem and key.pem",
        )
    })
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}
