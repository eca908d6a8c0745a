//! Tests from where a member takes its memory limit.

use std::path::Path;

use e2e::mount::{Mount, with_own_mounts};
use e2e::v3::typed::with_prefix;
use e2e::{Etcd, Sandbox, TIMEOUT, eventually, metrics};

const MIB: u64 = 1 << 20;
const VALUE_BYTES: usize = 1 << 20;
/// Together their values take more than the lowest limit.
const KEYS: usize = 130;

fn value_limit(etcd: &Etcd) -> u64 {
    metrics::value(etcd.client(), "etcd_mvcc_value_memory_limit_bytes")
}

fn fill(etcd: &Etcd) {
    let client = etcd.connect();
    (0..KEYS).for_each(|number| _ = client.put(format!("k{number}"), vec![1; VALUE_BYTES]));
}

fn list(etcd: &Etcd) -> Result<usize, String> {
    let listed = etcd.connect().with_timeout(TIMEOUT).range(&with_prefix("k"));
    listed.map(|response| response.kvs.len()).map_err(|error| error.message)
}

#[test]
fn a_member_follows_the_high_limit_of_its_control_group_when_that_is_raised() {
    with_own_mounts(|| {
        // Every group is under the root, so a limit there applies to the member.
        let groups = Mount::new(Path::new("/sys/fs/cgroup"), "size=1m");
        let set_high = |mib: u64| {
            let new = groups.0.join("new");
            std::fs::write(&new, format!("{}\n", mib * MIB)).expect("write the limit");
            std::fs::rename(new, groups.0.join("memory.high")).expect("replace the limit");
        };
        set_high(128);
        let sandbox = Sandbox::new("memory-high");
        let etcd = sandbox.single("m").start();
        assert_eq!(value_limit(&etcd), 32 * MIB);
        fill(&etcd);
        assert_eq!(list(&etcd), Err("etcdserver: too many requests".to_owned()));

        set_high(2048);
        eventually("the new limit", TIMEOUT, || (value_limit(&etcd) == 256 * MIB).then_some(()));
        assert_eq!(list(&etcd), Ok(KEYS));

        let flagged =
            sandbox.single("n").set("memory-limit-bytes", (512 * MIB).to_string()).start();
        let limit: u64 = metrics::value(flagged.client(), "etcd_server_memory_limit_bytes");
        assert_eq!((limit, value_limit(&flagged)), (512 * MIB, 128 * MIB));
    });
}

#[test]
fn gomemlimit_sizes_the_caches_and_rejects_nothing() {
    let sandbox = Sandbox::new("soft-limit");
    let etcd = sandbox.single("m").env("GOMEMLIMIT", "64MiB").start();
    assert_eq!(value_limit(&etcd), 16 * MIB);
    fill(&etcd);
    assert_eq!(list(&etcd), Ok(KEYS));
}
