//! Tests that root, who runs the tools, leaves files that the server's user can open. These tests
//! need root.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Exit, Program, Sandbox, v2};

use crate::backup::keys;

/// User and group of the server.
const SERVER: (u32, u32) = (65534, 65533);

/// Returns a path and everything below it, except `lost+found`.
fn tree(path: &Path) -> Vec<PathBuf> {
    let below = std::fs::read_dir(path).into_iter().flatten().map(|it| it.expect("a name").path());
    let below = below.filter(|it| !it.ends_with("lost+found")).flat_map(|it| tree(&it));
    below.chain([path.to_owned()]).collect()
}

fn give_to_server(path: &Path) {
    for path in tree(path) {
        chown(path, Some(SERVER.0), Some(SERVER.1)).expect("chown");
    }
}

#[track_caller]
fn assert_of_server(dir: &Path, arguments: &str) {
    for path in tree(dir) {
        let file = path.metadata().expect("a file");
        assert_eq!((file.uid(), file.gid()), SERVER, "{} after {arguments}", path.display());
    }
}

#[test]
fn files_written_by_root_are_owned_by_the_server_user() {
    let sandbox = Sandbox::new("etcdutl-owners");
    let mut etcd = sandbox.member_with_v2(Program::Ours, "m").start();
    etcd.etcdctl().ok(&["put", "k", "v"]);
    v2::put(etcd.client(), "old", "value=v");
    let _ = etcd.etcdctl().ok(&[
        "snapshot",
        "save",
        &sandbox.directory.join("saved.db").to_string_lossy(),
    ]);
    etcd.terminate();
    for dir in ["volume/lost+found", "var"] {
        std::fs::create_dir_all(sandbox.directory.join(dir)).expect("mkdir");
    }
    ["m.etcd", "volume", "var"].iter().for_each(|dir| give_to_server(&sandbox.directory.join(dir)));
    let db = sandbox.directory.join("m.etcd/member/snap/db");
    std::fs::set_permissions(&db, PermissionsExt::from_mode(0o640)).expect("chmod");
    for (arguments, dirs) in [
        ("defrag --data-dir=m.etcd", &["m.etcd"][..]),
        ("backup --data-dir=m.etcd --backup-dir=b/1 --backup-wal-dir=log --with-v3", &["b", "log"]),
        ("recover m.etcd --data-dir=recovered", &["recovered"]),
        ("snapshot restore saved.db --data-dir=volume", &["volume"]),
        ("snapshot restore saved.db --data-dir=var/new", &["var"]),
        ("v2-to-v3 --data-dir=b/1 --wal-dir=log", &["b", "log"]),
        ("migrate --data-dir=m.etcd --target-version=3.6 --force", &["m.etcd"]),
    ] {
        let done = sandbox.run(Program::OurEtcdutl, &arguments.split(' ').collect::<Vec<_>>());
        assert_eq!(done.exit, Exit::Code(0), "{arguments}: {done:?}");
        dirs.iter().for_each(|dir| assert_of_server(&sandbox.directory.join(dir), arguments));
    }
    assert_eq!(db.metadata().expect("the database").mode() & 0o777, 0o640);
}

/// File systems in memory, which are unmounted when this value is dropped.
struct Mounts(Vec<PathBuf>);

impl Drop for Mounts {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").args(self.0.iter().rev()).status();
    }
}

#[test]
fn restore_recover_and_backup_can_write_into_mount_points() {
    let sandbox = Sandbox::new("etcdutl-mounts");
    let mut etcd = sandbox.member_with_v2(Program::Ours, "m").start();
    etcd.etcdctl().ok(&["put", "k", "v"]);
    let _ = etcd.etcdctl().ok(&[
        "snapshot",
        "save",
        &sandbox.directory.join("saved.db").to_string_lossy(),
    ]);
    etcd.terminate();
    for arguments in [
        "snapshot restore saved.db --data-dir=n.etcd",
        "recover m.etcd --data-dir=n.etcd",
        "backup --data-dir=m.etcd --backup-dir=n.etcd --with-v3",
    ] {
        let dirs = ["n.etcd", "n.etcd/member", "n.etcd/member/snap", "n.etcd/member/wal"];
        let mounts = Mounts(dirs.map(|dir| sandbox.directory.join(dir)).into());
        for dir in &mounts.0 {
            std::fs::create_dir_all(dir).expect("a mount point");
            let mount = Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(dir).status();
            assert!(mount.expect("start mount").success());
            std::fs::create_dir(dir.join("lost+found")).expect("mkdir");
        }
        let done = sandbox.run(Program::OurEtcdutl, &arguments.split(' ').collect::<Vec<_>>());
        assert_eq!(done.exit, Exit::Code(0), "{arguments}: {done:?}");
        let mut etcd =
            sandbox.member_with_v2(Program::Ours, "n").set("force-new-cluster", "true").start();
        assert_eq!(keys(&etcd).1, 1, "{arguments}");
        etcd.terminate();
    }
}
