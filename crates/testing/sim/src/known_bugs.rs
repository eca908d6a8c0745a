//! The planted bugs, where they come from, and the check that must find each of them.
//!
//! Source:     docs/internals/simulation.md.

use planted::Bug;

use crate::{Config, Shape, run};

/// A bug, its origin, the fault that brings it out, and the check that finds it.
pub struct KnownBug(pub Bug, &'static str, &'static str, &'static str);

/// All planted bugs.
#[rustfmt::skip]
pub const ALL: &[KnownBug] = &[
    KnownBug(Bug::IndexBeforeRows, "etcd 13766", "crash", "revision"),
    KnownBug(Bug::EarlyAck, "etcd 14370", "slow sync", "applied before durable"),
    KnownBug(Bug::RolesNotRestored, "etcd 14571", "crash or snapshot", "state hash"),
    KnownBug(Bug::DefragmentWithoutIndex, "etcd 14685", "crash", "start"),
    KnownBug(Bug::EarlyProgress, "etcd 15220", "slow reader", "watch progress"),
    KnownBug(Bug::WatchGoesBack, "etcd 15271", "lagging member", "watch"),
    KnownBug(Bug::DuplicateEvent, "etcd 17247", "lost stream", "watch"),
    KnownBug(Bug::StarvedStream, "etcd 17529", "slow reader", "watch"),
    KnownBug(Bug::RevisionDecreases, "etcd 17780", "crash or snapshot", "revision"),
    KnownBug(Bug::CompactedDelete, "etcd 18089", "lost stream", "watch"),
    KnownBug(Bug::SecondSnapshot, "etcd 18055", "stall, lost messages", "fault"),
    KnownBug(Bug::CompactedReadInTxn, "etcd 18667", "none", "state hash"),
    KnownBug(Bug::SkippedDelete, "etcd 19179", "lost stream", "watch"),
    KnownBug(Bug::FutureProgress, "etcd 20221", "none", "watch progress"),
    KnownBug(Bug::FutureOldEvents, "etcd 20221", "snapshot or slow thread", "watch"),
    KnownBug(Bug::PageReused, "etcd 20271", "slow snapshot", "fault"),
    KnownBug(Bug::SendersReadContext, "etcd 20418", "frozen leader, repeated request", "linearizability"),
    KnownBug(Bug::LeaderReadsLocally, "Jepsen, etcd 0.4.1", "partition or stall", "linearizability"),
    KnownBug(Bug::LockWithoutLease, "Jepsen, etcd 3.4.3", "lease ends", "lock exclusion"),
    KnownBug(Bug::UnfencedWrite, "Jepsen, etcd 3.4.3", "client hesitates", "lock fencing"),
    KnownBug(Bug::WatchFromZero, "Jepsen, etcd 3.4.3", "none", "watch"),
    KnownBug(Bug::RepeatedProposal, "Jepsen, jetcd 0.8.2", "leader change", "exactly once"),
    KnownBug(Bug::LateReadResponse, "made up", "stall or delay", "linearizability"),
    KnownBug(Bug::ForgottenVote, "made up", "crash", "persistence of the vote"),
    KnownBug(Bug::EarlyCut, "made up", "crash", "start"),
    KnownBug(Bug::LostEvent, "made up", "lost stream", "watch"),
    KnownBug(Bug::EarlyRevoke, "made up", "leader change", "lease lives"),
    KnownBug(Bug::NoRevoke, "made up", "leader change", "lease ends"),
    KnownBug(Bug::DuplicateV2, "made up", "none", "v2 watch"),
    KnownBug(Bug::LostV2Row, "made up", "none", "v2 watch"),
    KnownBug(Bug::UnheardQueries, "made up", "old directory", "leader completeness"),
    KnownBug(Bug::ReadCheckedOnce, "made up", "permission revoked", "permissions"),
    KnownBug(Bug::WatchOutlivesPermission, "made up", "permission revoked", "permissions"),
    KnownBug(Bug::RetentionIgnored, "made up", "none", "retention"),
    KnownBug(Bug::DisarmedWithoutSpace, "made up", "small quota", "quota alarm"),
    KnownBug(Bug::LiveDataIgnored, "made up", "small quota", "quota compaction"),
    KnownBug(Bug::EarlyPromotion, "made up", "lagging learner", "promotion"),
    KnownBug(Bug::FollowersReadIndex, "made up", "lagging member", "linearizability"),
    KnownBug(Bug::FailedSegmentSkipped, "made up", "failing store", "archived entries"),
    KnownBug(Bug::UnconfirmedMark, "made up", "partition or stall", "archived times"),
    KnownBug(Bug::ExpiryTrustsUnfinishedBase, "made up", "failing store or crash", "archive retention"),
    KnownBug(Bug::UncheckedChain, "etch", "lost object or swapped store", "archived entries"),
    KnownBug(Bug::RetentionByWallClock, "etch", "clock jump", "archive retention"),
    KnownBug(Bug::NewestHistoryWins, "etch", "second cluster", "archive histories"),
    KnownBug(Bug::BootstrapWithoutAll, "made up", "lost volumes, partition", "one cluster"),
    KnownBug(Bug::ReusedMemberId, "made up", "lost volume", "persistence of the term"),
    KnownBug(Bug::LiveMemberReplaced, "made up", "duplicate name", "replacement"),
    KnownBug(Bug::CopyTrusted, "etch", "copied volumes", "original unharmed"),
    KnownBug(Bug::OldVolumeTrusted, "etch", "old volumes", "one history"),
    KnownBug(Bug::MarkIgnored, "etch", "second bootstrap", "one history"),
    KnownBug(Bug::MarkNeverAdded, "etch", "second bootstrap", "majority serves"),
];

impl KnownBug {
    /// Whether the expected check finds the bug in the run with this seed.
    #[must_use]
    pub fn is_found_by(&self, seed: u64) -> bool {
        let Self(bug, .., check) = self;
        let shape = match bug {
            Bug::BootstrapWithoutAll | Bug::ReusedMemberId | Bug::LiveMemberReplaced => Shape::Auto,
            Bug::CopyTrusted | Bug::OldVolumeTrusted => Shape::Volumes,
            Bug::MarkIgnored | Bug::MarkNeverAdded => Shape::Reinstalled,
            _ => Shape::Any,
        };
        let result = run(&Config::new(seed, shape).with_plant(*bug));
        result.is_err_and(|failure| failure.violation.invariant == *check)
    }

    /// Returns the bug's row of the table in `docs/internals/simulation.md`.
    #[must_use]
    pub fn row(&self) -> String {
        let Self(bug, origin, fault, check) = self;
        format!("| {origin} | `{}` | {fault} | {check} |", name(*bug))
    }
}

/// Returns the name of a bug on the command line, such as `early-ack`.
#[must_use]
pub fn name(bug: Bug) -> String {
    let mut name = String::new();
    for letter in format!("{bug:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('-');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}
