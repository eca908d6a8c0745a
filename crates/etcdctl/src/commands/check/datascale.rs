//! `check datascale`: measures how much memory a member needs for keys.

use cli::{Call, Command, Flag, Kind, ProgressBar, Stop, print};

use super::load::{self, Load};
use super::{AUTO_COMPACT, AUTO_DEFRAG, LOAD, size};
use crate::shared::session::{self, FAILED, Session};

/// Number of keys and of clients for each value of `--load`.
const SIZES: [(u64, usize); 4] =
    [(10_000, 50), (100_000, 200), (1_000_000, 500), (3_000_000, 1000)];
/// Size of a key, and also of its value, in bytes.
const HALF_BYTES: usize = 512;
const METRIC: &str = "process_resident_memory_bytes";

const FLAGS: &[Flag] = &[
    LOAD,
    Flag::new(&["prefix"], Kind::Text, "prefix of the keys that are written")
        .or("/etcdctl-check-datascale/"),
    AUTO_COMPACT,
    AUTO_DEFRAG,
];

pub(super) const COMMAND: Command =
    Command::new("datascale", "", "measure how much memory a member needs for keys", FLAGS, run)
        .with_details(
            "Writes keys of 1 KiB: s 10,000, m 100,000, l 1,000,000, xl 3,000,000. They are deleted afterwards.\n\
             The memory of the first endpoint is measured.",
        );

fn run(call: &Call) -> Result<(), Stop> {
    let (requests, clients) = SIZES[size(&call.flags.string("load"))?];
    session::run(call, async |session: Session| {
        let prefix = session.call.flags.bytes("prefix");
        load::require_unused(&session, &prefix).await?;
        let before = memory(&session, "before").await?;
        print(&format!(
            "Start data scale check for work load [{requests} key-value pairs, {} bytes per key-value, \
             {clients} concurrent clients].\n",
            2 * HALF_BYTES
        ))?;
        let load = Load {
            prefix: prefix.clone(),
            key_bytes: HALF_BYTES,
            value_bytes: HALF_BYTES,
            clients,
            requests,
            pause: None,
        };
        let mut bar = ProgressBar::new("written");
        let times = load::write(&session, &load, |done| bar.show(done, requests)).await?;
        bar.end();
        let after = memory(&session, "after").await?;
        load::clean_up(&session, &prefix).await?;
        if !times.errors.is_empty() {
            print(&load::errors(&times))?;
            return Err(Stop::silent(FAILED));
        }
        let used = (after - before) / f64::from(1 << 20);
        print(&format!("PASS: Approximate system memory used : {used:.2} MB.\n"))
    })
}

/// Memory that the member at the first endpoint uses, in bytes.
async fn memory(session: &Session, when: &str) -> Result<f64, Stop> {
    let endpoint = session.client.endpoints().into_iter().next().unwrap_or_default();
    let metrics = async { session.client.only(&endpoint).v2()?.metrics().await };
    let found = metrics.await.map_err(|error| error.to_string()).and_then(|text| {
        let line = text.lines().find_map(|line| line.strip_prefix(METRIC)?.trim().parse().ok());
        line.ok_or_else(|| format!("could not find: {METRIC}"))
    });
    found.map_err(|error| {
        let text = format!("FAIL: Could not read {METRIC} {when} the put operations.");
        Stop::new(FAILED, format!("{error}\n{text}\n"))
    })
}
