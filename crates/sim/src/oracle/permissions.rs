//! Checks that a user changes and reads a key through the log exactly when the entries before
//! permit it.
//!
//! Source:     api-v3.md 5.

use std::collections::BTreeSet;

use types::EtcdError;

use crate::Violation;
use crate::requests::{Answer, AuthChange, Request};

#[derive(Debug, Default)]
pub(super) struct Permissions {
    is_enabled: bool,
    permitted: BTreeSet<u8>,
}

impl Permissions {
    /// Checks requests in the order of the log. Returns whether the request may take effect.
    pub(super) fn applied(&mut self, request: &Request, told: &Answer) -> Result<bool, Violation> {
        let mut is_permitted = true;
        match request {
            Request::Auth(AuthChange::Enable) => self.is_enabled = true,
            Request::Auth(AuthChange::Disable) => self.is_enabled = false,
            Request::Auth(AuthChange::Permit(key)) => drop(self.permitted.insert(*key)),
            Request::Auth(AuthChange::Forbid(key)) => drop(self.permitted.remove(key)),
            Request::AsUser { key, .. } => {
                is_permitted = !self.is_enabled || self.permitted.contains(key);
            }
            _ => {}
        }
        if is_permitted == (*told == Answer::Failed(EtcdError::PermissionDenied)) {
            let detail = format!("{request:?} is answered {told:?} with {self:?}");
            return Err(Violation::new("permissions", detail));
        }
        Ok(is_permitted)
    }
}
