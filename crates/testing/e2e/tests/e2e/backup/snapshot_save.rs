//! Tests `etcdctl snapshot save` and `etcdctl snapshot status` with our server and our client.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use e2e::{Etcdctl, Exit, Program, Sandbox};
use proto::etcdserverpb::{PutRequest, PutResponse};

/// Number of keys. They are so many that the server sends the snapshot in more than one chunk.
const KEYS: usize = 64;
const VALUE_BYTES: usize = 4096;

#[test]
fn a_snapshot_is_saved_completely_or_not_at_all() {
    let sandbox = Sandbox::new("snapshot-save");
    let etcd = sandbox.single("m0").start();
    let client = etcd.connect();
    for number in 0..KEYS {
        let (key, value) = (format!("k{number}").into(), vec![b'v'; VALUE_BYTES].into());
        let put = PutRequest { key, value, ..PutRequest::default() };
        let _: PutResponse = client.unary("/etcdserverpb.KV/Put", &put).expect("a put");
    }
    let run = |endpoints: Vec<String>, arguments: &[&str]| Etcdctl::ours(endpoints).run(arguments);
    let file = sandbox.directory.join("saved.db");
    let path = file.to_str().expect("a path in UTF-8");
    let saved = run(vec![etcd.client_url()], &["snapshot", "save", path]).success();
    assert_eq!(saved, format!("Snapshot saved at {path}\n"));
    let metadata = std::fs::metadata(&file).expect("the file");
    assert_eq!((metadata.mode() & 0o777, metadata.len() % 512), (0o600, 32));
    let summary = run(vec![], &["snapshot", "status", path]).success();
    // Each key was written at its own revision, and the first of these revisions is 2.
    assert_eq!(summary.split(", ").nth(1), Some((KEYS + 1).to_string().as_str()), "{summary}");

    let part = PathBuf::from(format!("{path}.part"));
    let dead = format!("http://{}:1", etcd.client().ip());
    // The client must use the first endpoint that responds.
    let saved = run(vec![dead.clone(), etcd.client_url()], &["snapshot", "save", path]);
    assert_eq!(saved.stderr, format!("the snapshot is from {}\n", etcd.client_url()));
    let _ = saved.success();
    let before = std::fs::read(&file).expect("the file");
    for (endpoints, arguments, code, expected) in [
        (vec![dead.clone()], &["snapshot", "save", path][..], 5, {
            let address = dead.trim_start_matches("http://");
            format!("Error: connect to {dead}: dial tcp {address}: connect: connection refused\n")
        }),
        (vec![], &["snapshot", "save"], 128, {
            "Error: snapshot save expects one argument\n".to_owned()
        }),
        (vec![], &["snapshot", "status", "/no/file"], 1, {
            "Error: stat /no/file: no such file or directory\n".to_owned()
        }),
    ] {
        let refused = run(endpoints, arguments);
        let stderr = e2e::mask::without_hints(&refused.stderr);
        assert_eq!((refused.exit, stderr), (Exit::Code(code), expected), "{arguments:?}");
    }
    assert!(!part.exists());
    assert!(std::fs::read(&file).expect("the file") == before, "a failed save changed the file");
}

#[test]
fn status_counts_keys_and_refuses_what_restore_refuses() {
    let sandbox = Sandbox::new("snapshot-status");
    let etcd = sandbox.single("m0").start();
    for command in ["put a 1", "put a 2", "put b 1", "put c 1", "del c", "lease grant 600"] {
        etcd.etcdctl().ok(&command.split(' ').collect::<Vec<_>>());
    }
    let file = sandbox.directory.join("saved.db");
    etcd.etcdctl().ok(&["snapshot", "save", &file.to_string_lossy()]);
    let saved = std::fs::read(&file).expect("the file");
    let status = |bytes: &[u8]| {
        std::fs::write(&file, bytes).expect("write the file");
        sandbox.run(Program::OurEtcdutl, &["snapshot", "status", "saved.db"])
    };

    let database = &saved[..saved.len() - 32];
    let mut wrong_checksum = saved.clone();
    wrong_checksum[database.len()] ^= 1;
    let damaged = [&wrong_checksum, &saved[..saved.len() - 1], &database[..database.len() - 512]];
    assert_eq!(damaged.map(|bytes| status(bytes).exit), [Exit::Code(1); 3]);

    for intact in [&saved, database] {
        assert_eq!(status(intact).success().split(", ").nth(2), Some("2"));
    }
}

#[cfg(feature = "real")]
#[test]
fn a_snapshot_comes_from_a_member_with_all_writes() {
    use e2e::{TIMEOUT, eventually, namespace};

    use crate::faults::member::{Member, Storage};
    use crate::faults::network::{Direction, Partition};

    namespace::isolated(|| {
        let sandbox = Sandbox::new("snapshot-current");
        let options = [("election-timeout", "300"), ("heartbeat-interval", "30")];
        let spawn = |number| Member::spawn_with(number, Storage::MachineDisk, &options);
        let mut members = Vec::from_iter((0..3).map(spawn));
        members.iter_mut().for_each(|member| member.etcd.wait_ready(TIMEOUT));
        let endpoints = Vec::from_iter(members.iter().map(|member| member.etcd.client_url()));

        let file = sandbox.directory.join("saved.db").display().to_string();
        let saved_keys = |endpoints: &[String]| {
            let etcdctl = Etcdctl::ours(endpoints.to_vec());
            etcdctl.ok(&["snapshot", "save", &file, "--command-timeout=8s"]);
            let found = etcdctl.ok(&["get", "k", "--from", &file, "--keys-only"]);
            found.split_whitespace().count()
        };

        let _partition = Partition::begin(0, Direction::Both);
        let client = members[1].etcd.connect().with_timeout(std::time::Duration::from_secs(1));
        eventually("a write without m0", TIMEOUT, || client.try_put("k", "v").ok());

        // A client that merely picked an endpoint at random would be right half of the time.
        for _ in 0..4 {
            assert_eq!(saved_keys(&endpoints[..2]), 1);
        }
        assert_eq!(saved_keys(&endpoints[..1]), 0, "a single endpoint is used as it is");

        members[2].etcd.kill9();
        assert_eq!(saved_keys(&endpoints), 1, "without a quorum");
    });
}
