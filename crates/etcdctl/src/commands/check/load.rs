//! Writes random keys with many clients, and deletes them afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cli::{Stop, print};
use etch_client::etcdserverpb::{
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, PutRequest, RangeRequest,
};
use etch_client::{Client, prefix_end};
use rand::RngExt as _;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::shared::session::{BAD_INPUT, FAILED, Session, failed};

/// Timeout for each request of the clean-up.
const CLEANUP_TIME: Duration = Duration::from_secs(30);

/// How many keys to write, and how fast.
#[derive(Clone, Debug)]
pub(super) struct Load {
    pub(super) prefix: Vec<u8>,
    pub(super) key_bytes: usize,
    pub(super) value_bytes: usize,
    pub(super) clients: usize,
    pub(super) requests: u64,
    /// Time between the start of one request and the next, over all clients together. `None` to write as fast as
    /// possible.
    pub(super) pause: Option<Duration>,
}

/// How long the requests took.
#[derive(Clone, Debug, Default)]
pub(super) struct Times {
    seconds: Vec<f64>,
    pub(super) errors: BTreeMap<String, u64>,
    pub(super) total_seconds: f64,
}

impl Times {
    /// Number of successful requests per second.
    pub(super) fn rate(&self) -> f64 {
        #[expect(clippy::cast_precision_loss, reason = "a count of requests")]
        let count = self.seconds.len() as f64;
        count / self.total_seconds.max(f64::EPSILON)
    }

    pub(super) fn slowest(&self) -> f64 {
        self.seconds.iter().copied().fold(0.0, f64::max)
    }

    /// Standard deviation of the times.
    pub(super) fn deviation(&self) -> f64 {
        #[expect(clippy::cast_precision_loss, reason = "a count of requests")]
        let count = self.seconds.len().max(1) as f64;
        let average = self.seconds.iter().sum::<f64>() / count;
        let squares = self.seconds.iter().map(|time| (time - average).powi(2));
        (squares.sum::<f64>() / count).sqrt()
    }
}

/// Fails if there are keys with this prefix, because the clean-up would delete them, too.
pub(super) async fn require_unused(session: &Session, prefix: &[u8]) -> Result<(), Stop> {
    let request = RangeRequest {
        key: prefix.to_vec().into(),
        range_end: prefix_end(prefix).into(),
        limit: 1,
        ..RangeRequest::default()
    };
    let found = session.client.range(request).await.map_err(failed)?;
    if found.kvs.is_empty() {
        return Ok(());
    }

    // Go's message has a command without the endpoints, which could delete keys of another cluster.
    let text = format!("prefix {:?} has keys", String::from_utf8_lossy(prefix));
    let delete = format!("ETCDCTL_API=3 etcdctl del --prefix -- {}", cli::quote(prefix));
    Err(Stop::error(BAD_INPUT, text)
        .with_hint(&format!("choose another --prefix, or delete them with `{delete}`")))
}

/// Writes all keys. Calls `progress` with the number of finished requests after each one.
pub(super) async fn write(
    session: &Session,
    load: &Load,
    mut progress: impl FnMut(u64),
) -> Result<Times, Stop> {
    let began = Instant::now();
    let next = Arc::new(AtomicU64::new(0));
    let (sender, mut finished) = tokio::sync::mpsc::channel(load.clients);
    let mut clients = JoinSet::new();
    for _ in 0..load.clients {
        // Each client has its own connection.
        let client = session.client.with_endpoints(session.client.endpoints()).map_err(failed)?;
        let client = client.with_time_limit(None);
        let (load, next, sender) = (load.clone(), Arc::clone(&next), sender.clone());
        clients.spawn(async move {
            let value = Bytes::from(vec![0; load.value_bytes]);
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= load.requests {
                    return;
                }
                if let Some(pause) = load.pause {
                    let place = u32::try_from(number).unwrap_or(u32::MAX);
                    tokio::time::sleep_until(began + pause * place).await;
                }
                let request =
                    PutRequest { key: key(&load), value: value.clone(), ..PutRequest::default() };
                let sent = Instant::now();
                let outcome = client.put(request).await;
                let taken = sent.elapsed().as_secs_f64();
                let outcome = outcome.map(|_| taken).map_err(|error| error.to_string());
                if sender.send(outcome).await.is_err() {
                    return;
                }
            }
        });
    }
    drop(sender);
    let mut times = Times::default();
    let mut done = 0;
    while let Some(outcome) = finished.recv().await {
        match outcome {
            Ok(seconds) => times.seconds.push(seconds),
            Err(error) => *times.errors.entry(error).or_default() += 1,
        }
        done += 1;
        progress(done);
    }
    times.total_seconds = began.elapsed().as_secs_f64();
    Ok(times)
}

/// Makes a key from the prefix, a random number, and zeros to fill the size.
fn key(load: &Load) -> Bytes {
    let mut key = load.prefix.clone();
    key.extend_from_slice(&rand::rng().random::<u64>().to_be_bytes());
    key.resize(load.prefix.len() + load.key_bytes, 0);
    key.into()
}

/// Deletes the keys of a check. Then compacts their revisions and defragments the members, if the flags ask for it.
pub(super) async fn clean_up(session: &Session, prefix: &[u8]) -> Result<(), Stop> {
    let client = session.client.with_time_limit(Some(CLEANUP_TIME));
    let request = DeleteRangeRequest {
        key: prefix.to_vec().into(),
        range_end: prefix_end(prefix).into(),
        prev_kv: false,
    };
    let deleted = client.delete_range(request).await.map_err(|error| {
        let text = format!("FAIL: Cleanup failed during key deletion: ERROR({error})\n");
        Stop::new(FAILED, text).caused_by(error)
    })?;
    if session.call.flags.is("auto-compact") {
        compact(&client, deleted.header.map_or(0, |header| header.revision)).await?;
    }
    if session.call.flags.is("auto-defrag") {
        for endpoint in client.endpoints() {
            let name = gojson::quote(endpoint.as_bytes());
            print(&format!("Defragmenting {name}\n"))?;
            let member = client.only(&endpoint);
            member.defragment(DefragmentRequest {}).await.map_err(failed)?;
            print(&format!("Defragmented {name}\n"))?;
        }
    }
    Ok(())
}

async fn compact(client: &Client, revision: i64) -> Result<(), Stop> {
    print(&format!("Compacting with revision {revision}\n"))?;
    client.compact(CompactionRequest { revision, physical: true }).await.map_err(failed)?;
    print(&format!("Compacted with revision {revision}\n"))
}

/// Formats the errors of failed requests: one line for each kind of error.
pub(super) fn errors(times: &Times) -> String {
    if times.errors.is_empty() {
        return String::new();
    }
    let lines = times.errors.iter();
    let lines = lines.map(|(error, count)| format!("FAIL: ERROR({error}) -> {count}\n"));
    format!("FAIL: too many errors\n{}", lines.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_statistics_report_standard_deviation_slowest_request_and_rate() {
        let times = Times { seconds: vec![1.0, 3.0], total_seconds: 4.0, ..Times::default() };
        assert!((times.deviation() - 1.0).abs() < 1e-9);
        assert!((times.slowest() - 3.0).abs() < 1e-9 && (times.rate() - 0.5).abs() < 1e-9);
    }
}
