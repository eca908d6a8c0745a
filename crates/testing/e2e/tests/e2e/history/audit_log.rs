//! `--audit-log`.

use e2e::v3::json::parse;
use e2e::{Operator, TempDir, http, metrics};
use serde_json::{Value, json};

#[test]
fn reads_and_denials_are_logged_without_secrets_or_log_injection() {
    let directory = TempDir::new("audit-log");
    let path = directory.join("audit.log");
    let mut site = Operator::start("audit", 1, &[("audit-log", &path.to_string_lossy())]);
    site.ok("v2 set /old secret-value && etcdctl user add root:secret-word && etcdctl user add ann:secret-word");
    http::form(site.cluster.member(0).client(), "PUT", "/v2/keys/query?value=secret-value", "")
        .expect("a reply");
    site.ok("etcdctl auth enable && root='--user root:secret-word' && etcdctl $root put \"/a$NL{}\" secret-value");
    site.ok("etcdctl $root get --prefix /a && printf 'mod(\"/c\") = \"0\"\\n\\nput /d secret-value\\n\\n\\n' | etcdctl $root txn");
    site.ok("etcdctl $root history --prefix /x");
    site.ok("first 1 etcdctl $root watch /d --rev 1");
    site.fails("etcdctl --user ann:secret-word get /d", &["permission denied"]);
    site.fails("etcdctl --user ann:secret-wrong get /d", &["authentication failed"]);
    assert_eq!(
        http::get(site.cluster.member(0).client(), "/v2/keys/old").expect("a reply").status,
        401
    );
    let _ = site.cluster.member_mut(0).terminate();

    let text = std::fs::read_to_string(path).expect("the log");
    assert!(!text.contains("secret") && !text.contains("token"), "{text}");
    let summary = |line: Value| {
        assert!(line["time"].is_string() && line["address"].is_string(), "{line}");
        json!([line["user"], line["method"], line["keys"], line["error"]])
    };
    let records: Vec<Value> = text.lines().map(parse).map(summary).collect();
    for expected in [
        json!([null, "v2 PUT", ["/v2/keys/query"], null]),
        json!([null, "UserAdd", ["ann"], null]),
        json!(["root", "Put", ["/a\\n{}"], null]),
        json!(["root", "Range", [["/a", "/b"]], null]),
        json!(["root", "Changes", [["/x", "/y"]], null]),
        json!(["root", "Txn", ["/c", "/d"], null]),
        json!(["root", "Watch", ["/d"], null]),
        json!(["ann", "Range", ["/d"], "etcdserver: permission denied"]),
        json!([
            null,
            "Authenticate",
            ["ann"],
            "etcdserver: authentication failed, invalid user ID or password"
        ]),
        json!([null, "v2 GET", ["/v2/keys/old"], "401 Unauthorized"]),
    ] {
        assert!(records.contains(&expected), "no {expected} in\n{text}");
    }
}

#[test]
fn records_name_the_affected_member_lease_role_or_route() {
    let directory = TempDir::new("audit-subjects");
    let path = directory.join("audit.log");
    let mut site = Operator::start("subjects", 1, &[("audit-log", &path.to_string_lossy())]);
    let lease = site.ok("etcdctl lease grant 60 | cut -d' ' -f2").trim().to_owned();
    site.ok(&format!("etcdctl lease keep-alive --once {lease} && etcdctl user add root:word"));
    site.ok(
        "etcdctl role add r && etcdctl role grant-permission r read a b && etcdctl auth enable",
    );
    site.fails("etcdctl watch k", &["user name is empty"]);
    site.fails("etcdctl member remove abc", &["user name is empty"]);
    http::get(site.cluster.member(0).client(), "/etch/services/prometheus").expect("a response");
    let _ = site.cluster.member_mut(0).terminate();

    let text = std::fs::read_to_string(path).expect("the log");
    for (method, field, value) in [
        ("LeaseGrant", "lease", json!(lease)),
        ("LeaseKeepAlive", "lease", json!(lease)),
        ("UserGrantRole", "target_user", json!("root")),
        ("UserGrantRole", "role", json!("root")),
        ("RoleGrantPermission", "keys", json!(["r", ["a", "b"]])),
        ("Watch", "error", json!("etcdserver: user name is empty")),
        ("MemberRemove", "member", json!("abc")),
        ("GET /etch/services/prometheus", "error", json!("etcdserver: user name is empty")),
    ] {
        let is_found =
            text.lines().map(parse).any(|it| it["method"] == method && it[field] == value);
        assert!(is_found, "no {method} with {field} in\n{text}");
    }
}

#[test]
fn on_a_full_disk_requests_succeed_and_missed_audit_records_are_counted() {
    let mut site = Operator::start("audit-full", 1, &[("audit-log", "/dev/full")]);
    site.ok("etcdctl put /k 1 && etcdctl get /k");
    metrics::wait_for(site.cluster.member(0).client(), "\netcd_audit_missed_records_total 2\n");
}

#[test]
fn a_log_without_reads_says_what_grants_and_transactions_did() {
    let directory = TempDir::new("audit-actions");
    let path = directory.join("audit.log");
    let flags = [("audit-log", &*path.to_string_lossy()), ("audit-log-reads", "false")];
    let mut site = Operator::start("actions", 1, &flags);
    site.ok("etcdctl role add r && etcdctl role grant-permission r read a && etcdctl role grant-permission r write a");
    site.ok(
        "etcdctl put s v && etcdctl get s && v2 ls / && printf '\\nget s\\n\\n\\n' | etcdctl txn",
    );
    site.ok("printf 'mod(\"s\") = \"0\"\\n\\nget s\\n\\ndel s\\n\\n' | etcdctl txn");
    site.fails("etcdctl get denied --rev 99", &["future revision"]);
    let _ = site.cluster.member_mut(0).terminate();

    let text = std::fs::read_to_string(path).expect("the log");
    let of = |method: &str, fields: &[&str]| -> Value {
        let records = text.lines().map(parse).filter(|line| line["method"] == method);
        records
            .map(|line| fields.iter().map(|field| line[field].clone()).collect::<Value>())
            .collect()
    };
    assert_eq!(of("RoleGrantPermission", &["permission"]), json!([["read"], ["write"]]));
    assert_eq!(of("Txn", &["operations", "succeeded"]), json!([[[{"delete": "s"}], false]]));
    assert_eq!(of("Range", &["keys"]), json!([[["denied"]]]));
    assert!(!text.contains(r#"["/v2/keys/"]"#), "{text}");
}

#[test]
fn a_nested_write_is_logged_only_if_it_ran_and_before_any_number_of_reads() {
    let directory = TempDir::new("audit-nested");
    let path = directory.join("audit.log");
    let mut site = Operator::start("nested", 1, &[("audit-log", &path.to_string_lossy())]);

    let reads =
        json!({"request_txn": {"success": vec![json!({"request_range": {"key": "cg=="}}); 100]}});
    let create = json!({"request_txn": {
        "compare": [{"key": "dw==", "target": "VERSION", "version": "0"}],
        "success": [{"request_put": {"key": "dw=="}}],
    }});
    let request = json!({"success": ([vec![reads; 6], vec![create]].concat())});
    for _ in 0..2 {
        site.cluster.connect(0).ok("kv/txn", &request);
    }
    let _ = site.cluster.member_mut(0).terminate();

    let text = std::fs::read_to_string(path).expect("the log");
    let records = text.lines().map(parse).filter(|line| line["method"] == "Txn");
    let found: Value =
        records.map(|line| json!([line["operations"][0], line["more_operations"]])).collect();
    assert_eq!(found, json!([[{"put": "w"}, 89], [{"get": "r"}, 88]]));
}
