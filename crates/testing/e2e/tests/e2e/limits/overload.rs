//! Overloads a server with requests. The server must answer or refuse every request, or let it time
//! out, and must continue to work.

use std::time::Duration;

use e2e::logs::assert_no_panic;
use e2e::{Acknowledged, Cluster, Program, h2, until};
use nix::sys::signal::Signal;

/// Number of concurrent calls per connection. The calls of all connections together are more than
/// fit into the queue of raft.
const CALLS: u32 = 3000;
const CONNECTIONS: u32 = 3;
const TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn a_request_flood_without_a_quorum_gets_responses_and_the_member_recovers() {
    let mut cluster = Cluster::start("flood", Program::Ours, 3);
    let mut acknowledged = Acknowledged::default();
    let leader = cluster.wait_leader(TIMEOUT);
    let server = cluster.member(leader).client();
    acknowledged.write_some(server, "before", 5);
    let others: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    for number in &others {
        cluster.member_mut(*number).signal(Signal::SIGSTOP);
    }
    let flood =
        |number| std::thread::spawn(move || h2::flood(server, &format!("flood-{number}"), CALLS));
    let floods: Vec<_> = (0..CONNECTIONS).map(flood).collect();
    for flood in floods {
        let ended = flood.join().expect("no panic").expect("the connection is open");
        assert_eq!(ended, CALLS, "calls without a response");
    }
    for number in &others {
        cluster.member_mut(*number).signal(Signal::SIGCONT);
    }
    let resumed = until(TIMEOUT, || acknowledged.write(server, "3-resumed", "yes").then_some(()));
    assert!(resumed.is_some(), "no write after the others came back");
    for member in cluster.members() {
        acknowledged.assert_all_on(member.client());
        assert_no_panic(&member.log());
    }
}
