use super::*;

const WRITER: &str = r#"{"role":"w","permissions":{"kv":{"read":null,"write":["/b*","/a"]}}}"#;

fn put(old: Option<&str>, name: &str, body: &str) -> (u16, String) {
    let old = old.map(|old| Role::parse(old).unwrap());
    match Role::parse_request(body, name).and_then(|request| request.apply(old.as_ref())) {
        Ok(change) => (if change.is_new { 201 } else { 200 }, change.role.to_json()),
        Err(error) => (error.http_status(), error.to_string()),
    }
}

/// Each case has the existing role, the name in the URL and the body of a request, then the status
/// and the text of the reply. The replies were recorded from Debian's etcd 3.4.23.
const CASES: &[(Option<&str>, &str, &str, u16, &str)] = &[
    (None, "r", "{", 400, "Invalid JSON in request body."),
    (None, "r", r#"{"role":"r","grant":["/a"]}"#, 400, "Invalid JSON in request body."),
    (None, "r", r#"{"role":"s"}"#, 400, "Role JSON name does not match the name in the URL"),
    (
        None,
        "r",
        r#"{"role":"r","permissions":{"kv":{"read":["/a"]}},"grant":{"kv":{"read":["/b"]}}}"#,
        400,
        "Role JSON contains both permissions and grant/revoke",
    ),
    (None, "root", r#"{"role":"root"}"#, 403, "auth: Cannot modify role root: is root role."),
    (
        None,
        "r",
        r#"{"role":"r"}"#,
        201,
        r#"{"role":"r","permissions":{"kv":{"read":null,"write":null}}}"#,
    ),
    (
        None,
        "r",
        r#"{"role":"r","grant":{},"permissions":{"kv":{"read":["/b*","/a","/a"]}}}"#,
        201,
        r#"{"role":"r","permissions":{"kv":{"read":["/b*","/a","/a"],"write":null}},"grant":{"kv":{"read":null,"write":null}}}"#,
    ),
    (Some(WRITER), "w", r#"{"role":"w"}"#, 409, "auth: Role w already exists."),
    (
        None,
        "zz",
        r#"{"role":"zz","grant":{"kv":{"read":["/a"]}}}"#,
        404,
        "auth: Role zz does not exist.",
    ),
    (
        Some(WRITER),
        "w",
        r#"{"role":"w","grant":{"kv":{"read":["/r"]}},"revoke":{"kv":{"write":["/a","/zz"]}}}"#,
        200,
        r#"{"role":"w","permissions":{"kv":{"read":["/r"],"write":["/b*"]}}}"#,
    ),
    (
        Some(WRITER),
        "w",
        r#"{"role":"w","grant":{"kv":{"write":["/a"]}}}"#,
        409,
        "auth: Granting duplicate write permission /a",
    ),
    (
        Some(WRITER),
        "w",
        r#"{"role":"w","grant":{"kv":{"read":["/a","/a"]}}}"#,
        409,
        "auth: Granting duplicate read permission /a",
    ),
    // This request revokes nothing but sorts the lists of the role. That counts as a change, unless
    // they are sorted already.
    (
        Some(WRITER),
        "w",
        r#"{"role":"w","revoke":{"kv":{"read":["/zz"]}}}"#,
        200,
        r#"{"role":"w","permissions":{"kv":{"read":[],"write":["/a","/b*"]}}}"#,
    ),
    (
        Some(r#"{"role":"w","permissions":{"kv":{"read":[],"write":["/a"]}}}"#),
        "w",
        r#"{"role":"w","revoke":{"kv":{"read":["/zz"]}}}"#,
        400,
        "auth: Role not updated. Use grant/revoke to update the role.",
    ),
];

#[test]
fn each_role_put_returns_the_expected_status_and_body() {
    for (old, name, body, status, text) in CASES {
        assert_eq!(put(*old, name, body), (*status, (*text).to_owned()), "{old:?} {body}");
    }
}

#[test]
fn permission_patterns_match_keys_literally_except_for_a_trailing_star() {
    let cases = [
        ("/r1/*", "/r1/x", true, true),
        ("/r1/*", "/r1/", true, true),
        ("/r1/*", "/r1", false, false),
        ("/r1*", "/r1", true, true),
        ("/r1*", "/r12", true, true),
        ("/r1", "/r1", true, false),
        ("/r1", "/r1/", false, false),
        ("/r1/", "/r1/", true, false),
        ("/*", "/", true, true),
        ("/*", "", false, false),
        ("*", "", true, true),
        ("", "", false, false),
        ("/a*b", "/a*b", true, false),
        ("/a*b", "/axb", false, false),
    ];
    for (pattern, key, plain, recursive) in cases {
        let list = Some(vec![pattern.to_owned()]);
        let permissions = Permissions { read: list.clone(), write: None };
        let role = Role { name: "r".to_owned(), permissions, ..Role::default() };
        let allows = |writes, recursive| role.allows(KeyAccess { key, writes, recursive });
        assert_eq!((allows(false, false), allows(false, true)), (plain, recursive), "{pattern}");
        assert!(!allows(true, false) && !allows(true, true), "{pattern}");
    }
    for writes in [false, true] {
        let access = KeyAccess { key: "", writes, recursive: true };
        assert!(Role::root().allows(access) && !Role::guest().allows(access));
    }
}

/// Repeated fields are handled like in Go: a repeated list replaces the first, and repeated
/// permissions are merged.
#[test]
fn repeated_json_fields_are_merged() {
    let text = r#"{"role":"r","grant":{"kv":{"read":["/a"]}},"Grant":{"KV":{"write":["/b"]}},
        "permissions":{"kv":null},"revoke":{},"revoke":null,"other":[1,true,1e5,-1,{"a":{}}]}"#;
    let expected = r#"{"role":"r","permissions":{"kv":{"read":null,"write":null}},"grant":{"kv":{"read":["/a"],"write":["/b"]}}}"#;
    assert_eq!(Role::parse(text).unwrap().to_json(), expected);
}
