//! Reads a directory with one file per key.
//!
//! Invariants: a file that cannot be read is an error, and never a missing key. No file is read
//!             before the size of all is known.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::contents::{Collector, NameKind};
use crate::links::GIT;
use crate::{
    BYTES_MAX, Contents, DEPTH_MAX, Error, KEYS_MAX, Location, Naming, Problem, Roots, sops,
};

/// In a mounted ConfigMap or Secret, this link points to the current set of files.
const VOLUME_LINK: &str = "..data";
/// Each key may have a directory of its own.
const ENTRIES_MAX: usize = 2 * KEYS_MAX;

/// What happens to names that begin with a dot or end with a tilde. `.git` is never read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hidden {
    /// They are left out, except in a ConfigMap or Secret.
    Skipped,
    /// They are keys like any other.
    Read,
}

/// Reads all files under `root`, byte for byte. Their paths are the names. Symbolic links are
/// followed within `root` and `roots`.
///
/// # Errors
/// The first file or directory that cannot be read, or that exceeds a limit.
pub fn read_directory(
    root: &Path,
    naming: Naming<'_>,
    hidden: Hidden,
    roots: &Roots,
) -> Result<Contents, Error> {
    // Deployment tools switch a link to the next checkout. All files must come from the same one.
    let root = fs::canonicalize(root).map_err(Problem::Io)?;
    let mut roots = roots.clone();
    roots.add(&root).map_err(Problem::Io)?;

    let mut scan = Scan { roots, hidden, known: BTreeMap::new(), volumes: Vec::new() };
    let mut collector = Collector::new(naming);
    let top = Path::new("");
    let result = scan.directory(&root, top, hidden).and_then(|it| read(&it, top, &mut collector));

    // The kubelet switches the link, and then deletes the old files one by one.
    let is_updated = |it: &&Volume| fs::read_link(&it.link).ok().as_ref() != Some(&it.version);
    if let Some(volume) = scan.volumes.iter().find(is_updated) {
        return Err(error(&volume.name, Problem::Updated));
    }
    result?;
    collector.finish()
}

/// A directory, without the content of its files. Its totals count what links repeat.
#[derive(Default)]
struct Directory {
    children: Vec<(OsString, Child)>,
    entries: usize,
    bytes: u64,
    depth: usize,
}

enum Child {
    File { path: PathBuf, bytes: u64 },
    Directory(Rc<Directory>),
    Skipped,
}

impl Directory {
    fn add(&mut self, name: OsString, child: Child) -> Result<(), Problem> {
        let (entries, bytes, depth) = match &child {
            Child::File { bytes, .. } => (0, *bytes, 0),
            Child::Directory(directory) => {
                (directory.entries, directory.bytes, directory.depth + 1)
            }
            Child::Skipped => (0, 0, 0),
        };
        self.children.push((name, child));
        self.entries += entries + 1;
        self.bytes += bytes;
        self.depth = self.depth.max(depth);

        if self.depth > DEPTH_MAX {
            return Err(Problem::TooDeep);
        }
        if self.entries > ENTRIES_MAX || self.bytes > BYTES_MAX as u64 {
            return Err(Problem::TooLarge);
        }
        Ok(())
    }
}

/// A mounted ConfigMap or Secret, with the target that its link had.
struct Volume {
    name: PathBuf,
    link: PathBuf,
    version: PathBuf,
}

/// Lists the directories.
struct Scan {
    roots: Roots,
    /// The user's choice. It alone lets links lead to hidden names, because anybody can add `..data`.
    hidden: Hidden,
    /// Through links, a few directories can stand for billions. Each is listed only once.
    known: BTreeMap<(PathBuf, Hidden), Rc<Directory>>,
    volumes: Vec<Volume>,
}

impl Scan {
    /// Lists the directory at `path`, which has no links, and whose keys begin with `name`.
    fn directory(
        &mut self,
        path: &Path,
        name: &Path,
        hidden: Hidden,
    ) -> Result<Rc<Directory>, Error> {
        if name.components().count() > DEPTH_MAX {
            return Err(error(name, Problem::TooDeep));
        }
        let identity = (path.to_owned(), hidden);
        if let Some(directory) = self.known.get(&identity) {
            return Ok(Rc::clone(directory));
        }

        let mut directory = Directory::default();
        let entries = self.entries(path, name, hidden).map_err(|problem| error(name, problem))?;
        for (entry, (path, hidden)) in entries {
            let name = name.join(&entry);
            let is_skipped = hidden == Hidden::Skipped && is_hidden(entry.as_encoded_bytes());
            let child = if entry == GIT || is_skipped {
                Child::Skipped
            } else {
                self.child(path, &name, hidden)?
            };
            directory.add(entry, child).map_err(|problem| error(&name, problem))?;
        }

        let directory = Rc::new(directory);
        self.known.insert(identity, Rc::clone(&directory));
        Ok(directory)
    }

    /// Returns the names in a directory with their paths, sorted so that each run reports the same
    /// error.
    fn entries(
        &mut self,
        path: &Path,
        name: &Path,
        hidden: Hidden,
    ) -> Result<BTreeMap<OsString, (PathBuf, Hidden)>, Problem> {
        let mut entries = list(path, hidden)?;
        let link = path.join(VOLUME_LINK);
        let Ok(version) = fs::read_link(&link) else { return Ok(entries) };
        self.volumes.push(Volume { name: name.to_owned(), link, version: version.clone() });

        // The kubelet's own links lag behind the current version. Other mounts may be beside them.
        entries.retain(|entry, (path, _)| {
            let own_target = Path::new(VOLUME_LINK).join(entry);
            let is_own_link = fs::read_link(path).is_ok_and(|target| target == own_target);
            !is_own_link && !entry.as_encoded_bytes().starts_with(b"..")
        });
        let mut current =
            list(&self.roots.follow(&path.join(version), self.hidden)?, Hidden::Read)?;
        current.extend(entries);
        Ok(current)
    }

    fn child(&mut self, mut path: PathBuf, name: &Path, hidden: Hidden) -> Result<Child, Error> {
        let mut metadata = fs::symlink_metadata(&path).map_err(|cause| error(name, cause))?;
        if metadata.is_symlink() {
            path = self.roots.follow(&path, self.hidden).map_err(|problem| error(name, problem))?;
            metadata = fs::metadata(&path).map_err(|cause| error(name, cause))?;
        }

        if metadata.is_dir() {
            return self.directory(&path, name, hidden).map(Child::Directory);
        }
        // Opening a pipe could block for ever.
        if !metadata.is_file() {
            return Err(error(name, Problem::SpecialFile));
        }
        Ok(Child::File { path, bytes: metadata.len() })
    }
}

pub(crate) fn is_hidden(name: &[u8]) -> bool {
    name.starts_with(b".") || name.ends_with(b"~")
}

fn list(path: &Path, hidden: Hidden) -> io::Result<BTreeMap<OsString, (PathBuf, Hidden)>> {
    let entry = |entry: fs::DirEntry| (entry.file_name(), (entry.path(), hidden));
    fs::read_dir(path)?.map(|result| result.map(entry)).collect()
}

/// Adds the files of a directory, whose keys begin with `name`.
fn read(directory: &Directory, name: &Path, collector: &mut Collector<'_>) -> Result<(), Error> {
    // A failed checkout leaves a submodule with nothing but `.git`.
    if directory.children.iter().all(|(entry, _)| entry == GIT) && name != Path::new("") {
        collector.contents.empty_directory.get_or_insert_with(|| name.to_owned());
    }

    for (entry, child) in &directory.children {
        let name = name.join(entry);
        match child {
            Child::File { path, .. } => read_file(path, name, collector)?,
            Child::Directory(directory) => read(directory, &name, collector)?,
            Child::Skipped => {
                let bytes = name.as_os_str().as_encoded_bytes();
                collector.skip_tree(bytes);
                if !entry.as_encoded_bytes().starts_with(GIT.as_bytes()) {
                    collector.contents.skipped_files.push(name);
                }
            }
        }
    }
    Ok(())
}

fn read_file(path: &Path, name: PathBuf, collector: &mut Collector<'_>) -> Result<(), Error> {
    // The file may have grown. One byte too many is enough for the collector to reject it.
    let limit = collector.bytes_left() as u64 + 1;
    let mut value = Vec::new();
    File::open(path)
        .and_then(|file| file.take(limit).read_to_end(&mut value))
        .map_err(|cause| error(&name, cause))?;
    if sops::is_encrypted_file(&value) {
        return Err(error(&name, Problem::Encrypted));
    }

    let bytes = name.as_os_str().as_encoded_bytes().to_vec();
    collector.add(&bytes, NameKind::Relative, value.into(), Location::File(name))
}

fn error(name: &Path, problem: impl Into<Problem>) -> Error {
    Error { location: Location::File(name.to_owned()), problem: problem.into() }
}
