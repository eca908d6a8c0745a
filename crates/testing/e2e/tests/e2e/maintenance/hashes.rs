//! `HashKV` at compacted revisions.

use e2e::v3::json::number;
use e2e::{Cluster, Program, TIMEOUT, eventually};
use serde_json::json;

use super::put_request;

#[test]
fn the_hash_at_a_compacted_revision_stays_available() {
    let cluster = Cluster::with_options("kept-hash", &[Program::Ours], &[]);
    let member = cluster.connect(0);
    let hash = |revision: u64| {
        let mut reply = member.call("maintenance/hashkv", json!({ "revision": revision }));
        reply["header"].take();
        reply
    };
    let mut earlier = Vec::new();
    for (round, physical) in [true, false, true].into_iter().enumerate() {
        for key in ["a", "b", "a"] {
            member.ok("kv/put", put_request(key, round + 1));
        }
        let at = number(&member.ok("kv/deleterange", r#"{"key":`b`}"#)["header"]["revision"]);
        earlier.push((at, hash(at)));
        member.ok("kv/compaction", json!({"revision": at, "physical": physical}));
        for (revision, before) in &earlier {
            eventually("the earlier answer", TIMEOUT, || {
                (hash(*revision) == *before).then_some(())
            });
        }
        assert_eq!(hash(at - 1)["code"], 11);
        assert_eq!(number(&hash(0)["compact_revision"]), at);
    }
}
