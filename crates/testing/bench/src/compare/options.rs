//! The command line of `bench compare`.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, bail};

pub(super) const USAGE: &str = "\
usage: cargo xtask bench [OPTION]...     (builds the binaries in release mode)
       bench compare [OPTION]...

Runs the same loads on etch and on each baseline in turn. Prints the median and range of each
metric, and in brackets etch's ratio to each baseline. Exits with an error if a request failed.

  --baseline PATH    a server to compare with: Go's etcd or another etch. May be repeated.
                     The row scale needs its etcdctl and etcdutl beside it
  --etch PATH        our server, with etcdctl and etcdutl beside it (default: beside this binary)
  --coredns PATH     CoreDNS, which answers DNS for the baselines (default: $CLIENTS_COREDNS)
  --kube-apiserver PATH
                     the API server of Kubernetes, for the group kubernetes
  --only NAME,...    groups or rows from the list below (default: real,saturated);
                     floods need unshare, and renewals need strace
  --floor            also measure the floor in the group real
  --one-client-port  with TLS, do not pass --listen-client-http-urls, which gives Go its faster
                     gRPC server
  --flood-cores N    GOMAXPROCS of the servers in the group floods (default: not set)
  --rounds N         rounds per row (default 3)
  --window SECONDS   measured time per load (default 5)
  --steady SECONDS   the same in the groups real, kubernetes and followers (default 30);
                     a third of it for the idle cluster
  --warm-up SECONDS  time before the measurement (default 1)
  --idle SECONDS     idle time before the memory of a large store is read (default 60)
  --keys N           keys or revisions of a large store (default 1000000); below 1000, also the
                     number of services and templates; below 200, of updated keys; the row
                     lost-leases has a tenth as many leases, and beyond-memory and disk-page a
                     sixteenth as many keys; no size in the group paths exceeds it
  --value-bytes N    size of a value in the group huge and the row files (default 1200)
  --memory-mib N     memory of each member in the rows sizing and beyond-memory, page cache
                     included; needs root (default: no limit)
  --kills N          leaders killed per server (default 10)
  --out DIR          directory for the results (default target/bench/<time>)";

/// Number of services in DNS, and of templates beside the one that changes.
const SERVICES: u16 = 1000;
/// Number of keys that the low-rate loads update. It is always a multiple of `UPDATED_KEYS_STEP`,
/// the length of the cycle of writes to kube-apiserver.
const UPDATED_KEYS: u64 = 200;
const UPDATED_KEYS_STEP: u64 = 5;
/// Upper limits of the options, so that every run ends in a reasonable time.
const ROUNDS_MAX: u64 = 99;
const SECONDS_MAX: f64 = 3600.0;
const KEYS_MAX: u64 = 20_000_000;
const CORES_MAX: u64 = 1024;
const VALUE_BYTES_MAX: u64 = 1 << 20;
const MEMORY_MIB_MAX: u64 = 1 << 20;
const KILLS_MAX: u64 = 99;

/// The parsed command line; [`USAGE`] describes the fields.
#[derive(Debug, Default)]
pub(super) struct Options {
    /// The compared binaries; the first one is ours.
    pub(super) servers: Vec<PathBuf>,
    pub(super) coredns: Option<PathBuf>,
    pub(super) kube_apiserver: Option<PathBuf>,
    pub(super) only: String,
    pub(super) floor: bool,
    pub(super) one_client_port: bool,
    pub(super) flood_cores: Option<u64>,
    pub(super) rounds: u64,
    pub(super) window: Duration,
    pub(super) steady: Duration,
    pub(super) warm_up: Duration,
    pub(super) idle: Duration,
    pub(super) keys: u64,
    pub(super) value_bytes: u64,
    pub(super) memory_mib: Option<u64>,
    pub(super) kills: u64,
    pub(super) out: PathBuf,
}

impl Options {
    /// Parses the arguments after `compare`.
    ///
    /// # Errors
    /// For an unknown option, or a missing or invalid value.
    pub(super) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            servers: vec![std::env::current_exe()?.with_file_name("etcd")],
            coredns: std::env::var_os("CLIENTS_COREDNS").map(PathBuf::from),
            only: "real,saturated".to_owned(),
            rounds: 3,
            window: Duration::from_secs(5),
            steady: Duration::from_secs(30),
            warm_up: Duration::from_secs(1),
            idle: Duration::from_secs(60),
            keys: 1_000_000,
            value_bytes: 1200,
            kills: 10,
            out: default_out(),
            ..Self::default()
        };
        let mut rest = arguments.iter();
        while let Some(name) = rest.next() {
            let mut value = || rest.next().with_context(|| format!("{name} needs a value"));
            match name.as_str() {
                "--baseline" => options.servers.push(value()?.into()),
                "--etch" => options.servers[0] = value()?.into(),
                "--coredns" => options.coredns = Some(value()?.into()),
                "--kube-apiserver" => options.kube_apiserver = Some(value()?.into()),
                "--only" => options.only = value()?.clone(),
                "--floor" => options.floor = true,
                "--one-client-port" => options.one_client_port = true,
                "--flood-cores" => options.flood_cores = Some(count(name, value()?, CORES_MAX)?),
                "--rounds" => options.rounds = count(name, value()?, ROUNDS_MAX)?,
                "--window" => options.window = seconds(name, value()?, 0.05)?,
                "--steady" => options.steady = seconds(name, value()?, 0.05)?,
                "--warm-up" => options.warm_up = seconds(name, value()?, 0.0)?,
                "--idle" => options.idle = seconds(name, value()?, 0.0)?,
                "--keys" => options.keys = count(name, value()?, KEYS_MAX)?,
                "--value-bytes" => options.value_bytes = count(name, value()?, VALUE_BYTES_MAX)?,
                "--memory-mib" => options.memory_mib = Some(count(name, value()?, MEMORY_MIB_MAX)?),
                "--kills" => options.kills = count(name, value()?, KILLS_MAX)?,
                "--out" => options.out = value()?.into(),
                _ => bail!("unknown option {name}\n{USAGE}"),
            }
        }
        Ok(options)
    }

    /// Returns the number of services in DNS, and of templates beside the one that changes.
    pub(super) fn services(&self) -> u16 {
        u16::try_from(self.keys).map_or(SERVICES, |keys| keys.min(SERVICES))
    }

    /// Returns the number of leases that are renewed through leader changes.
    pub(super) fn leases(&self) -> u64 {
        self.keys.div_ceil(10)
    }

    /// Returns the number of keys in the rows whose values are large and on disk.
    pub(super) fn objects(&self) -> u64 {
        self.keys.div_ceil(16)
    }

    /// Returns the number of keys that the loads at a low rate update.
    pub(super) fn updated_keys(&self) -> u64 {
        self.keys.min(UPDATED_KEYS).next_multiple_of(UPDATED_KEYS_STEP)
    }
}

pub(super) fn default_out() -> PathBuf {
    let now = chrono::DateTime::<chrono::Utc>::from(SystemTime::now());
    format!("target/bench/{}", now.format("%Y%m%d-%H%M%S")).into()
}

pub(super) fn count(name: &str, value: &str, max: u64) -> Result<u64> {
    match value.parse::<u64>() {
        Ok(count) if (1..=max).contains(&count) => Ok(count),
        _ => bail!("{name} is a number from 1 to {max}, not {value:?}"),
    }
}

fn seconds(name: &str, value: &str, min: f64) -> Result<Duration> {
    match value.parse::<f64>() {
        Ok(seconds) if (min..=SECONDS_MAX).contains(&seconds) => {
            Ok(Duration::from_secs_f64(seconds))
        }
        _ => bail!("{name} is a number of seconds from {min} to {SECONDS_MAX}, not {value:?}"),
    }
}
