//! `du`: shows how many keys and bytes each subtree of the key space has.
//!
//! Source:     stored.md 2.

mod history;

use std::cmp::Reverse;
use std::fmt::Write as _;

use cli::{Call, Command, Flag, Kind, Stop, escape, human_size};
use etch_client::browse::FindRequest;
use etch_client::etcdserverpb::RangeRequest;
use futures_util::TryStreamExt as _;
use gojson::{Object, push_list};

use crate::shared::range::Range;
use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::shared::show::{Show, text_or_base64};
use crate::shared::v2_keys::{self, Subject, V2};

/// Maximum number of subtrees that are printed. Smaller ones are only counted, so that a store with
/// millions of keys in one level does not fill the memory.
const PARTS_MAX: usize = 10_000;
/// Maximum size of the names of the subtrees that are printed.
const NAMES_MAX_BYTES: usize = 16 << 20;

const FLAGS: &[Flag] = &[
    Flag::number(&["depth"], "number of levels to show under the prefix").or("1"),
    Flag::new(&["separator"], Kind::Text, "separator between the levels of a key").or("/"),
    Flag::number(&["rev"], "read the keys at this revision"),
    Flag::new(&["history"], Kind::Switch, "count old revisions too, as the quota does"),
    Flag::new(
        &["by-writer"],
        Kind::Switch,
        "with --history, add up by writer instead of by subtree",
    ),
    V2,
];

pub(crate) const COMMAND: Command =
    Command::new("du", "[prefix]", "show how many keys and bytes each subtree has", FLAGS, run)
        .with_details(
            "The largest subtrees come first. Sizes count keys and values, but not older\n\
             revisions. With --history, they count the space of all revisions in the database.\n\
             All keys are read, which takes a while in a large store.",
        );

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() > 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "du takes at most one prefix"));
    }
    let depth = usize::try_from(call.flags.number("depth")).unwrap_or(0);
    let separator = call.flags.bytes("separator");
    if depth == 0 || separator.is_empty() {
        let text = "--depth must be at least 1, and --separator must not be empty";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let is_past = call.flags.number("rev") > 0;
    if is_past && call.flags.is("v2") {
        return Err(Stop::error(BAD_ARGUMENTS, "v2 keys have no revisions"));
    }

    let prefix = call.bytes(0);
    let is_by_writer = call.flags.is("by-writer");
    if call.flags.is("history") {
        if is_past || call.flags.is("v2") {
            return Err(Stop::error(
                BAD_ARGUMENTS,
                "--history counts all v3 revisions, so it takes neither --rev nor --v2",
            ));
        }
        let levels = (!is_by_writer).then_some(Levels { prefix: prefix.len(), depth, separator });
        return session::run(call, async |session: Session| {
            session.show(&history::read(&session, levels).await?)
        });
    }
    if is_by_writer {
        return Err(Stop::error(BAD_ARGUMENTS, "--by-writer needs --history"));
    }

    let subject = Subject { key: prefix, is_prefix: true, includes_past: false };
    session::run(call, async |session: Session| {
        let sizes = if !is_past && subject.is_read_from_v2(&session).await? {
            of_v2(&session, depth, separator).await?
        } else {
            of_v3(&session, depth, separator).await?
        };
        session.show(&sizes)
    })
}

async fn of_v3(session: &Session, depth: usize, separator: Vec<u8>) -> Result<Sizes, Stop> {
    let prefix = session.call.bytes(0);
    let Range { key, end } = Range::with_prefix(prefix);
    let range = RangeRequest {
        key: key.into(),
        range_end: end.into(),
        revision: session.call.flags.number("rev").max(0),
        ..RangeRequest::default()
    };
    let mut pages = session.client.pages(range);
    let mut usage = Usage::new(prefix.len(), depth, separator);
    while let Some(page) = pages.try_next().await.map_err(failed)? {
        for pair in &page.kvs {
            usage.add(&pair.key, (pair.key.len() + pair.value.len()) as u64);
        }
    }
    Ok(usage.finish())
}

async fn of_v2(session: &Session, depth: usize, separator: Vec<u8>) -> Result<Sizes, Stop> {
    let prefix = v2_keys::path(session.call.bytes(0));
    let mut pages = v2_keys::Pages::open(&session.client, &prefix, FindRequest::default()).await?;
    let mut usage = Usage::new(prefix.len(), depth, separator);
    while let Some(entries) = pages.next().await? {
        for entry in entries {
            usage.add(&entry.key, entry.key.len() as u64 + entry.bytes.cast_unsigned());
        }
    }
    Ok(usage.finish())
}

/// How keys are divided into subtrees.
struct Levels {
    /// Length of the common prefix of all keys, in bytes.
    prefix: usize,
    depth: usize,
    separator: Vec<u8>,
}

impl Levels {
    /// For each subtree that contains a key, returns the position in the key at which the name of the subtree ends. The
    /// outermost subtree comes first.
    fn ends(&self, key: &[u8]) -> Vec<usize> {
        let mut ends = Vec::new();
        let mut end = self.prefix;
        // A separator directly after the common prefix belongs to the first level.
        while key[end..].starts_with(&self.separator) {
            end += self.separator.len();
        }
        while ends.len() < self.depth && end < key.len() {
            let mut places = key[end..].windows(self.separator.len());
            end = match places.position(|part| part == self.separator) {
                Some(place) => end + place + self.separator.len(),
                None => key.len(),
            };
            ends.push(end);
        }
        if ends.is_empty() {
            ends.push(key.len());
        }
        ends
    }
}

/// A subtree, or a single key that is not in a subtree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Part {
    name: Vec<u8>,
    keys: u64,
    bytes: u64,
}

/// The sizes of all subtrees so far. Keys arrive in sorted order, so only the last subtree of each level can still
/// grow.
struct Usage {
    levels: Levels,
    /// The last subtree of each level, which can still grow.
    open: Vec<Part>,
    closed: Vec<Part>,
    /// Size of the names in `closed`.
    closed_bytes: usize,
    total: Part,
    left_out: u64,
}

impl Usage {
    fn new(prefix: usize, depth: usize, separator: Vec<u8>) -> Self {
        let (open, closed, total) = (Vec::new(), Vec::new(), Part::default());
        let levels = Levels { prefix, depth, separator };
        Self { levels, open, closed, closed_bytes: 0, total, left_out: 0 }
    }

    fn add(&mut self, key: &[u8], bytes: u64) {
        let ends = self.levels.ends(key);
        let is_same = |(part, end): &(&Part, &usize)| part.name == key[..**end];
        let same = self.open.iter().zip(&ends).take_while(is_same).count();
        self.closed_bytes += self.open[same..].iter().map(|part| part.name.len()).sum::<usize>();
        self.closed.extend(self.open.drain(same..));
        for end in &ends[same..] {
            self.open.push(Part { name: key[..*end].to_vec(), ..Part::default() });
        }
        for part in self.open.iter_mut().chain([&mut self.total]) {
            part.keys += 1;
            part.bytes += bytes;
        }
        if self.closed.len() > PARTS_MAX * 2 || self.closed_bytes > NAMES_MAX_BYTES * 2 {
            self.keep_largest();
        }
    }

    fn keep_largest(&mut self) {
        self.closed.sort_by(|one, other| {
            Reverse(one.bytes).cmp(&Reverse(other.bytes)).then_with(|| one.name.cmp(&other.name))
        });
        let mut kept = 0;
        self.closed_bytes = 0;
        for part in self.closed.iter().take(PARTS_MAX) {
            if self.closed_bytes + part.name.len() > NAMES_MAX_BYTES {
                break;
            }
            self.closed_bytes += part.name.len();
            kept += 1;
        }
        self.left_out += (self.closed.len() - kept) as u64;
        self.closed.truncate(kept);
    }

    fn finish(mut self) -> Sizes {
        self.closed.append(&mut self.open);
        self.keep_largest();
        Sizes { parts: self.closed, total: self.total, left_out: self.left_out }
    }
}

/// The largest subtrees, and the sum of the sizes of all subtrees.
#[derive(Debug, PartialEq, Eq)]
struct Sizes {
    parts: Vec<Part>,
    total: Part,
    left_out: u64,
}

impl Sizes {
    /// Returns the table rows: size, number of keys, and name of each subtree and of the sum.
    fn rows(&self) -> Vec<Vec<String>> {
        let row =
            |part: &Part, name: String| vec![human_size(part.bytes), part.keys.to_string(), name];
        let mut rows: Vec<_> =
            self.parts.iter().map(|part| row(part, escape(&part.name))).collect();
        if self.left_out > 0 {
            let name = format!("({} smaller parts)", self.left_out);
            rows.push(vec![String::new(), String::new(), name]);
        }
        rows.push(row(&self.total, "total".to_owned()));
        rows
    }
}

impl Show for Sizes {
    fn simple(&self, _: bool) -> Vec<u8> {
        let rows = self.rows().into_iter();
        let rows = rows.map(|row| format!("{:>8} {:>10}  {}\n", row[0], row[1], row[2]));
        rows.collect::<String>().into()
    }

    fn fields(&self) -> Option<String> {
        let mut out = String::new();
        for part in &self.parts {
            let name = gojson::quote(&part.name);
            let _ = write!(
                out,
                "\"Prefix\" : {name}\n\"Keys\" : {}\n\"Bytes\" : {}\n",
                part.keys, part.bytes
            );
        }
        let Part { keys, bytes, .. } = &self.total;
        let _ = write!(
            out,
            "\"LeftOut\" : {}\n\"TotalKeys\" : {keys}\n\"TotalBytes\" : {bytes}\n",
            self.left_out
        );
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        let mut object = Object::open(&mut out);
        let name = if self.left_out == 0 { "parts" } else { "largest_parts" };
        push_list(object.key(name), &self.parts, |out, part| {
            let mut object = Object::open(out);
            text_or_base64(&mut object, "prefix", &part.name);
            object.number("keys", part.keys);
            object.number("bytes", part.bytes);
            object.finish();
        });
        object.number("left_out", self.left_out);
        object.number("keys", self.total.keys);
        object.number("bytes", self.total.bytes);
        object.finish();
        out
    }

    fn table(&self) -> Option<String> {
        Some(cli::table(&["size", "keys", "prefix"], &self.rows()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(prefix: &str, depth: usize, keys: &[&str]) -> Vec<(String, u64)> {
        let mut usage = Usage::new(prefix.len(), depth, b"/".to_vec());
        for key in keys {
            usage.add(key.as_bytes(), 1);
        }
        let sizes = usage.finish();
        assert_eq!(sizes.total.keys, keys.len() as u64);
        sizes.parts.into_iter().map(|part| (escape(&part.name), part.bytes)).collect()
    }

    #[test]
    fn sizes_are_summed_per_subtree_down_to_the_given_depth() {
        let keys = ["/r/a", "/r/a/x", "/r/a/y/1", "/r/b/", "/r/c/x/1", "/r/c/x/2", "/r/c/x/3"];
        for (prefix, depth, expected) in [
            ("", 1, &[("/r/", 7)][..]),
            ("/r/", 1, &[("/r/c/", 3), ("/r/a/", 2), ("/r/a", 1), ("/r/b/", 1)]),
            ("/r", 1, &[("/r/c/", 3), ("/r/a/", 2), ("/r/a", 1), ("/r/b/", 1)]),
            (
                "/r/",
                2,
                &[
                    ("/r/c/", 3),
                    ("/r/c/x/", 3),
                    ("/r/a/", 2),
                    ("/r/a", 1),
                    ("/r/a/x", 1),
                    ("/r/a/y/", 1),
                    ("/r/b/", 1),
                ],
            ),
        ] {
            let expected: Vec<_> =
                expected.iter().map(|(name, bytes)| ((*name).to_owned(), *bytes)).collect();
            assert_eq!(sizes(prefix, depth, &keys), expected, "{prefix} {depth}");
        }
    }

    #[test]
    fn subtrees_are_omitted_when_their_names_exceed_the_byte_limit() {
        let mut usage = Usage::new(0, 1, b"/".to_vec());
        let part = |number| Part { name: vec![number; NAMES_MAX_BYTES / 4], keys: 1, bytes: 1 };
        usage.closed = (0..6).map(part).collect();
        let sizes = usage.finish();
        assert_eq!((sizes.parts.len(), sizes.left_out), (4, 2));
    }

    #[test]
    fn only_the_largest_subtrees_are_listed_when_there_are_too_many() {
        let mut usage = Usage::new(0, 1, b"/".to_vec());
        for number in 0..PARTS_MAX as u64 * 3 {
            usage.add(format!("{number:08}").as_bytes(), number);
        }
        let sizes = usage.finish();
        assert_eq!((sizes.parts.len(), sizes.left_out), (PARTS_MAX, PARTS_MAX as u64 * 2));
        assert_eq!(sizes.parts[0].name, b"00029999");
        assert_eq!(sizes.total.keys, PARTS_MAX as u64 * 3);
    }
}
