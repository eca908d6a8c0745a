//! Adds, updates and removes members.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use membership::strict::{Connections, Rule};
use membership::{Member, Membership};
use proto::raftpb::ConfChangeType;
use types::{EtcdError, NodeId};

use crate::handle::Handle;

impl Handle {
    /// Adds a member with a new ID, if enough members are connected according to `rule`.
    ///
    /// # Errors
    /// Errors from the strict reconfiguration check, the membership rules and the proposal.
    pub async fn add_member(
        &self,
        peer_urls: &[String],
        is_learner: bool,
        rule: Rule,
    ) -> Result<(Member, Vec<Member>), EtcdError> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let seconds = i64::try_from(now).unwrap_or(i64::MAX);
        let member = membership::bootstrap::joining_member(peer_urls, is_learner, seconds)
            .ok_or(EtcdError::MemberBadURLs)?;
        self.check_strictly(|membership, connections| {
            membership.check_add(is_learner, connections, rule)
        })?;

        let change_type =
            if is_learner { ConfChangeType::AddLearnerNode } else { ConfChangeType::AddNode };
        let context = membership::json::conf_change_context(&member, false);
        let members = self.change_members(change_type, member.id, context).await?;
        Ok((member, members))
    }

    /// Permanently removes a member.
    ///
    /// # Errors
    /// Errors from the strict reconfiguration check, the membership rules and the proposal.
    pub async fn remove_member(&self, id: NodeId) -> Result<Vec<Member>, EtcdError> {
        self.check_strictly(|membership, connections| membership.check_remove(id, connections))?;
        self.change_members(ConfChangeType::RemoveNode, id, Bytes::new()).await
    }

    /// Changes the peer URLs of a member.
    ///
    /// # Errors
    /// Errors from the membership rules and the proposal.
    pub async fn update_member(
        &self,
        id: NodeId,
        peer_urls: &[String],
    ) -> Result<Vec<Member>, EtcdError> {
        let context = self.membership().update_context(id, peer_urls);
        self.change_members(ConfChangeType::UpdateNode, id, context).await
    }

    /// Runs `check`, unless `--strict-reconfig-check` is off.
    fn check_strictly(
        &self,
        check: impl FnOnce(&Membership, &Connections) -> Result<(), EtcdError>,
    ) -> Result<(), EtcdError> {
        if !self.options().strict_reconfig_check {
            return Ok(());
        }
        check(&self.membership(), &self.connections())
    }

    /// Returns since when each peer has been connected, in milliseconds after this member's start.
    fn connections(&self) -> Connections {
        let inner = self.inner();
        let now = std::time::Instant::now();
        let millis = |at: std::time::Instant| {
            let since = at.saturating_duration_since(inner.started);
            u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
        };

        let ids: Vec<NodeId> = self.membership().members.keys().copied().collect();
        let active = ids.into_iter().filter_map(|id| {
            inner.router.transport.active_since(id).map(|since| (id, millis(since)))
        });
        Connections {
            local: inner.shared.local,
            active_since_ms: active.collect(),
            now_ms: millis(now),
        }
    }
}
