//! Chooses the member that gets the page's requests.
//!
//! Invariants: the member changes only when the page asks for its session, which names the member.
//!             So an action on "this member", such as a defragmentation, is not load-balanced.
//!             An endpoint whose cluster ID differs from that at the start is not used.

use std::time::Duration;

use bytes::Bytes;
use etch_client::etcdserverpb::MemberListRequest;
use etch_client::{Client, Code, Error, Status};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use proto::etch as pb;
use rpc::raw;

use crate::Result;
use crate::emulation::{self, Emulation};

/// How long the current member may take to respond before the others are asked too.
const HEAD_START: Duration = Duration::from_secs(2);

/// One endpoint, as it was at the last check.
#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) client: Client,
    pub(crate) name: String,
    /// Whether it lacks `etch.Browse`.
    pub(crate) is_go: bool,
    pub(crate) has_leader: bool,
}

pub(crate) struct Upstream {
    pub(crate) cluster: Client,
    /// `None` if no endpoint listed its members at the start.
    cluster_id: Option<u64>,
    member: Mutex<Member>,
    pub(crate) emulation: Emulation,
}

impl Upstream {
    pub(crate) async fn connect(cluster: Client, user: String) -> Result<Self> {
        let endpoints = cluster.endpoints();
        let quick = cluster.with_time_limit(Some(cluster.dial_timeout()));
        let lists =
            join_all(endpoints.iter().map(async |it| (identify(&quick.only(it)).await.ok(), it)))
                .await;
        // A wiped member forms a smaller cluster. Among equals, the first endpoint counts.
        let largest = lists.into_iter().rev().max_by_key(|(list, _)| list.map(|(_, size)| size));
        let (list, endpoint) = largest.ok_or(Error::NoEndpoints)?;
        let (cluster_id, client) = (list.map(|(id, _)| id), cluster.only(endpoint));
        let member =
            Mutex::new(Member { client, name: String::new(), is_go: false, has_leader: true });
        let emulation = Emulation::new(cluster.clone(), user);
        let upstream = Self { cluster, cluster_id, member, emulation };
        upstream.session().await?;
        Ok(upstream)
    }

    pub(crate) fn member(&self) -> Member {
        self.member.lock().clone()
    }

    /// Returns the session at the current member. Moves to another endpoint if that one works better.
    pub(crate) async fn session(&self) -> Result<pb::SessionResponse> {
        let current = &self.member().client.endpoints();
        let check = |endpoint: String| async move {
            if !current.contains(&endpoint) {
                tokio::time::sleep(HEAD_START).await;
            }
            self.check(self.cluster.only(&endpoint)).await
        };
        let mut checks: FuturesUnordered<_> =
            self.cluster.endpoints().into_iter().map(check).collect();
        let mut best = Err(Error::NoEndpoints);
        while let Some(outcome) = checks.next().await {
            let has_leader = outcome.as_ref().is_ok_and(|(member, _)| member.has_leader);
            if has_leader || best.is_err() {
                best = outcome;
            }
            if has_leader {
                break;
            }
        }
        let (member, session) = best?;
        *self.member.lock() = member;
        Ok(session)
    }

    /// Fails if the endpoint does not respond, or now belongs to another cluster.
    pub(crate) async fn confirm_cluster(&self, client: &Client) -> Result<()> {
        let Some(expected) = self.cluster_id else { return Ok(()) };
        match identify(client).await {
            Ok((id, _)) if id != expected => {
                let endpoint = client.endpoints().join(", ");
                let text = format!(
                    "etch: {endpoint} now belongs to cluster {id:x}, not {expected:x}; \
                     if that is intended, restart etcdctl console"
                );
                Err(Status::unavailable(text).into())
            }
            Err(error) if !emulation::is_unauthorized(&error) => Err(error),
            _ => Ok(()),
        }
    }

    async fn check(&self, client: Client) -> Result<(Member, pb::SessionResponse)> {
        self.confirm_cluster(&client).await?;
        let response = client.relay("/etch.Browse/Session", Bytes::new()).await;
        let is_go = response.as_ref().is_err_and(|it| it.code() == Some(Code::Unimplemented));
        let session = if is_go {
            self.emulation.session(&client).await
        } else {
            response.and_then(|encoded| Ok(raw::decode(&encoded)?))
        };
        let session = match session {
            Err(error) if emulation::is_unauthorized(&error) => pb::SessionResponse {
                v3: Some(pb::StoreSession { is_auth_on: true, ..Default::default() }),
                has_leader: true,
                ..Default::default()
            },
            session => pb::SessionResponse { v2: None, ..session? },
        };
        let name = session.member_name.clone();
        Ok((Member { client, name, is_go, has_leader: session.has_leader }, session))
    }
}

/// Returns the ID of an endpoint's cluster, and its number of members. Needs no quorum.
async fn identify(client: &Client) -> Result<(u64, usize)> {
    let list = client.member_list(MemberListRequest { linearizable: false }).await?;
    Ok((list.header.unwrap_or_default().cluster_id, list.members.len()))
}
