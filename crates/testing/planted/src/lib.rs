//! Switches for bugs that are planted on purpose, to show that the simulation finds them.
//!
//! Owns:       the bug that is switched on for the current thread.
//! Uses:       nothing.
//! Never:      reads a flag or a variable: only the simulation switches a bug on.
//! Invariants: no crate of the product uses this one. The bugs themselves are in `bugs.patch`.
//! Source:     docs/internals/simulation.md.

use std::cell::Cell;

/// Whether `bugs.patch` is applied.
pub const AVAILABLE: bool = false;

thread_local! {
    static ACTIVE: Cell<Option<Bug>> = const { Cell::new(None) };
    static CHANCES: Cell<u32> = const { Cell::new(0) };
}

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The index of the last entry is committed before the rows of the entries.
    IndexBeforeRows,
    /// A log write is acknowledged before its sync.
    EarlyAck,
    /// A restored state lacks the permissions of roles.
    RolesNotRestored,
    /// A defragmentation commits rows without the index of their entries.
    DefragmentWithoutIndex,
    /// A stream reports progress although one of its watchers is behind.
    EarlyProgress,
    /// A watcher that resumes at a lagging member starts at the revision of that member.
    WatchGoesBack,
    /// A row is read from the history twice.
    DuplicateEvent,
    /// Events for a full stream are dropped.
    StarvedStream,
    /// After compacting a deletion, a restart takes its revision from the remaining rows.
    RevisionDecreases,
    /// A compaction removes the deletion at its own revision.
    CompactedDelete,
    /// A received snapshot deletes an earlier one that is not installed yet.
    SecondSnapshot,
    /// Some members skip a transaction's reads, and so miss that their revision is compacted.
    CompactedReadInTxn,
    /// A watcher that starts at the compacted revision misses the deletion there.
    SkippedDelete,
    /// A watcher of a future revision is told of progress before that revision.
    FutureProgress,
    /// After a snapshot, a watcher of a future revision gets older events.
    FutureOldEvents,
    /// A page is reused while a snapshot still reads it.
    PageReused,
    /// A leader confirms a read under the context that the sender of the request has chosen.
    SendersReadContext,
    /// A delayed confirmation of a read also answers later reads.
    LateReadResponse,
    /// A member that believes it is the leader serves reads without a quorum.
    LeaderReadsLocally,
    /// A contender gets the lock although its lease expired while it waited.
    LockWithoutLease,
    /// The holder of a lock writes without checking that it still holds the lock.
    UnfencedWrite,
    /// Revision 0 starts a watcher at the beginning instead of now.
    WatchFromZero,
    /// A write with an unknown outcome is repeated without telling its client.
    RepeatedProposal,
    /// The vote is not written to the log.
    ForgottenVote,
    /// A snapshot is written before the database has its entries.
    EarlyCut,
    /// Watchers that are behind miss changes that are not in the database yet.
    LostEvent,
    /// A new leader counts the TTL of leases from the start of its process.
    EarlyRevoke,
    /// A new leader gives existing leases no deadlines.
    NoRevoke,
    /// A v2 event is delivered twice.
    DuplicateV2,
    /// A v2 event is missing in the stored history.
    LostV2Row,
    /// A restarted member relies on its own log, because its queries to the others are lost.
    UnheardQueries,
    /// A read is not checked again although the permissions have changed while it ran.
    ReadCheckedOnce,
    /// A watcher continues after its user has lost the permission.
    WatchOutlivesPermission,
    /// An automatic compaction removes the history that its retention keeps.
    RetentionIgnored,
    /// A member disarms its NOSPACE alarm although its database is still full.
    DisarmedWithoutSpace,
    /// A member gives up history although live data fills its quota.
    LiveDataIgnored,
    /// A learner is promoted before it has caught up.
    EarlyPromotion,
    /// A leader answers a follower's read at once, capping the read index at the follower's match
    /// index.
    FollowersReadIndex,
    /// The archive continues after a segment that the store rejected.
    FailedSegmentSkipped,
    /// The archive is marked as complete without asking a quorum.
    UnconfirmedMark,
    /// Retention deletes a base of the archive in favour of one that is not complete.
    ExpiryTrustsUnfinishedBase,
    /// The archive's writer checks its base, but not the segments after it.
    UncheckedChain,
    /// A restore takes the history that was written last, whichever cluster it belongs to.
    NewestHistoryWins,
    /// Retention measures ages with the wall clock.
    RetentionByWallClock,
    /// Empty members bootstrap a cluster although a listed member is unreachable.
    BootstrapWithoutAll,
    /// An empty member starts under the ID that its name had before.
    ReusedMemberId,
    /// An empty member replaces one with the same name that is alive.
    LiveMemberReplaced,
    /// A copied volume starts without asking whether its original exists.
    CopyTrusted,
    /// A member ignores that others know a later state of its cluster.
    OldVolumeTrusted,
    /// A member accepts raft messages from another history.
    MarkIgnored,
    /// No leader marks its history.
    MarkNeverAdded,
}

impl Bug {
    /// Whether this bug is switched on.
    #[inline]
    #[must_use]
    pub fn is_on(self) -> bool {
        ACTIVE.get() == Some(self)
    }

    /// Whether this bug is switched on, but only for every seventh call.
    #[inline]
    #[must_use]
    pub fn is_on_sometimes(self) -> bool {
        self.is_on() && CHANCES.replace((CHANCES.get() + 1) % 7) == 6
    }
}

/// Switches a bug on for the current thread, and all others off.
pub fn switch_to(bug: Option<Bug>) {
    ACTIVE.set(bug);
    CHANCES.set(0);
}
