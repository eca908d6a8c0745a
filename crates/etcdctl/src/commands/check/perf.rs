//! `check perf`: measures whether a cluster writes fast enough.

use std::time::Duration;

use cli::{Call, Command, Flag, Kind, ProgressBar, Stop, print};

use super::load::{self, Load, Times};
use super::{AUTO_COMPACT, AUTO_DEFRAG, LOAD, size};
use crate::shared::session::{self, FAILED, Session};

/// How long the check writes, in seconds.
const SECONDS: u64 = 60;
/// Requests per second and number of clients for each value of `--load`.
const SIZES: [(u32, usize); 4] = [(150, 50), (1000, 200), (8000, 500), (15_000, 1000)];
/// Longest time that a single request may take, in seconds.
const SLOWEST_MAX: f64 = 0.5;
const DEVIATION_MAX: f64 = 0.1;
/// The fraction of the requested rate that a cluster has to reach.
const RATE_MIN: f64 = 0.9;

const FLAGS: &[Flag] = &[
    LOAD,
    Flag::new(&["prefix"], Kind::Text, "prefix of the keys that are written")
        .or("/etcdctl-check-perf/"),
    AUTO_COMPACT,
    AUTO_DEFRAG,
];

pub(super) const COMMAND: Command = Command::new(
    "perf",
    "",
    "check whether a cluster writes fast enough",
    FLAGS,
    run,
)
.with_details(
    "Writes 1 KiB keys for 60 seconds: s 150, m 1000, l 8000, xl 15000 per second. The keys are\n\
     deleted afterwards. Every revision stays in the history until it is compacted.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let (rate, clients) = SIZES[size(&call.flags.string("load"))?];
    session::run(call, async |session: Session| {
        let mut ended = session::interrupted()?;
        let prefix = session.call.flags.bytes("prefix");
        load::require_unused(&session, &prefix).await?;
        let load = Load {
            prefix: prefix.clone(),
            key_bytes: 256,
            value_bytes: 1024,
            clients,
            requests: u64::from(rate) * SECONDS,
            pause: Some(Duration::from_secs(1) / rate),
        };
        let mut bar = ProgressBar::new("written");
        let times = tokio::select! {
            times = load::write(&session, &load, |done| bar.show(done, load.requests)) => Some(times?),
            _ = ended.wait() => None,
        };
        bar.end();
        load::clean_up(&session, &prefix).await?;
        match times {
            Some(times) => check_limits(&times, f64::from(rate)),
            None => Err(Stop::silent(FAILED)),
        }
    })
}

fn check_limits(times: &Times, rate: f64) -> Result<(), Stop> {
    let (found, slowest, deviation) = (times.rate(), times.slowest(), times.deviation());
    let mut out = load::errors(times);
    let mut is_good = times.errors.is_empty();
    let mut check = |is_met: bool, pass: String, fail: String| {
        is_good &= is_met;
        out.push_str(if is_met { &pass } else { &fail });
        out.push('\n');
    };
    check(
        found / rate > RATE_MIN,
        format!("PASS: Throughput is {} writes/s", found.ceil()),
        format!("FAIL: Throughput too low: {} writes/s", found.ceil()),
    );
    check(
        slowest <= SLOWEST_MAX,
        format!("PASS: Slowest request took {slowest:.6}s"),
        format!("Slowest request took too long: {slowest:.6}s"),
    );
    check(
        deviation <= DEVIATION_MAX,
        format!("PASS: Stddev is {deviation:.6}s"),
        format!("Stddev too high: {deviation:.6}s"),
    );
    out.push_str(if is_good { "PASS\n" } else { "FAIL\n" });
    print(&out)?;
    if is_good { Ok(()) } else { Err(Stop::silent(FAILED)) }
}
