//! Checks that an answered request took effect once, with the result that its client received, and
//! that a request reported as not in the log never takes effect.
//!
//! Source:     Raft paper 8 (client interaction).

use std::collections::{BTreeMap, BTreeSet};

use types::RequestId;

use super::lock_exclusion::{self, Fence};
use super::model::Model;
use super::permissions::Permissions;
use super::{Floor, Verdict, compaction_safety};
use crate::Violation;
use crate::notes::AppliedNote;
use crate::requests::{ClientResponse, Request};

/// All requests of clients, with their outcomes.
#[derive(Debug, Default)]
pub(super) struct Acknowledged {
    model: Model,
    permissions: Permissions,
    fence: Fence,
    issued: BTreeMap<RequestId, Request>,
    /// For every applied request, the response that is correct according to the model.
    applied: BTreeMap<RequestId, ClientResponse>,
    refused: BTreeSet<RequestId>,
}

impl Acknowledged {
    pub(super) fn issued(&mut self, id: RequestId, request: &Request) {
        self.issued.insert(id, request.clone());
    }

    /// Applies a log entry to the model when the first member applies the entry.
    pub(super) fn applied(&mut self, note: &AppliedNote) -> Verdict {
        let Some(request) = self.issued.get(&note.request) else { return Ok(()) };
        if self.refused.contains(&note.request) {
            let detail = format!("request {} was refused, and then applied", note.request);
            return Err(Violation::new("refused requests", detail));
        }
        // A member that replays entries after a restart creates no reply. The client then has the
        // reply of another member, or does not wait for one.
        let told = note.reply.clone().unwrap_or(ClientResponse::Strange);
        self.fence.applied(request, &told)?;
        let is_permitted =
            self.permissions.applied((note.request, request), &told, self.model.revision())?;
        let right = if is_permitted { self.model.apply(request, &told) } else { told };
        if note.revision != self.model.revision() {
            let (found, right) = (note.revision, self.model.revision());
            let detail = format!("revision {found} after entry {}, not {right}", note.entry.index);
            return Err(Violation::new("model", detail));
        }
        if self.applied.insert(note.request, right).is_some() {
            let detail = format!("request {} was applied twice", note.request);
            return Err(Violation::new("exactly once", detail));
        }
        Ok(())
    }

    /// Checks the reply that a member computed for a request.
    pub(super) fn check_reply(&self, id: RequestId, response: &ClientResponse) -> Verdict {
        match self.applied.get(&id) {
            Some(right) if right != response => {
                let request = self.issued.get(&id);
                let detail = format!("{request:?} is answered {response:?}, not {right:?}");
                Err(Violation::new("model", detail))
            }
            _ => Ok(()),
        }
    }

    /// Checks the response that a client received, and returns the request of the client.
    pub(super) fn responded(
        &mut self,
        id: RequestId,
        floor: Floor,
        response: &ClientResponse,
    ) -> Result<Request, Violation> {
        let Some(request) = self.issued.get(&id) else {
            return Err(Violation::new("acknowledged", format!("request {id} does not exist")));
        };
        match *request {
            Request::Read { key }
            | Request::SerializableRead { key }
            | Request::BackupRead { key }
            | Request::V2Read { key } => self.model.check_read(key, response)?,
            Request::UserRead { key, is_serializable } => {
                let first = if is_serializable { 0 } else { floor.auth_changes };
                self.permissions.check_read(key, first, response)?;
                if let ClientResponse::Read { .. } = response {
                    self.model.check_read(key, response)?;
                }
            }
            Request::ReadAt { key, at } => {
                compaction_safety::check(&self.model, floor, (key, at), response)?
            }
            Request::AwaitLock { key } => lock_exclusion::check_holder(&self.model, key, response)?,
            Request::Renew { .. } | Request::Defragment => {}
            _ if self.applied.contains_key(&id) => self.check_reply(id, response)?,
            _ => {
                let detail = format!("request {id} is answered, but not applied");
                return Err(Violation::new("acknowledged", detail));
            }
        }
        self.permissions.responded(id);
        Ok(request.clone())
    }

    pub(super) fn refused(&mut self, id: RequestId) -> Verdict {
        if self.applied.contains_key(&id) {
            let detail = format!("request {id} was applied, and then refused");
            return Err(Violation::new("refused requests", detail));
        }
        self.refused.insert(id);
        Ok(())
    }

    pub(super) fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    pub(super) fn model_mut(&mut self) -> &mut Model {
        &mut self.model
    }

    pub(super) fn model(&self) -> &Model {
        &self.model
    }
}
