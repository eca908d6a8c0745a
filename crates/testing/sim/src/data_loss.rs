//! A member loses synced data: its disk is replaced with an older copy, or is corrupted.
//!
//! Before the member is stopped, a minority of the voters is disconnected from the others. This
//! minority is connected again when the member restarts. Entries acknowledged in between exist only
//! on the members that stayed connected. Such entries are lost if a member without them becomes
//! leader.
//!
//! Owns:       the copies of disks, the disconnected members, and the member that recovers from an
//!             outdated copy of its disk.
//! Uses:       random numbers that no other module uses.
//! Never:      allows a fault of another voter before the member with the outdated disk has
//!             recovered. Otherwise the only complete log could be on a member that cannot be
//!             reached.
//! Invariants: when the member starts again, the messages that it sent before have arrived or are
//!             lost, because replacing a directory takes longer than delivering a message.
//! Source:     docs/internals/simulation.md.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use simdisk::SimDisk;
use types::NodeId;

use crate::members::Member;
use crate::schedule::Event;
use crate::world::World;
use crate::{Shape, Violation};

/// How often this fault is started or continued, in microseconds.
const INTERVAL_US: u64 = 50_000;
/// Maximum number of older copies that are kept of each member's disk.
const COPIES_MAX: usize = 6;
/// Maximum time in microseconds between disconnecting a minority of the voters and stopping one of
/// the other voters.
const CUT_OFF_US: u64 = 600_000;
/// Shortest time in microseconds between stopping a member and restarting it with an older copy of
/// its disk. Every message is delivered within this time.
const AWAY_US: u64 = 700_000;
/// Timeout in microseconds for a member to recover from an outdated copy of its disk. A recovery
/// takes a few elections at most.
const RECOVERY_US: u64 = 30_000_000;

/// The stage that the fault with an outdated disk has reached.
#[derive(Clone, Copy)]
enum Stage {
    /// The fault is not in progress.
    Ready,
    /// A minority of the voters is disconnected. At the time `until_us`, `victim` will be
    /// stopped. Unless its disk `is_damaged` already, it then gets an older copy.
    CutOff { until_us: u64, victim: NodeId, is_damaged: bool },
    /// Member `id` has lost data. It starts after
    /// `starts_us`, and must have recovered before `limit_us`.
    Returned { id: NodeId, starts_us: u64, limit_us: u64 },
}

/// The copies of disks, and the state of the fault that replaces a disk with an outdated copy.
pub(crate) struct DataLoss {
    rng: StdRng,
    copies: BTreeMap<NodeId, Vec<SimDisk>>,
    stage: Stage,
}

impl DataLoss {
    pub(crate) fn new(seed: u64) -> Self {
        let rng = StdRng::seed_from_u64(seed ^ 0x01d_d15c);
        Self { rng, copies: BTreeMap::new(), stage: Stage::Ready }
    }

    /// Returns whether a disk is being replaced with an outdated copy, or its member has not
    /// recovered yet. No other fault may happen during this time.
    pub(crate) fn is_under_way(&self) -> bool {
        !matches!(self.stage, Stage::Ready)
    }

    /// Returns whether a member must stay stopped because its disk is being replaced with an
    /// outdated copy.
    pub(crate) fn is_away(&self, member: NodeId, now_us: u64) -> bool {
        match self.stage {
            Stage::Ready => false,
            Stage::CutOff { victim, .. } => victim == member,
            Stage::Returned { id, starts_us, .. } => id == member && now_us < starts_us,
        }
    }

    /// Holds other faults back until a member that starts at this time has recovered.
    pub(crate) fn await_recovery(&mut self, id: NodeId, starts_us: u64) {
        self.stage = Stage::Returned { id, starts_us, limit_us: starts_us + RECOVERY_US };
    }
}

impl World {
    pub(crate) fn data_loss_turn(&mut self) -> Result<(), Violation> {
        self.schedule.after(INTERVAL_US, Event::DataLoss);
        let now_us = self.schedule.now_us();
        match self.data_loss.stage {
            Stage::Ready => {
                self.copy_disks();
                let mean = self.config.faults.data_loss_ms * 1_000 / INTERVAL_US;
                let mean = u32::try_from(mean).unwrap_or(u32::MAX).max(1);
                let is_due = self.data_loss.rng.random_ratio(1, mean);
                if self.faults_last && is_due && self.others_can_do_without_one() {
                    self.cut_off_a_minority();
                }
            }
            Stage::CutOff { until_us, victim, is_damaged } => {
                if now_us >= until_us || !self.faults_last {
                    self.stop_victim(victim, is_damaged);
                }
            }
            Stage::Returned { id, limit_us, .. } => {
                if self.members[&id].is_gone {
                    self.data_loss.stage = Stage::Ready;
                } else if self.has_recovered(id) {
                    self.trace.line(now_us, || format!("{id}: has recovered all entries"));
                    self.oracles.has_recovered(id);
                    self.data_loss.stage = Stage::Ready;
                } else if now_us > limit_us {
                    let detail = format!("{id} does not get its lost data back");
                    return Err(Violation::new("liveness", detail));
                }
            }
        }
        Ok(())
    }

    /// Returns whether a member has all committed entries, and has finished checking its log after
    /// the start.
    fn has_recovered(&self, id: NodeId) -> bool {
        let running = self.members.get(&id).and_then(|member| member.running.as_deref());
        running.is_some_and(|running| running.driver().has_complete_log())
            && self.oracles.has_all_committed(id)
    }

    fn copy_disks(&mut self) {
        let Some((_, membership)) = self.best_informed() else { return };
        for (id, member) in &self.members {
            // A copy from a time when the member knew no other members is not used. With such a
            // copy, the member would become leader on its own.
            let knows_others = |member: &Member| {
                let running = member.running.as_deref();
                running.is_some_and(|running| running.driver().conf_state().voters.len() > 2)
            };
            let is_voter = membership.voters().any(|voter| voter.id == *id);
            if is_voter
                && knows_others(member)
                && !member.is_cut()
                && !member.is_disk_faulty
                && !member.may_be_damaged
                && self.data_loss.rng.random_bool(0.1)
            {
                let copies = self.data_loss.copies.entry(*id).or_default();
                if copies.len() == COPIES_MAX {
                    copies.remove(self.data_loss.rng.random_range(0..COPIES_MAX));
                }
                copies.push(member.disk.fork());
            }
        }
    }

    /// Returns whether all voters are running with working disks, and would still have a quorum if
    /// one of them stopped.
    fn others_can_do_without_one(&self) -> bool {
        let Some((_, membership)) = self.best_informed() else { return false };
        let is_fine = |id: &NodeId| {
            self.members.get(id).is_some_and(|it| it.running.is_some() && !it.is_disk_faulty)
        };
        let agrees = |member: &Member| {
            let running = member.running.as_deref();
            running.is_none_or(|running| *running.state().machine.membership() == membership)
        };
        membership.voters().count() > 2
            && membership.members.keys().all(is_fine)
            && self.members.values().all(agrees)
            && self.admin.is_quiet(self.schedule.now_us(), self.oracles.committed_entries())
    }

    /// Ends all other faults, and disconnects the largest possible minority of the voters. The
    /// leader stays connected.
    fn cut_off_a_minority(&mut self) {
        let now_us = self.schedule.now_us();
        for member in self.members.values_mut() {
            member.cut_at = None;
            member.disk.crash_at_write(u64::MAX);
        }
        let Some((_, membership)) = self.best_informed() else { return };
        let leader = self.leader_id();
        let mut others: Vec<NodeId> = membership.voters().map(|member| member.id).collect();
        let old = &mut self.data_loss;
        others.shuffle(&mut old.rng);
        others.sort_by_key(|id| Some(*id) == leader);
        let connected = others.split_off((others.len() - 1) / 2);
        let leader = leader.filter(|id| connected.contains(id) && old.rng.random_bool(0.5));
        let victim = leader.unwrap_or(connected[old.rng.random_range(0..connected.len())]);
        let is_damaged = match self.config.shape {
            Shape::Any => old.rng.random_bool(0.6),
            shape => shape == Shape::Damage,
        };
        let until_us = now_us + old.rng.random_range(0..CUT_OFF_US);
        old.stage = Stage::CutOff { until_us, victim, is_damaged };
        if is_damaged {
            self.damage_disk(victim);
        }
        self.trace.line(now_us, || format!("disconnected: {others:?}"));
        self.network.cut_off(&others, self.members.keys().copied());
    }

    /// Stops a member, and gives it an older copy of its disk unless that is corrupt.
    fn stop_victim(&mut self, id: NodeId, is_damaged: bool) {
        let now_us = self.schedule.now_us();
        self.power_loss(id);
        let old = &mut self.data_loss;
        let starts_us = now_us + AWAY_US + old.rng.random_range(0..AWAY_US);
        old.await_recovery(id, starts_us);
        let copies = old.copies.get(&id).filter(|_| !is_damaged);
        if let Some(copy) = copies.and_then(|copies| copies.choose(&mut old.rng))
            && let Some(member) = self.members.get_mut(&id)
        {
            member.disk = copy.fork();
            self.stats.add("fault: old directory", 1);
            self.trace.line(now_us, || format!("{id}: gets an outdated copy of its directory"));
        }
        self.oracles.disk_replaced(id);
        self.schedule.after(starts_us - now_us, Event::Restart(id));
    }

    pub(crate) fn leader_id(&self) -> Option<NodeId> {
        let leader =
            self.members.values().find(|it| it.running.as_ref().is_some_and(|s| s.leads()));
        leader.map(|member| member.id)
    }
}
