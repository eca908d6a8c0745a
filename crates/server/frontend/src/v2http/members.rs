//! `/v2/members`, `/v2/machines` and `/v2/leader`: lists and changes the members of the cluster.
//!
//! Source:     `/v2/leader` as in etcd 0.4 (docs/internals/differences.md).

use ::http::request::Parts;
use ::http::{Method, StatusCode};
use api::Subjects;
use bytes::Bytes;
use http_body::Body;
use httpserver::reply::{self, Reply};
use membership::{Member as ClusterMember, MembershipError, rows};
use types::{EtcdError, NodeId, V2Code, V2Error};

use super::auth::{Auth, check_root};
use super::counted::with_subjects;
use super::form::{self, BodyError};
use super::{keys, peer_urls, set_cluster_id};
use crate::http::member::Member;

const MEMBERS_METHODS: &str = "GET,POST,DELETE,PUT";

/// Handles requests for `/v2/members` and the paths under it. The caller has checked that the
/// client may change members. This permission is checked again after the request body has arrived.
pub(super) async fn members<M, B>(
    member: &M,
    auth: &Auth,
    parts: &Parts,
    name: &str,
    body: B,
) -> Reply
where
    M: Member,
    B: Body<Data = Bytes> + Unpin + Send,
{
    let mut reply = match (&parts.method, name) {
        (&Method::GET, "") => reply::json(StatusCode::OK, collection(&member.members())),
        (&Method::GET, "leader") => leader(member),
        (&Method::GET, _) => reply::message(StatusCode::NOT_FOUND, "Not found"),
        (&Method::POST, _) => {
            add(member, auth, parts, body).await.unwrap_or_else(|refusal| refusal)
        }
        (&Method::PUT | &Method::DELETE, "") => reply::method_not_allowed(None),
        (&Method::PUT, id) => {
            update(member, auth, parts, id, body).await.unwrap_or_else(|refusal| refusal)
        }
        (&Method::DELETE, id) => {
            remove(member, auth, parts, id, body).await.unwrap_or_else(|refusal| refusal)
        }
        _ => return reply::method_not_allowed(Some(MEMBERS_METHODS)),
    };
    set_cluster_id(reply.headers_mut(), member.cluster_id());
    reply
}

/// Handles `/v2/machines` with the client URLs of all members, sorted.
pub(super) fn machines(member: &impl Member, method: &Method) -> Reply {
    if !matches!(*method, Method::GET | Method::HEAD) {
        return reply::method_not_allowed(Some("GET,HEAD"));
    }

    let mut urls: Vec<String> =
        member.members().into_iter().flat_map(|member| member.client_urls).collect();
    urls.sort_unstable();
    reply::text(StatusCode::OK, urls.join(", "))
}

/// Handles `/v2/leader` with the peer URL of the leader. Only etcd 0.4 has this endpoint.
pub(super) async fn leader_url(member: &impl Member, method: &Method) -> Reply {
    if !matches!(*method, Method::GET | Method::HEAD) {
        return reply::not_found();
    }

    if let Some(leader) = find_leader(member) {
        let url = leader.peer_urls.into_iter().next().unwrap_or_default();
        return reply::text(StatusCode::OK, url);
    }
    keys::error_reply(&V2Error::new(V2Code::LeaderElection, "", member.v2_index().await))
}

fn find_leader(member: &impl Member) -> Option<ClusterMember> {
    let id = member.leader()?;
    member.members().into_iter().find(|member| member.id == id)
}

fn leader(member: &impl Member) -> Reply {
    match find_leader(member) {
        Some(leader) => reply::json(StatusCode::OK, member_body(&leader)),
        None => reply::message(StatusCode::SERVICE_UNAVAILABLE, "During election"),
    }
}

async fn add<M, B>(member: &M, auth: &Auth, parts: &Parts, body: B) -> Result<Reply, Reply>
where
    M: Member,
    B: Body<Data = Bytes> + Unpin + Send,
{
    let urls = peer_urls::from_request(parts, body).await?;
    check_root(member, auth, parts).await?;

    let added = member.add_member(&urls).await.map_err(|error| match error {
        EtcdError::MemberExist => conflict(MembershipError::IdExists),
        EtcdError::PeerURLExist => conflict(MembershipError::PeerUrlExists),
        _ => internal("add", error),
    })?;

    let reply = reply::json(StatusCode::CREATED, member_body(&added));
    Ok(with_subjects(reply, subjects(added.id, urls)))
}

async fn update<M, B>(
    member: &M,
    auth: &Auth,
    parts: &Parts,
    id: &str,
    body: B,
) -> Result<Reply, Reply>
where
    M: Member,
    B: Body<Data = Bytes> + Unpin + Send,
{
    let id = rows::parse_id(id.as_bytes()).ok_or_else(|| no_such_member(id))?;
    let urls = peer_urls::from_request(parts, body).await?;
    check_root(member, auth, parts).await?;

    let updated = member.update_member(id, &urls).await;
    updated.map_err(|error| match error {
        EtcdError::PeerURLExist => conflict(MembershipError::PeerUrlExists),
        // etcd has no error message for changing a member that was removed.
        EtcdError::MemberNotFound if !member.is_removed(id) => no_such_member(&id.to_string()),
        _ => internal("update", error),
    })?;
    Ok(with_subjects(reply::empty(StatusCode::NO_CONTENT), subjects(id, urls)))
}

fn subjects(id: NodeId, urls: Vec<String>) -> Subjects {
    let peer_urls = urls.into_iter().map(Bytes::from).collect();
    Subjects { member: Some(id), peer_urls, ..Subjects::default() }
}

async fn remove<M, B>(
    member: &M,
    auth: &Auth,
    parts: &Parts,
    id: &str,
    body: B,
) -> Result<Reply, Reply>
where
    M: Member,
    B: Body<Data = Bytes> + Unpin + Send,
{
    let id = rows::parse_id(id.as_bytes()).ok_or_else(|| no_such_member(id))?;
    form::discard_body(body).await.map_err(BodyError::into_reply)?;
    check_root(member, auth, parts).await?;

    member.remove_member(id).await.map_err(|error| match error {
        EtcdError::MemberNotFound if member.is_removed(id) => {
            reply::message(StatusCode::GONE, &format!("Member permanently removed: {id}"))
        }
        EtcdError::MemberNotFound => no_such_member(&id.to_string()),
        _ => internal("remove", error),
    })?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

fn no_such_member(id: &str) -> Reply {
    reply::message(StatusCode::NOT_FOUND, &format!("No such member: {id}"))
}

fn conflict(error: MembershipError) -> Reply {
    reply::message(StatusCode::CONFLICT, &error.to_string())
}

/// The reply to an internal error. As in etcd, the client does not see the reason, but the log has
/// it.
fn internal(operation: &str, error: EtcdError) -> Reply {
    tracing::warn!(error = error.text(), "failed to {operation} a member for a v2 client");
    reply::message(StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error")
}

fn member_body(member: &ClusterMember) -> String {
    let mut body = String::new();
    push_member(&mut body, member);
    body.push('\n');
    body
}

fn collection(members: &[ClusterMember]) -> String {
    let mut body = String::new();
    let mut object = gojson::Object::open(&mut body);
    gojson::push_list(object.key("members"), members, push_member);
    object.finish();
    body.push('\n');
    body
}

fn push_member(out: &mut String, member: &ClusterMember) {
    let mut object = gojson::Object::open(out);
    object.string("id", &member.id.to_string());
    object.string("name", &member.name);
    push_urls(object.key("peerURLs"), &member.peer_urls);
    push_urls(object.key("clientURLs"), &member.client_urls);
    object.finish();
}

/// Appends a list of URLs to a JSON reply. A missing list is written as an empty list, unlike
/// elsewhere in etcd's JSON.
fn push_urls(out: &mut String, urls: &[String]) {
    gojson::push_list(out, urls, |out, url| gojson::push_string(out, url));
}
