//! Checks that every operation takes effect at one moment between its request and its response.
//!
//! Revisions (and v2 indexes) give the order of the operations, so the check takes linear time. The
//! model of the store has already compared the content of each answer with its revision. This check
//! compares the order with real time: if an operation was answered before another one was
//! requested, it must have the lower revision.
//!
//! Source:     Herlihy and Wing, "Linearizability", 1990; Raft thesis 6.3 and 6.4.

use types::RequestId;

use super::Verdict;
use crate::Violation;
use crate::requests::{ClientResponse, Request};

/// The highest revision and the highest v2 index that clients knew at some moment.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Floor {
    pub(super) revision: i64,
    index: u64,
    /// The highest revision at which a compaction was acknowledged.
    pub(super) compacted: i64,
    /// The number of changes of users and permissions up to the last acknowledged one.
    pub(super) auth_changes: usize,
}

/// The revisions and v2 indexes in all answers that clients have received.
#[derive(Debug, Default)]
pub(super) struct History {
    latest: Floor,
}

impl History {
    pub(super) fn floor(&self) -> Floor {
        self.latest
    }

    pub(super) fn returned(
        &mut self,
        id: RequestId,
        floor: Floor,
        request: &Request,
        response: &ClientResponse,
    ) -> Verdict {
        if matches!(
            request,
            Request::SerializableRead { .. } | Request::UserRead { is_serializable: true, .. }
        ) {
            return Ok(());
        }
        if let (Request::Compact { revision }, ClientResponse::Compacted) = (request, response) {
            self.latest.compacted = self.latest.compacted.max(*revision);
        }
        if let Some((revision, is_new)) = revision(response) {
            check(id, revision, floor.revision, is_new)?;
            self.latest.revision = self.latest.revision.max(revision);
        }
        if let Some((index, is_new)) = index(response) {
            check(id, index, floor.index, is_new)?;
            self.latest.index = self.latest.index.max(index);
        }
        Ok(())
    }
}

fn check<T: Ord + std::fmt::Display>(id: RequestId, at: T, floor: T, is_new: bool) -> Verdict {
    if at > floor || (at == floor && !is_new) {
        return Ok(());
    }
    let detail = format!("request {id} was ordered at {at}, but {floor} was known before its call");
    Err(Violation::new("linearizability", detail))
}

/// Returns the revision in a response, and whether the answered operation created this revision.
fn revision(response: &ClientResponse) -> Option<(i64, bool)> {
    match response {
        ClientResponse::Put { revision } | ClientResponse::ReadAndPut { revision, .. } => {
            Some((*revision, true))
        }
        ClientResponse::Deleted { revision, count } => Some((*revision, *count > 0)),
        ClientResponse::Swapped { revision, seen } => Some((*revision, seen.is_none())),
        ClientResponse::Read { revision, .. } | ClientResponse::Locked { revision, .. } => {
            Some((*revision, false))
        }
        _ => None,
    }
}

fn index(response: &ClientResponse) -> Option<(u64, bool)> {
    match response {
        ClientResponse::V2 { index, .. } => Some((*index, true)),
        ClientResponse::V2Failed { index, .. } | ClientResponse::V2Read { index, .. } => {
            Some((*index, false))
        }
        _ => None,
    }
}
