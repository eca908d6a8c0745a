//! The JSON of members, and of v2 users and roles.

use membership::{Member, json};
use types::NodeId;
use v2auth::{KeyAccess, Role, User, UserRequest};

use super::texts;

pub(super) fn member(id: u64) -> Member {
    Member { id: NodeId(id), peer_urls: vec![format!("http://a:{id}")], ..Member::default() }
}

pub(super) fn members() -> Vec<Vec<u8>> {
    let client_urls = vec!["http://[::1]:1".to_owned()];
    let learner = Member { is_learner: true, name: "<é\n".to_owned(), client_urls, ..member(2) };
    vec![
        json::member_to_json(&learner).into(),
        json::conf_change_context(&member(1), true).into(),
        json::members_to_json([&member(1)]).into(),
        json::raft_attributes_to_json(&learner.client_urls, true).into(),
    ]
}

pub(super) fn read_member(input: &[u8]) -> Option<()> {
    if input.starts_with(b"[") {
        let members = json::members_from_json(input).ok()?;
        assert_eq!(json::members_from_json(&json::members_to_json(&members)).ok(), Some(members));
        return Some(());
    }
    let (member, _) = json::parse_context(input).ok()?;
    assert_eq!(json::member_from_json(&json::member_to_json(&member)).ok(), Some(member));
    Some(())
}

pub(super) fn read_peer_urls(input: &[u8]) -> Option<()> {
    frontend::decoders::peer_urls(input).map(drop)
}

pub(super) fn users_and_roles() -> Vec<Vec<u8>> {
    texts(&[
        &user().to_json(),
        &Role::guest().to_json(),
        r#"{"user":"u","grant":["a"],"revoke":["root"]}"#,
        r#"{"role":"guest","grant":{"kv":{"read":["/a\\*b*"]}},"revoke":{"kv":{"write":["/*"]}}}"#,
    ])
}

pub(super) fn read_user_and_role(input: &[u8]) -> Option<()> {
    let text = gojson::replace_broken(input);
    if let Ok(request) = UserRequest::parse(&text, "u") {
        let changed = request.apply(Some(&user()), None).ok()?.user;
        assert!(User::parse(&changed.to_json()).ok() == Some(changed), "the stored user differs");
        return Some(());
    }
    let request = Role::parse_request(&text, "guest").ok()?;
    let role = request.apply(Some(&Role::guest())).or_else(|_| request.apply(None)).ok()?.role;
    for recursive in [false, true] {
        let _ = role.allows(KeyAccess { key: "/a*bé", writes: false, recursive });
    }
    assert_eq!(Role::parse(&role.to_json()).ok(), Some(role));
    Some(())
}

fn user() -> User {
    User { name: "u".to_owned(), hash: "h".to_owned(), roles: Some(vec!["root".to_owned()]) }
}
