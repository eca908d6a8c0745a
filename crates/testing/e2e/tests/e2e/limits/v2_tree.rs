//! Tests members whose v2 tree takes most of their memory.

use std::time::Duration;

use e2e::wait::poll_every;
use e2e::{Cluster, Etcd, Program, eventually, http, v2};
use types::EtcdError;

use super::many_keys::MEMORY_KIB;
use super::memory::with_memory;

const TIMEOUT: Duration = Duration::from_secs(120);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(2);
/// The rest of the limit is for the binary, and for the kernel's buffers.
const PEAK_KIB: u64 = MEMORY_KIB * 7 / 8;

/// Runs `work`, and checks the member's memory meanwhile. The kernel's own peak would include the
/// mapped JSON of snapshots, which a memory limit can reclaim.
#[track_caller]
fn within_memory<T: Send>(member: &Etcd, work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let worker = scope.spawn(work);
        let mut peak_kib = 0;
        let sample = || {
            peak_kib = peak_kib.max(member.process_status("RssAnon:"));
            worker.is_finished().then_some(())
        };
        poll_every(SAMPLE_INTERVAL, 2 * TIMEOUT, sample).expect("the work ends");
        assert!(peak_kib < PEAK_KIB, "{peak_kib} KiB");
        worker.join().expect("the work succeeds")
    })
}

/// Starts a stopped member, and checks its memory until it has the v2 key `last`.
fn restart_within_memory(cluster: &mut Cluster, number: usize) {
    *cluster.member_mut(number) = cluster.specs()[number].spawn();
    let server = cluster.member(number).client();
    let has_key = || http::get(server, "/v2/keys/last").ok().filter(|reply| reply.status == 200);
    within_memory(cluster.member(number), || eventually("the last key", TIMEOUT, has_key));
}

/// Appends `value` to a queue until that is refused. Returns the length of the queue.
fn fill(member: &Etcd, value: &str) -> usize {
    let (server, form) = (member.client(), format!("value={value}"));
    let post = || http::form(server, "POST", "/v2/keys/queue?noValueOnSuccess=true", &form);
    let mut replies = (0..5000).map(|length| (length, post().expect("a response")));
    let refusal = within_memory(member, move || replies.find(|(_, reply)| reply.status != 201));

    let (length, reply) = refusal.expect("a refusal");
    assert!(reply.body.contains(EtcdError::KeyMemoryFull.text()), "{reply:?}");
    length
}

#[test]
fn a_v2_queue_is_refused_before_it_fills_the_memory() {
    with_memory(MEMORY_KIB, || {
        let mut cluster = Cluster::start("v2-full", Program::Ours, 1);
        let server = cluster.member(0).client();
        let send = |method, path: &str, form: &str| {
            http::form(server, method, &format!("/v2/keys/{path}"), form)
                .expect("a response")
                .status
        };
        send("PUT", "last", "value=v&ttl=600");
        let length = fill(cluster.member(0), &"v".repeat(50_000));
        assert!(length > 1100, "only {length} values of 50 kB fit");

        cluster.member_mut(0).kill9();
        restart_within_memory(&mut cluster, 0);
        cluster.member_mut(0).wait_ready(TIMEOUT);
        assert_eq!(send("PUT", "last", "refresh=true&ttl=600"), 200);
        assert_eq!(send("PUT", "last", "value=w"), 200);
        assert_eq!(send("PUT", "new", "value=w"), 500);
        assert_eq!(send("PUT", "new", "refresh=true&ttl=600&prevExist=false"), 500);
        assert_eq!(send("POST", "queue", "refresh=true&ttl=600"), 500);
        assert_eq!(send("DELETE", "queue?recursive=true", ""), 200);
        assert_eq!(send("POST", "queue", "value=w"), 201);
    });
}

#[test]
fn full_trees_of_deep_directories_or_long_expiring_paths_are_loaded_and_deleted() {
    for (tail, form) in [("/d".repeat(40), "value=v"), ("n".repeat(4000), "value=v&ttl=9999")] {
        with_memory(MEMORY_KIB, || {
            let flags = [("unsafe-no-fsync", "true")];
            let mut cluster = Cluster::with_options("v2-shapes", &[Program::Ours], &flags);
            let server = cluster.member(0).client();
            v2::put(server, "last", "value=v");
            let is_refused =
                |number| v2::try_put(server, &format!("k/{number}{tail}"), form).is_none();
            assert!((0..10_000).position(is_refused).is_some_and(|keys| keys > 1000));

            cluster.member_mut(0).terminate();
            restart_within_memory(&mut cluster, 0);
            let delete = || http::form(server, "DELETE", "/v2/keys/k?recursive=true", "");
            assert_eq!(within_memory(cluster.member(0), delete).expect("a response").status, 200);
        });
    }
}

#[test]
fn a_full_v2_tree_whose_json_exceeds_the_memory_reaches_a_follower() {
    with_memory(MEMORY_KIB, || {
        let flags = [("snapshot-count", "10"), ("snapshot-catchup-entries", "5")];
        let mut cluster = Cluster::with_options("v2-install", &[Program::Ours; 3], &flags);
        let leader = cluster.wait_leader(TIMEOUT);
        let away = (leader + 1) % 3;
        let server = cluster.member(leader).client();
        v2::put(server, "last", "value=v");

        // JSON needs six bytes for each `<`, and for each `>`. So it is twice as large as the tree.
        fill(cluster.member(leader), &"<element/>".repeat(50_000));
        cluster.wait_applied();

        cluster.member_mut(away).terminate();
        let snapshots = || cluster.member(leader).log().matches("saved snapshot").count();
        let before = snapshots();
        eventually("the leader drops its log", TIMEOUT, || {
            (0..110).for_each(|_| _ = v2::put(server, "last", "value=v"));
            (snapshots() >= before + 2).then_some(())
        });
        let index = v2::put(server, "last", "value=v");

        restart_within_memory(&mut cluster, away);
        let follower = cluster.member(away).client();
        let has_caught_up = move || (v2::index_of(follower) >= index).then_some(());
        within_memory(cluster.member(away), || eventually("the snapshot", TIMEOUT, has_caught_up));
        cluster.member(away).wait_log("installing snapshot", TIMEOUT);
    });
}

#[test]
fn a_full_v2_tree_is_overwritten_during_snapshots_and_starts_with_that_log() {
    with_memory(MEMORY_KIB, || {
        let flags = [("unsafe-no-fsync", "true")];
        let mut cluster = Cluster::with_options("v2-overwritten", &[Program::Ours], &flags);
        let server = cluster.member(0).client();
        v2::put(server, "last", "value=v");

        // The escapes make a snapshot slow, and the overwrites are quick.
        let set = |number: usize, value: &str| {
            let path = format!("/v2/keys/k/{number}?noValueOnSuccess=true");
            http::form(server, "PUT", &path, &format!("value={value}")).expect("a response").status
        };
        let (slow, quick) = ("<".repeat(500_000), "v".repeat(500_000));
        within_memory(cluster.member(0), || {
            let keys = (0..500).position(|number| set(number, &slow) != 201).expect("a refusal");
            assert!((0..keys).all(|number| set(number, &quick) == 200));
        });

        cluster.member_mut(0).kill9();
        restart_within_memory(&mut cluster, 0);
    });
}
