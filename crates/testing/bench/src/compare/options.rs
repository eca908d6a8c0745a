//! The command line of `bench compare`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde::Serialize;

use super::rows::{self, Row, Work};

/// Help text.
pub(super) const USAGE: &str = "\
usage: cargo xtask bench [OPTION]...     (builds the programs in release mode)
       bench compare [OPTION]...

Starts etch and each baseline with the same flags and with fsync, runs the same loads on them in
turn, prints a table of medians and ratios, and writes compare.json. The generator and the servers
have a CPU core each, but in the groups real, kubernetes, events, stale, renewals and leases the
servers may use all cores. Exits with an error if a request failed.

  --baseline PATH    a Go etcd server to compare with, such as /usr/bin/etcd. May be repeated;
                     the better one counts. Without it, only etch is measured. With another etch
                     instead, a row holds if it is at most 5 % worse
  --floor            measure the floor of the group real even without a baseline
  --kube-apiserver PATH
                     the API server of Kubernetes, for the group kubernetes
  --etch PATH        our server (default: etcd beside this program)
  --etcdctl PATH     our client, for the row template-delay (default: beside our server)
  --coredns PATH     CoreDNS, which answers DNS for the baselines (default: $CLIENTS_COREDNS)
  --only NAME,...    rows or groups of rows: real, kubernetes, transactions, upkeep, bars (these
                     are the default), events, stale, renewals (needs strace), floods (needs unshare), scale,
                     leases, loads, services, v2, discovery, features, all
  --members 1|3      members per cluster (default: depends on the row); rows with many keys
                     always use one
  --flood-cores N    GOMAXPROCS of the servers in the group floods (default: not set)
  --rounds N         rounds per load (default 3)
  --quick            100k keys instead of 1M and shorter loads, for quick results
  --window SECONDS   measured time per load (default 5, quick 2)
  --steady SECONDS   measured time per rate in the groups real, kubernetes, stale and renewals
                     (default 30, quick 5); a third of it for the idle cluster
  --warm-up SECONDS  time before the measurement (default 1, quick 0.5)
  --idle SECONDS     idle time before memory is read (default 60, quick 10)
  --keys N           keys in the rows with many keys (default 1000000, quick 100000); below
                     1000, also the number of services and templates; below 200, of updated keys;
                     the row lost-leases has a tenth as many leases
  --kills N          leaders killed per server (default 10, quick 3)
  --out DIR          directory for the results (default target/bench/<time>)
  --list             print the rows and exit";

/// Default number of keys for measurements on servers with many keys: in a normal run, and in a
/// quick one.
const KEYS: u64 = 1_000_000;
const KEYS_QUICK: u64 = 100_000;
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
const KILLS_MAX: u64 = 99;

/// How much is measured: rounds, keys and times.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Scale {
    /// Whether the run is only a short test of the program. The results of such a run mean little.
    pub(super) quick: bool,
    /// Number of rounds per load.
    pub(super) rounds: u64,
    /// Number of keys for measurements with many keys, and of revisions for those with many
    /// revisions.
    pub(super) keys: u64,
    /// Length of the measured window of each load, in s.
    pub(super) window_s: f64,
    /// Length of the measured window of the realistic loads, in s.
    pub(super) steady_s: f64,
    /// Length of the warm-up before each measured window, in s.
    pub(super) warm_up_s: f64,
    /// Time for which a server is idle before its memory use is read, in s.
    pub(super) idle_s: f64,
    /// How many times the leader is killed, for each compared server.
    pub(super) kills: u64,
}

/// The parsed command line.
#[derive(Clone, Debug)]
pub(super) struct Options {
    /// The path of the etch server. By default, the server binary beside the `bench` binary is
    /// used.
    pub(super) etch: Option<PathBuf>,
    /// The path of our `etcdctl`. By default, the one beside our server is used.
    pub(super) etcdctl: Option<PathBuf>,
    /// The path of CoreDNS.
    pub(super) coredns: Option<PathBuf>,
    /// The path of kube-apiserver.
    pub(super) kube_apiserver: Option<PathBuf>,
    /// Whether the floor is measured.
    pub(super) floor: bool,
    /// The `GOMAXPROCS` of the servers in the flood rows.
    pub(super) flood_cores: Option<u64>,
    /// The servers to compare with.
    pub(super) baselines: Vec<PathBuf>,
    /// The number of members per cluster, for loads on newly started servers. By default, each load
    /// has its own number.
    pub(super) members: Option<usize>,
    /// The rows of the results table to measure.
    pub(super) rows: Vec<&'static Row>,
    /// How much to measure: the numbers of rounds and keys, and the length of each measurement.
    pub(super) scale: Scale,
    /// The directory for the results.
    pub(super) out: Option<PathBuf>,
}

/// The action that the command line requests.
#[derive(Clone, Debug)]
pub(super) enum Command {
    /// Measure the servers.
    Run(Box<Options>),
    /// Print the help text.
    Help,
    /// Print the names of all rows of the results table.
    List,
}

/// The options as the user gave them, before defaults are set.
#[derive(Default)]
struct Given {
    etch: Option<PathBuf>,
    etcdctl: Option<PathBuf>,
    coredns: Option<PathBuf>,
    kube_apiserver: Option<PathBuf>,
    floor: bool,
    flood_cores: Option<u64>,
    baselines: Vec<PathBuf>,
    members: Option<usize>,
    only: Vec<String>,
    rounds: Option<u64>,
    quick: bool,
    window: Option<f64>,
    steady: Option<f64>,
    warm_up: Option<f64>,
    idle: Option<f64>,
    keys: Option<u64>,
    kills: Option<u64>,
    out: Option<PathBuf>,
}

/// Parses the arguments after `compare`.
///
/// # Errors
/// For an unknown option, or a missing or invalid value.
pub(super) fn parse(arguments: &[String]) -> Result<Command> {
    let mut given = Given::default();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let (name, attached) = match argument.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (argument.as_str(), None),
        };
        match name {
            "--help" | "-h" if attached.is_none() => return Ok(Command::Help),
            "--list" if attached.is_none() => return Ok(Command::List),
            "--floor" if attached.is_none() => given.floor = true,
            "--quick" if attached.is_none() => given.quick = true,
            _ => {
                let mut value = || {
                    let value = attached.clone().or_else(|| rest.next().cloned());
                    value.with_context(|| format!("{name} needs a value"))
                };
                given.take(name, &mut value)?;
            }
        }
    }
    given.finish().map(Box::new).map(Command::Run)
}

impl Given {
    fn take(&mut self, name: &str, value: &mut dyn FnMut() -> Result<String>) -> Result<()> {
        match name {
            "--baseline" => self.baselines.push(value()?.into()),
            "--etch" => self.etch = Some(value()?.into()),
            "--etcdctl" => self.etcdctl = Some(value()?.into()),
            "--coredns" => self.coredns = Some(value()?.into()),
            "--kube-apiserver" => self.kube_apiserver = Some(value()?.into()),
            "--out" => self.out = Some(value()?.into()),
            "--only" => self.only.extend(value()?.split(',').map(|word| word.trim().to_owned())),
            "--members" => {
                self.members = Some(match value()?.as_str() {
                    "1" => 1,
                    "3" => 3,
                    other => bail!("--members is 1 or 3, not {other}"),
                });
            }
            "--flood-cores" => self.flood_cores = Some(count(name, &value()?, CORES_MAX)?),
            "--rounds" => self.rounds = Some(count(name, &value()?, ROUNDS_MAX)?),
            "--keys" => self.keys = Some(count(name, &value()?, KEYS_MAX)?),
            "--kills" => self.kills = Some(count(name, &value()?, KILLS_MAX)?),
            "--window" => self.window = Some(seconds(name, &value()?, 0.05)?),
            "--steady" => self.steady = Some(seconds(name, &value()?, 0.05)?),
            "--warm-up" => self.warm_up = Some(seconds(name, &value()?, 0.0)?),
            "--idle" => self.idle = Some(seconds(name, &value()?, 0.0)?),
            _ => bail!("unknown option {name}\n{USAGE}"),
        }
        Ok(())
    }

    fn finish(self) -> Result<Options> {
        let either = |full, quick| if self.quick { quick } else { full };
        let keys = self.keys.unwrap_or(either(KEYS, KEYS_QUICK));
        let scale = Scale {
            quick: self.quick,
            rounds: self.rounds.unwrap_or(either(3, 2)),
            keys,
            window_s: self.window.unwrap_or(if self.quick { 2.0 } else { 5.0 }),
            steady_s: self.steady.unwrap_or(if self.quick { 5.0 } else { 30.0 }),
            warm_up_s: self.warm_up.unwrap_or(if self.quick { 0.5 } else { 1.0 }),
            idle_s: self.idle.unwrap_or(if self.quick { 10.0 } else { 60.0 }),
            kills: self.kills.unwrap_or(either(10, 3)),
        };
        let mut rows = rows::select(&self.only)?;
        if self.kube_apiserver.is_none() {
            let is_named = !self.only.is_empty() && !self.only.iter().any(|name| name == "all");
            if is_named && rows.iter().any(|row| row.work == Work::Kubernetes) {
                bail!("the rows of the group kubernetes need --kube-apiserver");
            }
            rows.retain(|row| row.work != Work::Kubernetes);
        }
        Ok(Options {
            kube_apiserver: self.kube_apiserver,
            floor: self.floor || !self.baselines.is_empty(),
            flood_cores: self.flood_cores,
            etch: self.etch,
            etcdctl: self.etcdctl,
            coredns: self.coredns,
            baselines: self.baselines,
            members: self.members,
            rows,
            scale,
            out: self.out,
        })
    }
}

impl Scale {
    /// Returns the number of services in DNS, and of templates beside the one that changes.
    pub(super) fn services(&self) -> u16 {
        u16::try_from(self.keys).map_or(SERVICES, |keys| keys.min(SERVICES))
    }

    /// Returns the number of leases that are renewed through leader changes.
    pub(super) fn leases(&self) -> u64 {
        self.keys.div_ceil(10)
    }

    /// Returns the number of keys that the loads at a low rate update.
    pub(super) fn updated_keys(&self) -> u64 {
        self.keys.min(UPDATED_KEYS).next_multiple_of(UPDATED_KEYS_STEP)
    }

    /// Returns the length of the measured window of each load.
    pub(super) fn window(&self) -> Duration {
        Duration::from_secs_f64(self.window_s)
    }

    /// Returns the length of the measured window of the realistic loads.
    pub(super) fn steady(&self) -> Duration {
        Duration::from_secs_f64(self.steady_s)
    }

    /// Returns the length of the warm-up before each measured window.
    pub(super) fn warm_up(&self) -> Duration {
        Duration::from_secs_f64(self.warm_up_s)
    }

    /// Returns the time for which a server is idle before its memory use is read.
    pub(super) fn idle(&self) -> Duration {
        Duration::from_secs_f64(self.idle_s)
    }
}

pub(super) fn count(name: &str, value: &str, max: u64) -> Result<u64> {
    match value.parse::<u64>() {
        Ok(count) if (1..=max).contains(&count) => Ok(count),
        _ => bail!("{name} is a number from 1 to {max}, not {value:?}"),
    }
}

fn seconds(name: &str, value: &str, min: f64) -> Result<f64> {
    match value.parse::<f64>() {
        Ok(seconds) if (min..=SECONDS_MAX).contains(&seconds) => Ok(seconds),
        _ => bail!("{name} is a number of seconds from {min} to {SECONDS_MAX}, not {value:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn options(text: &str) -> Options {
        match parse(&words(text)).unwrap() {
            Command::Run(options) => *options,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn options_and_defaults() {
        let all = options(
            "--baseline /a --baseline=/b --members 3 --only put,get --rounds 2 --window 0.5 \
             --keys 7 --kills=4 --out /o",
        );
        assert_eq!(all.baselines, [PathBuf::from("/a"), PathBuf::from("/b")]);
        assert_eq!((all.members, all.scale.rounds, all.scale.kills), (Some(3), 2, 4));
        assert_eq!(all.rows.iter().map(|row| row.name).collect::<Vec<_>>(), ["put", "get"]);
        assert_eq!(all.scale.keys, 7);
        let none = options("");
        assert!(none.rows.iter().all(|row| row.bar.is_some()) && none.rows.len() > 10);
        assert_eq!((none.scale.rounds, none.scale.keys), (3, 1_000_000));
        let quick = options("--quick --rounds 9");
        assert_eq!((quick.scale.rounds, quick.scale.keys), (9, 100_000));
    }

    #[test]
    fn unknown_options_and_invalid_values_are_refused() {
        for text in [
            "--unsafe-no-fsync",
            "--quick=yes",
            "put",
            "--only nothing",
            "--only kubernetes",
            "--members 2",
            "--rounds 0",
            "--rounds x",
            "--window -1",
            "--window nan",
            "--idle 1e9",
            "--baseline",
        ] {
            assert!(parse(&words(text)).is_err(), "{text}");
        }
        assert!(matches!(parse(&words("--help")), Ok(Command::Help)));
        assert!(matches!(parse(&words("--only put --list")), Ok(Command::List)));
    }
}
