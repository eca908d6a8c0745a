//! Tests data directories that are mount points. Users mount file systems there so that the log or
//! a member has its own disk. These tests need root.

use std::path::Path;
use std::process::Command;

use e2e::mount::Mount;
use e2e::{Process, Program, Sandbox, Spec, TIMEOUT, eventually, http, namespace, v2};

/// The user ID of `nobody`, a user without special permissions.
const NOBODY: &str = "65534";

fn path(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

/// Starts a member, writes data, kills the member and starts it again. All data must still be
/// there.
#[track_caller]
fn assert_keeps_data(spec: &Spec) {
    let mut etcd = spec.start();
    v2::put(etcd.client(), "first", "value=v");
    etcd.kill_and_restart();
    v2::put(etcd.client(), "second", "value=v");
    etcd.terminate();
    etcd.restart();
    for key in ["first", "second"] {
        assert!(v2::exists(etcd.client(), key), "{key}");
    }
    etcd.terminate();
}

#[test]
fn any_data_subdirectory_can_be_a_mount_point() {
    let sandbox = Sandbox::new("mounts");
    let tmpfs: fn(&Path) -> Mount = |path| Mount::new(path, "size=300m");
    // Unlike tmpfs, ext4 has a directory `lost+found`, as most disks do.
    for (kind, mount) in [("tmpfs", tmpfs), ("ext4", Mount::ext4)] {
        let spec = sandbox.single(&format!("{kind}-log"));
        let wal = sandbox.directory.join(format!("{kind}-wal"));
        let log = mount(&wal);
        assert_keeps_data(&spec.set("wal-dir", path(&wal)));
        assert!(log.0.join("0000000000000000-0000000000000000.wal").is_file());

        let spec = sandbox.single(&format!("{kind}-data"));
        let _data = mount(&spec.data_dir());
        assert_keeps_data(&spec);

        // In this part of the test, the member directory and the directories in it are mount points
        // as well.
        let spec = sandbox.single(&format!("{kind}-all"));
        let mut mounts = ["", "member", "member/wal", "member/snap"]
            .map(|name| mount(&spec.data_dir().join(name)));
        // File systems are unmounted in the order of this list. A mount inside another one must be
        // unmounted first.
        mounts.reverse();
        assert_keeps_data(&spec);
    }
}

/// The directory that contains a mount point usually belongs to root, so the server cannot write to
/// that directory.
#[test]
fn an_unprivileged_server_can_use_mount_points() {
    let sandbox = Sandbox::new("mounts-user");
    let spec = sandbox.single("u");
    let wal = sandbox.directory.join("wal");
    let mounts = [Mount::ext4(&wal), Mount::ext4(&spec.data_dir())];
    for mount in &mounts {
        namespace::run("chown", [NOBODY, path(&mount.0)]);
    }
    // The test runs the server as another user, who may not be able to read the build directory. So
    // the program is copied: by `cp`, because a child of another test could inherit our open file,
    // which could then not be executed.
    let program = sandbox.directory.join("etcd");
    namespace::run("cp", [path(&Program::Ours.path()), path(&program)]);
    let command = spec.clone().set("wal-dir", path(&wal)).command();
    let mut as_user = Command::new("setpriv");
    as_user.args(["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups", "--"]);
    as_user.arg(&program).args(command.get_args()).current_dir("/");
    let process =
        Process::spawn("etcd as another user", as_user, &sandbox.directory.join("user.log"));
    let client = spec.setting("listen-client-urls").expect("set").replace("http://", "");
    let client = client.parse().expect("an address");
    eventually("a healthy server", TIMEOUT, || {
        http::get(client, "/health").ok().filter(|reply| reply.status == 200)
    });
    assert!(!process.log().contains("\"level\":\"error\""), "{}", process.log());
}
