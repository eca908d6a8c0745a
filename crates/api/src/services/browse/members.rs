//! The method `Members`.

use futures_util::future::join_all;
use proto::etch as pb;

use crate::call::Call;
use crate::error::Result;

pub(crate) async fn members(call: &mut Call, _: pb::MembersRequest) -> Result<pb::MembersResponse> {
    let handle = call.handle();
    // Read before the others are asked, so that the time of asking does not count as their lag.
    let own = handle.status();
    let (members, compacted_revision) = handle.with_machine(|machine| {
        (machine.membership().members.clone(), machine.store().compacted_revision())
    });
    let answers = join_all(members.values().map(|member| handle.status_of(member))).await;
    let state = |(member, answer): (membership::Member, Option<node::PeerStatus>)| {
        let answer = answer.unwrap_or_default();
        let figures = answer.figures.unwrap_or_default();
        // An alarm for no member, or for one that has been removed, concerns all of them.
        let concerns = |id: u64| id == member.id.0 || members.keys().all(|known| known.0 != id);
        let alarms = own.alarms.iter().filter(|alarm| concerns(alarm.member_id));
        pb::MemberState {
            id: member.id.0,
            alarms: alarms.map(|alarm| alarm.alarm().as_str_name().to_owned()).collect(),
            name: member.name,
            client_urls: member.client_urls,
            is_learner: member.is_learner,
            version: answer.version,
            has_figures: answer.figures.is_some(),
            lag: answer.figures.map_or(0, |figures| own.commit.0.saturating_sub(figures.applied)),
            database_bytes: figures.database_bytes,
            used_bytes: figures.used_bytes,
            quota_bytes: figures.quota_bytes,
        }
    };
    Ok(pb::MembersResponse {
        members: members.values().cloned().zip(answers).map(state).collect(),
        local: own.member_id.0,
        leader: own.leader.0,
        revision: own.revision,
        compacted_revision,
        cluster_version: own.cluster_version.map(|it| it.to_string()).unwrap_or_default(),
    })
}
