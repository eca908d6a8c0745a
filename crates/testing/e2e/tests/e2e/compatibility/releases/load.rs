//! A client that writes all the time, and tries the next member if one fails.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::v3::json::number;
use e2e::{Client, Cluster, SetAtEnd, TIMEOUT, eventually};

/// Time after which the client gives up on one member.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
const LOAD_TIME_MAX: Duration = Duration::from_secs(600);

/// Runs `change` under load. Then asserts that every write has succeeded in the end, and that the
/// first member has all of them. Returns the longest time between two acknowledgements.
pub(super) fn under_load(cluster: &mut Cluster, change: impl FnOnce(&mut Cluster)) -> Duration {
    let servers: Vec<SocketAddr> = cluster.members().iter().map(e2e::Etcd::client).collect();
    let is_done = AtomicBool::new(false);
    let (count, longest_gap) = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write(&servers, &is_done));
        let stop = SetAtEnd(&is_done);
        change(cluster);
        drop(stop);
        writer.join().expect("no failed write")
    });
    let all = r#"{"key":`load/`,"range_end":`load0`,"count_only":true}"#;
    assert_eq!(number(&Client::new(servers[0]).ok("kv/range", all)["count"]), count);
    longest_gap
}

fn write(servers: &[SocketAddr], is_done: &AtomicBool) -> (u64, Duration) {
    let connect = |server: &SocketAddr| Client::new(*server).with_timeout(ATTEMPT_TIMEOUT);
    let clients: Vec<Client> = servers.iter().map(connect).collect();
    let mut in_turn = clients.iter().cycle();
    let (mut count, mut longest_gap, mut last) = (0, Duration::ZERO, Instant::now());
    eventually("the end of the test", LOAD_TIME_MAX, || {
        eventually("a write to succeed", TIMEOUT, || {
            in_turn.next()?.try_put(format!("load/{count}"), "").ok()
        });
        count += 1;
        longest_gap = longest_gap.max(std::mem::replace(&mut last, Instant::now()).elapsed());
        is_done.load(Ordering::Relaxed).then_some((count, longest_gap))
    })
}
