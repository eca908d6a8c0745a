//! Compares rendered output with its destination, stages it, and installs it.
//!
//! Invariants: a staged file is never readable by more users than the destination will be. After an
//!             error the destination has its old text.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{
    FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cli::io_text;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, faccessat, getegid, geteuid};
use rand::RngExt as _;

use crate::mark::Mark;

/// The mode of a new file whose resource names none.
const DEFAULT_MODE: u32 = 0o644;
/// The mode of a staged file that will not become the destination itself.
const PRIVATE_MODE: u32 = 0o600;
/// How much of a destination's name is used in the name of its staged file.
const NAME_MAX_BYTES: usize = 200;
/// Limit for reading the existing file. It is raised if the new content is larger.
const OLD_TEXT_MAX_BYTES: u64 = 64 << 20;

/// What a resource says about its destination, besides the text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attributes {
    pub(crate) mode: Option<u32>,
    pub(crate) uid: Option<u32>,
    pub(crate) gid: Option<u32>,
    /// Whether an existing file keeps its owner if none is configured, instead of getting this
    /// process's user.
    pub(crate) keeps_owner: bool,
    pub(crate) is_in_place: bool,
}

/// A destination's current and desired state.
pub(crate) struct Destination {
    /// Absolute, and without links.
    target: PathBuf,
    /// The directory for the staged file and the mark: the target's own, if it is writable.
    workplace: PathBuf,
    old: Option<(Metadata, Vec<u8>)>,
    text: Vec<u8>,
    mode: u32,
    /// `None` keeps the file's current one.
    uid: Option<u32>,
    gid: Option<u32>,
    is_in_place: bool,
}

/// A staged file. It is removed when this is dropped.
pub(crate) struct Staged {
    pub(crate) path: PathBuf,
    pub(crate) is_kept: bool,
}

impl Drop for Staged {
    fn drop(&mut self) {
        if !self.is_kept {
            // A check may have removed it.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Returns a canonical path for the file, even if the file does not exist.
pub(crate) fn identity(dest: &Path) -> PathBuf {
    resolve(dest).or_else(|_| std::path::absolute(dest)).unwrap_or_default()
}

fn resolve(dest: &Path) -> io::Result<PathBuf> {
    let dest = std::path::absolute(dest)?;
    match (dest.canonicalize(), dest.parent(), dest.file_name()) {
        (Err(error), ..) if error.kind() == ErrorKind::NotFound && dest.is_symlink() => {
            Err(io::Error::other("it is a link to a file that does not exist"))
        }
        (Err(error), Some(directory), Some(name)) if error.kind() == ErrorKind::NotFound => {
            let absent =
                || io::Error::other(format!("there is no directory {}", directory.display()));
            let path = directory.canonicalize().map_err(|_| absent())?.join(name);
            let is_directory = dest.as_os_str().as_bytes().ends_with(b"/");
            if is_directory { Err(io::Error::other("it ends with /")) } else { Ok(path) }
        }
        (resolved, ..) => resolved,
    }
}

impl Destination {
    /// Inspects `dest`, which will receive `text`.
    pub(crate) fn inspect(dest: &Path, text: Vec<u8>, wanted: Attributes) -> io::Result<Self> {
        let target = resolve(dest)?;
        // Use the unresolved path, so that the kernel's symlink protection for /tmp applies.
        let old = match dest.metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Ok(old) if old.is_dir() => return Err(io::Error::other("it is a directory")),
            Ok(old) if !old.is_file() => return Err(io::Error::other("it is not a regular file")),
            old => {
                let (mut bytes, limit) =
                    (Vec::new(), OLD_TEXT_MAX_BYTES.max(text.len() as u64 + 1));
                File::open(&target)?.take(limit).read_to_end(&mut bytes)?;
                Some((old?, bytes))
            }
        };
        let directory = target.parent().unwrap_or(&target);
        let is_closed = old.is_some()
            && faccessat(AT_FDCWD, directory, AccessFlags::W_OK, AtFlags::AT_EACCESS).is_err();
        let is_in_place =
            is_closed || (old.is_some() && (wanted.is_in_place || is_mounted(&target)));
        let takes_over = !wanted.keeps_owner && !is_in_place;
        Ok(Self {
            workplace: if is_closed { std::env::temp_dir() } else { directory.to_owned() },
            mode: wanted
                .mode
                .or(old.as_ref().map(|(old, _)| old.mode() & 0o7777))
                .unwrap_or(DEFAULT_MODE),
            uid: wanted.uid.or(takes_over.then(|| geteuid().as_raw())),
            gid: wanted.gid.or(takes_over.then(|| getegid().as_raw())),
            target,
            old,
            text,
            is_in_place,
        })
    }

    /// The old and the new text.
    pub(crate) fn texts(&self) -> (Option<&[u8]>, &[u8]) {
        (self.old.as_ref().map(|(_, text)| &text[..]), &self.text)
    }

    pub(crate) fn is_current(&self) -> bool {
        self.texts().0 == Some(&self.text) && self.wrong_attributes().is_empty()
    }

    /// Describes each attribute that differs, as in `has mode 0644 should be 0600`.
    pub(crate) fn wrong_attributes(&self) -> Vec<String> {
        let Some((old, _)) = &self.old else { return Vec::new() };
        let ids = [("UID", old.uid(), self.uid), ("GID", old.gid(), self.gid)].map(
            |(name, is, wanted)| {
                wanted.filter(|it| *it != is).map(|it| format!("has {name} {is} should be {it}"))
            },
        );
        let (is, wanted) = (old.mode() & 0o7777, self.mode);
        let mode = (is != wanted).then(|| format!("has mode {is:04o} should be {wanted:04o}"));
        ids.into_iter().chain([mode]).flatten().collect()
    }

    /// Whether the text goes into the existing file, so that only a check needs a staged file.
    pub(crate) fn is_in_place(&self) -> bool {
        self.is_in_place
    }

    pub(crate) fn mark(&self) -> Mark {
        Mark::new(&self.workplace, &self.target)
    }

    /// Writes the text to a new file, from which a check can read it.
    pub(crate) fn stage(&self) -> io::Result<Staged> {
        let name = self.target.file_name().unwrap_or_default().as_bytes();
        let number = rand::rng().random::<u32>().to_string();
        let name = [b".", &name[..name.len().min(NAME_MAX_BYTES)], number.as_bytes()].concat();
        let path = self.workplace.join(OsStr::from_bytes(&name));
        let file = File::options().write(true).create_new(true).mode(PRIVATE_MODE).open(&path);
        let mut file = file.map_err(|error| {
            io::Error::other(format!(
                "cannot create a file in {}: {}",
                self.workplace.display(),
                io_text(&error)
            ))
        })?;
        let staged = Staged { path, is_kept: false };
        file.write_all(&self.text)?;
        // A file staged elsewhere stays private, because the permissions of the destination's
        // directory do not protect it there.
        if self.target.parent() == Some(&self.workplace) {
            self.give_attributes(&file)?;
        }
        if !self.is_in_place {
            file.sync_all()?;
        }
        close_everywhere(file, &staged.path);
        Ok(staged)
    }

    /// Durably replaces the destination's content. A check may have edited the staged file.
    pub(crate) fn replace(&self, staged: Option<Staged>) -> io::Result<()> {
        let Some(mut staged) = staged else { return self.overwrite(&self.text) };
        if !self.is_in_place {
            match fs::rename(&staged.path, &self.target) {
                Err(error) if error.kind() == ErrorKind::ResourceBusy => {}
                renamed => {
                    renamed?;
                    staged.is_kept = true;
                    // Some file systems cannot sync a directory, and the file is in place by now.
                    let _ = File::open(&self.workplace).and_then(|directory| directory.sync_all());
                    return Ok(());
                }
            }
        }
        self.overwrite(&fs::read(&staged.path)?)
    }

    fn overwrite(&self, text: &[u8]) -> io::Result<()> {
        let file = File::options().write(true).open(&self.target)?;
        // A full disk must be detected before the old text is touched.
        if let Err(error) = platform::reserve(&file, text.len() as u64)
            && matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        {
            return Err(error);
        }
        if !self.wrong_attributes().is_empty() {
            self.give_attributes(&file)?;
        }
        let write = |text: &[u8]| {
            file.write_all_at(text, 0)?;
            file.set_len(text.len() as u64)?;
            file.sync_all()
        };
        write(text).inspect_err(|_| drop(self.texts().0.map(write)))?;
        close_everywhere(file, &self.target);
        Ok(())
    }

    fn give_attributes(&self, file: &File) -> io::Result<()> {
        let (is, mut mode) = (file.metadata()?, self.mode);
        let (uid, gid) =
            (self.uid.filter(|it| *it != is.uid()), self.gid.filter(|it| *it != is.gid()));
        if uid.or(gid).is_some() {
            let refused =
                |error| io::Error::other(format!("cannot change its owner: {}", io_text(&error)));
            fchown(file, uid, gid).map_err(refused)?;
        }
        if let Some((old, _)) = &self.old {
            // Only root can keep the old owner. If the old group cannot be kept, the new group gets
            // no more rights than others have.
            if self.uid.is_none() && old.uid() != is.uid() {
                let _ = fchown(file, Some(old.uid()), None);
            }
            if self.gid.is_none()
                && old.gid() != is.gid()
                && fchown(file, None, Some(old.gid())).is_err()
            {
                mode = (mode & !0o070) | (mode & (mode << 3) & 0o070);
            }
        }
        file.set_permissions(Permissions::from_mode(mode))
    }
}

/// Closes a file, and waits until no process that is being started has a copy of its descriptor.
/// Until then, executing the file fails with "Text file busy". All copies share one lock.
fn close_everywhere(file: File, path: &Path) {
    /// Maximum wait for the lock, in case an unrelated process holds it.
    const TIMEOUT: Duration = Duration::from_secs(2);
    let (Ok(()), Ok(probe)) = (file.try_lock(), File::open(path)) else { return };
    drop(file);
    let began = Instant::now();
    while matches!(probe.try_lock_shared(), Err(fs::TryLockError::WouldBlock))
        && began.elapsed() < TIMEOUT
    {
        std::thread::sleep(Duration::from_millis(1));
    }
    // Unlock explicitly, because an inherited copy of this descriptor would keep the lock.
    let _ = probe.unlock();
}

/// Whether the file is itself a mount point, such as a bind mount in a container.
fn is_mounted(target: &Path) -> bool {
    let mount = |path: &Path| platform::mount_id(&File::open(path).ok()?);
    matches!((mount(target), target.parent().and_then(mount)), (Some(own), Some(other)) if own != other)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_staged_script_becomes_executable_after_a_child_closes_its_inherited_descriptor() {
        let path = std::env::temp_dir().join(format!("etch-staged-{}", std::process::id()));
        let mut file =
            File::options().write(true).create_new(true).mode(0o700).open(&path).unwrap();
        let staged = Staged { path, is_kept: false };
        file.write_all(b"#!/bin/sh\n").unwrap();
        let execute = || Command::new(&staged.path).status().map(drop).map_err(|it| it.kind());
        let copy = Stdio::from(file.try_clone().unwrap());
        let mut holder = Command::new("sleep").arg("0.2").stdout(copy).spawn().unwrap();
        assert_eq!(execute(), Err(ErrorKind::ExecutableFileBusy));
        close_everywhere(file, &staged.path);
        assert_eq!(execute(), Ok(()));
        holder.wait().unwrap();
    }
}
