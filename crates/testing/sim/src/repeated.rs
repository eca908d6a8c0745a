//! Runs in which faults hit the leader again and again, while clients hold leases for a time
//! and then abandon them.
//!
//! Source:     docs/decisions/0010-lease-expiry.md.

use std::collections::BTreeMap;

use consensus::Input;
use rand::RngExt;
use rand::seq::IteratorRandom;
use types::{NodeId, Term};

use crate::clients::Caller;
use crate::config::Repeated;
use crate::process::Task;
use crate::requests::{CHECKPOINTED_LEASES, Request, SHORT_LEASES, STREAMED_LEASES};
use crate::schedule::Event;
use crate::world::World;
use crate::{Shape, Violation};

/// Interval between two turns of the holders, in microseconds.
const PAUSE_US: u64 = 200_000;
/// No more leases are granted while this many exist.
const LEASES_MAX: usize = 8;
/// Longest time for which a lease is renewed, in microseconds.
const HELD_MAX_US: u64 = 15_000_000;

/// How long the clients of streams pause: often past a checkpoint, but never past their TTL.
const CLIENT_PAUSE_US: std::ops::Range<u64> = 13_000_000..17_500_000;
/// The tasks that an entry holds up.
const BLOCKED_BY_ENTRY: [Task; 4] = [Task::Apply, Task::Duties, Task::Flush, Task::Compact];

/// For each lease that its holder renews: the time until which it does so.
pub(crate) type Holders = BTreeMap<i64, u64>;

impl World {
    /// Stalls the leader's disk, applies a long entry, or makes another member the leader.
    pub(crate) fn repeated_fault(&mut self) -> Result<(), Violation> {
        let Some(Repeated { period_us, stall_us }) = self.config.repeated else { return Ok(()) };
        if !self.faults_last {
            return Ok(());
        }
        let has_streams = self.config.shape == Shape::Renewals;
        let is_long_entry = has_streams && self.rng.random_ratio(1, 3);
        let pauses = has_streams && self.rng.random_bool(0.5);
        let pause_us = if pauses { self.rng.random_range(CLIENT_PAUSE_US) } else { 0 };
        self.schedule.after(period_us + pause_us, Event::RepeatedFault);
        for stream in &mut self.renewal_streams {
            stream.paused_until_us = self.schedule.now_us() + pause_us;
        }
        if is_long_entry {
            for id in self.ids_up() {
                self.stall_for(id, "fault: long entry", &BLOCKED_BY_ENTRY, stall_us);
            }
            return Ok(());
        }
        let Some(leader) = self.leader_id() else { return Ok(()) };
        if self.config.shape == Shape::Stalls {
            self.stall_for(leader, "fault: disk stuck", &Task::WRITERS, stall_us);
            return Ok(());
        }
        let others = self.ids_up().into_iter().filter(|id| *id != leader);
        let Some(next) = others.choose(&mut self.rng) else { return Ok(()) };
        self.post(self.members[&leader].process(), Input::TransferLeader(next))
    }

    /// Returns the leader's term if the present counts against leases.
    fn unstalled_term(&mut self, leader: NodeId) -> Option<Term> {
        let now_us = self.schedule.now_us();
        let running = self.running(self.members[&leader].process())?;
        let is_stalled =
            Task::ALL.iter().any(|task| now_us < running.timing(*task).stalled_until_us);
        (!is_stalled).then(|| running.service.shared.raft.view().term)
    }

    /// Checks that held leases exist and abandoned ones expire in time. Then renews the held leases
    /// and grants another one.
    pub(crate) fn holders_turn(&mut self) -> Result<(), Violation> {
        if !self.faults_last {
            return Ok(());
        }
        self.schedule.after(PAUSE_US, Event::Holders);
        let (now_us, live) = (self.schedule.now_us(), self.oracles.live_leases());
        let election_us = self.config.election_us();
        self.holders.retain(|_, until_us| *until_us > now_us);
        for lease in self.holders.keys() {
            self.oracles.leases.is_held(*lease)?;
        }
        let Some(leader) = self.leader_id() else {
            return Ok(());
        };
        if let Some(term) = self.unstalled_term(leader) {
            self.oracles.leases.time_counted(&live, term, PAUSE_US, election_us)?;
        }
        let held = live.iter().filter(|lease| self.holders.contains_key(lease));
        for request in held.map(|&lease| Request::Renew { lease }).collect::<Vec<_>>() {
            let id = self.clients.next_request();
            self.call(Caller::Other, leader, id, request);
        }
        if live.partition_point(|lease| *lease < STREAMED_LEASES) < LEASES_MAX {
            let id = self.clients.next_request();
            let first = if self.rng.random_bool(0.3) { CHECKPOINTED_LEASES } else { SHORT_LEASES };
            let lease = first + id.0.cast_signed();
            self.holders.insert(lease, now_us + self.rng.random_range(0..HELD_MAX_US));
            self.call(Caller::Other, leader, id, Request::Grant { lease });
        }
        Ok(())
    }
}
