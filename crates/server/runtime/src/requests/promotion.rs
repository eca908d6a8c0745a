//! Promotes learners. Only the leader knows whether a learner has caught up, so other members
//! forward the request to it.
//!
//! Source:     etcd's v3 API; internals/peer-protocol.md.

use bytes::Bytes;
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use http::{Method, StatusCode};
use member::requests::promotion;
use membership::{Member, json};
use peers::client::Call;
use proto::raftpb::ConfChangeType;
use tokio::time::Instant;
use types::{EtcdError, NodeId};

use crate::handle::Handle;
use crate::requests::leases::back_off;

/// The path on the peer port, to which the learner's ID is appended as a decimal number.
pub(crate) const PATH: &str = "/members/promote/";

/// The refusals that a leader sends to the forwarding member, with their HTTP status and text.
pub(crate) fn refusals() -> [(EtcdError, StatusCode, String); 4] {
    use membership::MembershipError::{IdNotFound, NotLearner};
    let failed = StatusCode::PRECONDITION_FAILED;
    [
        (EtcdError::MemberNotFound, StatusCode::NOT_FOUND, IdNotFound.to_string()),
        (EtcdError::MemberNotLearner, failed, NotLearner.to_string()),
        (EtcdError::LearnerNotReady, failed, EtcdError::LearnerNotReady.to_string()),
        (EtcdError::MemberNotEnoughStarted, failed, EtcdError::MemberNotEnoughStarted.to_string()),
    ]
}

type Promoted = Result<Vec<Member>, EtcdError>;

impl Handle {
    /// Makes a learner a voter and returns all members. `token` is the client's auth token, which a
    /// Go leader checks again.
    ///
    /// # Errors
    /// `MemberNotFound`, `MemberNotLearner`, `LearnerNotReady`; those of the strict
    /// reconfiguration check and of the proposal.
    pub async fn promote_member(&self, id: NodeId, token: Option<&[u8]>) -> Promoted {
        let deadline = self.deadline();

        // The learner may have just been added through another member.
        self.linearize().await?;
        promotion::check_learner(&self.inner().shared.summary, id)?;

        loop {
            let leader = self.leader_by(deadline).await?;
            let promoted = if leader == self.local() {
                self.promote_here(id).await
            } else {
                self.forward_promotion(leader, id, token, deadline).await
            };
            match promoted {
                Err(EtcdError::NotLeader) => back_off(deadline).await?,
                // The member was a learner when this call began. If it no longer is, an attempt
                // whose response was lost has promoted it.
                Ok(_) | Err(EtcdError::MemberNotLearner) => break,
                Err(error) => return Err(error),
            }
        }

        // The response must show the promotion, which this member may not have applied yet.
        self.linearize().await?;
        Ok(self.membership().members.values().cloned().collect())
    }

    /// Promotes a learner if this member leads; fails with `NotLeader` otherwise.
    pub(crate) async fn promote_here(&self, id: NodeId) -> Promoted {
        let shared = &self.inner().shared;
        let prepared = promotion::prepare(&shared.raft, &shared.summary, &shared.options, id);
        let promoted = match prepared {
            Ok(context) => self.change_members(ConfChangeType::AddNode, id, context).await,
            Err(error) => Err(error),
        };
        promotion::count(&shared.stats, promoted.as_ref().err().copied());
        promoted
    }

    /// Asks the leader; fails with `NotLeader` if there is no final response.
    async fn forward_promotion(
        &self,
        leader: NodeId,
        id: NodeId,
        token: Option<&[u8]>,
        deadline: Instant,
    ) -> Promoted {
        let token = token.and_then(|token| HeaderValue::from_bytes(token).ok());
        let headers: HeaderMap = token.map(|token| (AUTHORIZATION, token)).into_iter().collect();
        let path = format!("{PATH}{}", id.0);
        let call = Call { method: Method::POST, path, headers, body: Bytes::new() };

        let member = self.membership().members.get(&leader).cloned();
        let mut raft = self.inner().shared.raft.subscribe();
        for url in member.unwrap_or_default().peer_urls {
            let limit = deadline.saturating_duration_since(Instant::now());
            let response = tokio::select! {
                response = self.inner().calls.call(&url, &call, limit) => response,
                _ = raft.wait_for(|view| view.leader != Some(leader)) => break,
            };
            let Ok(response) = response else { continue };
            if response.status == StatusCode::OK {
                return json::members_from_json(&response.body).map_err(|_| EtcdError::NotLeader);
            }

            // Several refusals share a status, so only the message identifies the error.
            let body = response.body.trim_ascii();
            let refusal = refusals().into_iter().find(|(_, _, message)| message.as_bytes() == body);
            if let Some((error, ..)) = refusal {
                return Err(error);
            }
        }
        Err(EtcdError::NotLeader)
    }
}
