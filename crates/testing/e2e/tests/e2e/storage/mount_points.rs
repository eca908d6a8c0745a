//! Tests data directories that are mount points. Users mount file systems there so that the log or
//! a member has its own disk. These tests need root.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use e2e::{Addresses, Etcd, Process, Program, Spec, TempDir, eventually, http};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Size of a mounted file system. It has room for a log segment and a database.
const SIZE: &str = "300M";
/// The user ID of `nobody`, a user without special permissions.
const NOBODY: &str = "65534";

#[track_caller]
fn run(program: &str, arguments: &[&str]) {
    let output = Command::new(program).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("start {program}: {error}"));
    assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
}

/// A mounted file system. It is unmounted when this value is dropped.
struct Mount(PathBuf);

impl Mount {
    /// Mounts an empty in-memory file system.
    fn tmpfs(place: &Path) -> Self {
        std::fs::create_dir_all(place).expect("create mount point");
        let size = format!("size={SIZE}");
        run("mount", &["-t", "tmpfs", "-o", &size, "tmpfs", path(place)]);
        Self(place.to_owned())
    }

    /// Mounts a file system that contains a directory `lost+found`, like most disks.
    fn ext4(place: &Path) -> Self {
        std::fs::create_dir_all(place).expect("create mount point");
        let image = place.with_extension("img");
        run("truncate", &["-s", SIZE, path(&image)]);
        run("mkfs.ext4", &["-q", path(&image)]);
        run("mount", &["-o", "loop", path(&image), path(place)]);
        assert!(place.join("lost+found").is_dir());
        Self(place.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // A lazy unmount also works if a failed test has left a server that still uses the file
        // system.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

fn path(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

#[track_caller]
fn write(etcd: &Etcd, key: &str) {
    let reply = http::form(etcd.client(), "PUT", &format!("/v2/keys/{key}"), "value=v");
    assert_eq!(reply.expect("an answer").status, 201);
}

/// Starts a member, writes data, kills the member and starts it again. All data must still be
/// there.
#[track_caller]
fn lives(spec: &Spec) {
    let mut etcd = spec.start();
    write(&etcd, "first");
    etcd.kill9();
    etcd.restart();
    write(&etcd, "second");
    etcd.terminate();
    etcd.restart();
    for key in ["first", "second"] {
        let reply = http::get(etcd.client(), &format!("/v2/keys/{key}")).expect("an answer");
        assert_eq!(reply.status, 200, "{key}");
    }
    etcd.terminate();
}

#[test]
fn root_can_mount_any_directory_of_a_member() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("mounts"));
    let member = |name: &str| {
        let host = addresses.claim();
        Etcd::builder(Program::Ours).member(name, host, directory.path())
    };
    for (kind, mount) in [("tmpfs", Mount::tmpfs as fn(&Path) -> Mount), ("ext4", Mount::ext4)] {
        let spec = member(&format!("{kind}-log"));
        let place = directory.join(format!("{kind}-wal"));
        let log = mount(&place);
        lives(&spec.set("wal-dir", path(&place)));
        assert!(log.0.join("0000000000000000-0000000000000000.wal").is_file());

        let spec = member(&format!("{kind}-data"));
        let _data = mount(&spec.data_dir());
        lives(&spec);

        // In this part of the test, the member directory and the directories in it are mount points
        // as well.
        let spec = member(&format!("{kind}-all"));
        let mut mounts = ["", "member", "member/wal", "member/snap"]
            .map(|name| mount(&spec.data_dir().join(name)));
        // File systems are unmounted in the order of this list. A mount inside another one must be
        // unmounted first.
        mounts.reverse();
        lives(&spec);
    }
}

/// The directory that contains a mount point usually belongs to root, so the server cannot write to
/// that directory.
#[test]
fn root_can_give_mount_points_to_another_user() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("mounts-user"));
    let spec = Etcd::builder(Program::Ours).member("u", addresses.claim(), directory.path());
    let wal = directory.join("wal");
    let mounts = [Mount::ext4(&wal), Mount::ext4(&spec.data_dir())];
    for mount in &mounts {
        run("chown", &[NOBODY, path(&mount.0)]);
    }
    // The test runs the server as another user, who may not be able to read the build directory. So
    // the program is copied: by `cp`, because a child of another test could inherit our open file,
    // which could then not be executed.
    let program = directory.join("etcd");
    run("cp", &[path(&Program::Ours.path()), path(&program)]);
    let command = spec.clone().set("wal-dir", path(&wal)).command();
    let mut as_user = Command::new("setpriv");
    as_user.args(["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups", "--"]);
    as_user.arg(&program).args(command.get_args()).current_dir("/");
    let process = Process::spawn("etcd as another user", as_user, &directory.join("user.log"));
    let client = spec.setting("listen-client-urls").expect("set").replace("http://", "");
    let client = client.parse().expect("an address");
    eventually("a healthy server", TIMEOUT, || {
        http::get(client, "/health").ok().filter(|reply| reply.status == 200)
    });
    assert!(!process.log().contains("\"level\":\"error\""), "{}", process.log());
}
