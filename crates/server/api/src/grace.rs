//! Lets a watch survive a short gap in its user's access.
//!
//! Tools such as Terraform change a permission by revoking and granting it, and a user by deleting and
//! adding it. Clients give a watch up for good if it is denied in between. So a stream whose access is
//! missing first sends nothing for a while, and ends only if it is still missing then.

use std::time::Duration;

use runtime::Handle;
use runtime::access::Verdict;
use tokio::time::timeout;

/// How long access may be missing.
pub const ACCESS_GRACE: Duration = Duration::from_secs(5);

/// Returns once `check` passes, or with its error after [`ACCESS_GRACE`]. It is repeated after each
/// change of users or roles.
pub(crate) async fn wait_for_access(handle: &Handle, check: impl Fn() -> Verdict) -> Verdict {
    if check().is_ok() {
        return Ok(());
    }

    let mut changes = handle.auth_changes();
    let restored = async {
        while check().is_err() {
            if changes.changed().await.is_err() {
                break;
            }
        }
    };

    // However the wait ends, one more check gives the verdict.
    let _timed_out = Box::pin(timeout(ACCESS_GRACE, restored)).await;
    check()
}
