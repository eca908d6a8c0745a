//! `check v2store`, and the advice of `v2-to-v3` about users.

use e2e::{Api, Cluster, Etcdctl, Exit, Program, http};

#[test]
fn v2_data_is_found_and_its_migration_names_the_missing_user() {
    let cluster = Cluster::start_with("v2store", &[Program::Ours], |_, spec| {
        spec.set("v2-deprecation", "write-only-skip-check")
    });
    let tool = Etcdctl::new(Program::OurEtcdutl, Api::V3, Vec::new());
    let directory = format!("--data-dir={}", cluster.specs()[0].data_dir().display());
    let check = || tool.run(&["check", "v2store", &directory]);
    assert!(check().success().starts_with("No custom content found"));
    http::form(cluster.member(0).client(), "PUT", "/v2/keys/a", "value=1").expect("set");
    let found = check();
    assert!(found.exit == Exit::Code(1) && found.stderr.contains("WAL records"), "{found:?}");

    let client = Etcdctl::new(Program::OurEtcdctl, Api::V3, cluster.endpoints());
    drop(client.run(&["user", "add", "root:pw"]).success());
    drop(client.run(&["auth", "enable"]).success());
    let line = [
        "v2-to-v3",
        "--endpoints",
        &cluster.endpoints()[0],
        "--user=root:pw",
        "--target-user=root:pw",
    ];
    assert!(tool.run(&line[..4]).stderr.contains("--target-user"));
    drop(tool.run(&line).success());
}
