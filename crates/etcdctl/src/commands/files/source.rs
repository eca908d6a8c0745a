//! Reads the files, directories and standard input that `diff` and `apply` compare with the store.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cli::{Call, ElapsedTime, Flag, Kind, Stop, escape, hint, io_text, note};
use keyfile::{
    BYTES_MAX, Contents, Entry, Format, Hidden, Location, Naming, Problem, Roots, Skipped,
};

use super::{count_keys, v2, with_separator};
use crate::shared::session::{BAD_ARGUMENTS, BAD_INPUT};

pub(super) const USAGE: &str = "<prefix> <file | directory | ->...";

pub(super) const STRIP_PREFIX: Flag = Flag::new(
    &["strip-prefix"],
    Kind::Text,
    "remove this prefix from all names, for files with full names from another prefix",
);
pub(super) const TRIM_NEWLINE: Flag = Flag::new(
    &["trim-newline"],
    Kind::Switch,
    "with a directory: remove the line end that editors add to each file",
);
pub(super) const INCLUDE_HIDDEN: Flag = Flag::new(
    &["include-hidden"],
    Kind::Switch,
    "with a directory: also read names that begin with . or end with ~, except .git",
);
pub(super) const LINK_ROOT: Flag = Flag::new(
    &["link-root"],
    Kind::Path,
    "also follow symbolic links into this directory; may be repeated",
);
pub(super) const PRUNE_FROM: Flag = Flag::new(
    &["prune-from"],
    Kind::Path,
    "delete only those keys that this earlier version of the source had; repeat it for several",
);

const STANDARD_INPUT: &str = "-";
/// The number of skipped files that are named.
const SHOWN_FILES_MAX: usize = 5;
/// If this much of a file is binary, the rest is not read.
const SAMPLE_BYTES: u64 = 64 << 10;

/// The keys that should be under a prefix.
pub(super) struct Wanted {
    pub(super) prefix: Vec<u8>,
    /// Sorted by key. For v2, they include all directories on the way to a key.
    pub(super) entries: Vec<Entry>,
    pub(super) skipped: Skipped,
    /// The sources, of which there is at least one. A later one wins.
    pub(super) layers: Vec<Layer>,
}

/// One of the sources.
pub(super) struct Layer {
    /// As it was typed.
    path: PathBuf,
    /// Sorted, and with those that later sources replace.
    pub(super) keys: Vec<Bytes>,
    /// In the order of the keys.
    values: Vec<Bytes>,
    /// Whether it has a key, map or list in common with the sources before it.
    pub(super) is_overlapping: bool,
    pub(super) empty_directory: Option<PathBuf>,
}

impl Wanted {
    /// Reads the sources in the arguments, for the prefix in the first.
    pub(super) fn read(call: &Call) -> Result<Self, Stop> {
        let paths: Vec<PathBuf> = call.arguments.iter().skip(1).map(PathBuf::from).collect();
        if paths.is_empty() {
            let what = "a prefix, and files, directories or - for standard input";
            return Err(Stop::error(BAD_ARGUMENTS, format!("{} takes {what}", call.name())));
        }
        if call.flags.is("trim-newline") && !paths.iter().any(|path| is_directory(path)) {
            return Err(Stop::error(BAD_ARGUMENTS, "--trim-newline works only with a directory"));
        }
        Self::read_all(call, paths)
    }

    /// Reads the sources that `--prune-from` names.
    pub(super) fn read_earlier(call: &Call) -> Result<Option<Self>, Stop> {
        let paths: Vec<PathBuf> =
            call.flags.texts("prune-from").iter().map(PathBuf::from).collect();
        if paths.is_empty() { Ok(None) } else { Self::read_all(call, paths).map(Some) }
    }

    fn read_all(call: &Call, paths: Vec<PathBuf>) -> Result<Self, Stop> {
        let prefix = super::prefix(call)?;
        let strip = with_separator(&call.flags.bytes("strip-prefix"));
        let strip = call.flags.is_given("strip-prefix").then_some(&strip[..]);
        let naming = Naming { prefix: &prefix, strip };
        let roots = roots(call, &paths)?;

        let mut all = Contents::default();
        let mut layers = Vec::new();
        for path in paths {
            let mut contents =
                read_one(call, &path, naming, &roots).map_err(|error| failed(&path, &error))?;
            remark(&contents);

            let pairs = contents.entries.iter().map(|it| (it.key.clone(), it.value.clone()));
            let (keys, values) = pairs.unzip();
            let empty_directory = contents.empty_directory.take();
            let is_overlapping = if layers.is_empty() {
                all = contents;
                false
            } else {
                all.overlay(contents).map_err(|problem| failed(&path, &problem.into()))?
            };
            layers.push(Layer { path, keys, values, is_overlapping, empty_directory });
        }

        let mut wanted = Self { prefix, entries: all.entries, skipped: all.skipped, layers };
        if call.flags.is("v2") {
            v2::check_and_add_directories(&mut wanted)?;
        }
        Ok(wanted)
    }

    pub(super) fn find(&self, key: &[u8]) -> Option<&Entry> {
        let index = self.entries.binary_search_by(|entry| entry.key[..].cmp(key)).ok()?;
        Some(&self.entries[index])
    }

    /// Whether a source has this value for a key, even if a later source replaces it.
    pub(super) fn has_value(&self, key: &Bytes, value: &Bytes) -> bool {
        self.layers.iter().any(|layer| {
            layer.keys.binary_search(key).is_ok_and(|index| layer.values[index] == value)
        })
    }

    /// Whether there are entries in the v2 directory with this key.
    pub(super) fn has_entries_under(&self, directory: &[u8]) -> bool {
        let next = self.entries.partition_point(|entry| entry.key[..] <= *directory);
        self.entries.get(next).is_some_and(|entry| entry.key.starts_with(directory))
    }

    /// Returns an error that points at the entry for a key.
    pub(super) fn invalid_key(&self, key: &[u8], text: &str) -> Stop {
        let text = format!("{} {text}", escape(key));
        let layer = self.layers.iter().rev().find(|layer| layer.has(key));
        match (layer, self.find(key)) {
            (Some(layer), Some(entry)) => layer.invalid(&entry.location, text),
            _ => Stop::error(BAD_INPUT, text),
        }
    }
}

impl Layer {
    /// Returns an error that points at a part of the source.
    pub(super) fn invalid(&self, location: &Location, text: impl Display) -> Stop {
        invalid(&self.path, location, text)
    }

    /// Whether the source has this key, or something in this directory of v2.
    fn has(&self, key: &[u8]) -> bool {
        let next = self.keys.get(self.keys.partition_point(|own| own[..] < *key));
        next.is_some_and(|next| next == key || (key.ends_with(b"/") && next.starts_with(key)))
    }
}

fn is_directory(path: &Path) -> bool {
    path != Path::new(STANDARD_INPUT) && path.is_dir()
}

/// Checks the links in the paths of the sources, and returns where the links in them may lead.
fn roots(call: &Call, paths: &[PathBuf]) -> Result<Roots, Stop> {
    let mut roots = Roots::default();
    for root in call.flags.texts("link-root") {
        // A checkout may have replaced this directory with a link too.
        let root = Path::new(&root);
        let added = roots.check_path(root).and_then(|()| Ok(roots.add(root)?));
        added.map_err(|problem| failed(root, &problem.into()))?;
    }

    let named = || paths.iter().filter(|path| *path != Path::new(STANDARD_INPUT));
    for path in named() {
        roots.check_path(path).map_err(|problem| failed(path, &problem.into()))?;
    }
    for path in named() {
        // This fails for a pipe. A missing file is reported when it is read.
        drop(roots.add(path));
    }
    Ok(roots)
}

fn read_one(
    call: &Call,
    path: &Path,
    naming: Naming<'_>,
    roots: &Roots,
) -> Result<Contents, keyfile::Error> {
    if !is_directory(path) {
        return read_file(path, naming);
    }

    let hidden = if call.flags.is("include-hidden") { Hidden::Read } else { Hidden::Skipped };
    let mut contents = ElapsedTime::show("reading")
        .during(keyfile::read_directory(path, naming, hidden, roots))?;
    if call.flags.is("trim-newline") {
        contents.entries.iter_mut().for_each(trim_newline);
    }
    Ok(contents)
}

fn read_file(path: &Path, naming: Naming<'_>) -> Result<Contents, keyfile::Error> {
    let bytes = read_bytes(path)?;
    ElapsedTime::show("parsing").during(keyfile::parse(&bytes, format_of(path), naming))
}

/// Reads a file, or standard input.
pub(super) fn read_bytes(path: &Path) -> Result<Vec<u8>, keyfile::Error> {
    let file = if path == Path::new(STANDARD_INPUT) {
        io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(path)
    };
    Ok(read_limited(&file.map_err(Problem::Io)?)?)
}

/// Returns the format that a file's extension names.
pub(super) fn format_of(path: &Path) -> Option<Format> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        "json" => Some(Format::Json),
        "yaml" | "yml" => Some(Format::Yaml),
        _ => None,
    }
}

/// Reads to the end, or until there is enough for the parser to reject the input.
fn read_limited(file: &File) -> Result<Vec<u8>, Problem> {
    if file.metadata()?.len() > BYTES_MAX as u64 {
        return Err(Problem::TooLarge);
    }

    // Text has no pair of zeros, even in UTF-16.
    let mut bytes = Vec::new();
    let count = file.take(SAMPLE_BYTES).read_to_end(&mut bytes)? as u64;
    let is_binary = bytes.as_chunks().0.contains(&[0, 0]);

    // A pipe has no size, and may be endless. After its end, a terminal would wait for more.
    if count == SAMPLE_BYTES && !is_binary {
        file.take(BYTES_MAX as u64 + 1 - count).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

pub(super) fn failed(path: &Path, error: &keyfile::Error) -> Stop {
    match &error.problem {
        Problem::Io(cause) => invalid(path, &error.location, io_text(cause)),
        problem => invalid(path, &error.location, problem),
    }
}

fn invalid(path: &Path, location: &Location, text: impl Display) -> Stop {
    let name = |path: &Path| match path.as_os_str() {
        name if name == STANDARD_INPUT => "standard input".to_owned(),
        name => escape(name.as_encoded_bytes()),
    };
    let location = match location {
        Location::Whole => name(path),
        Location::At(position) => format!("{}:{}:{}", name(path), position.line, position.column),
        Location::File(file) => name(&path.join(file)),
    };
    Stop::error(BAD_INPUT, format!("{location}: {text}"))
}

/// Says what was left out of the source.
fn remark(contents: &Contents) {
    if contents.leased > 0 {
        note(&format!(
            "left out {} with a lease or lock from the listing",
            count_keys(contents.leased)
        ));
    }

    if !contents.skipped_files.is_empty() {
        let shown = contents.skipped_files.iter().take(SHOWN_FILES_MAX);
        let names: Vec<_> = shown.map(|path| escape(path.as_os_str().as_encoded_bytes())).collect();
        let more = if contents.skipped_files.len() > names.len() { ", …" } else { "" };
        note(&format!("left out hidden and backup files: {}{more}", names.join(", ")));
        hint("their keys are neither written nor deleted; --include-hidden reads them");
    }
}

fn trim_newline(entry: &mut Entry) {
    let value = &entry.value;
    let trimmed = value.strip_suffix(b"\r\n").or_else(|| value.strip_suffix(b"\n"));
    let length = trimmed.map_or(value.len(), <[u8]>::len);
    entry.value.truncate(length);
}
