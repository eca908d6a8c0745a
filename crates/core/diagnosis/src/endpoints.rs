//! The findings that only a client can add, because it knows several endpoints and connects to the
//! members' client ports.
//!
//! A *view* is one observer's description of the cluster. A member makes the *inside* view over the
//! peer ports; the client makes the *outside* view over the client ports.

use std::cmp::Reverse;

use proto::etch::{Finding, MemberState, MembersResponse};

use crate::finding::{self, Problem, Severity};
use crate::roster::Participation;

/// The kinds of findings that [`best_view`] copies from a member's description of the cluster, even
/// if `best_view` prefers the description that the client made over the client ports. The members'
/// reports on the peer ports show these problems better than the metrics on their client ports do.
const INSIDE_KINDS: [&str; 6] =
    ["slow-disk", "elections", "damaged", "foreign-peers", "unready", "no-archive-writer"];

const OPEN_V2: &str = "open-v2";

/// An endpoint and the result of contacting it: `Ok(true)` if it belongs to the examined cluster,
/// `Ok(false)` if it belongs to another cluster, or the error if it does not respond.
pub type EndpointCheck = (String, Result<bool, String>);

/// Whether a member's description of the cluster may be incomplete, so that the client should also
/// examine the members over their client ports. This is the case if the member knows no leader (it
/// may be on the minority side of a partition) or could not check all members, or if the
/// description is only Go's list of members, which has no quorum.
#[must_use]
pub fn is_partial(cluster: &MembersResponse) -> bool {
    let knows_no_leader = cluster.leader == 0;
    cluster.quorum.is_none() || knows_no_leader || unchecked(cluster) > 0
}

/// Chooses between two descriptions of the cluster: `inside`, which a member made over the peer
/// ports, and `outside`, which the client made over the client ports. The description with more
/// active voters wins. On a tie, the description with fewer members of unknown state wins, and
/// after that `inside`.
#[must_use]
pub fn best_view(inside: MembersResponse, mut outside: MembersResponse) -> MembersResponse {
    let rank = |view: &MembersResponse| {
        (view.quorum.map(|quorum| quorum.active), Reverse(unchecked(view)))
    };
    if rank(&inside) >= rank(&outside) {
        return inside;
    }

    // The client's description (`outside`) wins, but a member sees some problems better over the
    // peer ports. Copy those findings from `inside`.
    for found in inside.findings {
        // An `open-v2` finding warns that anybody can write v2 keys although v3 auth is on. A
        // single finding lists all affected members, so it is copied only if `outside` has none.
        // Unlike the findings below, it does not lower the number of members that may fail.
        if found.kind == OPEN_V2 && outside.findings.iter().all(|it| it.kind != OPEN_V2) {
            outside.findings.push(found);
            continue;
        }

        if !INSIDE_KINDS.contains(&&*found.kind) {
            continue;
        }

        let is_duplicate = outside
            .findings
            .iter()
            .any(|other| other.kind == found.kind && other.member_ids == found.member_ids);
        if is_duplicate {
            continue;
        }

        // `may_fail` is the number of members that may stop without blocking writes. The client
        // computed it without knowing of the problem with the members in this finding, so lower it
        // by one.
        if !found.member_ids.is_empty()
            && let Some(quorum) = &mut outside.quorum
        {
            quorum.may_fail = quorum.may_fail.saturating_sub(1);
        }
        outside.findings.push(found);
    }

    finding::conclude(&mut outside);
    outside
}

fn unchecked(cluster: &MembersResponse) -> usize {
    cluster.members.iter().filter(|it| it.participation == Participation::Unchecked.name()).count()
}

/// Whether the cluster that one endpoint describes (`view`) is the same as `largest`, the
/// description with the most members among all endpoints.
///
/// The cluster ID alone cannot tell: a member that is restarted with `--force-new-cluster` keeps
/// the ID, but drops all other members. So the views must also share at least two members. A
/// cluster of up to two members is exempt, because in such a cluster a single ordinary membership
/// change can leave the views with just one member in common.
#[must_use]
pub fn is_same_cluster(view: &MembersResponse, largest: &MembersResponse) -> bool {
    let shared = view
        .members
        .iter()
        .filter(|member| largest.members.iter().any(|other| other.id == member.id));
    view.cluster_id == largest.cluster_id && (shared.count() > 1 || largest.members.len() <= 2)
}

/// Whether to report that the whole cluster is stalled, given that requests to the members with
/// these IDs have timed out.
///
/// An isolated or lagging member can time out while the cluster works, so the IDs must include an
/// active member or a majority of the voters. No stall is reported if there is a critical finding
/// already, because that finding is taken to explain the timeouts.
#[must_use]
pub fn timeouts_show_stall(cluster: &MembersResponse, member_ids: &[u64]) -> bool {
    let has_timed_out = |member: &&MemberState| member_ids.contains(&member.id);
    let is_active = |member: &MemberState| member.participation == Participation::Active.name();
    let voters = cluster.members.iter().filter(|member| !member.is_learner);
    let is_majority = 2 * voters.clone().filter(has_timed_out).count() > voters.count();

    let suggests_stall = is_majority || cluster.members.iter().filter(has_timed_out).any(is_active);
    suggests_stall
        && cluster.findings.iter().all(|finding| Severity::of(finding) != Severity::Critical)
}

/// Reports that requests which need a quorum time out on all endpoints.
pub fn add_stall(cluster: &mut MembersResponse) {
    cluster.findings.push(Problem::Stalled.describe());
    finding::conclude(cluster);
}

/// Adds a finding for each endpoint that does not respond, or that responds for another cluster. A
/// finding is skipped if it would only repeat the state of the one member that advertises the
/// endpoint.
pub fn add_endpoint_findings(cluster: &mut MembersResponse, endpoints: &[EndpointCheck]) {
    for (endpoint, outcome) in endpoints {
        let participation = owner_of(cluster, endpoint).map(|owner| owner.participation.as_str());
        let problem = match outcome {
            // The endpoint responds, but for another cluster.
            Ok(false) if participation != Some(Participation::Foreign.name()) => {
                Problem::ForeignEndpoint(endpoint)
            }
            // A member can respond on its peer port while its client port does not respond.
            Err(error) if !participation.is_some_and(explains_silence) => {
                let is_listed = cluster.members.iter().any(|member| advertises(member, endpoint));
                let knows_urls =
                    cluster.members.iter().any(|member| !member.client_urls.is_empty());
                Problem::EndpointDown {
                    url: endpoint,
                    error,
                    is_unlisted: knows_urls && !is_listed,
                }
            }
            _ => continue,
        };
        cluster.findings.push(problem.describe());
    }

    finding::conclude(cluster);
}

/// Whether a member in this state is expected to be silent on its client port. A member that follows
/// its leader serves clients, even if it lags. Without a leader, a member that has just started does
/// not serve clients yet.
fn explains_silence(participation: &str) -> bool {
    ![Participation::Active.name(), Participation::Lagging.name()].contains(&participation)
}

/// Returns the member that advertises `endpoint`, or `None` if no member or several members do.
pub(crate) fn owner_of<'a>(
    cluster: &'a MembersResponse,
    endpoint: &str,
) -> Option<&'a MemberState> {
    let mut owners = cluster.members.iter().filter(|member| advertises(member, endpoint));
    let owner = owners.next()?;
    owners.next().is_none().then_some(owner)
}

/// Returns the client URLs that no other member advertises. A shared URL, such as `127.0.0.1` or a
/// load balancer's, may lead to any member, so a failure there says nothing about this member.
#[must_use]
pub fn own_urls(cluster: &MembersResponse, member: &MemberState) -> Vec<String> {
    let is_own = |url: &&String| owner_of(cluster, url).is_some();
    member.client_urls.iter().filter(is_own).cloned().collect()
}

fn advertises(member: &MemberState, endpoint: &str) -> bool {
    member.client_urls.iter().any(|url| address(url) == address(endpoint))
}

/// Strips the scheme and trailing slashes, because users may give an endpoint as just `host:port`.
fn address(url: &str) -> &str {
    gourl::Url::split(url).rest.trim_end_matches('/')
}

/// Returns the finding for a cluster that the client cannot examine because no endpoint has a
/// leader. Without a leader, nobody can log in with a password.
#[must_use]
pub fn login_blocked() -> Finding {
    Problem::LoginBlocked.describe()
}
