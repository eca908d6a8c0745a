//! The warnings about slow requests.

use e2e::{Cluster, Etcd, Program, TIMEOUT, eventually, http};
use serde_json::Value;

use super::call;

fn warning(etcd: &Etcd, name: &str) -> Value {
    eventually("the warning about a slow request", TIMEOUT, || {
        let log = etcd.log();
        let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.find(|line| line["response_type"] == name)
    })
}

#[test]
fn a_slow_write_is_logged_with_the_duration_of_each_stage() {
    let cluster = Cluster::with_options(
        "stages",
        &[Program::Ours],
        &[("warning-unary-request-duration", "1ns")],
    );
    let etcd = cluster.member(0);
    assert_eq!(call(etcd, "put", &[]), 200);
    http::form(etcd.client(), "PUT", "/v2/keys/k", "value=1").expect("a reply");
    for name in ["/etcdserverpb.KV/Put", "PUT /v2"] {
        let line = warning(etcd, name);
        for stage in ["queue", "log_write", "apply", "answer"] {
            assert!(line[stage].as_str().is_some_and(|took| took != "0ns"), "{stage}: {line}");
        }
    }
}

#[test]
fn timeouts_without_a_quorum_are_logged_with_their_cause() {
    let mut cluster =
        Cluster::with_options("no-quorum", &[Program::Ours; 2], &[("unsafe-no-fsync", "true")]);
    let leader = cluster.wait_leader(TIMEOUT);
    cluster.member_mut(1 - leader).kill9();
    let etcd = cluster.member(leader);
    std::thread::scope(|scope| {
        for method in ["Put", "Range"] {
            scope.spawn(move || {
                assert_ne!(call(etcd, &method.to_lowercase(), &[("grpc-timeout", "3S")]), 200);
                let line = warning(etcd, &format!("/etcdserverpb.KV/{method}"));
                assert_eq!(line["slowest_stage"], "quorum", "{line}");
            });
        }
    });
}

#[test]
fn the_warning_names_keys_and_user_but_no_value() {
    let flags = [("warning-unary-request-duration", "1ns")];
    let cluster = Cluster::with_options("slow-keys", &[Program::Ours], &flags);
    e2e::v2::put(cluster.member(0).client(), "old?value=secret", "");
    let root = cluster.connect(0).enable_auth();
    root.put("small\n", "secret");
    root.put("large", "secret".repeat(100_000));
    let _ = root.list("a/");

    for keys in [r#""/v2/keys/old""#, r#""small\n""#, r#""large""#, r#""a/".."a0""#] {
        let warning = eventually(keys, TIMEOUT, || {
            let log = cluster.member(0).log();
            let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            lines.find(|line| line["keys"] == keys)
        });
        assert_eq!(warning["user"] == "root", !keys.contains("v2"), "{warning}");
        assert!(!warning.to_string().contains("secret"), "{warning}");
    }
}
