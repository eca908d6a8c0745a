//! Defragmentation of a stopped member with `etcdutl`.

use e2e::{Exit, Program, Sandbox};

use crate::backup::keys;
use crate::backup::snapshot_restore::saved;

#[test]
fn a_database_is_defragmented_while_its_member_is_stopped() {
    let sandbox = Sandbox::new("etcdutl-defrag");
    let mut etcd = saved(&sandbox);
    etcd.terminate();
    let db = sandbox.directory.join("m.etcd/member/snap/db");
    let before = sandbox.run(Program::OurEtcdutl, &["hashkv", "m.etcd/member/snap/db"]).success();
    for tool in [Program::OurEtcdutl, Program::OurEtcdctl] {
        let done = sandbox.run(tool, &["defrag", "--data-dir=m.etcd"]);
        assert_eq!(done.exit, Exit::Code(0), "{done:?}");
        assert!(done.stderr.starts_with("finished defragmenting directory m.etcd: "), "{done:?}");
    }
    assert!(bolt::check(&osdisk::OsDisk, &db).expect("a database").free_pages == 0);
    let after = sandbox.run(Program::OurEtcdutl, &["hashkv", "m.etcd/member/snap/db"]).success();
    assert_eq!(after, before);
    etcd.restart();
    assert_eq!(keys(&etcd).1, 5);
}
