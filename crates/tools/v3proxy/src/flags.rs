//! The flags of both commands.

use std::path::PathBuf;
use std::time::Duration;

use cli::{Flag, Flags, Kind};

use crate::StartError;

/// Longer durations are clamped to this, so that they can be added to the clock.
pub(crate) const TIME_MAX: Duration = Duration::from_secs(365 * 86_400);

const LISTEN: Flag =
    Flag::new(&["listen-addr"], Kind::Text, "host and port for clients").or("127.0.0.1:23790");
const ENDPOINTS: Flag =
    Flag::new(&["endpoints"], Kind::Texts, "members, separated by commas").or("127.0.0.1:2379");
const SRV: Flag =
    Flag::new(&["discovery-srv"], Kind::Text, "domain whose SRV records name the members");
const SRV_NAME: Flag = Flag::new(
    &["discovery-srv-name"],
    Kind::Text,
    "suffix for the SRV name that --discovery-srv looks up",
);
const INSECURE: Flag = Flag::new(
    &["insecure-discovery"],
    Kind::Switch,
    "also use SRV targets without a certificate for the domain",
);

/// The flags of `etcd gateway start`.
pub const TCP_PROXY_FLAGS: &[Flag] = &[
    LISTEN,
    ENDPOINTS,
    SRV,
    SRV_NAME,
    INSECURE,
    Flag::new(&["trusted-ca-file"], Kind::Path, "CAs for checking SRV targets"),
    Flag::new(&["retry-delay"], Kind::Time, "how long to avoid a failed member").or("1m"),
];

/// The flags of `etcd grpc-proxy start`.
pub const GRPC_PROXY_FLAGS: &[Flag] = &[
    LISTEN,
    ENDPOINTS,
    SRV,
    SRV_NAME,
    INSECURE,
    Flag::new(
        &["endpoints-auto-sync-interval"],
        Kind::Time,
        "how often to ask the cluster for its members; 0 is never",
    )
    .or("0s"),
    Flag::new(
        &["metrics-addr"],
        Kind::Text,
        "URL of another listener, for health and metrics only",
    ),
    Flag::new(
        &["advertise-client-url"],
        Kind::Text,
        "address of this proxy in the list of members",
    )
    .or("127.0.0.1:23790"),
    Flag::new(&["resolver-prefix"], Kind::Text, "prefix of the keys under which proxies register"),
    Flag::new(
        &["resolver-ttl"],
        Kind::Number,
        "seconds for which a registration outlives its proxy",
    )
    .or("0"),
    Flag::new(&["namespace"], Kind::Text, "prefix to add to every key"),
    Flag::new(&["max-send-bytes"], Kind::Number, "largest request").or("1572864"),
    Flag::new(&["max-recv-bytes"], Kind::Number, "maximum size of a response from a member")
        .or("2147483647"),
    Flag::new(
        &["max-concurrent-streams"],
        Kind::Number,
        "maximum number of concurrent calls per connection",
    )
    .or("4294967295"),
    Flag::new(
        &["dial-keepalive-time"],
        Kind::Time,
        "ping a member after this much silence; 0 is never",
    )
    .or("0s"),
    Flag::new(&["dial-keepalive-timeout"], Kind::Time, "timeout for a member's response to a ping")
        .or("20s"),
    Flag::new(&["permit-without-stream"], Kind::Switch, "also ping members while no call is open"),
    Flag::new(
        &["grpc-keepalive-interval"],
        Kind::Time,
        "ping a client after this much silence; 0 is never",
    )
    .or("2h"),
    Flag::new(&["grpc-keepalive-timeout"], Kind::Time, "timeout for a client's response to a ping")
        .or("20s"),
    Flag::new(&["grpc-keepalive-min-time"], Kind::Time, "no effect: clients may ping at any rate")
        .or("5s"),
    Flag::new(
        &["cert"],
        Kind::Path,
        "certificate to present to members; its common name must be empty",
    ),
    Flag::new(&["key"], Kind::Path, "key of --cert"),
    Flag::new(&["cacert"], Kind::Path, "CAs for checking members"),
    Flag::new(&["insecure-skip-tls-verify"], Kind::Switch, "accept any certificate of a member"),
    Flag::new(&["cert-file"], Kind::Path, "certificate to present to clients"),
    Flag::new(&["key-file"], Kind::Path, "key of --cert-file"),
    Flag::new(&["trusted-ca-file"], Kind::Path, "require client certificates from these CAs"),
    Flag::new(&["client-crl-file"], Kind::Path, "list of revoked client certificates"),
    Flag::new(
        &["auto-tls"],
        Kind::Switch,
        "generate a self-signed certificate if there is no --cert-file",
    ),
    Flag::new(
        &["self-signed-cert-validity"],
        Kind::Number,
        "years for which that certificate is valid",
    )
    .or("1"),
    Flag::new(&["data-dir"], Kind::Path, "directory for that certificate").or("default.proxy"),
    Flag::new(
        &["listen-cipher-suites"],
        Kind::Texts,
        "TLS 1.2 suites for clients, separated by commas",
    ),
    Flag::new(
        &["tls-min-version"],
        Kind::Text,
        "minimum TLS version for clients: TLS1.2 or TLS1.3",
    )
    .or("TLS1.2"),
    Flag::new(&["tls-max-version"], Kind::Text, "maximum TLS version for clients"),
    Flag::new(
        &["experimental-serializable-ordering"],
        Kind::Switch,
        "never serve a read from an older revision than an earlier read",
    ),
    Flag::new(&["experimental-leasing-prefix"], Kind::Text, "not supported"),
    Flag::new(
        &["experimental-enable-grpc-logging"],
        Kind::Switch,
        "log each call, without its content",
    ),
    Flag::new(&["enable-pprof"], Kind::Switch, "no effect: use perf"),
    Flag::new(&["debug"], Kind::Switch, "log details"),
];

pub(crate) fn path(flags: &Flags, name: &str) -> Option<PathBuf> {
    flags.text(name).map(PathBuf::from)
}

/// Reads a duration; `None` for 0.
pub(crate) fn period(flags: &Flags, name: &str) -> Option<Duration> {
    flags.time(name).filter(|time| !time.is_zero()).map(|time| time.min(TIME_MAX))
}

/// Reads a number that must fit into `T`; `None` for 0.
pub(crate) fn limit<T: TryFrom<i64>>(flags: &Flags, name: &str) -> Result<Option<T>, StartError> {
    let number = flags.number(name);
    let value =
        T::try_from(number).map_err(|_| StartError::Setting(format!("invalid {name} {number}")))?;
    Ok((number != 0).then_some(value))
}
