//! Reads a directory with one file per key.
//!
//! Invariants: a file that cannot be read is an error, and never a missing key.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;

use crate::contents::{Collector, NameKind};
use crate::{Contents, DEPTH_MAX, Error, Location, Naming, Problem};

/// In a mounted ConfigMap or Secret, this link points to the current set of files.
const VOLUME_LINK: &str = "..data";

/// Reads all files under `root`, byte for byte, and follows symbolic links. Their paths are the
/// names. Hidden files and editors' backups are left out, except in a ConfigMap or Secret.
///
/// # Errors
/// The first file or directory that cannot be read, or that exceeds a limit.
pub fn read_directory(root: &Path, naming: Naming<'_>) -> Result<Contents, Error> {
    // Deployment tools switch a link to the next checkout. All files must come from the same one.
    let root = fs::canonicalize(root).map_err(Problem::Io)?;

    let mut walk = Walk { collector: Collector::new(naming) };
    walk.directory(&root, Path::new(""), Hidden::Skipped)?;
    walk.collector.finish()
}

/// What happens to files whose names begin with a dot or end with a tilde.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hidden {
    Skipped,
    Read,
}

struct Walk<'a> {
    collector: Collector<'a>,
}

impl Walk<'_> {
    /// Reads the directory at `path`, whose keys begin with `name`.
    fn directory(&mut self, path: &Path, name: &Path, hidden: Hidden) -> Result<(), Error> {
        if name.components().count() > DEPTH_MAX {
            return Err(error(name, Problem::TooDeep));
        }

        let link = path.join(VOLUME_LINK);
        let Ok(version) = fs::read_link(&link) else { return self.children(path, name, hidden) };

        // The kubelet switches the link, and then deletes the old files one by one.
        let result = self.children(&path.join(&version), name, Hidden::Read);
        if fs::read_link(&link).ok() != Some(version) {
            return Err(error(name, Problem::Updated));
        }
        result
    }

    fn children(&mut self, path: &Path, name: &Path, hidden: Hidden) -> Result<(), Error> {
        let children = list(path).map_err(|cause| error(name, cause))?;
        // A failed checkout leaves a submodule with nothing but `.git`.
        if children.iter().all(|child| child == ".git") && name != Path::new("") {
            self.collector.contents.empty_directory.get_or_insert_with(|| name.to_owned());
        }

        for child in children {
            let bytes = child.as_encoded_bytes();
            let is_hidden = bytes.starts_with(b".") || bytes.ends_with(b"~");
            if !is_hidden || hidden == Hidden::Read {
                self.child(&path.join(&child), &name.join(&child), hidden)?;
            } else if !bytes.starts_with(b".git") {
                self.collector.contents.skipped.push(name.join(&child));
            }
        }
        Ok(())
    }

    fn child(&mut self, path: &Path, name: &Path, hidden: Hidden) -> Result<(), Error> {
        let metadata = fs::metadata(path).map_err(|cause| error(name, cause))?;
        if metadata.is_dir() {
            return self.directory(path, name, hidden);
        }
        // Opening a pipe could block for ever.
        if !metadata.is_file() {
            return Err(error(name, Problem::SpecialFile));
        }

        // One byte too many is enough for the collector to reject the file.
        let limit = self.collector.bytes_left() as u64 + 1;
        let mut value = Vec::new();
        File::open(path)
            .and_then(|file| file.take(limit).read_to_end(&mut value))
            .map_err(|cause| error(name, cause))?;

        let bytes = name.as_os_str().as_encoded_bytes();
        self.collector.add(bytes, NameKind::Relative, value.into(), Location::File(name.to_owned()))
    }
}

/// Returns the names in a directory, sorted so that each run reports the same error.
fn list(path: &Path) -> io::Result<Vec<OsString>> {
    let names = fs::read_dir(path)?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.sort_unstable();
    Ok(names)
}

fn error(name: &Path, problem: impl Into<Problem>) -> Error {
    Error { location: Location::File(name.to_owned()), problem: problem.into() }
}
