//! The decisions of `--initial-cluster-state=auto`: when empty members bootstrap, whom a leader
//! admits, and whether a member with data may take part.
//!
//! Owns:       the messages between members, and the state of a member between rounds.
//! Uses:       `membership`.
//! Never:      I/O, clocks, random numbers.
//! Invariants: a member ID belongs to one volume, and a volume follows one plan. So no vote is cast
//!             twice, and at most one of the clusters that were planned can get a quorum.
//! Source:     docs/decisions/0072-automatic-membership.md,
//!             docs/decisions/0076-members-check-their-data.md.

mod protocol;

pub mod admission;
mod lost_majority;
mod newcomer;

mod damaged;
mod resident;
mod rivals;
mod start_check;

pub use damaged::Damaged;
pub use newcomer::{Decision, Newcomer};
pub use protocol::{
    Fence, Hello, Identity, Listed, Plan, Presence, Reply, RestorePoint, Round, Running, Source,
    State, Verdict,
};
pub use resident::{Action, Conflict, Ending, Orders, Precautions, Resident};
pub use start_check::{Occupant, StartCheck, Stored, copy_reason};

#[cfg(test)]
mod tests;
