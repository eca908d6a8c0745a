use std::sync::Arc;

use ::http::{Request, header};
use http_body::Frame;
use http_body_util::{Full, StreamBody};

use super::*;
use crate::ClientNames;
use crate::http::HttpContext;
use crate::http::member::fake::FakeMember;
use crate::v2http::{V2Response, route};

/// The `Authorization` headers for user `root` and user `alice`, both with password `pw`.
const ROOT: &str = "Basic cm9vdDpwdw==";
const ALICE: &str = "Basic YWxpY2U6cHc=";

struct Server {
    member: FakeMember,
    context: HttpContext,
}

impl Server {
    fn new() -> Self {
        let context = HttpContext::with_version("3.5.33".to_owned(), true);
        Self { member: FakeMember::default(), context }
    }

    /// Starts a server with auth enabled, where guests may do nothing and user `alice` may read
    /// `/a`.
    async fn guarded() -> Self {
        let server = Self::new();
        let alice = r#"{"role":"a","permissions":{"kv":{"read":["/a"]}}}"#;
        for (path, body) in [
            ("users/root", r#"{"user":"root","password":"pw"}"#),
            ("users/alice", r#"{"user":"alice","password":"pw","roles":["a"]}"#),
            ("roles/guest", r#"{"role":"guest"}"#),
            ("roles/a", alice),
            ("enable", ""),
        ] {
            let status = server.send("PUT", &format!("/v2/auth/{path}"), body, |_| {}).await.0;
            assert!(matches!(status, 200 | 201), "{path}");
        }
        server
    }

    async fn send(
        &self,
        method: &str,
        target: &str,
        body: &str,
        adjust: impl FnOnce(&mut Request<()>),
    ) -> (u16, String) {
        let mut request = Request::builder().method(method).uri(target).body(()).unwrap();
        adjust(&mut request);
        let (parts, ()) = request.into_parts();
        let body = Full::new(Bytes::from(body.to_owned()));
        match route(&self.member, &self.context, (&parts, &Default::default()), body).await {
            V2Response::Whole(reply) => {
                let text = String::from_utf8(reply.body().to_vec()).unwrap();
                (reply.status().as_u16(), text)
            }
            V2Response::Streamed(reply) => (reply.status().as_u16(), "watch".to_owned()),
        }
    }

    async fn get(&self, target: &str, adjust: impl FnOnce(&mut Request<()>)) -> u16 {
        self.send("GET", target, "", adjust).await.0
    }
}

fn shows(credentials: &'static str) -> impl FnOnce(&mut Request<()>) {
    move |request| {
        request.headers_mut().insert(header::AUTHORIZATION, credentials.parse().unwrap());
    }
}

fn certified(names: &[&str]) -> impl FnOnce(&mut Request<()>) {
    let names: Arc<[String]> = names.iter().map(|name| (*name).to_owned()).collect();
    move |request| drop(request.extensions_mut().insert(ClientNames(names)))
}

#[test]
fn auth_paths_are_routed_to_users_roles_or_enable() {
    let cases = [
        ("/enable", Some(AuthPath::Enable)),
        ("/enable/", None),
        ("/users", Some(AuthPath::Users)),
        ("/users/", Some(AuthPath::Users)),
        ("/users/u", Some(AuthPath::User("u"))),
        ("/users/u/", Some(AuthPath::User("u"))),
        ("/users/u/v", Some(AuthPath::TooDeep)),
        ("/roles/r", Some(AuthPath::Role("r"))),
        ("/roles/r/s/", Some(AuthPath::TooDeep)),
        ("/rolesx", None),
        ("/", None),
        ("", None),
    ];
    for (path, target) in cases {
        assert_eq!(AuthPath::of(path), target, "{path}");
    }
}

#[tokio::test]
async fn a_client_certificate_identifies_the_user_only_without_basic_auth() {
    let server = Server::guarded().await;
    assert_eq!(server.get("/v2/keys/a", |_| {}).await, 401);
    // The first name in the certificate chain that belongs to a user counts, even if a later name
    // belongs to a user with more permissions.
    assert_eq!(server.get("/v2/keys/a", certified(&["host", "alice", "root"])).await, 404);
    assert_eq!(server.get("/v2/keys/b", certified(&["host", "alice", "root"])).await, 401);
    assert_eq!(server.get("/v2/keys/b", certified(&["root"])).await, 404);
    assert_eq!(server.get("/v2/keys/b", certified(&["x/../root", ""])).await, 401);
    assert_eq!(server.get("/v2/auth/users", certified(&["root"])).await, 200);
    assert_eq!(server.get("/v2/auth/users", certified(&["alice"])).await, 401);
    let both = |request: &mut Request<()>| {
        certified(&["root"])(request);
        shows(ALICE)(request);
    };
    assert_eq!(server.get("/v2/keys/b", both).await, 401);
    assert_eq!(server.get("/v2/keys/b", shows(ROOT)).await, 404);
}

#[tokio::test]
async fn a_deletion_is_refused_if_auth_is_enabled_while_its_body_arrives() {
    let server = Server::guarded().await;
    let member = format!("/v2/members/{}", server.member.local());
    for target in [&*member, "/v2/auth/users/alice", "/v2/auth/roles/a", "/v2/auth/enable"] {
        assert_eq!(server.send("DELETE", "/v2/auth/enable", "", shows(ROOT)).await.0, 200);

        let (parts, ()) = Request::delete(target).body(()).unwrap().into_parts();
        let body = StreamBody::new(Box::pin(futures_util::stream::once(async {
            assert_eq!(server.send("PUT", "/v2/auth/enable", "", |_| {}).await.0, 200);
            Ok::<_, std::io::Error>(Frame::data(Bytes::from_static(b"late")))
        })));
        let response =
            route(&server.member, &server.context, (&parts, &Default::default()), body).await;

        let V2Response::Whole(reply) = response else { panic!("{target} is streamed") };
        assert_eq!(reply.status(), StatusCode::UNAUTHORIZED, "{target}");
    }
}

#[tokio::test]
async fn starting_a_watch_requires_read_permission() {
    let server = Server::guarded().await;
    assert_eq!(server.get("/v2/keys/a?wait=true", |_| {}).await, 401);
    assert_eq!(server.get("/v2/keys/a?wait=true", shows(ALICE)).await, 200);
    assert_eq!(server.get("/v2/keys/a?wait=true&recursive=true", shows(ALICE)).await, 401);
}

#[tokio::test]
async fn the_first_auth_write_initializes_auth_storage_with_four_extra_writes() {
    let server = Server::new();
    let index = || server.member.store.lock().index();
    let before = index();
    let role = r#"{"role":"r"}"#;
    assert_eq!(server.send("PUT", "/v2/auth/roles/r", role, |_| {}).await.0, 201);
    assert_eq!(index(), before + 5);
    assert_eq!(server.send("DELETE", "/v2/auth/roles/r", "", |_| {}).await.0, 200);
    assert_eq!(index(), before + 6);
    let files = server.member.store.lock().files("/2");
    assert_eq!(files, [("/2/enabled".to_owned(), "false".to_owned())]);
}

#[tokio::test]
async fn a_body_beyond_the_limit_is_refused() {
    let server = Server::new();
    let role = format!("{{\"role\":\"{}\"}}", "r".repeat(V2_JSON_MAX_BYTES));
    let (status, text) = server.send("PUT", "/v2/auth/roles/r", &role, |_| {}).await;
    assert_eq!((status, text.as_str()), (413, r#"{"message":"request body too large"}"#));
    assert_eq!(server.member.store.lock().files("/2"), []);
}

/// Several threads grant permissions to one role at the same time.
#[test]
fn concurrent_changes_of_a_role_are_all_kept() {
    const THREADS: usize = 8;
    const GRANTS: usize = 20;
    let server = Server::new();
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let role = r#"{"role":"r","permissions":{"kv":{"read":[]}}}"#;
    runtime().block_on(server.send("PUT", "/v2/auth/roles/r", role, |_| {}));
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            let server = &server;
            scope.spawn(move || {
                for grant in 0..GRANTS {
                    let grant = format!("{{\"kv\":{{\"read\":[\"/{thread}/{grant}\"]}}}}");
                    let body = format!("{{\"role\":\"r\",\"grant\":{grant}}}");
                    let reply = server.send("PUT", "/v2/auth/roles/r", &body, |_| {});
                    assert_eq!(runtime().block_on(reply).0, 200);
                }
            });
        }
    });
    let (_, text) = runtime().block_on(server.send("GET", "/v2/auth/roles/r", "", |_| {}));
    assert_eq!(text.matches("\"/").count(), THREADS * GRANTS, "{text}");
}
