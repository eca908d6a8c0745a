//! The injected faults: crashes, partitions, disk failures and leadership transfers.
//!
//! Owns:       nothing; this module chooses faults and triggers them.
//! Uses:       `world`, which contains the members and the network.
//! Never:      causes damage that a cluster cannot survive. Synced bytes are always kept.
//! Invariants: after a failed sync, the machine loses power before anything is read again.
//!             Otherwise reads from the page cache could differ from the disk.

use consensus::Input;
use rand::RngExt;
use types::NodeId;

use crate::Violation;
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

/// Maximum number of disk operations between scheduling a power loss and the power loss itself.
const CUT_WITHIN: u64 = 30;

impl World {
    /// Schedules the first fault of each kind.
    pub(crate) fn plan_faults(&mut self) {
        let faults = self.config.faults;
        self.plan(faults.crash_ms, Event::Crash);
        self.plan(faults.partition_ms, Event::Partition);
        self.plan(faults.disk_ms, Event::DiskFault);
        self.plan(faults.transfer_ms, Event::TransferLeader);
        self.plan(faults.stall_ms, Event::Stall);
        self.plan(faults.clock_ms, Event::ClockJump);
        if faults.data_loss_ms > 0 {
            self.schedule.after(1_000, Event::DataLoss);
        }
    }

    /// Schedules the next fault of one kind after a random time with the mean `mean_ms`. If the
    /// mean is 0, this kind of fault never happens.
    fn plan(&mut self, mean_ms: u64, event: Event) {
        if mean_ms > 0 {
            let delay_us = self.rng.random_range(0..2_000 * mean_ms);
            self.schedule.after(delay_us, event);
        }
    }

    /// Schedules the next fault of a kind, and chooses a running member for the present one, unless
    /// no fault may happen now.
    pub(crate) fn next_victim(&mut self, mean_ms: u64, event: Event) -> Option<NodeId> {
        if !self.faults_last {
            return None;
        }
        self.plan(mean_ms, event);
        self.random_member().filter(|_| !self.data_loss.is_under_way())
    }

    pub(crate) fn crash_fault(&mut self) -> Result<(), Violation> {
        let Some(id) = self.next_victim(self.config.faults.crash_ms, Event::Crash) else {
            return Ok(());
        };
        match self.rng.random_range(0..10) {
            0 => {
                self.stats.add("fault: all down at once", 1);
                self.ids_up().into_iter().for_each(|id| self.power_loss(id));
            }
            1..4 => self.power_loss(id),
            4..7 => self.cut_power_soon(id),
            7..9 => self.kill(id),
            _ => {
                let process = self.members[&id].process();
                let finished = self.running(process).map_or(Ok(()), |running| running.finish());
                self.after_step(process, finished)?;
                self.kill(id);
            }
        }
        Ok(())
    }

    /// Schedules a power loss of a member during one of its next disk operations.
    pub(crate) fn cut_power_soon(&mut self, id: NodeId) {
        let within = self.rng.random_range(1..=CUT_WITHIN);
        if let Some(member) = self.members.get_mut(&id) {
            let at = member.disk.write_count() + within;
            member.cut_at = Some(at);
            member.disk.crash_at_write(at);
        }
    }

    /// Cuts the power of a member's machine. Each unsynced write is kept, partly kept or lost.
    pub(crate) fn power_loss(&mut self, id: NodeId) {
        self.end_process(id, "loses power");
        if let Some(member) = self.members.get_mut(&id) {
            member.disk.crash();
            member.cut_at = None;
            member.is_disk_faulty = false;
        }
    }

    /// Kills the process of a member. Everything that the process wrote can still be read, synced
    /// or not.
    pub(crate) fn kill(&mut self, id: NodeId) {
        if self.members.get(&id).is_some_and(|member| member.is_disk_faulty) {
            self.power_loss(id);
        } else {
            self.end_process(id, "is killed");
        }
    }

    fn end_process(&mut self, id: NodeId, how: &str) {
        let Some(member) = self.members.get_mut(&id) else { return };
        let process = member.process();
        let Some(running) = member.running.take() else { return };
        // Clients may still refer to the host, and its messages may keep the database locked.
        drop((running.service.host.take_output(), running));
        self.stats.add("fault: crash", 1);
        let now_us = self.schedule.now_us();
        self.trace.line(now_us, || format!("{id}: {how}"));
        self.trace.number(id.0);
        self.give_up_at(process);
        self.report_exit(id);
        let longest_us = if self.rng.random_bool(0.3) { 1_500_000 } else { 100_000 };
        let pause_us = self.rng.random_range(1_000..longest_us);
        self.schedule.after(pause_us, Event::Restart(id));
    }

    /// Tells most of the running members that the port of an ended process refuses connections.
    fn report_exit(&mut self, ended: NodeId) {
        for id in self.ids_up() {
            if self.rng.random_bool(0.8) {
                self.report_exited(id, ended);
            }
        }
    }

    /// Tells some members that the port of another member refuses connections, although the process
    /// of that member is running.
    fn report_false_exit(&mut self) {
        let up = self.ids_up();
        for id in &up {
            if self.rng.random_bool(0.2) {
                let other = up[self.rng.random_range(0..up.len())];
                self.report_exited(*id, other);
            }
        }
    }

    fn report_exited(&mut self, id: NodeId, gone: NodeId) {
        let Some(member) = self.members.get(&id) else { return };
        let post = Event::Post(member.process(), Box::new(Input::PeerExited(gone)));
        let delay_us = self.rng.random_range(100..100_000);
        self.schedule.after(delay_us, post);
    }

    pub(crate) fn restart(&mut self, id: NodeId) -> Result<(), Violation> {
        let is_down = self.members.get(&id).is_some_and(|it| it.running.is_none() && !it.is_gone);
        if !is_down || self.data_loss.is_away(id, self.schedule.now_us()) {
            return Ok(());
        }
        if self.data_loss.is_under_way() {
            // A minority of the members was disconnected before this member was stopped. They are
            // connected again when this member restarts.
            self.network.join();
        }
        let may_fail = self.faults_last && !self.data_loss.is_under_way();
        if may_fail && self.config.faults.crash_ms > 0 && self.rng.random_bool(0.15) {
            self.cut_power_soon(id);
        }
        self.boot(id)
    }

    pub(crate) fn partition_fault(&mut self) {
        if !self.faults_last {
            return;
        }
        self.plan(self.config.faults.partition_ms, Event::Partition);
        if self.data_loss.is_under_way() {
            return;
        }
        let ids: Vec<NodeId> = if self.policies.is_automatic {
            self.machines.iter().map(|machine| machine.own.id).collect()
        } else {
            self.members.keys().copied().collect()
        };
        self.network.repartition(&mut self.rng, &ids);
        self.stats.add("fault: partition changed", 1);
        self.report_false_exit();
        let now_us = self.schedule.now_us();
        let links = self.network.cut_links();
        self.trace.line(now_us, || format!("partition: {links:?}"));
    }

    pub(crate) fn disk_fault(&mut self) {
        let Some(id) = self.next_victim(self.config.faults.disk_ms, Event::DiskFault) else {
            return;
        };
        self.stats.add("fault: disk full or failed", 1);
        let (is_full, after) = (self.rng.random_bool(0.5), self.rng.random_range(0..20));
        if let Some(member) = self.members.get_mut(&id) {
            member.is_disk_faulty = true;
            if is_full {
                member.disk.fail_after_writes(after);
            } else {
                member.disk.fail_sync_once_after(after);
            }
        }
    }

    pub(crate) fn transfer_fault(&mut self) -> Result<(), Violation> {
        if !self.faults_last {
            return Ok(());
        }
        self.plan(self.config.faults.transfer_ms, Event::TransferLeader);
        let leader =
            self.members.values().find(|it| it.running.as_ref().is_some_and(|s| s.leads()));
        let Some(process) = leader.map(crate::members::Member::process) else { return Ok(()) };
        let ids: Vec<NodeId> = self.members.keys().copied().collect();
        let to = ids[self.rng.random_range(0..ids.len())];
        self.post(process, Input::TransferLeader(to))
    }

    /// Stops a member that was removed from the cluster. It never starts again.
    pub(crate) fn leave(&mut self, process: ProcessRun) {
        self.give_up_at(process);
        if let Some(member) = self.members.get_mut(&process.id)
            && member.process() == process
        {
            member.running = None;
            member.is_gone = true;
        }
    }

    /// Ends all faults, and restarts all members.
    pub(crate) fn heal(&mut self) {
        self.faults_last = false;
        self.network.heal();
        self.end_stalls();
        self.raise_quotas();
        let ids: Vec<NodeId> = self.members.keys().copied().collect();
        for id in ids {
            // The disk of a member that is gone may belong to its successor by now.
            if self.members[&id].is_disk_faulty && !self.members[&id].is_gone {
                self.power_loss(id);
            }
            if let Some(member) = self.members.get_mut(&id) {
                member.clock_offset_us = member.clock_offset_us.max(0);
                member.cut_at = None;
                member.disk.crash_at_write(u64::MAX);
            }
            self.schedule.after(1_000, Event::Restart(id));
        }
    }
}
