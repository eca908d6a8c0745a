//! Reaches one particular member, and checks its ID.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tonic::Status;

use super::client::Client;
use super::error::Error;
use super::etcdserverpb::{
    Member, MemberListRequest, MemberListResponse, StatusRequest, StatusResponse,
};
use crate::identity::{self, MemberUrls, Mismatch};
use crate::{Failure, Fault};

/// How long the addresses of a member's machine are tried alone. They are preferred, because another
/// URL may belong to a proxy, which does not pass on every kind of request.
const HEAD_START: Duration = Duration::from_millis(250);

impl Client {
    /// Lists the members of the cluster. Unlike [`Client::member_list`], this also works through a
    /// gRPC proxy, which lists itself in place of the members. Through a proxy, the list is not
    /// linearizable.
    ///
    /// # Errors
    /// As for [`Client::member_list`]. Also fails if the endpoint is a proxy that cannot tell the
    /// members, because it or the cluster is not etch.
    pub async fn cluster_members(&self, linearizable: bool) -> Result<Vec<Member>, Error> {
        let listed = self.member_list(MemberListRequest { linearizable }).await?.members;
        // No real member has the ID 0.
        let is_proxy = listed.iter().all(|member| member.id == 0);
        if !is_proxy {
            return Ok(listed);
        }

        let Some(view) = self.member_states().await? else {
            let text = "the endpoint is a gRPC proxy, which does not list the members; use the \
                        endpoint of a member";
            return Err(Status::failed_precondition(text).into());
        };
        let members = view.members.into_iter().map(|state| Member {
            id: state.id,
            name: state.name,
            peer_urls: state.peer_urls,
            client_urls: state.client_urls,
            is_learner: state.is_learner,
        });
        Ok(members.collect())
    }

    /// Returns a client whose requests go to `member` and to no other. `members` is the result
    /// of [`Client::cluster_members`]. No quorum is needed.
    ///
    /// Use this instead of a member's client URLs, which may lead to another member: several
    /// members can advertise `127.0.0.1` or a load balancer. This method tries those URLs and the
    /// client's endpoints, once each and within the client's timeout. It accepts a URL only if the
    /// member responds there with its ID, and has not left the cluster. The returned client has
    /// that one endpoint, and shares this client's login.
    ///
    /// # Errors
    /// The error of a URL that only this member advertises, if there is one. Otherwise
    /// [`Error::Unsent`], with a message that says where the member's URLs lead.
    pub async fn reach_member(&self, member: &Member, members: &[Member]) -> Result<Self, Error> {
        let MemberUrls { own, guessed, shared } = member_urls(member, members);

        // `urls` lists those that only this member advertises, those guessed from its peer URLs,
        // those that it shares with other members, and then the client's other endpoints. So the
        // position of a URL tells its kind.
        let preferred = own.len() + guessed.len();
        let advertised = [own.clone(), guessed, shared].concat();
        let mut urls = advertised.clone();
        urls.extend(self.endpoints().into_iter().filter(|endpoint| !advertised.contains(endpoint)));

        let head_start = if preferred == 0 { Duration::ZERO } else { HEAD_START };
        let mut attempts = FuturesUnordered::new();
        for (position, url) in urls.iter().enumerate() {
            let delay = if position < preferred { Duration::ZERO } else { head_start };
            attempts.push(async move {
                tokio::time::sleep(delay).await;
                (position, self.confirm_url(url, member.id, members).await)
            });
        }

        let mut mismatches = Vec::new();
        while let Some((position, outcome)) = attempts.next().await {
            match outcome {
                Ok(client) => return Ok(client),
                Err(mismatch) => mismatches.push((position, mismatch)),
            }
        }

        // It is normal that the client's endpoints lead to other members, so the error omits them.
        mismatches.retain(|(position, _)| *position < advertised.len());
        mismatches.sort_by_key(|(position, _)| *position);
        Err(unreached(mismatches, &urls, own.len()))
    }

    /// Whether `member` advertises a client URL that no other of `members` advertises, and that is
    /// not found to lead elsewhere within the dial timeout. The member need not be running.
    pub async fn has_own_url(&self, member: &Member, members: &[Member]) -> bool {
        let client = self.with_time_limit(Some(self.dial_timeout()));
        let own = member_urls(member, members).own;
        let checks = own.iter().map(|url| client.confirm_url(url, member.id, members));
        let outcomes = join_all(checks).await;
        outcomes.iter().any(|outcome| matches!(outcome, Ok(_) | Err(Mismatch::Failed(_))))
    }

    /// Returns a client for `url` if the member `id` responds there.
    async fn confirm_url(
        &self,
        url: &str,
        id: u64,
        members: &[Member],
    ) -> Result<Self, Mismatch<Error>> {
        let client = if self.endpoints().iter().any(|endpoint| endpoint == url) {
            self.only(url)
        } else {
            self.with_members(vec![url.to_owned()]).map_err(Mismatch::Failed)?
        };

        // Learners and members without a quorum serve this method too.
        let identify = || async {
            let path = "/etcdserverpb.Maintenance/Status";
            let status: StatusResponse = client.call_once(path, StatusRequest {}).await?;
            Ok(status.header.unwrap_or_default().member_id)
        };
        let known_members = async {
            let path = "/etcdserverpb.Cluster/MemberList";
            let request = MemberListRequest { linearizable: false };
            let listed: MemberListResponse = client.call_once(path, request).await.ok()?;
            Some(ids(&listed.members))
        };
        identity::confirm(id, &ids(members), identify, known_members).await?;
        Ok(client)
    }
}

/// Returns the error for a member that was not reached. Each mismatch comes with the position of
/// its URL in `urls`. The first `own_count` of `urls` are those that only this member advertises.
fn unreached(
    mismatches: Vec<(usize, Mismatch<Error>)>,
    urls: &[String],
    own_count: usize,
) -> Error {
    let leads_elsewhere = mismatches
        .iter()
        .any(|(_, mismatch)| matches!(mismatch, Mismatch::OtherMember(_) | Mismatch::OtherCluster));

    let mut reasons = Vec::new();
    let mut fault = Fault::Other;
    for (position, mismatch) in mismatches {
        match mismatch {
            // No other member advertises this URL, so its error is the member's.
            Mismatch::Failed(error) if position < own_count => return error,
            Mismatch::Failed(error) => {
                fault = fault.min(error.fault());
                reasons.push(format!("{}: {}", urls[position], error.root_cause()));
            }
            _ => reasons.push(mismatch.describe(&urls[position])),
        }
    }
    if reasons.is_empty() {
        reasons.push("the member advertises no client URL".to_owned());
    }

    let failure = if leads_elsewhere { Failure::WrongMember } else { Failure::Dial };
    Error::Unsent(failure(fault.saying(reasons.join("; "))))
}

fn ids(members: &[Member]) -> Vec<u64> {
    members.iter().map(|member| member.id).collect()
}

fn member_urls(member: &Member, members: &[Member]) -> MemberUrls {
    let others = members.iter().filter(|other| other.id != member.id);
    let advertised_by_others: Vec<&String> = others.flat_map(|other| &other.client_urls).collect();
    MemberUrls::new(&member.client_urls, &member.peer_urls, &advertised_by_others)
}
