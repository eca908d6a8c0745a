//! Reads the file, directory or standard input that `diff` and `apply` compare with the store.

use std::fmt::Display;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use cli::{Call, ElapsedTime, Flag, Kind, Stop, escape, io_text, note};
use keyfile::{BYTES_MAX, Contents, Entry, Format, Location, Naming, Problem};

use super::{count_keys, v2, with_separator};
use crate::v3::session::{BAD_ARGUMENTS, BAD_INPUT};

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

const STANDARD_INPUT: &str = "-";
/// The number of skipped files that are named.
const SHOWN_FILES_MAX: usize = 5;

/// The keys that should be under a prefix.
pub(super) struct Wanted {
    pub(super) prefix: Vec<u8>,
    /// Sorted by key. For v2, they include all directories on the way to a key.
    pub(super) entries: Vec<Entry>,
    pub(super) empty_directory: Option<PathBuf>,
    path: PathBuf,
}

impl Wanted {
    /// Reads the source in the second argument, for the prefix in the first.
    pub(super) fn read(call: &Call) -> Result<Self, Stop> {
        super::expect_arguments(
            call,
            2,
            "a prefix, and a file, a directory or - for standard input",
        )?;
        let path = PathBuf::from(&call.arguments[1]);
        if call.flags.is("trim-newline") && !path.is_dir() {
            return Err(Stop::error(BAD_ARGUMENTS, "--trim-newline works only with a directory"));
        }
        Self::read_from(call, path)
    }

    /// Reads any source, with the prefix and the flags of the command.
    pub(super) fn read_from(call: &Call, path: PathBuf) -> Result<Self, Stop> {
        let prefix = super::prefix(call)?;
        let is_directory = path != Path::new(STANDARD_INPUT) && path.is_dir();

        let strip = with_separator(&call.flags.bytes("strip-prefix"));
        let strip = call.flags.is_given("strip-prefix").then_some(&strip[..]);
        let naming = Naming { prefix: &prefix, strip };
        let contents = if is_directory {
            ElapsedTime::show("reading").during(keyfile::read_directory(&path, naming))
        } else {
            read_file(&path, naming)
        };
        let contents = contents.map_err(|error| match &error.problem {
            Problem::Io(cause) => invalid(&path, &error.location, io_text(cause)),
            problem => invalid(&path, &error.location, problem),
        })?;
        remark(&contents);

        let Contents { entries, empty_directory, .. } = contents;
        let mut wanted = Self { prefix, entries, empty_directory, path };
        if call.flags.is("trim-newline") {
            wanted.entries.iter_mut().for_each(trim_newline);
        }
        if call.flags.is("v2") {
            v2::check_and_add_directories(&mut wanted)?;
        }
        Ok(wanted)
    }

    pub(super) fn find(&self, key: &[u8]) -> Option<&Entry> {
        let index = self.entries.binary_search_by(|entry| entry.key[..].cmp(key)).ok()?;
        Some(&self.entries[index])
    }

    /// Whether there are entries in the v2 directory with this key.
    pub(super) fn has_entries_under(&self, directory: &[u8]) -> bool {
        let next = self.entries.partition_point(|entry| entry.key[..] <= *directory);
        self.entries.get(next).is_some_and(|entry| entry.key.starts_with(directory))
    }

    /// Returns an error that points at a part of the source.
    pub(super) fn invalid(&self, location: &Location, text: impl Display) -> Stop {
        invalid(&self.path, location, text)
    }

    /// Returns an error that points at the entry for a key.
    pub(super) fn invalid_key(&self, key: &[u8], text: &str) -> Stop {
        let location = self.find(key).map_or(&Location::Whole, |entry| &entry.location);
        self.invalid(location, format_args!("{} {text}", escape(key)))
    }
}

fn read_file(path: &Path, naming: Naming<'_>) -> Result<Contents, keyfile::Error> {
    let bytes = if path == Path::new(STANDARD_INPUT) {
        read_limited(io::stdin().lock())
    } else {
        std::fs::File::open(path).and_then(read_limited)
    };
    let bytes = bytes.map_err(Problem::Io)?;

    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    let format = match extension.to_str() {
        Some("json") => Some(Format::Json),
        Some("yaml" | "yml") => Some(Format::Yaml),
        _ => None,
    };
    ElapsedTime::show("parsing").during(keyfile::parse(&bytes, format, naming))
}

/// Stops one byte past the limit, which is enough for the parser to reject endless input.
fn read_limited(input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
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
        note(&format!("left out {} with a lease from the listing", count_keys(contents.leased)));
    }

    if !contents.skipped.is_empty() {
        let shown = contents.skipped.iter().take(SHOWN_FILES_MAX);
        let names: Vec<_> = shown.map(|path| escape(path.as_os_str().as_encoded_bytes())).collect();
        let more = if contents.skipped.len() > names.len() { ", …" } else { "" };
        note(&format!("left out hidden and backup files: {}{more}", names.join(", ")));
    }
}

fn trim_newline(entry: &mut Entry) {
    let value = &entry.value;
    let trimmed = value.strip_suffix(b"\r\n").or_else(|| value.strip_suffix(b"\n"));
    let length = trimmed.map_or(value.len(), <[u8]>::len);
    entry.value.truncate(length);
}
