//! Tests what a compaction of several batches leaves behind when the server is killed.

use std::ops::ControlFlow;

use e2e::v3::json::{number, text};
use e2e::{Cluster, Program};
use serde_json::json;

e2e::on_both_servers!(V3:
    a_physical_compaction_is_on_disk_when_it_responds,
    a_compaction_survives_a_crash_in_its_middle,
);

/// The revision after 3,000 puts. A compaction deletes 1,000 revisions per batch.
const NEWEST: u64 = 3001;

fn a_physical_compaction_is_on_disk_when_it_responds(program: Program) {
    let cluster = compact_and_kill(program, NEWEST, true);
    let path = cluster.member(0).spec().data_dir().join("member/snap/db");
    let database = bolt::Bolt::create_or_open(&osdisk::OsDisk, &path, bolt::Options::default());
    let mut rows = 0;
    let mut count = |_: &[u8], _: &[u8]| {
        rows += 1;
        ControlFlow::Continue(())
    };
    database.expect("open").view().scan(types::Bucket::Key.name(), b"", &mut count).expect("scan");
    assert_eq!(rows, 1, "revisions left");
}

fn a_compaction_survives_a_crash_in_its_middle(program: Program) {
    let mut cluster = compact_and_kill(program, NEWEST - 1, false);
    cluster.member_mut(0).restart();
    let client = cluster.connect(0);
    let read = |at: u64| client.call("kv/range", format!(r#"{{"key":`a`,"revision":{at}}}"#));
    let message = "etcdserver: mvcc: required revision has been compacted";
    let compacted = json!({"code": 11, "message": message});
    assert_eq!(read(NEWEST - 2), compacted);
    assert_eq!(client.call("kv/compaction", json!({"revision": NEWEST - 1})), compacted);
    client.put("a", "after");
    for (revision, value) in [(NEWEST - 1, "x"), (NEWEST, "x"), (NEWEST + 1, "after")] {
        let pair = &read(revision)["kvs"][0];
        let numbers = ["create_revision", "mod_revision", "version"].map(|it| number(&pair[it]));
        assert_eq!((text(&pair["value"]).as_str(), numbers), (value, [2, revision, revision - 1]));
    }
}

/// Overwrites one key up to [`NEWEST`], compacts, and kills the server after its response.
fn compact_and_kill(program: Program, revision: u64, physical: bool) -> Cluster {
    const WRITERS: u64 = 8;
    let mut cluster = Cluster::start("compaction-crash", program, 1);
    let client = cluster.connect(0);
    std::thread::scope(|scope| {
        for _ in 0..WRITERS {
            scope.spawn(|| (0..NEWEST / WRITERS).for_each(|_| _ = client.put("a", "x")));
        }
    });
    client.ok("kv/compaction", json!({"revision": revision, "physical": physical}));
    cluster.member_mut(0).kill9();
    cluster
}
