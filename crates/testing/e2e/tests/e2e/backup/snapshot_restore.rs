//! Tests that our server starts with snapshots that our tools have restored.

use e2e::{Etcd, Exit, Program, Sandbox, metrics, v2};

use super::{RAISED_BY, keys};

/// Starts a member, writes keys with both APIs, and saves a snapshot of the member to the file
/// `saved.db`. Returns the member.
#[track_caller]
pub(crate) fn saved(sandbox: &Sandbox) -> Etcd {
    let etcd = sandbox.member_with_v2(Program::Ours, "m").start();
    for number in 0..5 {
        etcd.etcdctl().ok(&["put", &format!("k{number}"), "v"]);
    }
    v2::put(etcd.client(), "old/key", "value=v");
    let file = sandbox.directory.join("saved.db");
    etcd.etcdctl().ok(&["snapshot", "save", &file.to_string_lossy()]);
    etcd
}

/// The row that raises the revision has no key, and the console's reads begin before the first key.
#[track_caller]
fn assert_only_saved_keys(etcd: &Etcd) {
    let member = etcd.connect();
    assert_eq!(member.ok("etch/summary", "{}")["keys"], "5");
    for read in ["etch/children", "etch/find"] {
        let page = member.ok(read, "{}");
        assert_eq!(page["entries"].as_array().map(Vec::len), Some(5), "{read}: {page}");
    }
    assert!(member.call("etch/history", "{}")["changes"].is_null());
    let metrics = metrics::page(etcd.client());
    assert!(metrics.contains("\netcd_debugging_mvcc_keys_total 5\n"));
}

#[test]
fn restore_bumps_and_compacts_revisions_unless_told_to_keep_them() {
    let sandbox = Sandbox::new("etcdutl-restore");
    let mut source = saved(&sandbox);
    let (revision, count) = keys(&source);
    let spec = source.spec().clone();
    source.terminate();
    let peer = spec.setting("initial-advertise-peer-urls").expect("set").to_owned();
    let cluster = [
        "--name=m".to_owned(),
        format!("--initial-cluster=m={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
    ];
    let cluster: Vec<&str> = cluster.iter().map(String::as_str).collect();
    for (tool, name, more, raised_by) in [
        (Program::OurEtcdutl, "raised", &[][..], RAISED_BY),
        (Program::OurEtcdutl, "kept", &["--bump-revision=0"], 0),
        (Program::OurEtcdctl, "chosen", &["--bump-revision=7", "--mark-compacted"], 7),
    ] {
        let data_dir = format!("--data-dir={name}");
        let arguments =
            [&["snapshot", "restore", "saved.db", &data_dir], &cluster[..], more].concat();
        let done = sandbox.run(tool, &arguments);
        assert_eq!((done.exit, done.stdout.as_str()), (Exit::Code(0), ""), "{done:?}");
        let raised = revision + raised_by;
        let said = match raised_by {
            0 => format!("restored {name} at revision {revision}\n"),
            _ => format!("restored {name}: revision {revision} is now {raised}, and earlier"),
        };
        assert!(done.stderr.starts_with(&said) && done.stderr.lines().count() == 2, "{done:?}");
        let added = done.stderr.lines().last().and_then(|it| it.strip_prefix("added member "));
        assert!(added.is_some_and(|it| it.contains(&format!("(m={peer})"))), "{done:?}");
        let restored = spec.clone().set("data-dir", sandbox.directory.join(name).to_string_lossy());
        let mut restored = restored.start();
        assert_eq!(keys(&restored), (raised, count));
        assert!(v2::exists(restored.client(), "old/key"));
        assert_only_saved_keys(&restored);
        restored.etcdctl().ok(&["put", "k0", "new"]);
        assert_eq!(keys(&restored), (raised + 1, count));
        let old = format!("--rev={revision}");
        let client = restored.etcdctl();
        let past = client.run(&["get", "k0", &old, "--print-value-only"]);
        if raised_by == 0 {
            assert_eq!(past.success(), "v\n");
        } else {
            assert!(past.stderr.contains("required revision has been compacted"), "{past:?}");
        }
        restored.terminate();
    }
}
