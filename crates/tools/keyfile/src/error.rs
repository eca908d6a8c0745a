//! What can be wrong with a source, and where.

use std::io;
use std::path::PathBuf;

use yamltree::{ALIASED_BYTES_MAX, ALIASED_NODES_MAX};

use crate::export::CLOSING;
use crate::{BYTES_MAX, DEPTH_MAX, KEYS_MAX, Position};

/// The part of a source that an entry or a problem comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// The source as a whole.
    Whole,
    /// A position in the file.
    At(Position),
    /// A file under the directory, relative to it.
    File(PathBuf),
}

/// A problem with its location.
#[derive(Debug, thiserror::Error)]
#[error("{problem}")]
pub struct Error {
    /// Where the problem is.
    pub location: Location,
    /// What is wrong.
    pub problem: Problem,
}

/// Why a source cannot be read. Each message names a remedy.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// An access file has something else here.
    #[error("expected {0}")]
    Expected(String),
    /// The file has another encoding, or is binary.
    #[error("the file is not UTF-8 or UTF-16 text; save it as UTF-8")]
    UnknownEncoding,
    /// The file has nothing but white space and comments.
    #[error("the file is empty; a file without keys is written as {{}}")]
    NoDocument,
    /// The documents of a file are usually alternatives, such as profiles.
    #[error(
        "the file has a second YAML document; put each into a file of its own, and name those \
         that apply"
    )]
    SeveralDocuments,
    /// The file has only one of the first and the last line of an export.
    #[error(
        "the export is cut off, because its first line or \"{CLOSING}\" is missing; copy or \
         export it again, or, if you removed one of these comments, remove the other too"
    )]
    Unfinished,
    /// The file has the metadata of SOPS.
    #[error(
        "SOPS has encrypted this file; decrypt it, as in <(sops -d FILE), or to store the \
         ciphertext, make it a value in a YAML file"
    )]
    Encrypted,
    /// The file is a response of the v2 API, or a part of one.
    #[error("this is a listing of the v2 API, which may lack keys; use `etcdctl export --v2`")]
    V2Listing,
    /// The parser's message.
    #[error("invalid YAML: {0}; check the indentation, quotes and brackets up to here")]
    BadYaml(String),
    /// The parser's message.
    #[error("invalid JSON: {0}")]
    BadJson(String),
    /// The document is a scalar, or a list that is not Consul's.
    #[error("expected names with values, as in `name: value`, or an export of Consul")]
    NoObject,
    /// Two entries stand for this key.
    #[error("{0} occurs twice; remove one of them")]
    RepeatedKey(String),
    /// A binary value, or a field of a listing, is invalid.
    #[error("expected Base64")]
    BadBase64,
    /// A list has the shape of Consul's export, but a value looks like plain text.
    #[error(
        "this value may be plain text, but Consul's values are Base64; write a map of names and \
         values, or confirm Base64 by adding \"flags\": 0"
    )]
    DoubtfulBase64,
    /// A tag such as `!vault` gives a value a meaning that a key cannot keep.
    #[error("this YAML tag is not supported; put a value that begins with ! in quotes")]
    UnknownTag,
    /// This is how YAML reads a template's `{{ name }}`.
    #[error("a name cannot be a list or a map; put a value that begins with a brace in quotes")]
    NestedName,
    /// Text from a web page often has them, and YAML does not count them as indentation.
    #[error("the line is indented with a non-breaking or wide space; use ordinary spaces")]
    OddIndentation,
    /// A JSON string has an escape from D800 to DFFF without its other half.
    #[error("the string contains an unpaired surrogate; correct its \\u escapes")]
    HalfCharacter,
    /// See [`DEPTH_MAX`].
    #[error("nested more than {DEPTH_MAX} levels deep, or contains itself; flatten it")]
    TooDeep,
    /// See [`KEYS_MAX`] and [`BYTES_MAX`].
    #[error(
        "more than {KEYS_MAX} keys or {} MiB; split the keys by prefix",
        BYTES_MAX >> 20
    )]
    TooLarge,
    /// A short file stands for very much.
    #[error(
        "aliases repeat more than {ALIASED_NODES_MAX} values or {} MiB; split the keys by prefix",
        ALIASED_BYTES_MAX >> 20
    )]
    TooManyAliases,
    /// The output of `get -w json` lacks some of the keys in its range.
    #[error("the listing is cut off; list the keys again without --limit or a filter")]
    CutOff,
    /// The output of `get -w json` has keys only.
    #[error("the listing has no values, as after --keys-only; use `etcdctl export`")]
    NoValues,
    /// A full name does not begin with the prefix that is to be removed.
    #[error(
        "{name} does not begin with {prefix}; set --strip-prefix to the prefix that all names in \
         the file share"
    )]
    OutsidePrefix {
        /// The name in the file.
        name: String,
        /// The prefix.
        prefix: String,
    },
    /// It is not clear whether the names are full or relative.
    #[error(
        "all names begin with the prefix {0}; add --strip-prefix {0} if they are full names, or \
         --strip-prefix '' if they are relative"
    )]
    RepeatedPrefix(String),
    /// Both the prefix and a name are empty.
    #[error("a key cannot be empty; give the entry a name, or use a prefix")]
    EmptyKey,
    /// The directory contains a pipe, a socket or a device.
    #[error("neither a regular file nor a directory; remove it")]
    SpecialFile,
    /// A symbolic link leads to something that the user has not named.
    #[error(
        "a symbolic link leads out of the sources, or to a hidden name; remove it, or name its \
         target with --link-root"
    )]
    EscapingLink,
    /// The kubelet has replaced the files of a ConfigMap or Secret.
    #[error("the volume was updated while it was read; run the command again")]
    Updated,
    /// A file or directory cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Problem {
    pub(crate) fn at(self, position: Position) -> Error {
        Error { location: Location::At(position), problem: self }
    }
}

impl From<yamltree::Error> for Error {
    fn from((position, problem): yamltree::Error) -> Self {
        let problem = match problem {
            yamltree::Problem::Syntax(why) => Problem::BadYaml(why),
            yamltree::Problem::BadBase64 => Problem::BadBase64,
            yamltree::Problem::NestedName => Problem::NestedName,
            yamltree::Problem::TooDeep => Problem::TooDeep,
            yamltree::Problem::TooLarge => Problem::TooLarge,
            yamltree::Problem::TooManyAliases => Problem::TooManyAliases,
            yamltree::Problem::RepeatedName(name) => Problem::RepeatedKey(name),
            yamltree::Problem::UnknownTag => Problem::UnknownTag,
            yamltree::Problem::OddIndentation => Problem::OddIndentation,
        };
        problem.at(position)
    }
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        Self { location: Location::Whole, problem }
    }
}
