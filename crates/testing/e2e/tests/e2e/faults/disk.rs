//! Disks that become full or slow.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::process::Command;

use e2e::namespace::run;

/// Room for a log segment of 64 MB, the copy that its repair leaves, and a small database.
const SIZE: &str = "size=200m";
/// The file that takes all free space.
const FILLER: &str = "filler";

/// A file system in memory, mounted in the namespace of the round.
pub(super) struct SmallDisk(PathBuf);

impl SmallDisk {
    pub(super) fn mount(path: PathBuf) -> Self {
        std::fs::create_dir_all(&path).expect("create the mount point");
        run("mount", ["-t", "tmpfs", "-o", SIZE, "etch-faults", &*path.to_string_lossy()]);
        Self(path)
    }

    /// Takes all space that is free now.
    pub(super) fn fill(&self) {
        let filler = File::options().create(true).append(true).open(self.0.join(FILLER));
        let copied = filler.and_then(|mut filler| io::copy(&mut io::repeat(0), &mut filler));
        assert_eq!(copied.map_err(|error| error.kind()), Err(ErrorKind::StorageFull));
    }

    pub(super) fn make_room(&self) {
        std::fs::remove_file(self.0.join(FILLER)).expect("remove the filler");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The mount would end with its namespace, but its directory is removed before that.
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}
