//! `check v2store`, and the advice of `v2-to-v3` about users.

use e2e::{Cluster, Etcdctl, Exit, Program, http};

#[test]
fn check_v2store_finds_v2_keys_and_migration_asks_for_target_user() {
    let cluster = Cluster::with_options(
        "v2store",
        &[Program::Ours],
        &[("v2-deprecation", "write-only-skip-check")],
    );
    let tool = Etcdctl::offline(Program::OurEtcdutl);
    let directory = format!("--data-dir={}", cluster.specs()[0].data_dir().display());
    let check = || tool.run(&["check", "v2store", &directory]);
    assert!(check().success().starts_with("No custom content found"));
    http::form(cluster.member(0).client(), "PUT", "/v2/keys/a", "value=1").expect("set");
    let found = check();
    assert!(found.exit == Exit::Code(1) && found.stderr.contains("WAL records"), "{found:?}");

    let client = cluster.etcdctl();
    drop(client.ok(&["user", "add", "root:pw"]));
    drop(client.ok(&["auth", "enable"]));
    let line = [
        "v2-to-v3",
        "--endpoints",
        &cluster.endpoints()[0],
        "--user=root:pw",
        "--target-user=root:pw",
    ];
    assert!(tool.run(&line[..4]).stderr.contains("--target-user"));
    drop(tool.ok(&line));
}
