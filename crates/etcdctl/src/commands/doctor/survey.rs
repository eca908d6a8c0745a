//! Collects the state of a cluster: from an etch member, or else from all client ports.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use diagnosis::Examination;
use etch_client::etcdserverpb::{LeaseRevokeRequest, MemberListRequest, RangeRequest};
use etch_client::proto::etch::{MemberState, MembersResponse};
use etch_client::{Client, Code, Error, Reason, Status, User};
use futures_util::future::{join_all, select_ok};

use super::probe::{Probe, error_text, unix_ms};
use super::route::Route;
use super::waiting;

/// An etch member examines the cluster for up to about 4 s.
const EXAMINATION_TIMEOUT: Duration = Duration::from_secs(6);
/// How long the log syncs of Go's etcd are measured.
const MEASURING_TIME: Duration = Duration::from_secs(2);

const HIDDEN_MEMBERS: &str =
    "the endpoint is a gRPC proxy, which hides the members; pass their client URLs in --endpoints";

/// How much an examination may cost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Only reads, so that a page can repeat it.
    Passive,
    /// Also makes all members sync a log entry, and takes time to measure.
    Thorough,
}

/// Returns what `etch.Browse/Members` would for any cluster, with its findings.
///
/// # Errors
/// The login fails, or no endpoint lists the members.
pub(crate) async fn examine(client: &Client, depth: Depth) -> Result<MembersResponse, Error> {
    Ok(survey(client, depth).await?.0)
}

/// Like [`survey`], but also makes the archive's writer check its store.
pub(super) async fn thorough(client: &Client) -> Result<(MembersResponse, Vec<Route>), Error> {
    let (cluster, members) = survey(client, Depth::Thorough).await?;
    if let Some(reported) = cluster.members.iter().find_map(|it| it.archive.as_ref()) {
        let ask = async |route: &Route| {
            route.reach().await?.with_time_limit(Some(EXAMINATION_TIMEOUT)).archive_status().await
        };
        let statuses = join_all(members.iter().map(ask)).await;
        match statuses.iter().flatten().flatten().find(|it| it.is_writer) {
            Some(writer) if writer.error == reported.error => {}
            Some(writer) if writer.is_broken || writer.error.is_empty() => {
                return survey(client, Depth::Thorough).await;
            }
            _ => cli::note(
                "warning: could not check the archive just now; the findings use its last periodic check",
            ),
        }
    }
    Ok((cluster, members))
}

/// Like [`examine`], but also returns the route to each etch member that has responded.
async fn survey(client: &Client, depth: Depth) -> Result<(MembersResponse, Vec<Route>), Error> {
    client.authenticate().await?;
    let client = &client.with_time_limit(Some(client.dial_timeout()));
    let has_timed_out = times_out(client, depth).await;
    let endpoints = client.endpoints();
    let outcomes = join_all(endpoints.iter().map(|it| view_from(client.only(it)))).await;

    let (mut views, mut checks, mut failure) = (Vec::new(), Vec::new(), Error::NoEndpoints);
    for (endpoint, outcome) in endpoints.into_iter().zip(outcomes) {
        match outcome {
            Ok(Some(view)) => views.push((endpoint, view)),
            Ok(None) if failure.code().is_none() => {
                failure = Status::failed_precondition(HIDDEN_MEMBERS).into();
            }
            Ok(None) => {}
            Err(error) => {
                if !error.is(Reason::Learner) {
                    checks.push((endpoint, Err(error_text(&error))));
                }
                // A rejection says more than an endpoint that is down.
                if failure.code().is_none() {
                    failure = error;
                }
            }
        }
    }
    // A wiped member forms a smaller cluster, and one that is cut off confirms fewer members.
    // Among equals, the first endpoint counts.
    views.reverse();
    let largest = views.iter().map(|(_, view)| view).max_by_key(|it| it.members.len()).cloned();
    views.retain(|(endpoint, view)| {
        let belongs = largest.as_ref().is_some_and(|it| diagnosis::is_same_cluster(view, it));
        checks.push((endpoint.clone(), Ok(belongs)));
        belongs
    });
    let best = views.iter().max_by_key(|(_, view)| view.quorum.map(|it| it.active));
    let mut cluster = best.ok_or(failure)?.1.clone();
    if diagnosis::is_partial(&cluster) {
        // A token from a login with a password shows that auth is on. Asking Go's `AuthStatus`
        // instead would add a log entry, and would need a quorum.
        let has_auth = client.has_token() && matches!(client.user(), Some(User::Password { .. }));
        let probe = |member| Probe::new(Route::new(client, &cluster, member), has_auth);
        let probes = cluster.members.iter().map(probe).collect();
        let measuring_time = if depth == Depth::Thorough { MEASURING_TIME } else { Duration::ZERO };
        let outside = examine_from_outside(cluster.clone(), probes, measuring_time).await;
        cluster = diagnosis::best_view(cluster, outside);
    }
    diagnosis::add_endpoint_findings(&mut cluster, &checks);
    let failed = checks.into_iter().filter(|(_, outcome)| outcome.is_err());
    let failed = Vec::from_iter(failed.map(|(endpoint, _)| endpoint));
    waiting::add_reasons(client, &mut cluster, &failed).await;

    // While their disks hang, Go's members report nothing unusual, or do not report at all.
    let asked = Vec::from_iter(views.iter().map(|(_, view)| view.local));
    let may_be_stalled = has_timed_out && diagnosis::timeouts_show_stall(&cluster, &asked);
    if may_be_stalled && times_out(client, depth).await {
        diagnosis::add_stall(&mut cluster);
    }
    let members = cluster.members.iter().filter(|it| it.has_figures && !it.is_go);
    let route = |member: &MemberState| {
        let mut route = Route::new(client, &cluster, member);
        let view = views.iter().find(|(_, view)| view.local == member.id);
        route.endpoint = view.map(|(endpoint, _)| endpoint.clone());
        route
    };
    let routes = members.map(route).collect();
    Ok((cluster, routes))
}

/// Whether a request that needs a quorum gets no response from any endpoint. Revoking lease 0
/// goes through the raft log, but changes nothing: no lease can have that ID.
async fn times_out(client: &Client, depth: Depth) -> bool {
    let ask = async |endpoint: String| {
        let client = client.only(&endpoint);
        let error = match depth {
            Depth::Thorough => client.lease_revoke(LeaseRevokeRequest { id: 0 }).await.err(),
            Depth::Passive => client
                .range(RangeRequest {
                    key: "health".into(),
                    count_only: true,
                    ..Default::default()
                })
                .await
                .err(),
        };
        error
            .filter(|it| {
                matches!(it.code(), None | Some(Code::DeadlineExceeded | Code::Unavailable))
                    || it.is(Reason::DeadlineExceeded)
            })
            .map_or(Ok(()), Err)
    };
    let requests = Vec::from_iter(client.endpoints().into_iter().map(|it| Box::pin(ask(it))));
    !requests.is_empty() && select_ok(requests).await.is_err()
}

/// Returns an etch member's view, or only the list of members; `None` if a proxy hides them.
async fn view_from(client: Client) -> Result<Option<MembersResponse>, Error> {
    let listed = client.member_list(MemberListRequest { linearizable: false }).await?;
    let header = listed.header.unwrap_or_default();
    let timeout = EXAMINATION_TIMEOUT + client.dial_timeout();
    if let Some(view) = client.with_time_limit(Some(timeout)).member_states().await? {
        return Ok(Some(view));
    }

    // A gRPC proxy lists only proxies, without IDs.
    if listed.members.iter().all(|member| member.id == 0) {
        return Ok(None);
    }

    let members = listed.members.into_iter().map(|member| MemberState {
        id: member.id,
        name: member.name,
        client_urls: member.client_urls,
        peer_urls: member.peer_urls,
        is_learner: member.is_learner,
        ..MemberState::default()
    });
    Ok(Some(MembersResponse {
        members: members.collect(),
        cluster_id: header.cluster_id,
        local: header.member_id,
        ..MembersResponse::default()
    }))
}

async fn examine_from_outside(
    listed: MembersResponse,
    mut probes: Vec<Probe>,
    measuring_time: Duration,
) -> MembersResponse {
    let (mut examination, began) = (Examination::default(), Instant::now());
    loop {
        let readings = join_all(probes.iter_mut().map(Probe::take)).await;
        let mut cluster = MembersResponse { unix_ms: unix_ms(SystemTime::now()), ..listed.clone() };
        let mut observed = BTreeMap::new();
        for (position, reading) in readings.into_iter().enumerate() {
            let id = cluster.members[position].id;
            observed.extend(reading.record(&mut cluster, position).map(|it| (id, it)));
        }
        let next = examination.assess(&mut cluster, &observed, began.elapsed());
        match next.or(measuring_time.checked_sub(began.elapsed())) {
            Some(interval) => tokio::time::sleep(interval).await,
            None => return cluster,
        }
    }
}
