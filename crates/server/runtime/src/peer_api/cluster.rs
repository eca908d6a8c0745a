//! `/members/promote/` and `/downgrade/enabled` on the peer port.
//!
//! Source: internals/peer-protocol.md.

use http::StatusCode;
use membership::json::members_to_json;
use peers::PeerReply;
use types::NodeId;

use crate::handle::Handle;
use crate::peer_api::replies::{cluster_reply, text};
use crate::requests::promotion;

/// Promotes the learner with this decimal ID. The forwarding member has checked the permission of
/// its client, as it does for all other membership changes.
pub(crate) async fn promote(handle: &Handle, id: &str) -> PeerReply {
    let Ok(number) = id.parse() else {
        return text(StatusCode::NOT_FOUND, &format!("member {id} not found in cluster"));
    };

    match handle.promote_here(NodeId(number)).await {
        Ok(members) => {
            cluster_reply(handle.cluster_id(), "application/json", members_to_json(&members))
        }
        Err(error) => match promotion::refusals().into_iter().find(|(known, ..)| *known == error) {
            Some((_, status, message)) => text(status, &message),
            None => text(StatusCode::INTERNAL_SERVER_ERROR, error.text()),
        },
    }
}

/// Tells a joining member whether a downgrade is in progress.
pub(crate) async fn downgrade_enabled(handle: &Handle) -> PeerReply {
    if let Err(error) = handle.linearize().await {
        return text(
            StatusCode::INTERNAL_SERVER_ERROR,
            &format!("failed linearized read: {error}"),
        );
    }

    let is_enabled = handle.with_machine(apply::Machine::downgrade_target).await.is_some();
    cluster_reply(handle.cluster_id(), "text/plain", is_enabled.to_string())
}
