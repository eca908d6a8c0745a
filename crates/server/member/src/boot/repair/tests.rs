//! Repairs of member 1 of three, which has voted for member 2 and has 20 entries.

use consensus::{Effect, Input};
use proto::raftpb::{Entry, Message, MessageType};
use simdisk::SimDisk;
use types::{LogIndex, Term};

use super::*;
use crate::Paths;
use crate::boot::{Booted, BootstrapData, open};

const SEGMENT: &str = "/data/member/wal/0000000000000000-0000000000000000.wal";
const TERM: u64 = 2;
const LAST: u64 = 20;

fn options(sim: &SimDisk) -> Options {
    let (paths, version) =
        (Paths::new(Path::new("/data"), None), membership::ClusterVersion::new(3, 5));
    Options { segment_bytes: 4096, ..Options::alone(sim.disk(), paths, version) }
}

fn peers(running: &[u64]) -> Peers {
    let members = (1..=3).map(|id| Member { id: NodeId(id), ..Member::default() }).collect();
    Peers { members, running: running.iter().copied().map(NodeId).collect() }
}

fn member() -> (SimDisk, Booted) {
    let sim = SimDisk::new(0);
    let bootstrap =
        BootstrapData { local: NodeId(1), cluster_id: ClusterId(9), members: peers(&[]).members };
    let mut booted = open(&options(&sim), Some(&bootstrap)).unwrap();
    for index in 4..=LAST {
        let state = HardState { term: TERM, vote: 2, commit: index - 1 };
        booted
            .wal
            .append(&[Entry { term: TERM, index, ..Entry::default() }], Some(&state))
            .unwrap();
    }
    booted.wal.flush(true).unwrap();
    (sim, booted)
}

fn with_flipped(sim: &SimDisk, bit: u64) -> SimDisk {
    let (sim, mut byte) = (sim.fork(), [0]);
    let file = sim.disk().open(Path::new(SEGMENT), OpenMode::ReadWrite).unwrap();
    file.read_at(bit / 8, &mut byte).unwrap();
    file.write_at(bit / 8, &[byte[0] ^ 1 << (bit % 8)]).unwrap();
    file.sync_data().unwrap();
    sim
}

fn start(sim: &SimDisk) -> Result<Booted, BootError> {
    let options = &options(sim);
    open(options, None).or_else(|error| {
        Damaged::examine(options, &error).ok_or(error)?.begin_repair(options, &peers(&[2]))?;
        open(options, None)
    })
}

/// Whether the member votes for a candidate whose log ends at `index`, when no other member
/// responds.
fn votes_for(Booted { mut driver, .. }: Booted, index: u64) -> bool {
    (0..30).for_each(|_| driver.step(Input::Tick));
    let (message_type, term) = (MessageType::Vote, TERM + 1);
    let request =
        Message { message_type, from: 3, to: 1, term, log_term: TERM, index, ..Message::default() };
    driver.step(Input::Message(request));
    let is_vote = |it: &Effect| matches!(it, Effect::Persist { hard_state: Some(state), .. } if state.vote == 3);
    driver.drain().iter().any(is_vote)
}

#[test]
fn any_flipped_bit_in_the_wal_is_detected_or_harmless() {
    let (whole, booted) = member();
    let read = |sim: &SimDisk| Wal::read(&*sim.disk(), &options(sim).paths.wal, Default::default());
    let (written, bytes) = (read(&whole).unwrap(), booted.wal.tail_bytes());
    // The first two records say whose log this is.
    for bit in 40 * 8..bytes * 8 {
        let (sim, mut scrubber) = (with_flipped(&whole, bit), booted.wal.scrubber());
        let mut parts = std::iter::from_fn(|| scrubber.advance(&*sim.disk(), 500).transpose());
        if parts.all(|part| part.is_ok()) {
            assert_eq!(read(&sim).unwrap(), written, "bit {bit}");
        }
        let salvage = Salvage::read(&*sim.disk(), &options(&sim).paths.wal).unwrap();
        assert!(salvage.has_end() || bit / 8 + 100 > bytes, "bit {bit}");
        if salvage.has_end() {
            assert_eq!(
                (salvage.hard_state, salvage.last_entry),
                (written.hard_state, (Term(TERM), LogIndex(LAST)))
            );
        }
    }
}

#[test]
fn wal_repair_keeps_the_vote_and_corrupt_segment_across_power_loss() {
    let damaged = with_flipped(&member().0, 100 * 8);
    for (writes, seed) in (1..80).flat_map(|writes| (0..4).map(move |seed| (writes, seed))) {
        let sim = damaged.fork();
        sim.reseed(seed);
        sim.crash_at_write(sim.write_count() + writes);
        assert!(start(&sim).is_ok() || writes < 79, "not all writes were tried");
        sim.crash();
        let status = start(&sim).unwrap().driver.status();
        assert_eq!((status.term.0, status.vote.0, status.last_index.0), (TERM, 2, 0));
        assert!(!votes_for(start(&sim).unwrap(), LAST - 1));
        assert!(votes_for(start(&sim).unwrap(), LAST));
        let aside = &sim.snapshot_files()[Path::new(&format!("{SEGMENT}{SUFFIX}"))];
        assert_eq!(*aside, damaged.snapshot_files()[Path::new(SEGMENT)]);
        let forced = open(&Options { force_new_cluster: true, ..options(&sim) }, None);
        assert!(matches!(forced, Err(BootError::UnderRepair)));
    }
}

#[test]
fn repairing_the_end_of_the_log_needs_a_majority() {
    let (whole, booted) = member();
    for (byte, enough) in
        [(100, [false, true, true]), (booted.wal.tail_bytes() - 10, [false, false, true])]
    {
        let options = &options(&with_flipped(&whole, byte * 8));
        let damaged = Damaged::examine(options, &open(options, None).err().unwrap()).unwrap();
        assert_eq!([&[][..], &[2], &[2, 3]].map(|it| damaged.can_repair_from(&peers(it))), enough);
    }
}
