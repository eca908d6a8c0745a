//! Peer URLs that name a socket by its path.

use e2e::Operator;

#[test]
fn a_socket_path_is_a_peer_url_from_the_cluster_version_that_can_apply_it() {
    let mut site = Operator::start("socket-paths", 1, &[]);
    let add = "etcdctl member add b --learner --peer-urls unix://$PWD/b.sock";
    site.fails(add, &["URLs are invalid"]);

    site.ok("etcdctl upgrade 3.6 --yes");
    site.ok(add);
    assert!(site.ok("etcdctl member list").contains("/b.sock"));
}
