//! Reads that wait until raft confirms an index at which they are linearizable.
//!
//! A *round* is a batch of reads that share one read index request. A *context* is the eight bytes
//! that identify such a request and come back with its response; a retry gets a new context.
//!
//! Owns:       the pending reads and the contexts of their rounds.
//! Uses:       `types`.
//! Never:      calls raft; the driver sends the contexts issued here.
//! Invariants: a response completes only reads that had arrived before its context was issued; no
//!             context is issued twice.
//! Source:     raft thesis 6.4, internals/peer-protocol.md, internals/raft-library.md 4 (trap 6).

use std::collections::VecDeque;
use std::mem;

use types::{NodeId, RequestId};

use crate::jitter;

/// Ticks after which an unanswered read index request is repeated. raft silently drops the request
/// when there is no leader, and the network may lose it. etcd waits 500 ms.
const READ_RETRY_TICKS: usize = 5;
/// Limit for the batches of reads (*rounds*) that wait for a read index. Further reads are queued,
/// and share the next read index request.
const ROUNDS_MAX: usize = 4;
/// Limit for waiting reads; more are refused with `too many requests`.
const READS_MAX: usize = 65_536;

/// The linearizable reads that wait for a read index. Reads are batched into *rounds*, each of
/// which shares one read index request. A request is identified by eight bytes, its *context*,
/// which come back with the response.
pub(crate) struct ReadRounds {
    /// Reads for which no read index request has been sent yet.
    queued: Vec<RequestId>,
    rounds: VecDeque<Round>,
    /// Number of reads in `queued` and `rounds`.
    waiting: usize,
    /// The first context; the context with number `n` is `base + n`.
    base: u64,
    /// Number of contexts issued so far.
    issued: u64,
    /// Ticks counted towards the next retry.
    ticks: usize,
}

/// A batch of reads that share one read index request. Requests are numbered, and `first` is the
/// number of the first request that was sent for this batch. Any later request was also sent after
/// these reads arrived, so its response completes them too.
struct Round {
    first: u64,
    requests: Vec<RequestId>,
}

impl ReadRounds {
    /// Creates the state without any reads. Members with different IDs or seeds almost certainly
    /// issue different contexts.
    pub(crate) fn new(id: NodeId, seed: u64) -> Self {
        // The top 16 bits come from the member ID, and the other 48 from the seed of this run.
        let base = (id.0 << 48) | (jitter::mix(seed) >> 16);
        Self { queued: Vec::new(), rounds: VecDeque::new(), waiting: 0, base, issued: 0, ticks: 0 }
    }

    /// Queues reads, and returns the reads that exceed the limit.
    pub(crate) fn push(&mut self, mut requests: Vec<RequestId>) -> Vec<RequestId> {
        let room = READS_MAX.saturating_sub(self.waiting).min(requests.len());
        let dropped = requests.split_off(room);
        self.waiting += requests.len();
        self.queued.append(&mut requests);
        dropped
    }

    /// Batches the queued reads into a new round, and returns the ID (*context*) to send in their
    /// read index request. Returns `None` if no read is queued, or too many rounds are pending.
    pub(crate) fn start(&mut self) -> Option<[u8; 8]> {
        if self.queued.is_empty() || self.rounds.len() >= ROUNDS_MAX {
            return None;
        }

        // The retry timer measures how long the oldest batch of reads has waited, so new reads must
        // not reset it.
        if self.rounds.is_empty() {
            self.ticks = 0;
        }

        let requests = mem::take(&mut self.queued);
        self.rounds.push_back(Round { first: self.issued, requests });
        Some(self.issue())
    }

    /// Counts a tick. If reads have waited too long for a response, returns the ID (*context*) for
    /// a new read index request.
    pub(crate) fn tick(&mut self) -> Option<[u8; 8]> {
        self.ticks += 1;
        if self.ticks < READ_RETRY_TICKS { None } else { self.retry() }
    }

    /// Returns the ID (*context*) for a new read index request that covers all pending rounds, or
    /// `None` if no read is pending.
    pub(crate) fn retry(&mut self) -> Option<[u8; 8]> {
        self.ticks = 0;

        // The response to a new round completes all earlier rounds too.
        if let Some(context) = self.start() {
            return Some(context);
        }
        // `start` fails if no read is queued, or if too many rounds are pending. Queued reads then
        // keep waiting, and the new request covers only the existing rounds.
        if self.rounds.is_empty() { None } else { Some(self.issue()) }
    }

    /// Returns the reads that are completed by raft's response with this context.
    pub(crate) fn respond(&mut self, context: &[u8]) -> Vec<RequestId> {
        // Every context issued here has eight bytes, so any other length belongs to no round.
        let Ok(context) = context.try_into().map(u64::from_be_bytes) else { return Vec::new() };
        let number = context.wrapping_sub(self.base);

        // A context that was not issued here belongs to another member or an earlier run. A valid
        // context completes its own round and all earlier rounds, whose reads arrived before it.
        let mut done = Vec::new();
        if number < self.issued {
            let count = self.rounds.partition_point(|round| round.first <= number);
            done.extend(self.rounds.drain(..count).flat_map(|round| round.requests));
        }
        self.waiting -= done.len();
        done
    }

    /// Forgets all reads.
    pub(crate) fn cancel(&mut self) {
        self.queued.clear();
        self.rounds.clear();
        self.waiting = 0;
    }

    pub(crate) fn check_invariants(&self) {
        let in_rounds: usize = self.rounds.iter().map(|round| round.requests.len()).sum();
        assert_eq!(self.waiting, self.queued.len() + in_rounds);
        let numbers = self.rounds.iter().map(|round| round.first).chain([self.issued]);
        assert!(numbers.is_sorted_by(|a, b| a < b), "a context was issued twice");
    }

    fn issue(&mut self) -> [u8; 8] {
        let context = self.base.wrapping_add(self.issued);
        self.issued += 1;
        context.to_be_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(numbers: &[u64]) -> Vec<RequestId> {
        numbers.iter().copied().map(RequestId).collect()
    }

    #[test]
    fn a_read_index_response_completes_only_reads_queued_before_its_round_began() {
        let mut reads = ReadRounds::new(NodeId(7), 1);
        reads.push(ids(&[1, 2]));
        let first = reads.start().unwrap();
        reads.push(ids(&[3]));
        let second = reads.start().unwrap();
        assert_eq!(reads.respond(&first), ids(&[1, 2]));
        assert_eq!(reads.respond(&first), ids(&[]));
        assert_eq!(reads.respond(&second), ids(&[3]));
    }

    #[test]
    fn the_response_to_a_retry_completes_all_reads() {
        let mut reads = ReadRounds::new(NodeId(7), 1);
        reads.push(ids(&[1]));
        let first = reads.start().unwrap();
        reads.push(ids(&[2]));
        let second = reads.start().unwrap();
        let again = reads.retry().unwrap();
        assert!(first != second && second != again);
        assert_eq!(reads.respond(&again), ids(&[1, 2]));
    }

    #[test]
    fn a_response_with_an_unknown_context_completes_no_read() {
        let mut reads = ReadRounds::new(NodeId(7), 1);
        let mut other = ReadRounds::new(NodeId(8), 1);
        reads.push(ids(&[1]));
        other.push(ids(&[1]));
        let _mine = reads.start().unwrap();
        let foreign = other.start().unwrap();
        for context in [&foreign[..], b"short", b"", &[0xff; 8]] {
            assert_eq!(reads.respond(context), ids(&[]));
        }
    }

    #[test]
    fn only_pending_reads_trigger_a_retry_every_five_ticks() {
        let mut reads = ReadRounds::new(NodeId(7), 1);
        for _ in 0..20 {
            assert_eq!(reads.tick(), None);
        }
        reads.push(ids(&[1]));
        reads.start().unwrap();
        let due: Vec<bool> = (0..10).map(|_| reads.tick().is_some()).collect();
        assert_eq!(due, [false, false, false, false, true, false, false, false, false, true]);
    }

    #[test]
    fn reads_beyond_the_queue_limit_are_rejected() {
        let mut reads = ReadRounds::new(NodeId(7), 1);
        let all: Vec<u64> = (0..READS_MAX as u64 + 2).collect();
        assert_eq!(reads.push(ids(&all)).len(), 2);
        let context = reads.start().unwrap();
        assert_eq!(reads.respond(&context).len(), READS_MAX);
        assert_eq!(reads.push(ids(&[1])).len(), 0);
    }

    #[test]
    fn reads_beyond_the_in_flight_limit_are_batched_into_one_round() {
        let mut reads = ReadRounds::new(NodeId(7), 1);
        let mut contexts = Vec::new();
        for request in 0..10 {
            reads.push(ids(&[request]));
            contexts.extend(reads.start());
        }
        assert_eq!(contexts.len(), ROUNDS_MAX);
        assert_eq!(reads.respond(&contexts[3]), ids(&[0, 1, 2, 3]));
        let context = reads.start().unwrap();
        assert_eq!(reads.respond(&context), ids(&[4, 5, 6, 7, 8, 9]));
    }
}
