//! Items 86-93 of the v2 checklist: users, roles and permissions.
//!
//! Invariants: when an item ends, auth is disabled and there is no user `root`, even if the item
//!             failed.

#[path = "../v2/auth_replication.rs"]
mod members;
mod requests;

use e2e::http;

use super::case::{Case, Reply};

super::items! {
    shared: item_086_enabling_needs_a_root_user,
        item_087_a_user_is_created_and_changed,
        item_088_guests_may_do_everything_at_first,
        item_089_a_wrong_password_never_falls_back_to_guest,
        item_090_how_denial_is_told,
        item_091_a_pattern_is_of_the_path_as_sent,
        item_092_the_root_without_its_slash_matches_nothing,
        item_093_the_root_user_stays_while_auth_is_on;
}

const ROOT: &str = "root:pw";

/// The value of an `Authorization` header for credentials of the form `name:password`.
fn basic(credentials: &str) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::from("Basic ");
    for group in credentials.as_bytes().chunks(3) {
        let mut bytes = [0; 4];
        bytes[1..=group.len()].copy_from_slice(group);
        let bits = u32::from_be_bytes(bytes);
        for place in 0..4 {
            let digit = DIGITS[(bits >> (18 - 6 * place)) as usize & 63];
            text.push(if place <= group.len() { char::from(digit) } else { '=' });
        }
    }
    text
}

/// Enables auth for the test of one item. When this value is dropped, auth is disabled.
struct Auth<'a>(&'a Case);

impl<'a> Auth<'a> {
    /// Creates the user `root`, sends the requests in `prepare`, and enables auth.
    #[track_caller]
    fn enabled(case: &'a Case, prepare: &[(&str, &str)]) -> Self {
        let auth = Self(case);
        auth.put("/users/root", r#"{"user":"root","password":"pw"}"#).has_status(201);
        for (path, body) in prepare {
            assert!(matches!(auth.put(path, body).response.status, 200 | 201), "{path} {body}");
        }
        auth.put("/enable", "").has_status(200);
        auth
    }

    /// Sends a request. `who` is the user as `name:password`; if it is empty, the request has no
    /// credentials.
    #[track_caller]
    fn ask(&self, who: &str, method: &str, path: &str, body: &str) -> Reply<'a> {
        let shown = basic(&self.0.fill(who));
        let form = ("Content-Type", "application/x-www-form-urlencoded");
        let headers = [form, ("Authorization", shown.as_str())];
        self.0.request(method, path, &headers[..if who.is_empty() { 1 } else { 2 }], body)
    }

    #[track_caller]
    fn put(&self, path: &str, body: &str) -> Reply<'a> {
        self.ask("", "PUT", &format!("/v2/auth{path}"), body)
    }
}

impl Drop for Auth<'_> {
    fn drop(&mut self) {
        let root = basic(ROOT);
        for path in ["enable", "users/root", "roles/guest"] {
            let headers = [("Authorization", root.as_str())];
            let path = format!("/v2/auth/{path}");
            let _ = http::request(self.0.address(), "DELETE", &path, &headers, "");
        }
    }
}

#[track_caller]
fn says(reply: &Reply<'_>, status: u16, body: &str) {
    assert_eq!((reply.response.status, reply.response.body.as_str()), (status, body));
}

fn item_086_enabling_needs_a_root_user(case: &mut Case) {
    let auth = Auth(case);
    let text = r#"{"message":"auth: No root user available, please create one"}"#;
    says(&auth.put("/enable", ""), 409, text);
    says(&case.request("GET", "/v2/auth/enable", &[], ""), 200, "{\"enabled\":false}\n");
}

fn item_087_a_user_is_created_and_changed(case: &mut Case) {
    let auth = Auth(case);
    let user = |more: &str| format!(r#"{{"user":"~","password":"pw"{more}}}"#);
    let put = |body: &str| auth.put("/users/~", body);
    let body = |roles: &str| case.fill(&format!("{{\"user\":\"~\",\"roles\":{roles}}}\n"));
    says(&put(&user("")), 201, &body("null"));
    says(&put(&user("")), 200, &body("[]"));
    auth.ask("", "DELETE", "/v2/auth/users/~", "").has_status(200);
    says(&put(&user(r#","roles":["r"]"#)), 200, &body(r#"["r"]"#));
}

fn item_088_guests_may_do_everything_at_first(case: &mut Case) {
    let auth = Auth::enabled(case, &[]);
    let role = r#"{"role":"guest","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
    says(&auth.ask(ROOT, "GET", "/v2/auth/roles/guest", ""), 200, &format!("{role}\n"));
    case.put("/~", "value=x").has_status(201);
    case.get("/~").has_status(200);
    says(&auth.ask("", "GET", "/v2/auth/enable", ""), 200, "{\"enabled\":true}\n");
}

fn item_089_a_wrong_password_never_falls_back_to_guest(case: &mut Case) {
    let auth = Auth::enabled(case, &[]);
    case.put("/~", "value=x").has_status(201);
    for who in ["root:wrong", "~:pw", "root:", ":"] {
        // With an empty user name and an empty password, Go's server panics and closes the
        // connection.
        if who != ":" || !case.is_go() {
            auth.ask(who, "GET", "/v2/keys/~", "").refused(110, "Insufficient credentials");
        }
    }
    auth.ask(ROOT, "GET", "/v2/keys/~", "").has_status(200);
}

fn item_090_how_denial_is_told(case: &mut Case) {
    let auth = Auth::enabled(case, &[]);
    auth.ask("~:pw", "GET", "/v2/keys/~", "").refused(110, "Insufficient credentials");
    let text = r#"{"message":"Insufficient credentials"}"#;
    for (method, path) in [
        ("GET", "/v2/auth/users"),
        ("PUT", "/v2/auth/users/~"),
        ("DELETE", "/v2/auth/roles/~"),
        ("DELETE", "/v2/auth/enable"),
        ("POST", "/v2/members"),
        ("DELETE", "/v2/members/1"),
    ] {
        let reply = auth.ask("", method, path, "");
        says(&reply, 401, text);
        assert_eq!(reply.response.header("X-Etcd-Cluster-Id"), None);
        assert_eq!(reply.response.header("WWW-Authenticate"), None);
    }
}

fn item_091_a_pattern_is_of_the_path_as_sent(case: &mut Case) {
    let role = r#"{"role":"~","permissions":{"kv":{"read":["/~/*"]}}}"#;
    let user = r#"{"user":"~","password":"pw","roles":["~"]}"#;
    case.put("/~/x", "value=x").has_status(201);
    let auth = Auth::enabled(case, &[("/roles/~", role), ("/users/~", user)]);
    let get = |path: &str| auth.ask("~:pw", "GET", &format!("/v2/keys/~{path}"), "");
    get("/x").has_status(200);
    get("").refused(110, "Insufficient credentials");
    get("/?recursive=true").has_status(200);
    let put = auth.ask("~:pw", "PUT", "/v2/keys/~/x", "value=y");
    put.refused(110, "Insufficient credentials");
}

fn item_092_the_root_without_its_slash_matches_nothing(case: &mut Case) {
    let _auth = Auth::enabled(case, &[]);
    case.get("/").has_status(200);
    case.get("").refused(110, "Insufficient credentials");
}

fn item_093_the_root_user_stays_while_auth_is_on(case: &mut Case) {
    let auth = Auth::enabled(case, &[]);
    let reply = auth.ask(ROOT, "DELETE", "/v2/auth/users/root", "");
    let text = r#"{"message":"auth: Cannot delete root user while auth is enabled."}"#;
    says(&reply, 403, text);
}
