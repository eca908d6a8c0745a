//! Locks the directory, and reads and replaces its files.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, ensure};
use cli::{io_text, quote};
use serde::Deserialize;

use super::state::{FORMAT, State};

/// The only file with the keys of the CAs.
pub(crate) const STATE_FILE: &str = "authority.json";
/// The name of a file while it is written. No holder's name begins with a dot.
const TEMPORARY_FILE: &str = ".etcdutl-cert.tmp";
/// Repeats the state's generation, and so shows when an older state has been restored.
const GENERATION_FILE: &str = ".generation";

/// The directory, locked against other runs until this value is dropped.
pub(crate) struct Directory {
    /// As the user has typed it, without a slash at the end.
    path: String,
    _lock: File,
}

/// Who may read a new file.
#[derive(Clone, Copy)]
pub(super) enum Access {
    Owner,
    Everybody,
}

impl Directory {
    /// Like [`Directory::open`], but creates a directory that is missing.
    pub(crate) fn create(path: &str) -> Result<Self> {
        fs::create_dir_all(path).map_err(failed("create", path))?;
        sync_directory(&Path::new(path).join("..")).map_err(failed("create", path))?;
        Self::open(path)
    }

    /// Waits until no other run uses the directory.
    pub(crate) fn open(path: &str) -> Result<Self> {
        let lock = File::open(path).map_err(failed("open", path))?;
        lock.lock().map_err(failed("lock", path))?;
        Ok(Self { path: path.trim_end_matches('/').to_owned(), _lock: lock })
    }

    /// Returns the path of a file or a holder in the directory.
    pub(crate) fn join(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }

    /// Returns the directory as an argument of a shell command.
    pub(crate) fn quoted(&self) -> String {
        quote(self.path.as_bytes())
    }

    /// Whether anything has this name, even a broken link.
    pub(super) fn has(&self, name: &str) -> bool {
        // Any other error is reported when the file is used.
        !fs::symlink_metadata(self.join(name))
            .is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    /// Reads the state, which a complete `init` must have written.
    pub(crate) fn state(&self) -> Result<State> {
        let state = self.stored_state()?.filter(|state| !state.holders.is_empty());
        state.with_context(|| {
            format!("{} has no cluster; `etcdutl cert init` creates one", self.quoted())
        })
    }

    pub(super) fn stored_state(&self) -> Result<Option<State>> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }

        if !self.has(STATE_FILE) {
            return Ok(None);
        }
        let path = self.join(STATE_FILE);
        let bytes = fs::read(&path).map_err(failed("read", &path))?;

        let corrupt = || format!("{path} is corrupt; restore it from a backup");
        let text = textfile::decode(&bytes).with_context(corrupt)?;
        let Version { format } = serde_json::from_str(&text).with_context(corrupt)?;
        ensure!(format == FORMAT, "{path} has format {format}; use a newer etcdutl");
        let state: State = serde_json::from_str(&text).with_context(corrupt)?;

        // Lists from an older state would undo revocations, and miss the newer certificates.
        let marker = self.join(GENERATION_FILE);
        let newest = self.read(GENERATION_FILE)?.trim().parse().unwrap_or(0);
        ensure!(
            state.generation >= newest,
            "{path} is older than the other files, so it lacks certificates or revocations; restore its \
             newest copy. If there is none, delete {marker}, revoke again what you have revoked since, \
             and replace the CAs with `etcdutl cert rotate-ca`"
        );
        Ok(Some(state))
    }

    /// Returns the text of a file, which is empty if the file is missing.
    pub(super) fn read(&self, name: &str) -> Result<String> {
        let path = self.join(name);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read.map_err(failed("read", &path))?,
        };
        Ok(textfile::decode_commented(&bytes).with_context(|| format!("read {path}"))?.into_owned())
    }

    pub(super) fn save(&self, state: &State) -> Result<()> {
        let json = serde_json::to_string_pretty(state)? + "\n";
        let path = self.join(STATE_FILE);

        // An operator may keep the keys on a safer disk, behind a link.
        let target = fs::canonicalize(&path).unwrap_or_else(|_| path.clone().into());
        replace(&target, json.as_bytes(), Access::Owner).map_err(failed("write", &path))?;

        let marker = self.join(GENERATION_FILE);
        let generation = format!("{}\n", state.generation);
        replace(Path::new(&marker), generation.as_bytes(), Access::Everybody)
            .map_err(failed("write", &marker))
    }

    /// Writes a holder's file, and creates the holder's directory if it is missing.
    pub(super) fn write(
        &self,
        holder: &str,
        file: &str,
        bytes: &[u8],
        access: Access,
    ) -> Result<()> {
        // The next save of the state syncs the new directory's name.
        let directory = self.join(holder);
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
        created.map_err(failed("create", &directory))?;

        let path = format!("{directory}/{file}");
        replace(Path::new(&path), bytes, access).map_err(failed("write", &path))
    }
}

/// Gives a file its new content in one step, durably.
fn replace(path: &Path, bytes: &[u8], access: Access) -> io::Result<()> {
    // An interrupted run may have left this file. If it cannot be removed, `create_new` fails.
    let temporary = path.with_file_name(TEMPORARY_FILE);
    let _ = fs::remove_file(&temporary);
    let (mode, mode_max) = match access {
        Access::Owner => (0o600, 0o660),
        Access::Everybody => (0o644, 0o666),
    };
    let mut file = File::options().write(true).create_new(true).mode(mode).open(&temporary)?;

    // A member that uses the files in place may run as another user than cron. It must still be able
    // to read them.
    if let Some(old) = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file) {
        if old.uid() != file.metadata()?.uid() || old.gid() != file.metadata()?.gid() {
            std::os::unix::fs::fchown(&file, Some(old.uid()), Some(old.gid()))?;
        }
        file.set_permissions(Permissions::from_mode(old.mode() & mode_max))?;
    }

    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_directory(path.parent().expect("the path was joined to a directory"))
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn failed(operation: &str, path: &str) -> impl Fn(io::Error) -> anyhow::Error {
    move |error| anyhow!("{operation} {path}: {}", io_text(&error))
}
