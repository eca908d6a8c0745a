//! `--root-password-file`, `--root-password-reset`, and etcdctl's `--password-file`.

use e2e::{Cluster, Program, TIMEOUT};

use crate::membership::commands::{etcdctl, restart_as};

const MISMATCH: &str = "restart a member with --root-password-reset";

fn start(label: &str, count: usize) -> (Cluster, String) {
    let cluster = Cluster::start_with(label, &vec![Program::Ours; count], |_, spec| {
        let path = spec.data_dir().with_extension("password");
        std::fs::write(&path, "old\n").expect("write");
        spec.set("root-password-file", path.to_string_lossy()).set("bcrypt-cost", "4")
    });
    let path = cluster.specs()[0].setting("root-password-file").expect("a path").to_owned();
    (cluster, path)
}

#[test]
fn a_changed_root_password_file_applies_only_with_the_reset_flag() {
    let (mut cluster, path) = start("root-reset", 2);
    assert!(!cluster.member(0).log().contains(MISMATCH));
    std::fs::write(path, "new\n").expect("write");
    let spec = cluster.specs()[0].clone();
    restart_as(&mut cluster, 0, &spec);
    cluster.member(0).wait_log(MISMATCH, TIMEOUT);
    etcdctl(cluster.member(0), "put kept yes --user=root:old");

    let spec = spec.set("root-password-reset", "true");
    let [first, second] = [(); 2].map(|()| {
        restart_as(&mut cluster, 0, &spec);
        etcdctl(cluster.member(0), "auth status --user=root:new")
    });
    assert_eq!(first, second, "a new auth revision invalidates tokens");
    assert_eq!(etcdctl(cluster.member(1), "get kept --user=root:new"), "kept\nyes\n");
    let tool = cluster.etcdctl();
    assert!(tool.run(&["get", "k", "--user=root:old"]).stderr.contains("authentication failed"));
    assert!(tool.run(&["get", "k"]).stderr.contains("user name is empty"));

    let (_, log) = spec.unset("root-password-file").run_to_end(TIMEOUT);
    assert!(log.contains("needs --root-password-file"), "{log}");
}

#[test]
fn etcdctl_reads_a_password_file_as_the_server_does() {
    let (cluster, path) = start("password-file", 1);
    let tool = cluster.etcdctl();
    let run = |text: &[u8], flags: &[&str]| {
        std::fs::write(&path, text).expect("write");
        let mut command = tool.command(&[&["put", "k", "v"], flags].concat());
        command.env("ETCDCTL_PASSWORD_FILE", &path);
        e2e::etcdctl::run(command, "", TIMEOUT)
    };
    for text in [&b"old"[..], b"old\n", b"old\r\n\r\n", b"\xef\xbb\xbfold", b"\xff\xfeo\0l\0d\0"] {
        assert_eq!(run(text, &["--user=root"]).success(), "OK\n");
    }
    for text in ["", "old \n", "old\nnew", &"x".repeat(73)] {
        let error = run(text.as_bytes(), &["--user=root"]).stderr;
        assert!(error.contains("invalid --password-file"), "{text:?}: {error}");
    }
    assert_eq!(run(b"", &["--user=root:old"]).success(), "OK\n");
    assert_eq!(run(b"", &["--user=root", "--password=old"]).success(), "OK\n");
}
