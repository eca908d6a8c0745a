//! Timing faults: stalled threads, disks, links and machines, and wall clocks that jump.

use bytes::Bytes;
use rand::RngExt;
use rand::seq::IndexedRandom;
use types::NodeId;

use crate::clients::{Caller, KEYS};
use crate::process::Task;
use crate::requests::Request;
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

impl World {
    pub(crate) fn stall_fault(&mut self) {
        let Some(id) = self.next_victim(self.config.faults.stall_ms, Event::Stall) else { return };
        let id = self.leader_id().filter(|_| self.rng.random_bool(0.5)).unwrap_or(id);
        let one = [Task::ALL[self.rng.random_range(0..Task::ALL.len())]];
        let (name, tasks): (_, &[Task]) = match self.rng.random_range(0..7) {
            0 => ("fault: process suspended", &Task::ALL),
            1 => ("fault: disk stuck", &Task::WRITERS),
            2 => ("fault: thread stalled", &[Task::Apply]),
            3 => ("fault: thread stalled", &one),
            4 => return self.congest(id),
            _ => return self.freeze(id),
        };
        self.stall(id, name, tasks);
    }

    /// Delays all messages on some links of a member by up to four election timeouts.
    fn congest(&mut self, id: NodeId) {
        let now_us = self.schedule.now_us();
        for link in self.ids_up().into_iter().flat_map(|other| [(id, other), (other, id)]) {
            if self.rng.random_bool(0.5) {
                let until_us = now_us + self.rng.random_range(0..4 * self.config.election_us());
                self.network.hold(link, until_us);
                self.admin.may_change_until(until_us);
                self.trace
                    .line(now_us, || format!("{} to {}: held until {until_us} us", link.0, link.1));
            }
        }
        self.stats.add("fault: links congested", 1);
    }

    /// Freezes a whole machine. A suspended process would find new messages in its sockets on
    /// resuming. Here the links recover later, one by one, so the member acts on an outdated view.
    fn freeze(&mut self, id: NodeId) {
        let election_us = self.config.election_us();
        let length_us = self.rng.random_range(1..8 * election_us);
        self.stall_for(id, "fault: machine frozen", &Task::ALL, length_us);
        let end_us = self.schedule.now_us() + length_us;
        for other in self.ids_up() {
            self.network.hold((other, id), end_us + self.rng.random_range(0..election_us));
        }
        self.admin.may_change_until(end_us + election_us);
        let repeated = self.network.repeat_recent(&mut self.rng, id);
        self.schedule.after(length_us, Event::Thaw(self.members[&id].process(), repeated));
    }

    /// Lets a new client's read race with the repeated messages.
    pub(crate) fn thaw(&mut self, process: ProcessRun, repeated: Vec<Bytes>) {
        if !self.faults_last || !self.is_alive(process) || self.data_loss.is_under_way() {
            return;
        }
        let (id, key) = (self.clients.next_request(), self.rng.random_range(0..KEYS));
        self.call(Caller::Other, process.id, id, Request::Read { key });
        let mut delay_us = 0;
        for message in repeated {
            delay_us += self.rng.random_range(0..100);
            self.schedule.after(delay_us, Event::Deliver(message));
        }
    }

    /// Chooses a running member as a load balancer would: seldom one that does not respond. All
    /// clients would soon wait for that member, and nothing would change in its absence.
    pub(crate) fn balanced_member(&mut self) -> Option<NodeId> {
        let (id, now_us) = (self.random_member()?, self.schedule.now_us());
        let running = self.running(self.members[&id].process())?;
        let responds = running.timing(Task::Requests).stalled_until_us <= now_us;
        (responds || self.rng.random_bool(0.2)).then_some(id)
    }

    /// Stalls tasks of a member for a random time. `name` labels the stall in the stats.
    pub(crate) fn stall(&mut self, id: NodeId, name: &'static str, tasks: &[Task]) {
        let longest_us = [100_000, 1_000_000, 1_000_000, 7_000_000][self.rng.random_range(0..4)];
        let length_us = self.rng.random_range(1..longest_us);
        self.stall_for(id, name, tasks, length_us);
    }

    pub(crate) fn stall_for(
        &mut self,
        id: NodeId,
        name: &'static str,
        tasks: &[Task],
        length_us: u64,
    ) {
        let (process, now_us) = (self.members[&id].process(), self.schedule.now_us());
        let Some(running) = self.running(process) else { return };
        for task in tasks {
            running.timing(*task).stalled_until_us = now_us + length_us;
        }
        self.schedule.after(length_us, Event::Resume(process));
        self.admin.may_change_until(now_us + length_us);
        self.stats.add(name, 1);
        self.trace.line(now_us, || format!("{id}: stalls {tasks:?} for {length_us} us"));
    }

    pub(crate) fn end_stalls(&mut self) {
        for id in self.ids_up() {
            let process = self.members[&id].process();
            let Some(running) = self.running(process) else { continue };
            Task::ALL.into_iter().for_each(|task| running.timing(task).stalled_until_us = 0);
            self.wake_all(process);
        }
    }

    pub(crate) fn clock_fault(&mut self) {
        let id = self.next_victim(self.config.faults.clock_ms, Event::ClockJump);
        self.jump_clock(id);
    }

    /// Sets a wall clock to a wrong time, off by up to a day in either direction.
    pub(crate) fn jump_clock(&mut self, id: Option<NodeId>) {
        let Some(member) = id.and_then(|id| self.members.get_mut(&id)) else { return };
        let most_us = [1, 5, 86_400].choose(&mut self.rng).map_or(0, |seconds| seconds * 1_000_000);
        // Once the faults are over, keys must expire, so no clock may be behind.
        let least_us = if self.faults_last { -most_us } else { 0 };
        member.clock_offset_us = self.rng.random_range(least_us..=most_us);
        self.stats.add("fault: clock jumped", 1);
        self.trace.line(self.schedule.now_us(), || {
            format!("{}: clock is off by {} us", member.id, member.clock_offset_us)
        });
    }
}
