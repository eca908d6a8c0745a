//! Checks the health of one particular member, at a URL where it responds with its ID.

use std::time::Duration;

use http::{Method, StatusCode};
use serde::Deserialize;

use super::cluster::{Client, within};
use super::error::Error;
use super::exchange::{Body, Reply, Request};
use super::members::{Member, Members, expect, parse};
use crate::endpoint::Endpoint;
use crate::identity::{self, MemberUrls, Mismatch};

/// Timeout for asking a URL which member it is.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of [`Client::member_health`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberHealth {
    /// The URLs that were tried without success, in order, each with the reason.
    pub failures: Vec<(String, String)>,
    /// The URL at which the member responded, and whether it is healthy; `None` if it was not
    /// reached.
    pub response: Option<(String, bool)>,
}

#[derive(Deserialize)]
struct SelfStats {
    id: String,
}

/// The member list of v3's JSON gateway, whose IDs are decimal.
#[derive(Deserialize)]
struct GatewayList {
    header: GatewayHeader,
    members: Vec<GatewayMember>,
}

#[derive(Deserialize)]
struct GatewayHeader {
    member_id: String,
}

#[derive(Deserialize)]
struct GatewayMember {
    #[serde(rename = "ID")]
    id: String,
}

impl Client {
    /// Asks `member` whether it is healthy, trying its URLs in turn. `members` is the cluster's
    /// member list. Unlike [`Client::health`], this ignores the response of any other member, which
    /// a URL such as `http://127.0.0.1:2379` may lead to. Each URL may take up to 15 s.
    pub async fn member_health(&self, member: &Member, members: &[Member]) -> MemberHealth {
        let others = members.iter().filter(|other| other.id != member.id);
        let advertised_by_others: Vec<&String> =
            others.flat_map(|other| &other.client_urls).collect();
        let MemberUrls { own, guessed, shared } =
            MemberUrls::new(&member.client_urls, &member.peer_urls, &advertised_by_others);
        let ids: Vec<u64> = members.iter().map(id_of).collect();

        let mut failures = Vec::new();
        for url in own.iter().chain(&guessed).chain(&shared) {
            let is_healthy = match self.health(url).await {
                Ok(is_healthy) => is_healthy,
                Err(error) => {
                    failures.push((url.clone(), error));
                    continue;
                }
            };

            let known = self.known_members(url);
            match identity::confirm(id_of(member), &ids, || self.identify(url), known).await {
                Ok(()) => {}
                // A member without the v2 API and the gateway does not tell its ID. No other member
                // claims this URL, so the member list is the best evidence.
                Err(Mismatch::Failed(_)) if own.contains(url) => {}
                Err(mismatch) => {
                    failures.push((url.clone(), mismatch.describe(url)));
                    continue;
                }
            }

            // A URL that is guessed from a peer URL, or shared with other members, is expected to
            // fail. So if another URL has worked, report only the failures of the URLs that no
            // other member advertises.
            failures.retain(|(failed, _)| own.contains(failed));
            return MemberHealth { failures, response: Some((url.clone(), is_healthy)) };
        }
        MemberHealth { failures, response: None }
    }

    /// Returns the ID of the member that responds at `url`. Needs no quorum.
    async fn identify(&self, url: &str) -> Result<u64, Error> {
        let reply = self.read_at(url, &Request::new(Method::GET, "/v2/stats/self")).await?;
        if reply.status == StatusCode::NOT_FOUND {
            let id = self.gateway_list(url).await?.header.member_id;
            return id.parse().map_err(|_| Error::InvalidJson);
        }

        expect(&reply, &[200])?;
        let SelfStats { id } = parse(&reply)?;
        u64::from_str_radix(&id, 16).map_err(|_| Error::InvalidJson)
    }

    /// Returns the IDs in the member list at `url`; `None` if that list cannot be read.
    async fn known_members(&self, url: &str) -> Option<Vec<u64>> {
        let reply = self.read_at(url, &Request::new(Method::GET, "/v2/members")).await.ok()?;
        if reply.status == StatusCode::NOT_FOUND {
            let listed = self.gateway_list(url).await.ok()?;
            return listed.members.iter().map(|member| member.id.parse().ok()).collect();
        }

        expect(&reply, &[200]).ok()?;
        Some(parse::<Members>(&reply).ok()?.members.iter().map(id_of).collect())
    }

    /// Reads the member list through v3's JSON gateway, for a member that does not serve v2.
    async fn gateway_list(&self, url: &str) -> Result<GatewayList, Error> {
        let mut request = Request::new(Method::POST, "/v3/cluster/member/list");
        request.body = Some(Body::Json("{}".to_owned()));
        let reply = self.read_at(url, &request).await?;
        expect(&reply, &[200])?;
        parse(&reply)
    }

    /// While v3 auth is on, etch serves v2 only to a user. The URL may lead to any server, so the
    /// password is sent only on demand.
    async fn read_at(&self, url: &str, request: &Request) -> Result<Reply, Error> {
        let endpoint = Endpoint::parse(url)?;
        let ask = async {
            let mut reply = self.ask_one(&endpoint, request).await;
            if reply.as_ref().is_ok_and(|reply| reply.status == StatusCode::UNAUTHORIZED) {
                reply = self.ask_one_as_user(&endpoint, request).await;
            }
            reply.map_err(|failure| super::Unavailable(vec![failure]).into())
        };
        within(IDENTIFY_TIMEOUT, ask).await
    }
}

fn id_of(member: &Member) -> u64 {
    u64::from_str_radix(&member.id, 16).unwrap_or_default()
}
