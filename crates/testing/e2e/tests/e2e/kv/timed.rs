//! How many threads a request wakes.

use e2e::{Cluster, Program, TIMEOUT};
use proto::etcdserverpb::{PutRequest, PutResponse, RangeRequest};

#[test]
fn a_get_and_a_put_wake_few_threads() {
    const PAIRS: u64 = 300;
    /// A get and a put send eleven messages to members, with one wake-up each. A thread per step
    /// would need over 40.
    const WAKE_UPS_MAX: u64 = 18;
    // The number of sleeps in a sync depends on the disk.
    let cluster =
        Cluster::with_options("timed-wake", &[Program::Ours; 3], &[("unsafe-no-fsync", "true")]);
    let follower = (cluster.wait_leader(TIMEOUT) + 1) % 3;
    let client = cluster.connect(follower);
    let all_wake_ups = || cluster.members().iter().map(|member| wake_ups(member.id())).sum::<u64>();
    let put = PutRequest { key: "k".into(), value: vec![7; 4096].into(), ..Default::default() };
    let get = RangeRequest { key: "k".into(), ..Default::default() };
    let before = all_wake_ups();
    for _ in 0..PAIRS {
        let _: PutResponse = client.unary("/etcdserverpb.KV/Put", &put).expect("a put");
        client.range(&get).expect("a get");
    }
    let each = all_wake_ups().saturating_sub(before) / PAIRS;
    assert!((1..=WAKE_UPS_MAX).contains(&each), "{each} wake-ups for a put and a get");
}

/// Returns how often the threads of a process have gone to sleep.
fn wake_ups(process: u32) -> u64 {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).expect("a process");
    let of_thread = |thread: std::fs::DirEntry| {
        let status = std::fs::read_to_string(thread.path().join("status")).ok()?;
        let count = status.lines().find_map(|it| it.strip_prefix("voluntary_ctxt_switches:"))?;
        count.trim().parse::<u64>().ok()
    };
    threads.flatten().filter_map(of_thread).sum()
}
