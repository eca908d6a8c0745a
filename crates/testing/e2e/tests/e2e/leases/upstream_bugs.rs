//! Triggers of lease bugs that were found in etcd's server.
//!
//! Source:     internals/raft-library.md 5, which names the upstream fix for each test.

use std::time::Duration;

use e2e::v3::json::number;
use e2e::{Cluster, Program, TIMEOUT, eventually, http};
use nix::sys::signal::Signal;

use crate::compatibility::upstream_bugs::{KEY, crash, move_leader};

#[test]
fn a_renewal_that_races_with_a_revoke_returns_ttl_zero() {
    let options = [("election-timeout", "5000")];
    let mut cluster = Cluster::with_options("upstream-renewal", &[Program::Ours; 2], &options);
    let leader = 1 - cluster.wait_leader(TIMEOUT);
    cluster.connect_all()[leader].ok("lease/grant", r#"{"ID":1,"TTL":600}"#);
    // A leader that has read a lease from its database clears the checkpoint at the first renewal.
    cluster.member_mut(leader).terminate();
    let client = crash(&mut cluster, leader);
    move_leader(&cluster.connect_all()[cluster.wait_leader(TIMEOUT)], &client);
    client.ok("kv/put", KEY);

    let server = cluster.member(leader).client();
    let pending = |count: u32| {
        let line = format!("\netcd_server_proposals_pending {count}\n");
        http::get(server, "/metrics").ok()?.body.contains(&line).then_some(())
    };
    eventually("an idle leader", TIMEOUT, || pending(0));
    cluster.member_mut(1 - leader).signal(Signal::SIGSTOP);
    let _revoke = client.open("lease/revoke", r#"{"ID":1}"#);
    eventually("the revoke to be proposed", TIMEOUT, || pending(1));
    let mut renewal = client.open("lease/keepalive", r#"{"ID":1}"#);
    // Nothing shows that the renewal has arrived, unless it is wrongly confirmed.
    let is_confirmed = |body: String| !body.contains("\netcd_debugging_lease_renewed_total 0\n");
    let confirmed = || is_confirmed(http::get(server, "/metrics").ok()?.body).then_some(());
    assert_eq!(e2e::until(Duration::from_secs(1), confirmed), None);
    cluster.member_mut(1 - leader).signal(Signal::SIGCONT);
    let response = renewal.next();
    assert_eq!((number(&response["ID"]), number(&response["TTL"])), (1, 0), "{response}");
}

/// A request for a TTL reaches a follower if the leader changes while it is forwarded.
#[test]
fn only_the_leader_reports_a_lease_as_missing() {
    let cluster = Cluster::with_options("upstream-ttl", &[Program::Ours; 2], &[]);
    let leader = cluster.wait_leader(TIMEOUT);
    let status = |member| {
        // An encoded `LeaseInternalRequest` for lease 1.
        let request = "\x0a\x02\x08\x01";
        let peer = cluster.member(member).peer();
        http::request(peer, "POST", "/leases/internal", &[], request).expect("a response").status
    };
    assert_eq!((status(leader), status(1 - leader)), (404, 500));
}
