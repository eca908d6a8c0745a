//! Checks that a compaction for the quota frees space, gives up no more history than it must, and
//! does not happen when live data fills the quota.
//!
//! Source:     docs/guides/maintenance.md.

use std::ops::ControlFlow;

use member::Shared;
use mvcc::kv::KvView;
use types::{Bucket, RevKey, Revision};

use super::Verdict;
use crate::Violation;

/// Checks a compaction at `revision` that a member proposes in its present state.
pub(crate) fn check(shared: &Shared, revision: i64) -> Verdict {
    let (used, quota) = (shared.quota.used_bytes(), shared.options.quota_bytes.unsigned_abs());
    let [earlier, freed, all] =
        [revision - 1, revision, i64::MAX].map(|at| freed_bytes(shared, at));
    let problem = if freed == 0 {
        "frees nothing"
    } else if used.saturating_sub(earlier) < quota / 2 {
        "could have kept more"
    } else if used.saturating_sub(all) >= quota {
        "cannot make room"
    } else {
        return Ok(());
    };
    let detail = format!("compaction at {revision} {problem}: {used} of {quota}, history {all}");
    Err(Violation::new("quota compaction", detail))
}

/// Returns the size of the committed rows that a compaction would delete, with their shares of
/// their pages.
fn freed_bytes(shared: &Shared, at: i64) -> u64 {
    let (published, mut bytes) = (shared.state.blocking_read(), 0);
    let scanned =
        shared.state.view().scan_sized(Bucket::Key, &[], &mut |key, value, page_share| {
            if let (Some(row), Ok(pair)) = (RevKey::parse(key), KvView::parse(value))
                && !published.machine.store().compaction_keeps(pair.key, row, Revision(at))
            {
                bytes += page_share;
            }
            ControlFlow::Continue(())
        });
    scanned.expect("the member has just read these rows");
    bytes
}
