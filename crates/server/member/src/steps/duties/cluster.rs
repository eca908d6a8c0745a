//! The leader's work on the cluster version and on expired v2 nodes. The `duties` crate decides
//! what is due.

use std::time::{Duration, Instant};

use duties::{Action, Input, Settings};
use types::{EtcdError, Term};

use super::proposer::{Pending, Proposer, encode, take_result};
use crate::clock::millis;
use crate::message::Query;
use crate::steps::asker::{Asker, Round};
use crate::steps::handles::DutiesHandles;

/// How often the leader checks for due work. It does not check while no work can become due.
const TICK: Duration = Duration::from_millis(500);
/// Minimum interval between ticks when v2 nodes expire. Nodes that expire within one interval share
/// a SYNC entry.
const TICK_MIN: Duration = Duration::from_millis(50);
/// Minimum interval between removing two batches of expired v2 nodes, which gives watchers time to
/// read the events. After a large batch, the interval is longer: [`EXPIRE_PAUSE_PER_NODE`] times
/// the number of nodes in the batch.
const EXPIRE_PAUSE: Duration = Duration::from_millis(5);
const EXPIRE_PAUSE_PER_NODE: Duration = Duration::from_micros(100);
/// Timeout for another member to report its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct ClusterDuties {
    schedule: duties::Duties,
    origin: Instant,
    ticked_at: Instant,
    tick_at: Instant,
    led_term: Option<Term>,
    versions: Option<Round<String>>,
    /// The proposal in flight, if any, that sets the cluster version or ends a downgrade.
    version_entry: Option<Pending>,
    /// The SYNC proposal in flight, if any. A SYNC entry removes a batch of expired v2 nodes. Only
    /// one is proposed at a time, so that other writes wait only briefly even if many nodes expire
    /// together.
    sync_entry: Option<Pending>,
    /// Whether more nodes had expired than fit into the batch of the last SYNC entry, so that
    /// another entry must follow.
    sync_is_full: bool,
    /// The Unix time in nanoseconds at which a tick has last looked for expired v2 nodes.
    swept_ns: i64,
}

impl ClusterDuties {
    pub(super) fn new(settings: Settings, now: Instant) -> Self {
        Self {
            schedule: duties::Duties::new(settings),
            origin: now,
            ticked_at: now,
            tick_at: now,
            led_term: None,
            versions: None,
            version_entry: None,
            sync_entry: None,
            sync_is_full: false,
            swept_ns: 0,
        }
    }

    /// Returns the time of the next tick, if one is needed.
    pub(super) fn run(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        asker: &Asker,
    ) -> Option<Instant> {
        let now = shared.clock.now();
        let led_term = shared.raft.view().led_term();
        let mut inputs = Vec::new();

        // The proposals in flight are valid only in the term in which they were made.
        if std::mem::replace(&mut self.led_term, led_term) != led_term {
            // A new leader ticks at once, so that a new cluster gets its version without delay.
            self.tick_at = now;
            self.version_entry = None;
            self.sync_entry = None;
            inputs.push(match led_term {
                Some(term) => Input::BecameLeader { term },
                None => Input::LostLeadership,
            });
        }

        take_result(&mut self.version_entry).inspect(warn_of_failure);
        if let Some(result) = take_result(&mut self.sync_entry).inspect(warn_of_failure) {
            // A full batch has left expired nodes behind. The next batch follows after a short
            // pause, in which event streams can read the events.
            let was_full = self.sync_is_full && result.is_ok();
            if was_full {
                let nodes = u32::try_from(self.schedule.v2_batch_size()).unwrap_or(u32::MAX);
                self.tick_at = now + EXPIRE_PAUSE.max(EXPIRE_PAUSE_PER_NODE.saturating_mul(nodes));
            }
            inputs.push(Input::V2Synced { was_full });
        }

        inputs.push(Input::Versions(
            shared.releases.versions(&shared.summary.membership(), shared.local),
        ));
        inputs.extend(self.take_versions(shared).map(Input::ClusterVersionsSeen));

        let is_tick = now >= self.tick_at;
        let now_ms = millis(now - self.origin);
        if is_tick {
            self.ticked_at = now;
            self.tick_at = now + TICK;
            inputs.push(Input::Downgrade(shared.state.read().machine.downgrade_target()));
            inputs.push(Input::Tick { now_ms });
        }

        for input in inputs {
            self.step(input, |duties| &mut duties.version_entry, (shared, proposer, asker));
        }

        // Only one SYNC entry is in flight at a time, so that other writes wait only briefly.
        if is_tick && led_term.is_some() && self.sync_entry.is_none() {
            let input = self.v2_clock(shared, now_ms);
            self.step(input, |duties| &mut duties.sync_entry, (shared, proposer, asker));
        }

        // Tick early for a v2 node that expires before the next regular tick.
        if led_term.is_some()
            && self.sync_entry.is_none()
            && let Some(at) = self.next_expiry(shared, now)
        {
            self.tick_at = self.tick_at.min(at.max(self.ticked_at + TICK_MIN));
        }

        let published = shared.state.read();
        let machine = &published.machine;
        let has_ttl = machine.v2().next_deadline().is_some();
        self.schedule
            .needs_ticks(machine.downgrade_target().is_some(), has_ttl)
            .then_some(self.tick_at)
    }

    /// Passes `input` to the schedule, and executes the resulting actions. `slot` selects the field
    /// that tracks the proposal in flight. If the field is occupied, a new proposal is skipped; the
    /// schedule asks for it again later.
    fn step(
        &mut self,
        input: Input,
        slot: fn(&mut Self) -> &mut Option<Pending>,
        (shared, proposer, asker): (&DutiesHandles, &Proposer, &Asker),
    ) {
        for action in self.schedule.step(input) {
            match action {
                Action::AskVersions => {
                    let ask = || asker.ask_peers(shared, VERSION_TIMEOUT, Query::Version);
                    self.versions.get_or_insert_with(ask);
                }
                Action::Propose { term, proposal } => {
                    let propose = || proposer.propose_in(term, |id| encode(id, proposal));
                    slot(self).get_or_insert_with(propose);
                }
            }
        }
    }

    /// Returns the versions of all members once the others have responded.
    fn take_versions(&mut self, shared: &DutiesHandles) -> Option<Vec<Option<String>>> {
        let responses = self.versions.as_mut()?.take_responses()?;
        self.versions = None;

        let others = responses.into_iter().map(|(_, version)| version);
        let cluster = shared.summary.membership().version;
        let own = membership::announced_version(&shared.options.server_version, cluster);
        Some(others.chain([Some(own)]).collect())
    }

    /// Returns when the next v2 node expires, but at most one [`TICK`] from now, so that the caller
    /// can tick early for it.
    ///
    /// Returns `None` if an earlier tick has already seen the node as expired. The node then awaits
    /// the retry of a failed SYNC entry, or a later batch. Both have their own delays, which an
    /// early tick would cut short.
    fn next_expiry(&self, shared: &DutiesHandles, now: Instant) -> Option<Instant> {
        let deadline_ns = shared.state.read().machine.v2().next_deadline()?;
        // The conversion fails if the deadline has already passed. No time is left in that case.
        let left_ns = u64::try_from(deadline_ns.saturating_sub(shared.clock.unix_ns()));
        let left = Duration::from_nanos(left_ns.unwrap_or(0)).min(TICK);
        (deadline_ns > self.swept_ns).then(|| now + left)
    }

    /// Builds the input from which the schedule decides whether to propose a SYNC entry. The input
    /// includes the entry's time: the entry removes the v2 nodes that have expired by then.
    fn v2_clock(&mut self, shared: &DutiesHandles, now_ms: u64) -> Input {
        let now_ns = shared.clock.unix_ns();
        let batch_size = self.schedule.v2_batch_size();
        let published = shared.state.read();
        let time = published.machine.v2().sync_time(now_ns, batch_size);
        let has_expired = published.machine.v2().next_deadline().is_some_and(|at| at <= now_ns);

        // A SYNC entry removes all nodes that have expired by its time. If more nodes have expired
        // than fit into a batch, `sync_time` limits the entry by returning a time before now.
        self.sync_is_full = time.is_some_and(|time| time != now_ns);
        self.swept_ns = now_ns;

        let unix_ns = time.unwrap_or(now_ns);
        let has_ttl = time.is_some();
        Input::V2Clock { now_ms, unix_ns, has_ttl, has_expired }
    }
}

fn warn_of_failure(result: &Result<(), EtcdError>) {
    match result {
        // After a loss of leadership or a shutdown, the next leader does the work instead.
        Ok(()) | Err(EtcdError::NotLeader | EtcdError::Stopped) => {}
        Err(error) => tracing::warn!(%error, "failed to propose a periodic task of the leader"),
    }
}
