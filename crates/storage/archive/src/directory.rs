//! A store that is a directory.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, OpenMode};

use crate::store::{Store, StoreError};

/// An object has this suffix until it is complete.
const UNFINISHED: &str = ".unfinished";

/// Stores each object as a file, and each name prefix as a directory.
pub struct DirectoryStore {
    disk: Arc<dyn Disk>,
    root: PathBuf,
}

impl DirectoryStore {
    /// Creates a store in a directory, which is created with the first object.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, root: PathBuf) -> Self {
        Self { disk, root }
    }

    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let disk = self.disk.as_ref();
        let dir = path.parent().unwrap_or(&self.root);

        // An earlier attempt may have created the directories but failed to sync them, so that a
        // crash could still lose them. That attempt has left `dir` empty. So an empty directory is
        // created and synced again, like a missing directory.
        if self.list_path(dir)?.is_empty() {
            disk.create_dir_all(dir)?;
            disk::sync_names_above(disk, dir, usize::MAX)?;
        }

        // Two writers may store the same object at once. An object's name determines its content,
        // so both write the same bytes, and can safely share this temporary file.
        let unfinished =
            PathBuf::from(OsString::from_iter([path.as_os_str(), UNFINISHED.as_ref()]));
        let written = disk.open(&unfinished, OpenMode::CreateOrOpen).and_then(|file| {
            file.write_at(0, content)?;
            file.sync_data()?;
            disk.rename(&unfinished, path)
        });
        written.inspect_err(|_| drop(disk.remove_file(&unfinished)))?;

        disk.sync_dir(dir)
    }

    /// Returns the path of an object to write or delete. Names are formatted from numbers and never
    /// copied from a listing, so a name outside the archive is a bug.
    fn path_to_change(&self, name: &str) -> PathBuf {
        let is_inside = Path::new(name).components().all(|it| matches!(it, Component::Normal(_)));
        assert!(is_inside, "object {name} is outside the archive");
        self.root.join(name)
    }

    fn list_path(&self, dir: &Path) -> io::Result<Vec<String>> {
        match self.disk.list(dir) {
            // A directory exists only while it has objects, so a missing directory is an empty
            // listing. A missing root, as on a file system that is not mounted, looks the same.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed,
        }
    }

    /// Removes a directory and its parents, stopping at the first that is not empty. Unfinished
    /// files do not count as content.
    fn remove_if_empty(&self, dir: &Path) -> io::Result<()> {
        for dir in dir.ancestors().take_while(|dir| *dir != self.root) {
            let names = self.list_path(dir)?;
            if !names.iter().all(|name| name.ends_with(UNFINISHED)) {
                return self.disk.sync_dir(dir);
            }
            for name in names {
                ignore_missing(self.disk.remove_file(&dir.join(name)))?;
            }

            // Another writer may have stored an object since the listing. That object must stay.
            match self.disk.remove_dir(dir) {
                Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => {
                    return self.disk.sync_dir(dir);
                }
                removed => ignore_missing(removed)?,
            }
        }
        Ok(())
    }
}

impl Store for DirectoryStore {
    fn put(&self, name: &str, content: Bytes) -> Result<(), StoreError> {
        let path = self.path_to_change(name);
        let written = self.write(&path, &content);
        if written.is_err() {
            // Each attempt to store a copy of the database (a *base*) creates a new directory. On a
            // full volume, the attempts keep failing, and their empty directories would use up the
            // inodes.
            drop(self.remove_if_empty(path.parent().unwrap_or(&self.root)));
        }
        written.map_err(failed("write", &path))
    }

    fn get(&self, name: &str, bytes_max: u64) -> Result<Bytes, StoreError> {
        let path = self.root.join(name);
        let read = self.disk.open(&path, OpenMode::Read).and_then(|file| {
            let length = Some(file.len()?).filter(|length| *length <= bytes_max);
            let length = length.and_then(|length| usize::try_from(length).ok());
            let mut content = vec![0; length.ok_or(ErrorKind::FileTooLarge)?];
            file.read_exact_at(0, &mut content).map(|()| content.into())
        });
        read.map_err(failed("read", &path))
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, StoreError> {
        let path = self.root.join(dir);
        self.list_path(&path).map_err(failed("list", &path))
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        let mut paths = names.iter().map(|name| self.path_to_change(name)).peekable();
        while let Some(path) = paths.next() {
            ignore_missing(self.disk.remove_file(&path)).map_err(failed("delete", &path))?;

            // If consecutive names are in one directory, list and sync it once, after the last.
            let dir = path.parent().unwrap_or(&self.root);
            if paths.peek().is_none_or(|next| next.parent() != Some(dir)) {
                self.remove_if_empty(dir).map_err(failed("delete", dir))?;
            }
        }
        Ok(())
    }
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn failed(action: &str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    move |error| StoreError(format!("{action} {}: {error}", path.display()))
}
