//! The leader's part in the promotion of a learner, whether a client or `--auto-promote` wants it.
//!
//! Source:     internals/peer-protocol.md.

use bytes::Bytes;
use membership::{Member, json, strict};
use types::{EtcdError, NodeId};

use crate::options::Options;
use crate::shared::raft_state::RaftState;
use crate::shared::stats::Stats;
use crate::shared::summary::Summary;

/// Checks that a member is a learner.
///
/// # Errors
/// `MemberNotFound`, `MemberNotLearner`.
pub fn check_learner(summary: &Summary, id: NodeId) -> Result<(), EtcdError> {
    match summary.membership().members.get(&id) {
        None => Err(EtcdError::MemberNotFound),
        Some(member) if member.is_learner => Ok(()),
        Some(_) => Err(EtcdError::MemberNotLearner),
    }
}

/// Checks that a learner may be promoted now. Returns the `context` field for the configuration
/// change that promotes it.
///
/// # Errors
/// `NotLeader`, `LearnerNotReady`; those of [`check_learner`] and of the strict reconfiguration
/// check.
pub fn prepare(
    raft: &RaftState,
    summary: &Summary,
    options: &Options,
    id: NodeId,
) -> Result<Bytes, EtcdError> {
    // Only a leader tracks the progress of members, including its own. So if the status has no
    // progress for this member, it is not the leader. There is no status at all before raft's first
    // run.
    let status = raft.status().ok_or(EtcdError::NotLeader)?;
    let matched = |id| {
        let (_, progress) = status.progress.iter().find(|(member, _)| *member == id)?;
        Some(progress.matched.0)
    };
    let own = matched(status.id).ok_or(EtcdError::NotLeader)?;

    check_learner(summary, id)?;
    if options.strict_reconfig_check {
        summary.membership().check_promote()?;
    }

    // If a learner that is far behind became a voter, it could raise the quorum, but could not
    // acknowledge new entries until it had caught up. The status and the membership are copies that
    // are updated separately, so the status might not list the learner. The learner then counts as
    // having no entries.
    strict::check_learner_ready(matched(id).unwrap_or(0), own)?;

    let is_promote = true;
    Ok(json::conf_change_context(&Member { id, ..Member::default() }, is_promote))
}

/// Updates the metrics after an attempt to promote a learner. `error` is `None` on success.
pub fn count(stats: &Stats, error: Option<EtcdError>) {
    match error {
        None => stats.promotions.add(1),
        // The failure metric counts only attempts that this member made as the leader.
        Some(EtcdError::NotLeader | EtcdError::NoLeader) => {}
        Some(error) => stats.promotions_failed.add(error),
    }
}
