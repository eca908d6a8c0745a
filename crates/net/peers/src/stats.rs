//! Counters for each peer, for the metrics endpoint.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use proto::raftpb::Message;
use types::{LogIndex, NodeId};

use crate::appends::Follower;

/// A counter that only increases.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds `count` to the counter.
    pub fn add(&self, count: usize) {
        // Statistics only: a 64-bit count of bytes does not overflow in practice.
        self.0.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Returns the value of the counter.
    #[must_use]
    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Round-trip times, with the buckets of etcd's `peer_round_trip_time_seconds`.
#[derive(Debug, Default)]
pub struct RoundTrips {
    /// Number of probes per bucket, not cumulative. The upper bound of bucket `n` is 0.0001 s times
    /// 2 to the power of `n`.
    pub buckets: [Counter; ROUND_TRIP_BUCKETS],
    /// Number of probes with a response.
    pub count: Counter,
    /// Sum of all round-trip times, in microseconds.
    pub sum_micros: Counter,
    /// The latest round-trip time, in microseconds.
    last_micros: AtomicU64,
}

/// Number of buckets of [`RoundTrips`].
pub const ROUND_TRIP_BUCKETS: usize = 16;

impl RoundTrips {
    pub(crate) fn observe(&self, elapsed: Duration) {
        let micros = usize::try_from(elapsed.as_micros()).unwrap_or(usize::MAX);

        // A time above the last bucket's bound appears only in the totals.
        let fits = |&bucket: &usize| micros <= 100 << bucket;
        if let Some(bucket) = (0..ROUND_TRIP_BUCKETS).find(fits) {
            self.buckets[bucket].add(1);
        }

        self.count.add(1);
        self.sum_micros.add(micros);
        self.last_micros.store(micros as u64, Ordering::Relaxed);
    }

    /// Returns the latest round-trip time; zero before the first one.
    #[must_use]
    pub fn last(&self) -> Duration {
        Duration::from_micros(self.last_micros.load(Ordering::Relaxed))
    }
}

/// Successful snapshot transfers, with the buckets of etcd's
/// `snapshot_send_total_duration_seconds`, and the number of transfers in progress.
#[derive(Debug, Default)]
pub struct Transfers {
    /// Number of transfers per bucket, not cumulative. The upper bound of bucket `n` is 0.1 s times
    /// 2 to the power of `n`.
    pub buckets: [Counter; TRANSFER_BUCKETS],
    /// Number of successful transfers.
    pub count: Counter,
    /// Sum of the durations of all successful transfers, in microseconds.
    pub sum_micros: Counter,
    /// Number of transfers in progress.
    under_way: AtomicU64,
    last_failure: Mutex<Option<Failure>>,
}

/// A snapshot transfer that has failed.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The member that needs the snapshot.
    pub to: NodeId,
    /// The snapshot's index.
    pub index: LogIndex,
    /// What went wrong.
    pub error: String,
}

/// Number of buckets of [`Transfers`].
pub const TRANSFER_BUCKETS: usize = 10;

impl Transfers {
    /// Returns the number of transfers in progress.
    #[must_use]
    pub fn under_way(&self) -> u64 {
        self.under_way.load(Ordering::Relaxed)
    }

    /// Returns the last failure, unless a transfer has succeeded since.
    #[must_use]
    pub fn last_failure(&self) -> Option<Failure> {
        self.last_failure.lock().clone()
    }

    pub(crate) fn begin(&self) -> Transfer<'_> {
        self.under_way.fetch_add(1, Ordering::Relaxed);
        Transfer { transfers: self, began: Instant::now() }
    }
}

/// A snapshot transfer in progress. It counts as failed if it is dropped without
/// [`Transfer::done`].
#[must_use]
pub(crate) struct Transfer<'a> {
    transfers: &'a Transfers,
    began: Instant,
}

impl Transfer<'_> {
    /// Records a successful snapshot transfer. As in etcd, failed transfers are not timed.
    pub(crate) fn done(self) {
        let elapsed = self.began.elapsed();
        let fits = |&bucket: &usize| elapsed <= Duration::from_millis(100 << bucket);
        if let Some(bucket) = (0..TRANSFER_BUCKETS).find(fits) {
            self.transfers.buckets[bucket].add(1);
        }

        self.transfers.count.add(1);
        let micros = usize::try_from(elapsed.as_micros()).unwrap_or(usize::MAX);
        self.transfers.sum_micros.add(micros);
        *self.transfers.last_failure.lock() = None;
    }

    /// Records why the snapshot in `message` was not transferred.
    pub(crate) fn failed(self, message: &Message, error: String) {
        let index = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.metadata.index);
        *self.transfers.last_failure.lock() =
            Some(Failure { to: NodeId(message.to), index: LogIndex(index), error });
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.transfers.under_way.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counters of one peer.
#[derive(Debug, Default)]
#[expect(missing_docs, reason = "the names describe them")]
pub struct PeerStats {
    pub sent_bytes: Counter,
    pub received_bytes: Counter,
    pub sent_messages: Counter,
    pub received_messages: Counter,
    pub send_failures: Counter,
    pub receive_failures: Counter,
    /// Messages dropped because the queue to the peer was full.
    pub dropped_outgoing: Counter,
    /// Messages from the peer that were dropped because the queue of raft was full.
    pub dropped_incoming: Counter,
    pub snapshots_sent: Counter,
    pub snapshot_send_failures: Counter,
    pub snapshots_received: Counter,
    pub snapshot_receive_failures: Counter,
    pub snapshots_out: Transfers,
    pub snapshots_in: Transfers,
    /// How often the peer became inactive.
    pub disconnects: Counter,
    pub round_trips: RoundTrips,
    /// Statistics about append messages sent to the peer.
    pub follower: Follower,
}

/// Counters of the current peers and remotes.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    peers: Mutex<BTreeMap<NodeId, Arc<PeerStats>>>,
    /// Common counters for senders that are neither peers nor remotes, so that unknown senders use
    /// no memory.
    unknown_senders: Arc<PeerStats>,
}

impl Registry {
    /// Returns the counters of a peer, and creates them if needed.
    pub(crate) fn register(&self, id: NodeId) -> Arc<PeerStats> {
        Arc::clone(self.peers.lock().entry(id).or_default())
    }

    /// Drops the counters of a peer, so that the metrics do not grow with each replaced member.
    pub(crate) fn forget(&self, id: NodeId) {
        self.peers.lock().remove(&id);
    }

    /// Returns the counters of the sender `id`. All unknown senders share one set of counters.
    pub(crate) fn find(&self, id: NodeId) -> Arc<PeerStats> {
        Arc::clone(self.peers.lock().get(&id).unwrap_or(&self.unknown_senders))
    }

    pub(crate) fn all(&self) -> Vec<(NodeId, Arc<PeerStats>)> {
        self.peers.lock().iter().map(|(id, stats)| (*id, Arc::clone(stats))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_completed_snapshot_transfers_are_added_to_the_duration_histogram() {
        let transfers = Transfers::default();
        let (first, second) = (transfers.begin(), transfers.begin());
        assert_eq!(transfers.under_way(), 2);
        first.done();
        assert_eq!((transfers.under_way(), transfers.count.value()), (1, 1));
        assert_eq!(transfers.buckets.iter().map(Counter::value).sum::<u64>(), 1);
        drop(second);
        assert_eq!((transfers.under_way(), transfers.count.value()), (0, 1));
    }
}
