//! Tests a v2 directory with ten thousand children. It must be listed in order, kept across a
//! restart, and deleted in one step.

use e2e::v2::index_of;
use e2e::{Cluster, Program, http};

use super::bulk_writes::write_many;
use super::poll::Poll;

const CHILDREN: u64 = 10_000;

#[test]
fn ten_thousand_children_are_listed_persisted_and_deleted() {
    let mut cluster = Cluster::start("v2-children", Program::Ours, 1);
    let before = index_of(cluster.member(0).client());
    write_many(cluster.member(0).client(), 0..CHILDREN, |key| format!("many/{key:05}?value={key}"));
    assert_eq!(index_of(cluster.member(0).client()), before + CHILDREN);
    let listed = names(&cluster);
    assert!(listed.iter().copied().eq(0..CHILDREN), "{} are listed", listed.len());
    cluster.member_mut(0).kill_and_restart();
    assert_eq!(names(&cluster), listed, "after a restart");

    let server = cluster.member(0).client();
    let last = index_of(server);
    let mut inside = Poll::open(server, "/many/00042?wait=true").expect("a long-poll");
    let refused = http::request(server, "DELETE", "/v2/keys/many?dir=true", &[], "");
    assert_eq!(refused.expect("a reply").status, 403, "it is not empty");
    let removed = http::request(server, "DELETE", "/v2/keys/many?recursive=true", &[], "");
    assert_eq!(removed.expect("a reply").status, 200);
    assert_eq!((inside.index(), index_of(server)), (last + 1, last + 1), "one step, told to all");
}

/// Returns the numbers in the names of the children, in the order in which the server lists the
/// children.
#[track_caller]
fn names(cluster: &Cluster) -> Vec<u64> {
    let reply = http::get(cluster.member(0).client(), "/v2/keys/many?sorted=true");
    let body = reply.expect("the directory").body;
    let keys = body.split("\"key\":\"/many/").skip(1);
    keys.map(|key| key[..5].parse().expect("a number")).collect()
}
