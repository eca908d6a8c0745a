//! The decisions of `--initial-cluster-state=auto`: when empty members bootstrap, whom a leader
//! admits, and whether a member with data may take part.
//!
//! In a *round*, a member sends a [`Hello`] to the others, collects their replies, and then
//! decides. A *volume* is the storage that holds one member's data directory. A *plan* names a
//! cluster, its members, and the source of an empty member's first data. A *standby* is a member
//! that must stay a learner. A member is *listed* if `--initial-cluster` names it. To *set data
//! aside* is to move it to a backup directory and start empty.
//!
//! Owns:       the messages between members, and the state of a member between rounds.
//! Uses:       `membership`.
//! Never:      I/O, clocks, random numbers.
//! Invariants: a member ID belongs to one volume, and a volume follows one plan. So no vote is cast
//!             twice, and at most one of the clusters that were planned can get a quorum.
//! Source:     docs/decisions/0072-automatic-membership.md,
//!             docs/decisions/0076-members-check-their-data.md.

mod protocol;

// Empty members.
pub mod admission;
mod newcomer;
mod recovery;

// Members with data.
mod address;
mod conflict;
mod damaged;
mod history;
mod precautions;
mod resident;
mod rivals;
mod situation;
mod source_log;
mod start_check;
mod survey;

pub use address::{Occupant, copy_reason};
pub use conflict::Conflict;
pub use damaged::Damaged;
pub use newcomer::{Decision, Newcomer};
pub use precautions::Precautions;
pub use protocol::{
    Fence, Hello, Identity, Listed, Plan, Presence, Reply, Reservation, RestorePoint, Round,
    Running, Source, State, Verdict,
};
pub use recovery::Offer;
pub use resident::{Action, Ending, Orders, Resident};
pub use source_log::SourceLog;
pub use start_check::{Lookup, StartCheck, Stored};

#[cfg(test)]
mod tests;
