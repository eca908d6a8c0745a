//! Determines what a data directory contains, before any file in it is opened.
//!
//! Owns:       nothing; it only lists the directory.
//! Source:     Go's etcd.

use std::io;
use std::path::{Path, PathBuf};

/// The content of the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// Whether a member or a proxy has used the directory. The same kind of process has to run
    /// again, whatever the flags say.
    pub owner: Option<DataOwner>,
    /// Names of files that neither etcd nor this server creates; the caller logs a warning.
    pub unknown_names: Vec<String>,
}

/// The kind of process that uses a data directory. It cannot be changed by flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataOwner {
    /// A member of a cluster.
    Member,
    /// A v2 proxy.
    Proxy,
}

impl DataOwner {
    /// Returns the name of the subdirectory of the data directory that this kind of process uses.
    /// It is also etcd's name for this kind of process.
    #[must_use]
    pub fn directory(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Proxy => "proxy",
        }
    }
}

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The data directory contains data of both a member and a v2 proxy.
    #[error("invalid datadir; both member and proxy directories exist")]
    Both,
    /// The data directory exists, but cannot be listed.
    #[error("failed to list data directory {}", path.display())]
    List {
        /// The data directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Lists a data directory; a missing directory counts as empty.
///
/// # Errors
/// [`DataDirError`]; each of them aborts startup with exit code 1.
pub fn inspect(path: &Path) -> Result<Contents, DataDirError> {
    let fail = |source| DataDirError::List { path: path.to_owned(), source };
    let entries = match std::fs::read_dir(path) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return classify(&[]),
        Err(error) => return Err(fail(error)),
    };
    let mut names = Vec::new();
    for entry in entries {
        names.push(entry.map_err(fail)?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    classify(&names)
}

fn classify(names: &[String]) -> Result<Contents, DataDirError> {
    let has = |owner: DataOwner| names.iter().any(|name| name == owner.directory());
    let owner = match (has(DataOwner::Member), has(DataOwner::Proxy)) {
        (true, true) => return Err(DataDirError::Both),
        (true, false) => Some(DataOwner::Member),
        (false, true) => Some(DataOwner::Proxy),
        (false, false) => None,
    };
    // etcd stores the certificates that it creates in the directory "fixtures".
    let is_known = |name: &str| matches!(name, "member" | "proxy" | "fixtures" | "auto");
    let unknown_names = names.iter().filter(|name| !is_known(name)).cloned().collect();
    Ok(Contents { owner, unknown_names })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_directory_is_classified_as_member_or_proxy_by_its_entries() {
        let names = |list: &[&str]| list.iter().map(|&name| name.to_owned()).collect::<Vec<_>>();
        let empty = classify(&[]).unwrap();
        assert!(empty.owner.is_none() && empty.unknown_names.is_empty());
        let used = classify(&names(&["fixtures", "lost+found", "member"])).unwrap();
        assert_eq!(used.owner, Some(DataOwner::Member));
        assert_eq!(used.unknown_names, ["lost+found"]);
        let both = classify(&names(&["member", "proxy"])).unwrap_err();
        assert_eq!(both.to_string(), "invalid datadir; both member and proxy directories exist");
        assert_eq!(classify(&names(&["proxy"])).unwrap().owner, Some(DataOwner::Proxy));
    }

    #[test]
    fn a_missing_directory_is_empty_and_a_file_is_an_error() {
        let missing = Path::new(env!("CARGO_MANIFEST_DIR")).join("no-such-directory");
        assert_eq!(inspect(&missing).unwrap().owner, None);
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
        assert!(matches!(inspect(&file), Err(DataDirError::List { .. })));
    }
}
