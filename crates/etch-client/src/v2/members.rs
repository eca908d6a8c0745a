//! The members API of v2.
//!
//! Source:     etcd 3.4's v2 API.

use http::Method;
use serde::{Deserialize, Serialize};

use super::cluster::{Client, Repeat};
use super::error::Error;
use super::exchange::{Body, Reply, Request};
use super::null;
use super::query::below;

const PREFIX: &str = "/v2/members";

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Member {
    /// ID, in hexadecimal digits.
    pub id: String,
    /// Name; empty until the member has started for the first time.
    pub name: String,
    /// URLs for the other members.
    #[serde(rename = "peerURLs", deserialize_with = "null::as_default")]
    pub peer_urls: Vec<String>,
    /// URLs for clients.
    #[serde(rename = "clientURLs", deserialize_with = "null::as_default")]
    pub client_urls: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Members {
    #[serde(default, deserialize_with = "null::as_default")]
    pub(super) members: Vec<Member>,
}

#[derive(Serialize)]
struct PeerUrls<'a> {
    #[serde(rename = "peerURLs")]
    peer_urls: &'a [String],
}

#[derive(Deserialize)]
struct Refusal {
    message: String,
}

impl Client {
    /// Lists all members, sorted by ID.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        let reply = self.send(&Request::new(Method::GET, PREFIX), Repeat::Freely).await?;
        expect(&reply, &[200])?;
        Ok(parse::<Members>(&reply)?.members)
    }

    /// Returns the leader of the cluster.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn leader(&self) -> Result<Member, Error> {
        let request = Request::new(Method::GET, format!("{PREFIX}/leader"));
        let reply = self.send(&request, Repeat::Freely).await?;
        expect(&reply, &[200])?;
        parse(&reply)
    }

    /// Adds a member with these peer URLs.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn add_member(&self, peer_urls: &[String]) -> Result<Member, Error> {
        let request = with_urls(Method::POST, PREFIX.as_bytes(), peer_urls);
        let reply = self.send(&request, Repeat::Unsent).await?;

        // A conflict is reported with the member's message, and any other failure with its status.
        expect(&reply, &[201, 409])?;
        refused_unless(&reply, 201)?;
        parse(&reply)
    }

    /// Changes the peer URLs of a member.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn update_member(&self, id: &str, peer_urls: &[String]) -> Result<(), Error> {
        let path = below(PREFIX, id.as_bytes());
        let reply = self.send(&with_urls(Method::PUT, &path, peer_urls), Repeat::Freely).await?;
        expect(&reply, &[204, 404, 409])?;
        refused_unless(&reply, 204)
    }

    /// Removes a member permanently. Succeeds if the member was already removed.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn remove_member(&self, id: &str) -> Result<(), Error> {
        let request = Request::new(Method::DELETE, below(PREFIX, id.as_bytes()));
        expect(&self.send(&request, Repeat::Freely).await?, &[204, 410])
    }
}

fn with_urls(method: Method, path: &[u8], peer_urls: &[String]) -> Request {
    let mut request = Request::new(method, path);
    let body = serde_json::to_string(&PeerUrls { peer_urls });
    request.body = Some(Body::Json(body.expect("strings serialize to JSON")));
    request
}

/// Fails unless the response has one of these status codes.
pub(crate) fn expect(reply: &Reply, statuses: &[u16]) -> Result<(), Error> {
    let status = reply.status.as_u16();
    if statuses.contains(&status) { Ok(()) } else { Err(Error::Status(status)) }
}

/// Fails with the message in the response unless it has this status code.
pub(crate) fn refused_unless(reply: &Reply, status: u16) -> Result<(), Error> {
    if reply.status.as_u16() == status {
        return Ok(());
    }
    Err(Error::Refused(parse::<Refusal>(reply)?.message))
}

/// Parses the JSON body of a response.
pub(crate) fn parse<'a, T: Deserialize<'a>>(reply: &'a Reply) -> Result<T, Error> {
    serde_json::from_slice(&reply.body).map_err(|_| Error::InvalidJson)
}
