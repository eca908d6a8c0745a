//! The faults of one round, which depend only on its seed.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::LOCKS;
use super::contender::Kind;
use crate::faults::MEMBERS;
use crate::faults::network::Direction;

/// How long a member's fault lasts: from below the short TTLs to above them.
const DURATIONS_MS: Range<u64> = 2_000..5_000;

pub(super) struct Schedule {
    /// The first steps, without partitions between members.
    pub(super) connected: [Step; 6],
    pub(super) partitioned: [Step; 2],
}

/// Faults that begin together.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) fault: MemberFault,
    pub(super) victims: Victims,
    pub(super) duration: Duration,
    /// For each lock, who holds it and what happens to that holder.
    pub(super) holders: [(Kind, HolderFault); LOCKS],
}

#[derive(Clone, Copy, Debug)]
pub(super) enum MemberFault {
    Kill,
    Pause,
    SlowDisk { sync_ms: u32 },
    Partition(Direction),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Victims {
    Leader,
    Follower,
    All,
}

/// A holder's fault lasts until another contender has the lock.
#[derive(Clone, Copy, Debug)]
pub(super) enum HolderFault {
    None,
    Kill,
    Pause,
    Partition,
    /// The holder resumes without a network.
    PauseAndPartition,
}

impl Schedule {
    /// Returns a schedule in which each kind of holder suffers each fault.
    pub(super) fn new(seed: u64) -> Self {
        use MemberFault::{Kill, Partition, Pause, SlowDisk};
        use Victims::{All, Follower, Leader};
        let random = &mut StdRng::seed_from_u64(seed);
        let mut connected = [
            (Kill, Leader),
            (Kill, if random.random() { All } else { Follower }),
            (Pause, Leader),
            (Pause, Follower),
            (SlowDisk { sync_ms: random.random_range(500..2_000) }, Leader),
            (SlowDisk { sync_ms: random.random_range(15..300) }, All),
        ];
        connected.shuffle(random);
        let one_way = if random.random() { Direction::Incoming } else { Direction::Outgoing };
        let partitioned = [
            (Partition(Direction::Both), Leader),
            (Partition(one_way), if random.random() { Leader } else { Follower }),
        ];
        let mut holders = Kind::ALL.map(|kind| HolderFault::ALL.map(|it| (kind, it))).concat();
        holders.shuffle(random);
        let mut holders = holders.into_iter().cycle();
        let mut step = |(fault, victims)| Step {
            fault,
            victims,
            duration: Duration::from_millis(random.random_range(DURATIONS_MS)),
            holders: std::array::from_fn(|_| holders.next().expect("a cycle has no end")),
        };
        Self { connected: connected.map(&mut step), partitioned: partitioned.map(step) }
    }
}

impl Victims {
    /// Returns the victims' distances from the leader in the list of members.
    pub(super) fn offsets(self) -> Range<usize> {
        match self {
            Self::Leader => 0..1,
            Self::Follower => 1..2,
            Self::All => 0..MEMBERS,
        }
    }
}

impl HolderFault {
    const ALL: [Self; 5] =
        [Self::None, Self::Kill, Self::Pause, Self::Partition, Self::PauseAndPartition];
}
