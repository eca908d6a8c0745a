use proptest::prelude::*;

use super::*;

/// The stored users of the test cases.
const ALICE: &str = r#"{"user":"alice","password":"$h","roles":["b","a"]}"#;
const BOB: &str = r#"{"user":"bob","password":"$h","roles":null}"#;
const ROOT_USER: &str = r#"{"user":"root","password":"$h","roles":["root"]}"#;

/// Applies the request in `body` to the stored user `old`. Returns the HTTP status, and the JSON of
/// the user or the error message.
fn put(old: Option<&str>, name: &str, body: &str) -> (u16, String) {
    let old = old.map(|old| User::parse(old).unwrap());
    let change = UserRequest::parse(body, name).and_then(|request| {
        let hash = request.password().map(|password| format!("#{password}"));
        request.apply(old.as_ref(), hash)
    });
    match change {
        Ok(change) => (if change.is_created { 201 } else { 200 }, change.user.to_json()),
        Err(error) => (error.http_status(), error.to_string()),
    }
}

/// Each case has the existing user, the name in the URL and the body of a request, then the status
/// and the text of the reply. The replies were recorded from Debian's etcd 3.4.23, except for the
/// hashes.
const CASES: &[(Option<&str>, &str, &str, u16, &str)] = &[
    (None, "u", "", 400, "Invalid JSON in request body."),
    (None, "u", "[]", 400, "Invalid JSON in request body."),
    (None, "u", r#"{"user":1}"#, 400, "Invalid JSON in request body."),
    (None, "u", r#"{"user":"u","roles":"r"}"#, 400, "Invalid JSON in request body."),
    (None, "u", "null", 400, "User JSON name does not match the name in the URL"),
    (None, "u", r#"{"user":"v"}"#, 400, "User JSON name does not match the name in the URL"),
    (
        None,
        "u",
        r#"{"user":"u","roles":["r"],"grant":["r"]}"#,
        400,
        "User JSON contains both roles and grant/revoke",
    ),
    (None, "u", r#"{"user":"u"}"#, 400, "auth: Cannot create user u with an empty password"),
    (
        None,
        "u",
        r#"{"user":"u","password":"p"}"#,
        201,
        r##"{"user":"u","password":"#p","roles":null}"##,
    ),
    (
        None,
        "u",
        r#"{"USER":"u","Password":"p","roles":["b","a","a",null]} and more"#,
        200,
        r##"{"user":"u","password":"#p","roles":["b","a","a",""]}"##,
    ),
    (
        None,
        "root",
        r#"{"user":"root","password":"p"}"#,
        201,
        r##"{"user":"root","password":"#p","roles":["root"]}"##,
    ),
    (None, "u", r#"{"user":"u","grant":["r"]}"#, 404, "auth: User u does not exist."),
    (
        Some(ALICE),
        "alice",
        r#"{"user":"alice","password":"p","roles":["r"]}"#,
        409,
        "auth: User alice already exists.",
    ),
    (
        Some(ALICE),
        "alice",
        r#"{"user":"alice","password":"p"}"#,
        200,
        r##"{"user":"alice","password":"#p","roles":["a","b"]}"##,
    ),
    (
        Some(ALICE),
        "alice",
        r#"{"user":"alice","grant":["c"],"revoke":["a"]}"#,
        200,
        r#"{"user":"alice","password":"$h","roles":["b","c"]}"#,
    ),
    (
        Some(ALICE),
        "alice",
        r#"{"user":"alice","grant":["a"]}"#,
        409,
        "auth: Granting duplicate role a for user alice",
    ),
    (
        Some(ALICE),
        "alice",
        r#"{"user":"alice","revoke":["c"]}"#,
        409,
        "auth: Revoking ungranted role c for user alice",
    ),
    // These requests only sort the list of roles or replace `null` by a list. That counts as a
    // change the first time, but not when the request is repeated.
    (
        Some(ALICE),
        "alice",
        r#"{"user":"alice"}"#,
        200,
        r#"{"user":"alice","password":"$h","roles":["a","b"]}"#,
    ),
    (Some(BOB), "bob", r#"{"user":"bob"}"#, 200, r#"{"user":"bob","password":"$h","roles":[]}"#),
    (
        Some(ROOT_USER),
        "root",
        r#"{"user":"root"}"#,
        400,
        "auth: User not updated. Use grant/revoke/password to update the user.",
    ),
];

#[test]
fn each_user_put_returns_the_expected_status_and_body() {
    for (old, name, body, status, text) in CASES {
        assert_eq!(put(*old, name, body), (*status, (*text).to_owned()), "{old:?} {body}");
    }
}

#[test]
fn a_user_is_root_by_name_or_by_having_the_root_role() {
    let stored = r#"{"user":"root","password":"$h","roles":[]}"#;
    assert!(User::parse(stored).unwrap().is_root());
    assert!(!User::parse(BOB).unwrap().is_root());
    assert!(User::parse(r#"{"user":"x","password":"$h","roles":["root"]}"#).unwrap().is_root());
}

#[test]
fn a_user_reply_omits_the_password_hash() {
    let user = User::parse(ALICE).unwrap();
    assert_eq!(user.to_reply(), r#"{"user":"alice","roles":["b","a"]}"#);
    assert_eq!(user.to_json(), ALICE);
}

fn names() -> impl Strategy<Value = Vec<String>> {
    proptest::collection::vec("[a-d]", 0..4)
}

proptest! {
    /// Either all grants and revocations of a request are applied, in order, or none.
    #[test]
    fn role_grants_and_revokes_of_one_request_are_applied_atomically(
        held in names(),
        grant in names(),
        revoke in names(),
    ) {
        let old = User { name: "u".to_owned(), hash: "h".to_owned(), roles: Some(held.clone()) };
        let request = UserRequest {
            name: "u".to_owned(),
            grant: Some(grant.clone()),
            revoke: Some(revoke.clone()),
            ..UserRequest::default()
        };
        let mut roles = held;
        roles.sort();
        roles.dedup();
        let granted = grant.iter().all(|role| {
            let is_new = !roles.contains(role);
            roles.push(role.clone());
            is_new
        });
        let revoked = granted && revoke.iter().all(|role| {
            let place = roles.iter().position(|held| held == role);
            place.map(|place| roles.remove(place)).is_some()
        });
        roles.sort();
        let expected = (revoked && old.roles.as_ref() != Some(&roles)).then_some(roles);
        let changed = request.apply(Some(&old), None).ok().and_then(|change| change.user.roles);
        prop_assert_eq!(changed, expected);
    }

    #[test]
    fn parsing_a_random_string_as_a_user_never_panics(text in ".{0,60}", name in "[a-z]{0,3}") {
        let _ = User::parse(&text);
        let _ = UserRequest::parse(&format!("{{\"user\":{text}"), &name).err();
    }
}
