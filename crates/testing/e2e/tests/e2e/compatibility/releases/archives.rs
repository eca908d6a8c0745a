//! Authors and the archive beside members of Go, and Go's tools on a restored file.

use e2e::v3::json::number;
use e2e::{Operator, Program, TIMEOUT};

use super::snapshots::{restore, tool_of};
use super::{STEADY_LEADER, assert_equal_hashes, id_of, with_program};

for_releases!(archiving_works_with_a_go_or_etch_leader);

fn archiving_works_with_a_go_or_etch_leader(go: Program) {
    let mut site =
        Operator::archiving("release-archive", &[go, Program::Ours, Program::Ours], |spec| {
            spec.set(STEADY_LEADER.0, STEADY_LEADER.1)
        });
    let clients = site.cluster.connect_all();
    site.wait_archived();
    for leader in [0, 1] {
        let (old, id) = (site.cluster.wait_leader(TIMEOUT), number(&id_of(&clients[leader])));
        site.ok(&format!("via $M{old} move-leader {id:x} && via $M0 put /go {leader} && via $M2 put /etch {leader}"));
        site.wait_archived();
    }
    assert_equal_hashes(&clients);
    let changes = site.changes("etcdctl history --prefix /", &["key", "cause"]);
    assert_eq!(changes, ["/etch client", "/go -", "/etch client", "/go -"]);

    site.ok("via $M1 del --prefix / && via $M1 compaction 6 && via $M0 revert --prefix / --allow-root --from $ARCHIVE --to-revision 3 --yes");
    assert_eq!(site.keys("/"), "/etch 0 /go 0");
    site.ok("etcdutl archive verify $ARCHIVE && etcdutl archive restore $ARCHIVE --to-revision 4 -o past.db");
    let (file, spec) =
        (site.cluster.directory().join("home/past.db"), site.cluster.specs()[0].clone());
    site.cluster.members_mut().iter_mut().for_each(e2e::Etcd::kill9);
    let peers = format!("m0={}", spec.setting("initial-advertise-peer-urls").expect("a URL"));
    let alone = with_program(&spec, go).set("initial-cluster", peers);
    restore(tool_of(go), &file.to_string_lossy(), &alone);
    let _restored = alone.start();
    assert_eq!(site.keys("/"), "/etch 0 /go 1");
}
