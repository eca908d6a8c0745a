//! A file system for tools that write into a data directory while they run as a different user from
//! the server, usually as root.
//!
//! Never:      changes the owner of something that existed before, or of what a link points to.
//! Invariants: a replacement file gets the old file's owner and mode before it is renamed.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;
use std::sync::Arc;

use disk::{BlockFile, Disk, OpenMode};
use nix::libc::O_NOFOLLOW;

use crate::{DIR_MODE, OsDisk, OsFile};

/// Like [`OsDisk`], but what it creates belongs to the server's user, and a file that replaces
/// another keeps that file's owner and mode.
#[derive(Clone, Copy, Debug)]
pub struct OwnerDisk {
    /// User and group ID to give to new files and directories. `None` if they stay with the user
    /// who runs this process.
    owner: Option<(u32, u32)>,
}

impl OwnerDisk {
    /// Returns a disk whose new files get the same owner as the first of `paths` that exists and
    /// does not belong to root. The owner is left unchanged if there is no such path, or if this
    /// process does not run as root, because only root may change a file's owner.
    #[must_use]
    pub fn like(paths: &[&Path]) -> Self {
        let mut existing = paths.iter().filter_map(|path| fs::metadata(path).ok());
        let owner = existing.find(|file| file.uid() != 0).map(|file| (file.uid(), file.gid()));
        let can_give_away = owner.is_some() && nix::unistd::geteuid().is_root();
        Self { owner: if can_give_away { owner } else { None } }
    }

    fn give_away(self, created: &File) -> io::Result<()> {
        let Some((user, group)) = self.owner else { return Ok(()) };
        match fchown(created, Some(user), Some(group)) {
            // Some containers and network file systems do not let even root change a file's owner.
            Err(error) if is_forbidden(&error) => Ok(()),
            given => given,
        }
    }
}

fn is_forbidden(error: &io::Error) -> bool {
    use ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported)
}

fn open_unless_link(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(O_NOFOLLOW).open(path)
}

/// Gives the file at `path` the owner and mode of the file that it is to replace.
fn inherit_owner_and_mode(path: &Path, old: &fs::Metadata) -> io::Result<()> {
    let file = open_unless_link(path)?;

    // The server could not open the new file if it belonged to another user. So a failure to
    // restore the owner is an error, unlike a refusal to restore the group or the mode.
    if file.metadata()?.uid() != old.uid() {
        fchown(&file, Some(old.uid()), None).map_err(|error| {
            let user = old.uid();
            let text = format!(
                "the file must remain owned by user {user}; run this as that user or as root"
            );
            io::Error::new(error.kind(), text)
        })?;
    }

    // Setting the group is refused if this user is not a member of it, and some file systems have
    // no modes. Both refusals are ignored.
    for kept in [fchown(&file, None, Some(old.gid())), file.set_permissions(old.permissions())] {
        kept.or_else(|error| if is_forbidden(&error) { Ok(()) } else { Err(error) })?;
    }

    file.sync_all()
}

impl Disk for OwnerDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn BlockFile>> {
        if matches!(mode, OpenMode::Read | OpenMode::ReadWrite | OpenMode::Direct) {
            return OsDisk.open(path, mode);
        }

        // The owner may be changed only if the file is new. Exclusive creation tells whether the
        // file is new.
        match OsFile::open(path, OpenMode::CreateNew) {
            Ok(created) => {
                self.give_away(&created.file)?;
                Ok(Arc::new(created))
            }
            // With `CreateOrOpen`, this opens the existing file. With `CreateNew`, it fails again
            // with the same error.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => OsDisk.open(path, mode),
            Err(error) => Err(error),
        }
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        // Create the directories one by one, outermost first, to know which of them are new.
        let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
        let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
        for dir in missing.into_iter().rev() {
            match DirBuilder::new().mode(DIR_MODE).create(dir) {
                // Another process has just created the directory, or the name is a dangling
                // symbolic link. Neither was created here, so the owner stays.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                created => created.and_then(|()| self.give_away(&open_unless_link(dir)?))?,
            }
        }

        // This fails if the path is not a directory.
        OsDisk.create_dir_all(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        if let Some(old) = fs::metadata(to).ok().filter(fs::Metadata::is_file) {
            inherit_owner_and_mode(from, &old)?;
        }
        OsDisk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        OsDisk.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        OsDisk.remove_dir(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        OsDisk.remove_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        OsDisk.list(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        OsDisk.sync_dir(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        OsDisk.exists(path)
    }
}
