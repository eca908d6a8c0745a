//! Tests for how long a stream of lease renewals outlives the token with which it was opened.

use e2e::v3::json::credentials;
use e2e::v3::{Received, Stream};
use e2e::{Client, Cluster, Program, TIMEOUT, eventually};
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};

use crate::auth::refusal;

/// A lease with a key of the user `ann`, and a lease without keys.
const WITH_KEY: i64 = 1;
const EMPTY: i64 = 2;
const DENIED: &str = "etcdserver: permission denied";

struct Site {
    cluster: Cluster,
    guest: Client,
}

impl Site {
    fn start(token_ttl: &str) -> Self {
        let secret = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
        let jwt = format!("jwt,sign-method=HS512,ttl={token_ttl},priv-key={secret}");
        let cluster =
            Cluster::with_options("auth-renewals", &[Program::Ours], &[("auth-token", &jwt)]);
        let guest = cluster.connect(0);
        for id in [WITH_KEY, EMPTY] {
            guest.ok("lease/grant", format!(r#"{{"ID":{id},"TTL":600}}"#));
        }
        guest.ok("kv/put", format!(r#"{{"key":`ann/k`,"lease":{WITH_KEY}}}"#));
        guest.add_user("ann");
        guest.enable_auth();
        Self { cluster, guest }
    }

    fn stream(&self, user: &Client) -> Stream {
        let token = [("token", user.token.as_deref().expect("a token"))];
        let client = self.cluster.connect(0);
        client.stream("/etcdserverpb.Lease/LeaseKeepAlive", &token)
    }
}

/// Returns the time to live of the renewed lease, or the error that has ended the stream.
fn renew(stream: &mut Stream, id: i64) -> Result<i64, String> {
    stream.send(&LeaseKeepAliveRequest { id });
    match stream.receive(TIMEOUT) {
        Received::Message(bytes) => Ok(LeaseKeepAliveResponse::decode(bytes).expect("a reply").ttl),
        Received::End(Err(failure)) => Err(failure.message),
        other => panic!("no reply: {other:?}"),
    }
}

#[test]
fn renewals_continue_after_their_token_has_expired() {
    let site = Site::start("4s");
    let ann = site.guest.login("ann");
    let mut stream = site.stream(&ann);
    assert_eq!(renew(&mut stream, WITH_KEY), Ok(600));
    eventually("the token to expire", TIMEOUT, || {
        refusal(&ann.call("kv/range", r#"{"key":`ann/k`}"#)).map(drop)
    });
    assert_eq!(renew(&mut stream, WITH_KEY), Ok(600));
    let late = renew(&mut site.stream(&ann), WITH_KEY);
    assert_eq!(late, Err("etcdserver: invalid auth token".to_owned()));
}

#[test]
fn renewals_continue_until_the_user_loses_permission() {
    let site = Site::start("1h");
    let as_root = |name, request: &str| site.guest.login("root").ok(name, request);
    let ann = site.guest.login("ann");
    let mut stream = site.stream(&ann);
    assert_eq!(renew(&mut stream, WITH_KEY), Ok(600));
    as_root("auth/user/add", &credentials("bob").to_string());
    assert_eq!(renew(&mut stream, WITH_KEY), Ok(600));

    assert_eq!(renew(&mut site.stream(&ann), WITH_KEY), Ok(600), "with an outdated token");

    as_root("auth/user/revoke", r#"{"name":"ann","role":"ann"}"#);
    assert_eq!(renew(&mut stream, WITH_KEY), Err(DENIED.to_owned()));
}

#[test]
fn renewals_end_when_their_user_is_deleted() {
    let cluster = Cluster::with_options("auth-renewals-user", &[Program::Ours], &[]);
    let site = Site { guest: cluster.connect(0), cluster };
    let root = site.guest.enable_auth();
    root.add_user("ann");
    root.ok("lease/grant", format!(r#"{{"ID":{EMPTY},"TTL":600}}"#));
    let mut stream = site.stream(&site.guest.login("ann"));
    assert_eq!(renew(&mut stream, EMPTY), Ok(600));
    root.ok("auth/user/delete", r#"{"name":"ann"}"#);
    assert_eq!(renew(&mut stream, EMPTY), Err("etcdserver: invalid auth token".to_owned()));
}
