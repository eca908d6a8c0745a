//! Asks for commits to the database, and detects when the commits cannot keep up with apply.
//!
//! The overlay holds the applied rows that the database lacks. Its active rows are those that no
//! commit has taken yet.
//!
//! Source:     docs/decisions/0067-write-less.md.

use apply::Local;
use backend::Rows;

use super::Apply;
use crate::host::Host;
use crate::message::{Message, ToFlush};
use crate::shared::quota::Quota;
use crate::shared::state::Urgency;

/// The size that counts towards the quota is measured at commits, so it lags behind apply. To limit
/// the error, a commit is requested when the uncommitted rows reach the free part of the quota
/// divided by this number.
const QUOTA_ROOM_PARTS: i64 = 8;
/// Apply waits for `Flush` once the pending rows would fill this many commits.
const OVERLAY_COMMITS_MAX: usize = 2;

impl Apply {
    /// Asks `Flush` for a commit, unless an equally or more urgent commit is already requested.
    pub(super) fn ask_for_commit(&self, at_once: bool, host: &dyn Host) {
        let shared = &self.shared;
        let urgency = {
            let overlay = &shared.state.read().overlay;
            // `count_waiting` also publishes this size, so that requests can read it without the
            // lock.
            let waiting = i64::try_from(shared.state.count_waiting(overlay)).unwrap_or(i64::MAX);
            let is_near_quota = || {
                !shared
                    .quota
                    .is_below(Quota::WHOLE_PERCENT, waiting.saturating_mul(QUOTA_ROOM_PARTS))
            };

            if at_once || self.fills_commits(overlay.active(), 1) {
                // The caller needs the commit at once, or the rows already fill a commit. If they
                // kept growing, apply would have to stop: see `is_overlay_full`.
                Urgency::Now
            } else if overlay.active().bytes() >= shared.tuning.flush_bytes || is_near_quota() {
                // Enough rows have accumulated for an efficient commit, or the database is so close
                // to its quota that its size must be measured again. `Soon` keeps a minimum
                // interval after the last commit, so that commits get larger as the load rises.
                Urgency::Soon
            } else {
                // The log already makes these changes durable. A commit can wait, but not
                // forever, because a restart must replay what the database lacks.
                Urgency::Later
            }
        };

        if shared.state.raise_urgency(urgency) {
            host.send(Message::Flush(ToFlush::Changed));
        }
    }

    /// Whether so many applied rows are in memory that apply must pause until `Flush` starts to
    /// commit them.
    pub(super) fn is_overlay_full(&self) -> bool {
        self.fills_commits(self.shared.state.read().overlay.active(), OVERLAY_COMMITS_MAX)
    }

    /// Whether the pending rows would fill `commits` database commits. Always false during a large
    /// delete, which blocks commits.
    fn fills_commits(&self, rows: &Rows, commits: usize) -> bool {
        self.large_deletes.is_none()
            && (rows.ops() >= commits * self.shared.tuning.flush_rows
                || rows.bytes() >= commits * self.shared.tuning.memory.overlay_bytes)
    }
}

/// Whether a change must be committed to the database at once. A repair or a tool may read the
/// members, the cluster version, auth and the alarms from the database without replaying the log.
/// Such changes are rare, so the extra commits cost little.
pub(super) fn concerns_cluster(local: &Local) -> bool {
    matches!(
        local,
        Local::MemberAdded(_)
            | Local::MemberUpdated(_)
            | Local::MemberRemoved(_)
            | Local::SelfRemoved
            | Local::ClusterVersionSet(_)
            | Local::AuthChanged { .. }
            | Local::AlarmsChanged
    )
}
