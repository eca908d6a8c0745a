//! What happens to a cluster and its volumes.

use disk::OpenMode;
use joining::{Listed, Orders};
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use simdisk::SimDisk;

use super::machine::Machine;
use super::{Checked, SECOND_US, Sites};
use crate::Violation;

const ORIGINAL: usize = 0;
const COPY: usize = 1;
const INCIDENTS: usize = 5;
/// How long two histories may be served after a partition has ended.
const DETECTION_US: u64 = 2 * SECOND_US;

impl Sites {
    pub(crate) fn run(&mut self) -> Checked {
        if !self.is_automatic() {
            return self.reinstall();
        }

        self.grow(self.config.members)?;
        let mut backups = Vec::new();
        for _ in 0..INCIDENTS {
            backups.push(Vec::from_iter(self.machines.iter().map(|it| it.disk.fork())));
            (0..self.rng.random_range(1..8)).try_for_each(|_| self.probe(ORIGINAL).map(drop))?;
            let (backup, count) =
                (backups.choose(&mut self.rng).expect("one was added"), self.machines.len());
            match self.rng.random_range(0..14) {
                kind if count == 1 && kind < 8 || count == 3 && kind == 0 => self.grow(count + 2),
                0..5 => self.roll_back(backup),
                5 => self.start_majority(),
                6 => self.copy(backup, false),
                9 => self.copy(backup, true),
                12 if count > 1 => self.swap(),
                10 => self.relocate(),
                13 if count > 1 => self.move_after_rehearsal(),
                _ => self.damage(),
            }?;
        }
        Ok(())
    }

    fn grow(&mut self, count: usize) -> Checked {
        self.begin("growth", &[count]);
        for number in self.machines.len()..count {
            self.machines.push(Machine::new(ORIGINAL, number, 0, SimDisk::new(self.rng.random())));
        }
        self.list(ORIGINAL);
        self.heal_alone()
    }

    /// A majority must start while the rest is unreachable.
    fn start_majority(&mut self) -> Checked {
        let cut_off = self.choose(self.machines.len(), self.machines.len() / 2);
        self.begin("start of a majority", &cut_off);
        cut_off.iter().for_each(|it| self.machines[*it].is_cut_off = true);
        self.restart(&self.site(ORIGINAL));
        self.advance(10 * SECOND_US)?;
        if self.probe(ORIGINAL)? == 0 {
            return Err(self.stuck(ORIGINAL, "a current majority does not start"));
        }
        cut_off.iter().for_each(|it| self.machines[*it].is_cut_off = false);
        self.heal_alone()
    }

    /// Puts old volumes back on all but at least one machine, perhaps behind a partition.
    fn roll_back(&mut self, backup: &[SimDisk]) -> Checked {
        let victims = self.choose(backup.len(), self.machines.len() - 1);
        let is_hidden = self.rng.random_ratio(1, 3);
        self.begin(if is_hidden { "fault: hidden rollback" } else { "fault: rollback" }, &victims);
        self.restart(&victims);
        if self.rng.random_bool(0.3) {
            self.restart(&self.site(ORIGINAL));
        }
        for &index in &victims {
            let machine = &mut self.machines[index];
            (machine.disk, machine.is_cut_off) = (backup[index].fork(), is_hidden);
            machine.stop_until(machine.due_us + SECOND_US / 2);
        }
        if is_hidden {
            self.advance(10 * SECOND_US)?;
            for _ in 0..self.rng.random_range(0..40) {
                let index = self.rng.random_range(0..self.machines.len());
                self.write(index)?;
            }
            self.machines.iter_mut().for_each(|it| it.is_cut_off = false);
            self.acknowledged[ORIGINAL] = 0;
            self.advance(DETECTION_US)?;
        }
        self.heal(ORIGINAL).map(drop)
    }

    /// Starts copies with the same secrets at other addresses: all as a drill, or one with the
    /// original's member list.
    fn copy(&mut self, backup: &[SimDisk], is_drill: bool) -> Checked {
        let count = self.machines.len();
        self.begin(if is_drill { "fault: drill" } else { "fault: copied member" }, &[]);
        let view = |sites: &Self| {
            Vec::from_iter((0..count).map(|it| {
                sites
                    .process_of(it)
                    .map(|it| (it.shared().raft.view().term, it.shared().summary.revision()))
            }))
        };
        let before = view(self);
        if is_drill {
            let copies = backup
                .iter()
                .enumerate()
                .map(|(number, disk)| Machine::new(COPY, number, self.now_us, disk.fork()));
            self.machines.extend(copies);
            self.list(COPY);
            self.restart(&self.site(COPY));
            self.acknowledged[COPY] = 0;
            self.heal(COPY)?;
        } else {
            let Machine { disk, listed, .. } = &self.machines[0];
            self.machines.push(Machine {
                listed: listed.clone(),
                ..Machine::new(COPY, 0, self.now_us, disk.fork())
            });
            self.restart(&[count]);
            self.advance(10 * SECOND_US)?;
        }
        self.machines.truncate(count);
        if view(self) != before {
            return Err(Violation::new(
                "original unharmed",
                "a member, the term or the revision has changed",
            ));
        }
        self.heal_alone()
    }

    /// Moves all volumes to other addresses.
    fn relocate(&mut self) -> Checked {
        // A sole member announces its new URL, which the simulation does not model.
        if self.machines.len() == 1 {
            return Ok(());
        }
        self.begin("fault: move", &[]);
        self.restart(&self.site(ORIGINAL));
        for (number, machine) in self.machines.iter_mut().enumerate() {
            *machine = Machine::new(ORIGINAL, number, self.now_us, machine.disk.clone());
        }
        self.list(ORIGINAL);
        self.heal(ORIGINAL).map(drop)
    }

    /// Rehearses a move while the original goes on writing. Then puts the original's final volumes
    /// in the place of the rehearsal's, one at a time.
    fn move_after_rehearsal(&mut self) -> Checked {
        let count = self.machines.len();
        self.begin("fault: move after a rehearsal", &[]);
        for number in 0..count {
            let disk = self.machines[number].disk.fork();
            self.machines.push(Machine::new(COPY, number, self.now_us, disk));
        }
        self.list(COPY);
        self.restart(&self.site(COPY));
        self.acknowledged[COPY] = 0;
        self.heal(COPY)?;
        self.heal_alone()?;

        let originals = Vec::from_iter(self.machines.drain(..count));
        let keeps_flags = self.rng.random_bool(0.5);
        for machine in &mut self.machines {
            machine.site = ORIGINAL;
            if !keeps_flags {
                machine.orders = Orders::default();
            }
        }
        for (index, mut original) in originals.into_iter().enumerate() {
            original.stop_until(0);
            self.restart(&[index]);
            self.machines[index].disk = original.disk;
            self.advance(8 * SECOND_US)?;
        }
        self.heal(ORIGINAL).map(drop)
    }

    /// Passes the volumes of some machines on to the next.
    fn swap(&mut self) -> Checked {
        let victims = Vec::from_iter(0..self.rng.random_range(2..=self.machines.len()));
        self.begin("fault: swap", &victims);
        self.advance(SECOND_US)?;
        self.restart(&victims);
        let disks = Vec::from_iter(victims.iter().map(|it| self.machines[*it].disk.clone()));
        for &index in &victims {
            self.machines[index].disk = disks[(index + 1) % disks.len()].clone();
        }
        self.heal(ORIGINAL).map(drop)
    }

    /// Deletes or truncates files. Damage to a minority must heal without the operator.
    fn damage(&mut self) -> Checked {
        let count = self.machines.len();
        let victims = self.choose(count, count);
        self.begin("fault: damage", &victims);
        self.restart(&victims);
        for &index in &victims {
            let suffix = [".wal", ".wal", "/db", ""][self.rng.random_range(0..4)];
            let (disk, truncates) = (self.machines[index].disk.clone(), self.rng.random_bool(0.5));
            self.log(format!("{index}: loses *{suffix}, truncated: {truncates}"));
            for path in
                disk.snapshot_files().keys().filter(|it| it.to_string_lossy().ends_with(suffix))
            {
                let disk = disk.disk();
                let file = disk.open(path, OpenMode::ReadWrite).expect("it exists");
                let done = if truncates { file.set_len(0) } else { disk.remove_file(path) };
                done.and_then(|()| file.sync_data())
                    .and_then(|()| disk::sync_names_above(&*disk, path, 1))
                    .expect("the disk works");
            }
        }
        if victims.len() == count {
            self.acknowledged[ORIGINAL] = 0;
        }
        if 2 * victims.len() < count { self.heal_alone() } else { self.heal(ORIGINAL).map(drop) }
    }

    fn heal_alone(&mut self) -> Checked {
        if self.heal(ORIGINAL)? {
            Err(Violation::new("way out", "the operator was needed"))
        } else {
            Ok(())
        }
    }

    /// Gives all machines of a site its member list, from their next start on.
    pub(super) fn list(&mut self, site: usize) {
        let machines = self.machines.iter().filter(|it| it.site == site);
        let listed: Listed =
            machines.map(|it| (it.own.name.clone(), it.own.peer_urls.clone())).collect();
        self.site(site).into_iter().for_each(|it| self.machines[it].listed.clone_from(&listed));
    }

    /// Chooses from 1 to `max` of the first `among` machines.
    fn choose(&mut self, among: usize, max: usize) -> Vec<usize> {
        let mut chosen = Vec::from_iter(0..among);
        chosen.shuffle(&mut self.rng);
        chosen.truncate(self.rng.random_range(1..=max));
        chosen
    }

    pub(super) fn begin(&mut self, incident: &'static str, machines: &[usize]) {
        self.stats.add(incident, 1);
        self.log(format!("{incident} {machines:?}"));
    }
}
