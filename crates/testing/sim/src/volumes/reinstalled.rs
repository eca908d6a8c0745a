//! Without `auto`, a majority loses its volumes and bootstraps a cluster with the same IDs. The other
//! members return with their old data.

use member::boot::{self, BootstrapData};
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use simdisk::SimDisk;

use super::machine::{Machine, Phase, Started};
use super::{Checked, SECOND_US, STEP_US, Sites};
use crate::Violation;
use crate::notes::StateNote;

const SITE: usize = 0;
/// For how long after the reinstallation old members return, and members crash.
const DISTURBED_US: u64 = 8 * SECOND_US;
/// How long the majority may then need to serve, and the others to stop.
const SETTLE_US: u64 = 30 * SECOND_US;

/// A member with old data, and when it returns.
struct Absent {
    index: usize,
    returns_us: u64,
    /// The old volume, if the member meanwhile runs on an empty one, as with a missing mount.
    volume: Option<SimDisk>,
}

impl Sites {
    pub(super) fn reinstall(&mut self) -> Checked {
        for number in 0..self.config.members {
            self.machines.push(Machine::new(SITE, number, 0, SimDisk::new(self.rng.random())));
        }
        self.list(SITE);
        self.age()?;

        let mut absent = self.lose_majority();
        self.loss = [0, 0, 100, 300][self.rng.random_range(0..4)];
        let end_us = self.now_us + DISTURBED_US;
        while self.now_us < end_us {
            // Members that acknowledge writes on an empty volume, and then get their old one back,
            // lose those writes. No protocol survives that unless a majority keeps its data.
            let keeps_data = |index| absent.iter().all(|it| it.index != index);
            let served = self.site(SITE).into_iter().filter(|it| self.machines[*it].has_served);
            let is_safe = 2 * served.filter(|it| keeps_data(*it)).count() > self.machines.len();

            let now_us = self.now_us;
            let is_due =
                |it: &mut Absent| it.returns_us <= now_us && (is_safe || it.volume.is_none());
            for member in absent.extract_if(.., is_due) {
                self.bring_back(member);
            }
            self.disturb()?;
        }

        for member in absent.into_iter().filter(|it| it.volume.is_none()) {
            self.bring_back(member);
        }
        self.loss = 0;
        self.settle()
    }

    /// Gives the first cluster a random term and length of its log.
    fn age(&mut self) -> Checked {
        for round in 0..self.rng.random_range(1..4) {
            if round > 0 {
                self.restart(&self.site(SITE));
            }
            self.heal(SITE)?;
        }
        let writes = [0, 3, 100][self.rng.random_range(0..3)];
        (0..writes).try_for_each(|_| self.probe(SITE).map(drop))
    }

    fn lose_majority(&mut self) -> Vec<Absent> {
        let count = self.machines.len();
        let mut lost = self.site(SITE);
        lost.shuffle(&mut self.rng);
        let kept = lost.split_off(count - self.rng.random_range(1..=count / 2));
        self.begin("fault: second bootstrap", &lost);
        self.acknowledged[SITE] = 0;

        self.restart(&lost);
        for index in lost {
            self.replace_volume(index, None);
        }

        let mut absent = Vec::new();
        for index in kept {
            // The first election is between one and two seconds after the start.
            let latest_us = [3 * SECOND_US, DISTURBED_US][self.rng.random_range(0..2)];
            let returns_us = self.now_us + self.rng.random_range(0..latest_us);
            let mut volume = None;
            self.machines[index].has_served = false;
            match self.rng.random_range(0..3) {
                0 => self.machines[index].is_cut_off = true,
                1 => self.machines[index].stop_until(u64::MAX),
                _ => {
                    self.restart(&[index]);
                    volume = Some(self.replace_volume(index, None));
                }
            }
            absent.push(Absent { index, returns_us, volume });
        }
        absent
    }

    /// Gives a stopped machine this volume, or else an empty one. Returns the previous volume.
    fn replace_volume(&mut self, index: usize, volume: Option<SimDisk>) -> SimDisk {
        let volume = volume.unwrap_or_else(|| SimDisk::new(self.rng.random()));
        self.machines[index].has_served = false;
        std::mem::replace(&mut self.machines[index].disk, volume)
    }

    fn bring_back(&mut self, Absent { index, volume, .. }: Absent) {
        let is_late = self.acknowledged[SITE] > 0;
        let name = if is_late { "returns after a write" } else { "returns before any write" };
        self.begin(name, &[index]);

        if !std::mem::take(&mut self.machines[index].is_cut_off) {
            self.machines[index].stop_until(self.now_us);
        }
        if volume.is_some() {
            self.replace_volume(index, volume);
        }
    }

    /// Lets a moment pass, in which a client writes and reads, or a running member crashes.
    fn disturb(&mut self) -> Checked {
        let index = self.rng.random_range(0..self.machines.len());
        match self.rng.random_range(0..60) {
            0 if self.process_of(index).is_some() => self.restart(&[index]),
            0..15 => {
                if let Some(value) = self.write(index)? {
                    self.acknowledged[SITE] = value;
                }
                self.read_all(SITE)?;
            }
            _ => {}
        }
        self.advance(STEP_US)
    }

    /// Waits until a majority serves the same state, and every other member has stopped.
    fn settle(&mut self) -> Checked {
        self.machines.iter_mut().for_each(|machine| machine.reason.clear());
        let deadline_us = self.now_us + SETTLE_US;
        while self.now_us < deadline_us {
            let serving = self.probe(SITE)?;
            self.advance(SECOND_US)?;
            self.compare_states()?;

            let stopped = self.machines.iter().filter(|it| !it.reason.is_empty()).count();
            if 2 * serving > self.machines.len() && serving + stopped == self.machines.len() {
                self.stats.add(if stopped > 0 { "old members stop" } else { "old data wins" }, 1);
                return Ok(());
            }
        }

        // Before any write, the members may have split between the histories. Then nothing is lost.
        if self.acknowledged[SITE] == 0 {
            self.stats.add("no history has a majority", 1);
            return Ok(());
        }
        Err(Violation::new("majority serves", "no majority serves, or an old member keeps running"))
    }

    /// Members that have served must have equal states after equally many entries.
    fn compare_states(&self) -> Checked {
        let served = self.site(SITE).into_iter().filter(|it| self.machines[*it].has_served);
        let mut states = std::collections::BTreeMap::new();
        for running in served.filter_map(|index| self.process_of(index)) {
            let machine = &running.process.state().machine;
            let hash = StateNote::of(machine).hash;
            if *states.entry(machine.consistent_index()).or_insert(hash) != hash {
                return Err(Violation::new(
                    "one history",
                    "members have applied different entries",
                ));
            }
        }
        Ok(())
    }

    /// Ends a member that has found its leader's data to differ. Its supervisor starts it again.
    pub(super) fn stop_diverged(&mut self, index: usize, reason: String) -> Checked {
        if self.machines[index].has_served {
            return Err(Violation::new("majority serves", format!("{index} stops: {reason}")));
        }

        self.report(index, reason);
        self.restart(&[index]);
        Ok(())
    }

    /// Starts a machine with `--initial-cluster-state=new`, if that is due.
    pub(super) fn supervise_with_flags(&mut self, index: usize) -> Checked {
        let machine = &self.machines[index];
        if matches!(machine.phase, Phase::Down) && self.now_us >= machine.due_us {
            let started = self.start_as_new(index);
            self.machines[index].phase =
                started.map_err(|error| Violation::new("start", format!("{index}: {error:?}")))?;
        }
        Ok(())
    }

    /// Stands in for `startup::open`, without its check for an earlier run: that check depends on
    /// whether a peer responds in time, and it can only keep members from starting.
    fn start_as_new(&mut self, index: usize) -> Started {
        let machine = &mut self.machines[index];
        let (members, cluster_id) = membership::bootstrap::initial_members(&machine.listed, "sim")?;
        let own = members.iter().find(|member| member.name == machine.own.name);
        machine.own.id = own.expect("the machine is listed").id;

        let bootstrap = BootstrapData { local: machine.own.id, cluster_id, members };
        let options = machine.member(self.now_us).options(&self.config);
        let booted = boot::open(&options, Some(&bootstrap))?;
        self.run_member(index, booted, &bootstrap.members)
    }
}
