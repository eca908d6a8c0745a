//! Faults of time: threads, disks and processes that stand still, and wall clocks that jump.

use rand::Rng;
use rand::seq::IndexedRandom;
use types::NodeId;

use crate::process::Task;
use crate::schedule::Event;
use crate::world::World;

impl World {
    pub(crate) fn stall_fault(&mut self) {
        let Some(id) = self.next_victim(self.config.faults.stall_ms, Event::Stall) else { return };
        let id = self.leader_id().filter(|_| self.rng.random_bool(0.5)).unwrap_or(id);
        let one = [Task::ALL[self.rng.random_range(0..Task::ALL.len())]];
        let (name, tasks): (_, &[Task]) = match self.rng.random_range(0..4) {
            0 => ("fault: process suspended", &Task::ALL),
            1 => ("fault: disk stuck", &Task::WRITERS),
            2 => ("fault: thread stalled", &[Task::Apply]),
            _ => ("fault: thread stalled", &one),
        };
        self.stall(id, name, tasks);
    }

    /// Lets tasks of a member stand still for a random time. `name` is for the tally.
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

    /// Sets a wall clock to a wrong time, off by up to a day in either direction.
    pub(crate) fn clock_fault(&mut self) {
        let id = self.next_victim(self.config.faults.clock_ms, Event::ClockJump);
        let Some(member) = id.and_then(|id| self.members.get_mut(&id)) else { return };
        let most_us = [1, 5, 86_400].choose(&mut self.rng).map_or(0, |seconds| seconds * 1_000_000);
        member.clock_offset_us = self.rng.random_range(-most_us..=most_us);
        self.stats.add("fault: clock jumped", 1);
        self.trace.line(self.schedule.now_us(), || {
            format!("{}: clock is off by {} us", member.id, member.clock_offset_us)
        });
    }
}
