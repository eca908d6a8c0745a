//! Disks that change or drop synced bytes, and what the server does about it (`startup::repair`).

use std::io;
use std::path::Path;

use disk::OpenMode;
use member::boot::BootError;
use member::boot::repair::{Damaged, Peers};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use simdisk::SimDisk;
use types::{NodeId, with_causes};

use crate::Violation;
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

/// Pause in microseconds before a member that could not be repaired is started again.
const RETRY_US: u64 = 200_000;

impl World {
    pub(crate) fn damage_disk(&mut self, id: NodeId) {
        let Some(member) = self.members.get_mut(&id) else { return };
        let (disk, rng) = (&member.disk, &mut self.rng);
        member.may_be_damaged = true;
        let (name, ()) = match rng.random_range(0..4) {
            0 => ("fault: syncs lie", disk.let_syncs_lie()),
            1 => ("fault: write misdirected", disk.misdirect_write_after(rng.random_range(0..20))),
            _ => ("fault: bit flipped", flip_bit(disk, rng).expect("the disk works")),
        };
        self.stats.add(name, 1);
        self.trace.line(self.schedule.now_us(), || format!("{id}: {name}"));
    }

    pub(crate) fn scrub_found_damage(&mut self, process: ProcessRun) -> Result<(), Violation> {
        if !self.is_excused(process.id) {
            return Err(Violation::new("scrub", format!("{} has no damaged file", process.id)));
        }
        self.stats.add("damage found by the scrub", 1);
        self.kill(process.id);
        Ok(())
    }

    /// Repairs a member that cannot start. If it cannot be repaired, the operator replaces it.
    pub(crate) fn repair(&mut self, id: NodeId, error: &BootError) -> Result<(), Violation> {
        let (member, now_us) = (&self.members[&id], self.schedule.now_us());
        let failed =
            |error| Violation::new("start", format!("member {id}: {}", with_causes(error)));
        if !member.may_be_damaged {
            return Err(failed(error));
        }
        self.trace.line(now_us, || failed(error).to_string());
        member.disk.crash_at_write(u64::MAX);
        let (options, peers) = (member.options(&self.config), self.peers_of(id));
        let Some(damaged) = Damaged::examine(&options, error) else {
            self.stats.add("damage beyond repair", 1);
            return self.lose_disk(id);
        };
        if damaged.can_repair_from(&peers) {
            let begun = damaged.begin_repair(&options, &peers);
            begun.map_err(|error| Violation::new("repair", with_causes(&error)))?;
            self.stats.add("repairs", 1);
            self.oracles.disk_replaced(id);
            self.members.entry(id).and_modify(|member| member.may_be_damaged = false);
            // The member may lose power while it sets the files aside or fetches their content.
            if self.faults_last && self.rng.random_bool(0.5) {
                self.cut_power_soon(id);
            }
        }
        self.schedule.after(RETRY_US, Event::Restart(id));
        Ok(())
    }

    fn peers_of(&self, id: NodeId) -> Peers {
        let members = self.best_informed().map(|(_, known)| known.members.into_values().collect());
        let running = self.ids_up().into_iter().filter(|peer| !self.network.is_cut((id, *peer)));
        Peers { members: members.unwrap_or_default(), running: running.collect() }
    }
}

/// Flips a bit in a byte that is not 0, because most other bytes are unused.
fn flip_bit(disk: &SimDisk, rng: &mut StdRng) -> io::Result<()> {
    let suffix = ["db", "db", ".wal", ".wal", ".snap"][rng.random_range(0..5)];
    let is_wanted = |path: &Path| path.to_string_lossy().ends_with(suffix);
    let newest = disk.snapshot_files().into_iter().rfind(|(path, _)| is_wanted(path));
    let Some((path, bytes)) = newest else { return Ok(()) };
    let used = (0..).zip(bytes).filter(|(_, byte)| *byte != 0);
    let Some((at, byte)) = used.choose(rng) else { return Ok(()) };
    let file = disk.disk().open(&path, OpenMode::ReadWrite)?;
    file.write_at(at, &[byte ^ 1 << rng.random_range(0..8)])?;
    file.sync_data()
}
