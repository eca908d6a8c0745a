//! Checks that a lock has one holder at each revision, and that no former holder writes after a
//! later one.

use super::Verdict;
use super::model::Model;
use crate::Violation;
use crate::requests::{ClientResponse, LOCK_KEYS, Request};

/// Checks that a client that is told that it holds the lock had the oldest key in the queue.
pub(super) fn check_holder(model: &Model, key: u8, response: &ClientResponse) -> Verdict {
    let &ClientResponse::Locked { revision, token } = response else { return Ok(()) };
    let holder = LOCK_KEYS.filter_map(|key| Some((model.created(key, revision)?, key))).min();
    if holder == Some((token, key)) {
        return Ok(());
    }
    let detail = format!("{key} is told {response:?}, but the holder is {holder:?}");
    Err(Violation::new("lock exclusion", detail))
}

/// The highest fencing token with which a write has succeeded.
#[derive(Debug, Default)]
pub(super) struct Fence(i64);

impl Fence {
    /// Checks requests in the order of the log.
    pub(super) fn applied(&mut self, request: &Request, response: &ClientResponse) -> Verdict {
        if let (Request::LockedPut { token, .. }, ClientResponse::Swapped { seen: None, .. }) =
            (request, response)
        {
            let before = std::mem::replace(&mut self.0, *token);
            if *token < before {
                let detail = format!("the holder with token {token} writes after {before}");
                return Err(Violation::new("lock fencing", detail));
            }
        }
        Ok(())
    }
}
