//! File systems that run out of room or turn read-only. Mounting them needs root.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sched::{CloneFlags, unshare};

/// Runs `work` in a mount namespace, which only the processes that it starts share.
pub fn with_own_mounts(work: impl FnOnce() + Send) {
    let in_namespace = || {
        unshare(CloneFlags::CLONE_NEWNS).expect("a mount namespace");
        run(Command::new("mount").args(["--make-rprivate", "/"]));
        work();
    };
    let outcome = std::thread::scope(|scope| scope.spawn(in_namespace).join());
    outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

/// A mounted file system. It is unmounted when this value is dropped.
pub struct Mount(pub PathBuf);

impl Mount {
    /// Mounts a file system in memory.
    pub fn new(path: &Path, options: &str) -> Self {
        std::fs::create_dir_all(path).expect("create mount point");
        run(Command::new("mount").args(["-t", "tmpfs", "-o", options, "etch-e2e"]).arg(path));
        Self(path.to_owned())
    }

    /// Mounts the ext4 in an image beside `path`, and creates that image if there is none.
    pub fn ext4(path: &Path) -> Self {
        let image = path.with_extension("img");
        if !image.exists() {
            std::fs::create_dir_all(path).expect("create mount point");
            run(Command::new("mkfs.ext4").arg("-q").arg(&image).arg("300M"));
        }
        run(Command::new("mount").args(["-o", "loop,errors=remount-ro"]).arg(&image).arg(path));
        Self(path.to_owned())
    }

    /// Changes the mount options.
    pub fn remount(&self, options: &str) {
        run(Command::new("mount").args(["-o", &format!("remount,{options}")]).arg(&self.0));
    }

    /// Takes all free bytes.
    pub fn fill(&self) {
        let filler = File::options().create(true).append(true).open(self.0.join("filler"));
        let copied = filler.and_then(|mut filler| io::copy(&mut io::repeat(0), &mut filler));
        assert_eq!(copied.map_err(|error| error.kind()), Err(ErrorKind::StorageFull));
    }

    /// Frees the bytes that [`Mount::fill`] has taken.
    pub fn make_room(&self) {
        std::fs::remove_file(self.0.join("filler")).expect("remove the filler");
    }

    /// Takes all free inodes: files can grow, but no new one can be made.
    pub fn use_up_inodes(&self) {
        let create = |number| File::create(self.0.join(format!("filler-{number}"))).err();
        let error = (0..1_000).find_map(create).expect("a mount with few inodes");
        assert_eq!(error.kind(), ErrorKind::StorageFull);
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // A lazy unmount also works if a failed test has left a process that still uses the file
        // system.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

/// Runs a command that must succeed.
pub fn run(command: &mut Command) {
    let output = command.output().expect("start a program for mounts");
    assert!(output.status.success(), "{command:?}: {output:?}");
}
