//! The versions that clients and peers see, and changes of the cluster version.

use e2e::v3::json::parse;
use e2e::{Cluster, Program, TIMEOUT, eventually, http};

use super::{put_request, wait_for};

#[test]
fn version_3_7_is_reported_to_clients_by_default_but_not_to_peers() {
    const OLD: &str = r#"{"etcdserver":"3.5.33","etcdcluster":"3.4.0"}"#;
    const NEW: &str = r#"{"etcdserver":"3.7.1","etcdcluster":"3.4.0","storage":"3.5.0"}"#;
    for (options, expected) in [(&[][..], NEW), (&[("report-peer-version", "true")], OLD)] {
        let cluster = Cluster::with_options("versions", &[Program::Ours], options);
        let (member, get) =
            (cluster.member(0), |at, path| http::get(at, path).expect("a response").body);
        assert_eq!(get(member.client(), "/version"), expected);
        assert_eq!(get(member.peer(), "/version"), OLD);
        let (client, expected) = (member.connect(), parse(expected));
        let server = &expected["etcdserver"];
        assert_eq!(client.status()["version"], *server);
        assert_eq!(client.ok("maintenance/snapshot", "{}")["version"], expected["storage"]);
        assert!(get(member.client(), "/metrics").contains(&format!("server_version={server}")));
    }
}

#[test]
fn upgrade_raises_the_cluster_version_and_downgrade_cancel_restores_it() {
    let mut cluster = Cluster::with_options("raise", &[Program::Ours; 3], &[]);
    let address = cluster.member(0).client();
    let etcdctl = cluster.member(0).etcdctl();
    let version =
        || parse(&http::get(address, "/version").expect("a response").body)["etcdcluster"].take();
    let run = |line: &str| {
        let done = etcdctl.run(&Vec::from_iter(line.split(' ')));
        done.stdout + &done.stderr
    };
    let check = |line, output, expected| {
        let text = run(line);
        assert!(text.contains(output) && version() == expected, "{line}: {text}{}", version());
    };
    let wait_for =
        |line, output| eventually(output, TIMEOUT, || run(line).contains(output).then_some(()));
    wait_for("upgrade 3.7", "v2 writes are refused");
    check("downgrade cancel", "success", "3.4.0");
    check("downgrade validate 3.6", "the cluster version is 3.4.0, so etcd 3.6 needs no", "3.4.0");
    check("upgrade 3.8 --yes", "at most 3.7.0", "3.4.0");
    http::form(address, "PUT", "/v2/keys/k", "value=v").expect("a response");
    check("upgrade 3.6 --yes", "v2 keys", "3.4.0");
    check("upgrade 3.5 --yes", "etcd before 3.5", "3.5.0");
    http::form(address, "DELETE", "/v2/keys/k", "").expect("a response");
    check("upgrade 3.7 --yes", "Cluster version 3.7.0", "3.7.0");
    check("downgrade enable 3.5", "one release below the cluster version, which is 3.7.0", "3.7.0");

    assert!(run("downgrade enable 3.6").contains("success"));
    check("downgrade cancel", "version 3.7.0", "3.7.0");
    assert!(run("downgrade enable 3.6").contains("success"));
    wait_for("downgrade validate 3.5", "success");
    cluster.member_mut(2).terminate();
    wait_for("upgrade 3.7", "is not connected");
    cluster.member_mut(2).restart();
    cluster.member_mut(0).terminate();
    cluster.member_mut(0).restart();
    wait_for("upgrade 3.7", "--yes");
    (0..2).for_each(|_| check("downgrade cancel", "version 3.7.0", "3.7.0"));
}

#[test]
fn alarm_and_auth_reads_bypass_the_log_and_downgrade_lowers_the_version() {
    let cluster = Cluster::with_options("reads", &[Program::Ours], &[("enable-v2", "false")]);
    wait_for(cluster.member(0), "/version", r#""etcdcluster":"3.5.0""#);
    let member = cluster.connect(0);
    member.ok("kv/put", put_request("a", 1));
    let before = member.status();
    for method in ["maintenance/alarm", "auth/status", "auth/user/list", "auth/role/list"] {
        member.ok(method, "{}");
    }
    assert_eq!(member.status()["raftAppliedIndex"], before["raftAppliedIndex"]);
    member.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.4.0"}"#);
    wait_for(cluster.member(0), "/version", r#""etcdcluster":"3.4.0""#);
    assert_eq!(
        http::get(cluster.member(0).peer(), "/downgrade/enabled").expect("a reply").body,
        "false"
    );
}

#[cfg(feature = "real")]
#[test]
fn upgrade_reports_a_v2_key_that_a_lagging_member_has_accepted_and_its_advice_works() {
    let cluster = Cluster::with_options("raise-race", &[Program::Ours; 3], &[]);
    let leader = cluster.wait_leader(TIMEOUT);
    let (client, lagging) = (cluster.connect(leader), cluster.member((leader + 1) % 3));
    let v2 = |method, form| {
        http::form(lagging.client(), method, "/v2/keys/lock", form).expect("a response").status
    };
    let raise = |request| client.call("etch/raise-version", request);
    let (real, dry) = (r#"{"version":"3.6"}"#, r#"{"version":"3.6","dry_run":true}"#);
    eventually("all members to connect", TIMEOUT, || raise(dry).get("version").map(drop));

    // The member applies the new version only after its sync, and accepts v2 writes until then.
    let slow = e2e::slow_syncs::SlowSyncs::begin(lagging.id(), 2_000);
    assert_eq!(raise(real)["version"], "3.6.0");
    assert_eq!(v2("PUT", "value=1"), 201);
    drop(slow);

    let response = raise(real);
    assert!(response["message"].to_string().contains("lower the version to 3.5"), "{response}");

    client.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.5"}"#);
    wait_for(lagging, "/version", r#""etcdcluster":"3.5.0""#);
    assert_eq!(v2("DELETE", ""), 200);
    eventually("a clean raise", TIMEOUT, || (raise(real)["version"] == "3.6.0").then_some(()));
}
