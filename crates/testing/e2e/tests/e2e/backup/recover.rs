//! Tests `etcdutl recover` with clusters that have lost most of their members.

use e2e::etcd::START_TIMEOUT;
use e2e::{Cluster, Etcdctl, Exit, Program, Sandbox, Spec, v2};

use super::{RAISED_BY, keys};

/// Describes the only member of a recovered cluster. It starts with the recovered data directory,
/// and has a name and addresses of its own.
fn alone(sandbox: &Sandbox, directory: &std::path::Path, name: &str) -> Spec {
    let spec = sandbox.member_with_v2(Program::Ours, name);
    spec.set("data-dir", directory.join(name).to_string_lossy())
}

#[test]
fn a_cluster_is_recovered_from_one_of_three_members() {
    let mut cluster =
        Cluster::with_options("etcdutl-recover", &[Program::Ours; 3], &[("enable-v2", "true")]);
    let sandbox = Sandbox::new("etcdutl-recovered");
    let directory = cluster.directory().path().to_path_buf();
    let lease = cluster.member(0).etcdctl().ok(&["lease", "grant", "9000"]);
    let lease = lease.split(' ').nth(1).expect("an ID").to_owned();
    cluster.member(0).etcdctl().ok(&["put", "leased", "v", &format!("--lease={lease}")]);
    v2::put(cluster.member(0).client(), "old/key", "value=v");
    let saved = directory.join("early.db").display().to_string();
    cluster.member(1).etcdctl().ok(&["snapshot", "save", &saved]);

    let refused = Etcdctl::offline(Program::OurEtcdutl).run_in(&directory, &["recover", "m0.etcd"]);
    assert_eq!(refused.exit, Exit::Code(1), "{refused:?}");
    assert!(refused.stderr.ends_with("is in use: stop its member first\n"), "{refused:?}");

    // Member 2 is killed before the others, so it does not have the following writes.
    cluster.member_mut(2).kill9();
    e2e::eventually("a write", START_TIMEOUT, || {
        let client = cluster.member(0).etcdctl();
        (client.run(&["put", "late", "v"]).exit == Exit::Code(0)).then_some(())
    });
    for number in 0..50 {
        cluster.member(0).etcdctl().ok(&["put", &format!("k{number}"), "v"]);
    }
    let (revision, count) = keys(cluster.member(0));
    for number in [0, 1] {
        cluster.member_mut(number).kill9();
    }

    let sources = ["early.db", "m2.etcd", "m0.etcd"];
    let table = Etcdctl::offline(Program::OurEtcdutl)
        .run_in(&directory, &[&["recover"], &sources[..]].concat());
    let table = table.success();
    assert!(table.contains("LAST TERM") && table.contains("saved database"), "{table}");
    assert_eq!(table.lines().count(), 7, "{table}");
    for (name, more, raised_by) in
        [("raised", &[][..], RAISED_BY), ("kept", &["--bump-revision=0"], 0)]
    {
        let spec = alone(&sandbox, &directory, name);
        let urls = spec.setting("initial-advertise-peer-urls").expect("set").to_owned();
        let flags = [
            format!("--data-dir={name}"),
            format!("--name={name}"),
            format!("--initial-advertise-peer-urls={urls}"),
        ];
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let arguments = [&["recover"], &sources[..], &flags, more].concat();
        let done = Etcdctl::offline(Program::OurEtcdutl).run_in(&directory, &arguments);
        assert_eq!(done.exit, Exit::Code(0), "{done:?}");
        let said = format!("recovered {name} from m0.etcd, which has the longest log; ");
        assert!(done.stderr.starts_with(&said), "{done:?}");
        let mut etcd = spec.start();
        assert_eq!(keys(&etcd), (revision + raised_by, count), "{done:?}");
        assert!(v2::exists(etcd.client(), "old/key"));
        let left = etcd.etcdctl().ok(&["lease", "timetolive", &lease, "--keys"]);
        assert!(left.contains("attached keys([leased])"), "{left}");
        let members = etcd.etcdctl().ok(&["member", "list"]);
        assert!(members.lines().count() == 1 && members.contains(&urls), "{members}");
        etcd.terminate();
    }
}
