//! The JSON encoding of members, exactly as written by Go: field order, omitted fields, numbers and
//! escapes.
//!
//! Owns:       nothing.
//! Uses:       `gojson` for writing, `serde_json` for reading.
//! Never:      writes the format of `/v2/members` with its hexadecimal IDs (crate `frontend` does).
//! Invariants: the output equals Go's byte for byte, and everything that Go writes can be read
//!             back.
//! Source:     internals/peer-protocol.md; internals/disk-formats.md.

use bytes::Bytes;
use gojson::Object;
use proto::raftpb::ConfState;
use serde::Deserialize;
use types::NodeId;

use crate::Member;

/// The text does not have the expected JSON format.
#[derive(Debug, thiserror::Error)]
#[error("parse {shape} json")]
pub struct JsonError {
    shape: &'static str,
    #[source]
    source: serde_json::Error,
}

/// Encodes a member as in the `members` bucket and in the context of configuration changes.
#[must_use]
pub fn member_to_json(member: &Member) -> Bytes {
    let mut out = String::new();
    push_member(&mut out, member, false);
    out.into()
}

/// Decodes a member written by [`member_to_json`] or Go etcd.
///
/// # Errors
/// The input is not a JSON object of this format.
pub fn member_from_json(text: &[u8]) -> Result<Member, JsonError> {
    let (member, _) = parse_object::<MemberJson>("member", text)?.into_member();
    Ok(member)
}

/// Encodes the context of a configuration change. For a promotion, `member` needs only its ID.
#[must_use]
pub fn conf_change_context(member: &Member, is_promote: bool) -> Bytes {
    let mut out = String::new();
    push_member(&mut out, member, is_promote);
    out.into()
}

/// Decodes the context of an addition, update or promotion of a member. The returned flag tells
/// whether the change is a promotion.
///
/// # Errors
/// The input is not a JSON object of this format.
pub fn parse_context(text: &[u8]) -> Result<(Member, bool), JsonError> {
    Ok(parse_object::<MemberJson>("conf change context", text)?.into_member())
}

/// Decodes the value that the database stores under the key `downgrade`. Returns the target
/// version, or `None` if no downgrade is in progress. A malformed value or target version is not
/// reported as an error, but also gives `None`.
#[must_use]
pub fn downgrade_target(row: &[u8]) -> Option<crate::ClusterVersion> {
    let info: serde_json::Value = serde_json::from_slice(row).ok()?;
    let target = info["target-version"].as_str()?;
    let is_enabled = info["enabled"] == true;
    if is_enabled { crate::ClusterVersion::parse(target) } else { None }
}

/// Encodes the response to `GET /members` on the peer port: the members ascending by ID, with a
/// newline at the end.
#[must_use]
pub fn members_to_json<'a>(members: impl IntoIterator<Item = &'a Member>) -> Bytes {
    let mut out = String::new();
    gojson::push_list(&mut out, members, |out, member| push_member(out, member, false));
    out.push('\n');
    out.into()
}

/// Decodes another member's response to `GET /members`.
///
/// # Errors
/// The input is not an array of members.
pub fn members_from_json(text: &[u8]) -> Result<Vec<Member>, JsonError> {
    // Go encodes a list that is nil as `null`, which counts as an empty list.
    let members = parse::<Option<Vec<MemberJson>>>("member list", text)?.unwrap_or_default();
    Ok(members.into_iter().map(MemberJson::into_member).map(|(member, _)| member).collect())
}

/// Encodes the name and client URLs that a member publishes; the value of
/// `/0/members/<id>/attributes`.
#[must_use]
pub fn attributes_to_json(name: &str, client_urls: &[String]) -> String {
    let mut out = String::new();
    let mut object = Object::open(&mut out);
    push_attributes(&mut object, name, client_urls);
    object.finish();
    out
}

/// Decodes the name and client URLs that a member has published.
///
/// # Errors
/// The input is not a JSON object of this format.
pub fn attributes_from_json(text: &[u8]) -> Result<(String, Vec<String>), JsonError> {
    let (member, _) = parse_object::<MemberJson>("member attributes", text)?.into_member();
    Ok((member.name, member.client_urls))
}

/// Encodes the peer URLs and learner flag of a member; the value of
/// `/0/members/<id>/raftAttributes`.
#[must_use]
pub fn raft_attributes_to_json(peer_urls: &[String], is_learner: bool) -> String {
    let mut out = String::new();
    let mut object = Object::open(&mut out);
    push_raft_attributes(&mut object, peer_urls, is_learner);
    object.finish();
    out
}

/// Decodes the peer URLs and the learner flag of a member.
///
/// # Errors
/// The input is not a JSON object of this format.
pub fn raft_attributes_from_json(text: &[u8]) -> Result<(Vec<String>, bool), JsonError> {
    let (member, _) = parse_object::<MemberJson>("member raft attributes", text)?.into_member();
    Ok((member.peer_urls, member.is_learner))
}

/// Encodes the value of `meta/confState`.
#[must_use]
pub fn conf_state_to_json(conf_state: &ConfState) -> Bytes {
    let mut out = String::new();
    let mut object = Object::open(&mut out);

    // Go omits empty lists, but always writes `auto_leave`.
    let lists = [
        ("voters", &conf_state.voters),
        ("learners", &conf_state.learners),
        ("voters_outgoing", &conf_state.voters_outgoing),
        ("learners_next", &conf_state.learners_next),
    ];
    for (name, list) in lists {
        if !list.is_empty() {
            object.numbers(name, list);
        }
    }
    object.boolean("auto_leave", conf_state.auto_leave);

    object.finish();
    out.into()
}

/// Decodes the value of `meta/confState`.
///
/// # Errors
/// The input is not a JSON object of this format.
pub fn conf_state_from_json(text: &[u8]) -> Result<ConfState, JsonError> {
    let parsed = parse_object::<ConfStateJson>("conf state", text)?;
    Ok(ConfState {
        voters: parsed.voters.unwrap_or_default(),
        learners: parsed.learners.unwrap_or_default(),
        voters_outgoing: parsed.voters_outgoing.unwrap_or_default(),
        learners_next: parsed.learners_next.unwrap_or_default(),
        auto_leave: parsed.auto_leave,
    })
}

fn push_member(out: &mut String, member: &Member, is_promote: bool) {
    let mut object = Object::open(out);
    object.number("id", member.id.0);
    push_raft_attributes(&mut object, &member.peer_urls, member.is_learner);
    push_attributes(&mut object, &member.name, &member.client_urls);
    if is_promote {
        object.boolean("isPromote", true);
    }
    object.finish();
}

fn push_raft_attributes(object: &mut Object<'_>, peer_urls: &[String], is_learner: bool) {
    object.strings("peerURLs", peer_urls);
    if is_learner {
        object.boolean("isLearner", true);
    }
}

fn push_attributes(object: &mut Object<'_>, name: &str, client_urls: &[String]) {
    if !name.is_empty() {
        object.string("name", name);
    }
    if !client_urls.is_empty() {
        object.strings("clientURLs", client_urls);
    }
}

/// All fields that occur in the JSON formats of a member. As in Go, missing and `null` fields count
/// as empty.
#[derive(Deserialize)]
struct MemberJson {
    #[serde(default)]
    id: u64,
    #[serde(default, rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(default, rename = "isLearner")]
    is_learner: Option<bool>,
    #[serde(default)]
    name: Option<String>,
    #[serde(default, rename = "clientURLs")]
    client_urls: Option<Vec<String>>,
    #[serde(default, rename = "isPromote")]
    is_promote: Option<bool>,
}

impl MemberJson {
    /// Returns the member, and whether the JSON describes a promotion.
    fn into_member(self) -> (Member, bool) {
        let member = Member {
            id: NodeId(self.id),
            peer_urls: self.peer_urls.unwrap_or_default(),
            is_learner: self.is_learner.unwrap_or_default(),
            name: self.name.unwrap_or_default(),
            client_urls: self.client_urls.unwrap_or_default(),
        };
        (member, self.is_promote.unwrap_or_default())
    }
}

#[derive(Deserialize)]
struct ConfStateJson {
    voters: Option<Vec<u64>>,
    learners: Option<Vec<u64>>,
    voters_outgoing: Option<Vec<u64>>,
    learners_next: Option<Vec<u64>>,
    #[serde(default)]
    auto_leave: bool,
}

/// Like `parse`, but refuses an array, which serde accepts for a struct.
fn parse_object<'a, T: Deserialize<'a>>(
    shape: &'static str,
    text: &'a [u8],
) -> Result<T, JsonError> {
    // A blank text passes this check, and `parse` refuses it.
    if text.trim_ascii_start().first().is_some_and(|byte| *byte != b'{') {
        let source = serde::de::Error::custom("not an object");
        return Err(JsonError { shape, source });
    }
    parse(shape, text)
}

fn parse<'a, T: Deserialize<'a>>(shape: &'static str, text: &'a [u8]) -> Result<T, JsonError> {
    serde_json::from_slice(text).map_err(|source| JsonError { shape, source })
}

#[cfg(test)]
mod tests;
