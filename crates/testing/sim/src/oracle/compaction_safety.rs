//! Checks that a past revision reads as it was until it is compacted, and is refused after that.
//!
//! Source:     etcd's v3 API.

use types::EtcdError;

use super::model::Model;
use super::{Floor, Verdict};
use crate::Violation;
use crate::requests::ClientResponse;

/// Checks a linearizable read of `key` at the revision `at`.
pub(super) fn check(
    model: &Model,
    floor: Floor,
    (key, at): (u8, i64),
    response: &ClientResponse,
) -> Verdict {
    let is_right = match response {
        ClientResponse::Read { revision, value } => {
            (floor.compacted..=*revision).contains(&at) && *value == model.value_at(key, at)
        }
        ClientResponse::Failed(EtcdError::Compacted) => at < model.compacted(),
        ClientResponse::Failed(EtcdError::FutureRev) => at > floor.revision,
        _ => false,
    };
    if is_right {
        return Ok(());
    }
    let detail = format!("key {key} at revision {at} is {response:?} after {floor:?}");
    Err(Violation::new("compaction safety", detail))
}
