//! Creates the data directory of a member so that it appears only when it is complete.
//!
//! Files are *staged*: written into a temporary directory, and then renamed. A *part* is a
//! directory of the result together with its temporary directory. Usually `member` is the only
//! part. There are several parts if the log is outside `member`, or if `member` exists already.
//!
//! Owns:       the directories whose names end with `unfinished`.
//! Never:      changes data that existed before, except that it deletes `auto/state`; renames or
//!             removes a directory that existed before, because it may be a mount point.
//! Invariants: files get their final names only when all are durable, and the log gets its name
//!             last. In this order an interruption does no harm: a server refuses a database
//!             without a log, but with a log and no database it would start an empty cluster.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, Paths};

use crate::BackupError;

/// Name or suffix of directories whose content is not final yet.
const UNFINISHED: &str = "unfinished";
/// The directory that a new file system has at its root.
const LOST_AND_FOUND: &str = "lost+found";

/// The subdirectory of the data directory in which a member with `--initial-cluster-state=auto`
/// keeps its bootstrap state. It stays behind when the directory `member` is deleted.
const AUTO: &str = "auto";

/// A data directory that is being written.
pub(crate) struct StagedDirectory {
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
    /// The directories into which the files are written.
    pub(crate) unfinished: Paths,
    /// The directories in which the files end up.
    pub(crate) finished: Paths,
    /// The directories that are staged separately, in the order in which they get their final
    /// names.
    parts: Vec<Part>,
    /// Parent directories that have to be created, innermost first.
    missing: Vec<PathBuf>,
}

/// A directory of the result (`finished`), and the temporary directory in which its files are
/// written first (`unfinished`).
struct Part {
    finished: PathBuf,
    /// The temporary directory. If `finished` exists, it may be a mount point, and a rename cannot
    /// cross file systems; so the temporary directory is inside `finished`. Otherwise it is beside
    /// `finished`.
    unfinished: PathBuf,
    exists: bool,
}

impl Part {
    fn new(disk: &dyn Disk, dir: &Path) -> Self {
        // A trailing slash would turn the suffix into a separate path component.
        let finished: PathBuf = dir.components().collect();
        // The lookup fails if, for example, a parent is a file, or permission to search the parent
        // is denied. The directory then counts as missing. Creating the temporary directory beside
        // it fails for the same reason, and reports the error.
        let exists = disk.exists(&finished).unwrap_or(false);
        let mut unfinished = finished.clone().into_os_string();
        unfinished.push(format!("{}{UNFINISHED}", if exists { '/' } else { '.' }));
        Self { finished, unfinished: unfinished.into(), exists }
    }
}

impl StagedDirectory {
    /// Chooses the directories, and changes nothing yet.
    pub(crate) fn plan(disk: &Arc<dyn Disk>, data_dir: &Path, wal_dir: Option<&Path>) -> Self {
        let finished = Paths::new(data_dir, wal_dir);
        let member = Part::new(disk.as_ref(), &data_dir.join("member"));

        // If `member` does not exist yet, everything inside it is staged together and appears with
        // one rename. Otherwise the snapshot directory and the log directory are staged separately,
        // as is a log directory outside `member`. The log comes last in `parts`, because it must
        // not appear before the database.
        let mut parts = Vec::new();
        let mut unfinished_of = |dir: &Path| match dir.strip_prefix(&member.finished) {
            Ok(inside) if !member.exists => member.unfinished.join(inside),
            _ => {
                let part = Part::new(disk.as_ref(), dir);
                let unfinished = part.unfinished.clone();
                parts.push(part);
                unfinished
            }
        };
        let unfinished =
            Paths { snap: unfinished_of(&finished.snap), wal: unfinished_of(&finished.wal) };
        if !member.exists {
            parts.insert(0, member);
        }

        // Remember which parent directories will be new: `finish` must make their directory entries
        // durable, and `discard` must not remove a directory that existed before. For that reason,
        // a directory that cannot be looked up counts as existing.
        let is_missing =
            |dir: &&Path| !dir.as_os_str().is_empty() && !disk.exists(dir).unwrap_or(true);
        let above = parts.iter().flat_map(|part| part.finished.ancestors().skip(1));
        let missing = above.filter(is_missing).map(Path::to_path_buf).collect();

        Self {
            disk: Arc::clone(disk),
            data_dir: data_dir.to_path_buf(),
            unfinished,
            finished,
            parts,
            missing,
        }
    }

    /// Starts writing a data directory. `data_dir` and the log directory must be missing or empty.
    pub(crate) fn begin(
        disk: &Arc<dyn Disk>,
        data_dir: &Path,
        wal_dir: Option<&Path>,
    ) -> Result<Self, BackupError> {
        let staged = Self::plan(disk, data_dir, wal_dir);

        // A directory that cannot be listed may hold data. So it gets the same error as a directory
        // that is not empty, here and for the log directory below.
        let names = staged.contents(&staged.data_dir);
        if !names.is_ok_and(|names| names.iter().all(|name| staged.is_left_by_auto(name))) {
            return Err(BackupError::NotEmpty { path: staged.data_dir });
        }
        if !staged.is_empty(&staged.finished.wal) {
            return Err(BackupError::WalDirExists { path: staged.finished.wal });
        }

        staged.create().map_err(BackupError::io("mkdir", &staged.parts[0].unfinished))?;
        Ok(staged)
    }

    /// Creates the directory for the database, after removing what an interrupted command has left.
    pub(crate) fn create(&self) -> io::Result<()> {
        self.remove_unfinished();
        self.disk.create_dir_all(&self.unfinished.snap).inspect_err(|_| self.discard())
    }

    /// Whether the entry `name` of the data directory is a harmless directory `auto`, left by a
    /// former member with `--initial-cluster-state=auto`. The data directory still counts as empty
    /// with it. An `auto` that contains `staged/member` is not harmless, because the next start
    /// would replace the new data with `staged/member`.
    fn is_left_by_auto(&self, name: &str) -> bool {
        let auto = self.data_dir.join(AUTO);
        name == AUTO
            && self.disk.list(&auto).is_ok()
            && self.disk.exists(&auto.join("staged/member")).is_ok_and(|exists| !exists)
    }

    /// Removes the file `auto/state` of a former member. The file may record a conflict or an
    /// unfinished recovery, which the next start would apply to the new data. The rest of `auto`
    /// stays.
    fn remove_auto_state(&self) -> Result<(), BackupError> {
        let auto = self.data_dir.join(AUTO);
        let state = auto.join("state");
        if self.disk.exists(&state).unwrap_or(false) {
            self.disk.remove_file(&state).map_err(BackupError::io("remove", &state))?;
            self.disk.sync_dir(&auto).map_err(BackupError::io("fsync", &auto))?;
        }
        Ok(())
    }

    fn is_empty(&self, dir: &Path) -> bool {
        self.contents(dir).is_ok_and(|names| names.is_empty())
    }

    /// Returns those entries of a directory that may be existing data, or none if the directory is
    /// missing. Ignores `lost+found`, leftovers of an interrupted command, and empty directories
    /// that the member needs, such as mount points.
    pub(crate) fn contents(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = match self.disk.list(dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            names => names?,
        };

        names.retain(|name| {
            let path = dir.join(name);
            let Paths { snap, wal } = &self.finished;
            let is_needed = snap.starts_with(&path) || wal.starts_with(&path);
            let is_left_over = self.parts.iter().any(|part| part.unfinished == path);
            let is_ignored =
                name == LOST_AND_FOUND || is_left_over || (is_needed && self.is_empty(&path));
            !is_ignored
        });
        Ok(names)
    }

    /// Renames the staged files and directories to their final names, and removes the temporary
    /// directories. If a step fails, this method also tries to remove what it has already renamed.
    pub(crate) fn finish(&self) -> Result<(), BackupError> {
        let mut named = Vec::new();
        let finished = self.remove_auto_state().and_then(|()| {
            self.parts.iter().try_for_each(|part| self.finish_part(part, &mut named))
        });

        // A failed command must leave no partial directory. Undo the renames in reverse order, so
        // that a log never exists without its database.
        if finished.is_err() {
            for path in named.iter().rev() {
                let _ = self.disk.remove_file(path).or_else(|_| self.disk.remove_dir_all(path));
            }
        }

        self.remove_unfinished();
        finished
    }

    /// Moves the staged files of one directory to their final place. Adds the target of each rename
    /// to `named`, so that the caller can remove the targets if a later step fails.
    fn finish_part(&self, part: &Part, named: &mut Vec<PathBuf>) -> Result<(), BackupError> {
        let disk = self.disk.as_ref();
        let Part { finished, unfinished, exists } = part;
        let mut rename = |from: &Path, to: &Path| {
            disk.rename(from, to).map_err(BackupError::io("rename", to))?;
            named.push(to.to_path_buf());
            // The new directory entries in newly created parent directories have to be durable,
            // too.
            let levels = 1 + self.missing.len();
            disk::sync_names_above(disk, to, levels).map_err(BackupError::io("fsync", to))
        };

        // The files must be durable in their directory before it gets its final name.
        disk.sync_dir(unfinished).map_err(BackupError::io("fsync", unfinished))?;
        if !exists {
            return rename(unfinished, finished);
        }

        // An existing directory may be a mount point, which cannot be replaced, so the files move
        // into it one by one. They move in descending order of names, so that `db` appears before
        // the `.snap` file, and a log's first segment appears last. A log that is only partly moved
        // then cannot be opened.
        let names = disk.list(unfinished).map_err(BackupError::io("open", unfinished))?;
        names.iter().rev().try_for_each(|name| rename(&unfinished.join(name), &finished.join(name)))
    }

    /// Removes what was written so far. Errors are ignored.
    pub(crate) fn discard(&self) {
        self.remove_unfinished();
        for dir in &self.missing {
            if self.disk.list(dir).is_ok_and(|names| names.is_empty()) {
                let _ = self.disk.remove_dir_all(dir);
            }
        }
    }

    fn remove_unfinished(&self) {
        for part in &self.parts {
            let path = part.unfinished.to_string_lossy();
            assert!(path.ends_with(UNFINISHED), "{path} is not a staging directory");
            let _ = self.disk.remove_dir_all(&part.unfinished);
        }
    }
}
