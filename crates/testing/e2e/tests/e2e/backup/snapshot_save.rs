//! Tests `etcdctl snapshot save` and `etcdctl snapshot status` with our server and our client.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use e2e::{Etcdctl, Exit, Sandbox};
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
