//! Tests that members stay within little memory, however much is written.

use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use e2e::v3::Client;
use e2e::{Cluster, Etcd, Program, TempDir, eventually};
use proto::etcdserverpb::RangeRequest;

use super::api;
use super::mount::{run, with_own_mounts};

const MEMORY_KIB: u64 = 256 * 1024;
const VALUE_BYTES: usize = 512 * 1024;
const PATIENCE: Duration = Duration::from_secs(120);

/// Returns the most memory that the process has had, without the pages of its program.
fn peak_kib(etcd: &Etcd) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", etcd.id())).expect("status");
    let field = |name| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("a field");
        line.trim_end_matches("kB").trim().parse::<u64>().expect("a size")
    };
    field("VmHWM:") - field("RssFile:")
}

#[test]
fn a_small_store_with_many_writes_fits_into_256_mib_while_a_follower_catches_up() {
    with_own_mounts(|| {
        let directory = TempDir::new("memory-machine");
        let machine = directory.path().join("meminfo");
        std::fs::write(&machine, format!("MemTotal: {MEMORY_KIB} kB\n")).expect("write");
        run(Command::new("mount").arg("--bind").arg(&machine).arg("/proc/meminfo"));

        let mut cluster = Cluster::start("memory", Program::Ours, 3);
        let leader = cluster.wait_leader(PATIENCE);
        let away = (leader + 1) % 3;
        cluster.member_mut(away).kill9();
        let client = Client::new(cluster.member(leader).client());
        let (value, mut revision) = (Bytes::from(vec![b'x'; VALUE_BYTES]), 0);
        for number in 0..560 {
            let put = || api::put(&client, format!("k{}", number % 56), value.clone()).ok();
            revision = eventually("a put", PATIENCE, put);
            if number % 56 == 0 {
                api::compact(&client, revision).expect("a compaction");
            }
        }
        cluster.member_mut(away).restart();
        let late = Client::new(cluster.member(away).client());
        let request = RangeRequest { key: "k".into(), ..RangeRequest::default() };
        eventually("the follower to catch up", PATIENCE, || {
            api::range(&late, &request).ok().filter(|it| api::revision(&it.header) >= revision)
        });
        let peaks: Vec<u64> = cluster.members().iter().map(peak_kib).collect();
        assert!(peaks.iter().all(|peak| *peak < MEMORY_KIB), "{peaks:?} KiB");
    });
}
