//! Checks the alarms that members raise and disarm by themselves. A quota's alarm is disarmed only
//! by its own member, below nine tenths of the quota unless it has given up all history.
//! No member is blamed for different data.
//!
//! Source:     docs/guides/maintenance.md; internals/peer-protocol.md.

use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType};
use types::NodeId;

use super::Verdict;
use crate::Violation;

/// Checks a request that the member `id` proposes while its database has this size and quota.
pub(crate) fn check(
    id: NodeId,
    request: &AlarmRequest,
    (used, quota): (u64, i64),
    gave_up_history: bool,
) -> Verdict {
    if request.alarm() == AlarmType::Corrupt {
        let detail = format!("{id} blames {} for different data", NodeId(request.member_id));
        return Err(Violation::new("hash checks", detail));
    }
    let tenths = if gave_up_history { 10 } else { 9 };
    let has_space = quota == 0 || 10 * used < tenths * quota.unsigned_abs();
    if request.member_id == id.0 && (has_space || request.action() == AlarmAction::Activate) {
        return Ok(());
    }
    let detail = format!("{id} proposes {request:?} with {used} of {quota} bytes");
    Err(Violation::new("quota alarm", detail))
}
