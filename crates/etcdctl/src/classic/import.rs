//! `import`: writes the keys of an etcd 0.4 snapshot into a cluster.
//!
//! Source:     `import`, which was a command of etcdctl 2.3.

mod snapshot;

use std::sync::Arc;
use std::time::SystemTime;

use cli::{Command, Flag, Kind, Stop, note, print};
use etch_client::v2::{Keys, Put};
use parking_lot::Mutex;
use snapshot::Entry;
use tokio::task::JoinSet;

use super::session::{self, Call};
use super::stop::FAILED;

/// Default number of concurrent requests.
const CLIENTS: usize = 10;
/// Maximum value of `-c`. More requests would only queue up.
const CLIENTS_MAX: usize = 1000;
/// Shortest time to live of an imported key, in seconds, so that no key expires during the import.
const TTL_MIN: u64 = 300;

pub(crate) const COMMAND: Command = Command::new(
    "import",
    "",
    "import the keys from an etcd 0.4 snapshot",
    &[
        Flag::new(&["snap"], Kind::Path, "the snapshot"),
        Flag::new(
            &["hidden"],
            Kind::Texts,
            "also import this key of 0.4's own directory /_etcd; may be repeated",
        ),
        Flag::number(&["c"], "number of concurrent requests").or("10"),
    ],
    |call| session::run(call, run),
);

/// Writes all keys of the snapshot. Directories are created together with the keys in them.
async fn run(call: &Call) -> Result<(), Stop> {
    let entries = read(call)?;
    let snap = call.flags.text("snap").unwrap_or_default().to_string_lossy().into_owned();
    let clients = usize::try_from(call.flags.number("c")).unwrap_or(0);
    let clients = if clients == 0 { CLIENTS } else { clients.min(CLIENTS_MAX) };
    print(&format!("starting to import snapshot {snap} with {clients} clients\n"))?;
    let keys = call.connect().await?.keys();
    let count = entries.len();
    let entries = Arc::new(Mutex::new(entries.into_iter()));
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        tasks.spawn(copy(keys.clone(), Arc::clone(&entries)));
    }
    while let Some(outcome) = tasks.join_next().await {
        outcome.map_err(Stop::plain)??;
    }
    print(&format!("finished importing {count} keys\n"))
}

fn read(call: &Call) -> Result<Vec<Entry>, Stop> {
    let refused = |text: String| match print(&text) {
        Ok(()) => Stop::silent(FAILED),
        Err(stop) => stop,
    };
    let Some(path) = call.flags.text("snap") else {
        return Err(refused("no snapshot file provided (use --snap)\n".to_owned()));
    };
    let name = path.to_string_lossy();
    let bytes =
        std::fs::read(path).map_err(|_| refused(format!("cannot read snapshot file {name}\n")))?;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    snapshot::entries(&bytes, &call.flags.texts("hidden"), now)
        .map_err(|error| Stop::plain(format_args!("snapshot file {name}: {error}")))
}

/// Writes one entry after the other until none is left.
async fn copy(keys: Keys, entries: Arc<Mutex<std::vec::IntoIter<Entry>>>) -> Result<(), Stop> {
    loop {
        let next = entries.lock().next();
        let Some(Entry { key, value, ttl }) = next else { return Ok(()) };
        let ttl = match ttl {
            None => 0,
            Some(ttl) if ttl < TTL_MIN => {
                note(&format!("extending key {key}'s ttl to {TTL_MIN} seconds"));
                TTL_MIN
            }
            Some(ttl) => ttl,
        };
        let how = Put { value: value.into_bytes(), ttl, ..Put::default() };
        keys.put(&key, how).await.map_err(|error| {
            Stop::plain(format_args!("failed to copy key: {key}: {error}")).caused_by(error)
        })?;
    }
}
