//! Settings of the v2 proxy.

use std::time::Duration;

use tls::ClientSettings;

use crate::flags::Flags;

/// Minimum of `--proxy-refresh-interval`. With shorter intervals, the members would be kept busy
/// with requests for the member list.
const REFRESH_MIN: Duration = Duration::from_millis(100);

/// Whether the process runs as a member or as a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyMode {
    /// A member.
    Off,
    /// A proxy that forwards all requests.
    On,
    /// A proxy that forwards only GET requests.
    Readonly,
}

/// How a proxy communicates with the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxySettings {
    /// `--proxy`. The content of the data directory takes precedence.
    pub mode: ProxyMode,
    /// `--proxy-failure-wait`: how long no requests are sent to a member after a failure.
    pub failure_wait: Duration,
    /// `--proxy-refresh-interval`: how often the list of members is updated; at least 100 ms. etcd
    /// has no minimum and would poll continuously.
    pub refresh_interval: Duration,
    /// `--proxy-dial-timeout`: timeout for connecting to a member; `None` for no limit.
    pub dial_timeout: Option<Duration>,
    /// `--proxy-write-timeout`: timeout for a blocked write to a member; `None` for no limit.
    pub write_timeout: Option<Duration>,
    /// `--proxy-read-timeout`: timeout without data from a member; `None` for no limit. It also
    /// ends watches.
    pub read_timeout: Option<Duration>,
    /// TLS settings for connections to members: `--cert-file`, `--key-file` and
    /// `--trusted-ca-file`, which a proxy uses for clients and members.
    pub tls: ClientSettings,
}

impl ProxySettings {
    pub(crate) fn read(flags: &Flags) -> Self {
        let limit = |milliseconds| (milliseconds > 0).then(|| Duration::from_millis(milliseconds));
        Self {
            mode: flags.proxy,
            failure_wait: Duration::from_millis(flags.proxy_failure_wait),
            refresh_interval: Duration::from_millis(flags.proxy_refresh_interval).max(REFRESH_MIN),
            dial_timeout: limit(flags.proxy_dial_timeout),
            write_timeout: limit(flags.proxy_write_timeout),
            read_timeout: limit(flags.proxy_read_timeout),
            tls: ClientSettings {
                ca: flags.trusted_ca_file.clone(),
                cert: flags.client_cert_file.clone().or(flags.cert_file.clone()),
                key: flags.client_key_file.clone().or(flags.key_file.clone()),
                ..ClientSettings::default()
            },
        }
    }
}
