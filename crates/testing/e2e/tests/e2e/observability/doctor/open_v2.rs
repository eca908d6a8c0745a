//! `doctor` warns exactly while v3 auth is on and anybody can write v2 keys.

use e2e::{Cluster, Program, http, v2};
use serde_json::json;

use super::expect;

const LOGIN: [&str; 1] = ["--user=root:root-password"];
/// `root:root-password`.
const BASIC_LOGIN: (&str, &str) = ("Authorization", "Basic cm9vdDpyb290LXBhc3N3b3Jk");

#[track_caller]
fn assert_open(cluster: &Cluster, is_open: bool) {
    assert_eq!(v2::try_put(cluster.member(0).client(), "k", "value=v").is_some(), is_open);
    if !is_open {
        expect(&cluster.endpoints(), &LOGIN, 0, &[]);
        return;
    }
    let verdict = expect(&cluster.endpoints(), &LOGIN, 1, &["open-v2"]);
    assert_eq!(verdict["findings"][0]["members"], json!(["m0"]));
}

#[test]
fn v2_is_reported_as_open_until_guests_may_not_write() {
    let cluster = Cluster::with_options("open-v2", &[Program::Ours], &[("enable-v2", "true")]);
    expect(&cluster.endpoints(), &[], 0, &[]);
    cluster.connect(0).enable_auth();
    assert_open(&cluster, true);

    let put = |path: &str, body: &str| {
        let headers = [BASIC_LOGIN, ("Content-Type", "application/json")];
        let reply = http::request(cluster.member(0).client(), "PUT", path, &headers, body);
        assert!(reply.as_ref().is_ok_and(|reply| reply.status < 300), "{reply:?}");
    };
    put("/v2/auth/users/root", r#"{"user":"root","password":"root-password"}"#);
    put("/v2/auth/enable", "");
    assert_open(&cluster, true);

    put("/v2/auth/roles/guest", r#"{"role":"guest","revoke":{"kv":{"write":["/*"]}}}"#);
    assert_open(&cluster, false);
}

#[test]
fn a_restart_without_the_flag_closes_v2_as_advised() {
    let mut cluster = Cluster::with_options("open-v2", &[Program::Ours], &[("enable-v2", "true")]);
    cluster.connect(0).enable_auth();
    cluster.member_mut(0).terminate();
    let _member = cluster.specs()[0].clone().unset("enable-v2").start();
    assert_open(&cluster, false);
}

#[cfg(feature = "real")]
#[test]
fn open_v2_keys_are_found_on_a_go_member() {
    let cluster = Cluster::with_options("open-v2", &[Program::GoEtcd34], &[]);
    cluster.connect(0).enable_auth();
    assert_open(&cluster, true);
}
