//! The method `Members`.

use futures_util::future::join_all;
use proto::etch as pb;
use runtime::PeerStatus;

use crate::call::Call;
use crate::error::Result;

pub(crate) async fn members(call: &mut Call, _: pb::MembersRequest) -> Result<pb::MembersResponse> {
    let handle = call.handle();
    let own = handle.status();
    let (members, compacted_revision) = handle.with_machine(|machine| {
        (machine.membership().members.clone(), machine.store().compacted_revision())
    });
    let answers = join_all(members.values().map(|member| handle.status_of(member))).await;
    let lags = lags(own.commit.0, &answers);
    let state = |((member, answer), lag): ((membership::Member, Option<PeerStatus>), u64)| {
        let answer = answer.unwrap_or_default();
        let stats = answer.stats.unwrap_or_default();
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
            has_figures: answer.stats.is_some(),
            lag,
            database_bytes: stats.database_bytes,
            used_bytes: stats.used_bytes,
            quota_bytes: stats.quota_bytes,
        }
    };
    Ok(pb::MembersResponse {
        members: members.values().cloned().zip(answers).zip(lags).map(state).collect(),
        local: own.member_id.0,
        leader: own.leader.unwrap_or_default().0,
        revision: own.revision.0,
        compacted_revision: compacted_revision.0,
        cluster_version: own.cluster_version.map(|it| it.to_string()).unwrap_or_default(),
    })
}

/// Returns how many committed entries each member has yet to apply, or 0 if that is unknown. This
/// member may be the one that is behind, so what any other has applied counts as committed too.
fn lags(own_commit: u64, answers: &[Option<PeerStatus>]) -> Vec<u64> {
    let applied = || answers.iter().map(|answer| Some(answer.as_ref()?.stats?.applied));
    let commit = applied().flatten().fold(own_commit, u64::max);
    applied().map(|applied| commit - applied.unwrap_or(commit)).collect()
}

#[cfg(test)]
mod tests {
    use runtime::MemberStats;

    use super::*;

    #[test]
    fn a_member_that_is_behind_sees_its_own_lag() {
        let at = |applied| {
            let stats = Some(MemberStats { applied, ..MemberStats::default() });
            Some(PeerStatus { stats, ..PeerStatus::default() })
        };
        let answers = [at(40), at(100), None, Some(PeerStatus::default())];
        assert_eq!(lags(40, &answers), [60, 0, 0, 0]);
        assert_eq!(lags(103, &answers), [63, 3, 0, 0]);
    }
}
