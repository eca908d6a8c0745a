//! The leader's part in the promotion of a learner, whether a client or `--auto-promote` wants it.
//!
//! Source:     peer-protocol.md 12.5.

use bytes::Bytes;
use membership::{Member, json, strict};
use planted::Bug;
use types::{EtcdError, NodeId};

use crate::shared::Shared;

/// Checks that a member is a learner.
///
/// # Errors
/// `MemberNotFound`, `MemberNotLearner`.
pub fn check_learner(shared: &Shared, id: NodeId) -> Result<(), EtcdError> {
    match shared.state.read().machine.membership().members.get(&id) {
        None => Err(EtcdError::MemberNotFound),
        Some(member) if member.is_learner => Ok(()),
        Some(_) => Err(EtcdError::MemberNotLearner),
    }
}

/// Checks that a learner may be promoted now, and returns the context of the change that does it.
///
/// # Errors
/// `NotLeader`, `LearnerNotReady`; those of [`check_learner`] and of the strict reconfiguration
/// check.
pub fn prepare(shared: &Shared, id: NodeId) -> Result<Bytes, EtcdError> {
    let progress = shared.raft.status().map(|status| status.progress).unwrap_or_default();
    let matched = |id| progress.iter().find(|row| row.0 == id).map(|row| row.1.matched.0);
    let own = matched(shared.local).ok_or(EtcdError::NotLeader)?;
    check_learner(shared, id)?;
    if shared.options.strict_reconfig_check {
        shared.state.read().machine.membership().check_promote()?;
    }
    if !Bug::EarlyPromotion.is_on() {
        strict::check_learner_ready(matched(id).unwrap_or(0), own)?;
    }
    Ok(json::conf_change_context(&Member { id, ..Member::default() }, true))
}

/// Counts an attempt that has ended with this error, or without one.
pub fn count(shared: &Shared, error: Option<EtcdError>) {
    match error {
        None => shared.stats.promotions.add(1),
        // The attempt is left to the next leader.
        Some(EtcdError::NotLeader | EtcdError::NoLeader) => {}
        Some(error) => shared.stats.promotions_failed.add(error),
    }
}
