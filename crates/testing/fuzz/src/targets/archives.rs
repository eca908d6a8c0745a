//! The names and objects of an archive. Each field of an input is an object with a name and content.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use archive::{
    ArchivedEntry, BaseId, Error, Head, History, HistoryId, Identities, Mark, Part, Plan, Reader,
    Row, Seen, Segment, SegmentId, Store, StoreError, Target,
};
use bytes::Bytes;
use prost::Message as _;
use proto::stamp::{self, Author};
use types::{ClusterId, LogIndex};

use crate::fields::{part, parts, uint};

/// The field of an object that still needs its header, compression and checksum.
const MESSAGE: u32 = 1;
/// The field of an object that only needs its checksum.
const COMPRESSED: u32 = 2;
/// The field of an object that is stored as it is.
const VERBATIM: u32 = 3;
const HISTORY: HistoryId = HistoryId { unix_ms: 1, cluster: ClusterId(7), random: 1 };
const BASE: BaseId = BaseId { index: LogIndex(1), revision: 1, unix_ms: 1, writer: 1 };

pub(super) fn archives() -> Vec<Vec<u8>> {
    let base = format!("{HISTORY}/bases/{BASE}");
    let rows = vec![Row { bucket: "key".into(), key: "k".into(), value: "v".into() }];
    let head = Head { term: 2, voters: vec![1, 2], learners: vec![3], ..Head::default() };
    let messages = [
        (format!("{base}/part-000000"), Part { rows }.encode_to_vec()),
        (format!("{base}/head-000001"), head.encode_to_vec()),
        segment(2, 3),
        segment(3, 5),
        segment(6, 7),
    ];
    let object = |kind, name: &str, content: &[u8]| {
        part(kind, &[part(1, name.as_bytes()), part(2, content)].concat())
    };
    let mut plain = object(VERBATIM, &HISTORY.mark(&mark(7)), b"");
    for name in [
        "labels/began-1",
        &format!("labels/follows-{HISTORY}-7"),
        "ticks/0000000000001-1",
        "ticks/0000000000009-1",
    ] {
        plain.extend(object(VERBATIM, &format!("{HISTORY}/{name}"), b""));
    }
    let mut compressed = plain.clone();
    for (name, message) in &messages {
        plain.extend(object(MESSAGE, name, message));
        compressed.extend(object(COMPRESSED, name, &compress(name, message)));
    }
    vec![plain, compressed]
}

/// Lists, verifies, restores and expires the archive.
pub(super) fn read_archive(input: &[u8]) -> Option<()> {
    let store = Arc::new(Objects(parts(input).filter_map(seal).collect()));
    let histories = History::all(&*store).ok()?;
    archive::Retention::new(HISTORY, 1, 0).expire(&*store, &|| 0).ok()?;
    let reader = Reader { store, identities: Identities::default(), ahead: 0 };
    let findings = archive::verify(&reader, &histories, &mut |_, _| {}).ok()?;
    let targets =
        [Target::End, Target::Time(65_000), Target::Revision(4), Target::Index(LogIndex(4))];
    let target = targets[crc32c::crc32c(input) as usize % targets.len()];
    let restored = restore(&Plan::new(&reader, &histories, target).ok()?);
    if findings.problems.is_empty() && findings.unopened == 0 {
        assert!(restored.is_ok(), "a verified archive cannot be restored: {restored:?}");
    }
    restored.ok()
}

fn restore(plan: &Plan<'_>) -> Result<(), Error> {
    plan.head()?;
    plan.parts::<Error>(|_| Ok(()))?;
    let mut last = plan.start().1.index.0;
    plan.entries::<Error>(|entries| {
        for entry in entries {
            assert_eq!(entry.index, last + 1);
            last = entry.index;
        }
        Ok(ControlFlow::Continue(()))
    })?;
    assert_eq!(last, plan.last.0);
    Ok(())
}

fn seal((kind, object): (u32, &[u8])) -> Option<(String, Bytes)> {
    let mut fields = parts(object).map(|(_, content)| content);
    let name = str::from_utf8(fields.next()?).ok()?;
    let content = fields.next().unwrap_or_default();
    let content = match kind {
        MESSAGE => compress(name, content),
        COMPRESSED => content.to_vec(),
        _ => return Some((name.to_owned(), Bytes::copy_from_slice(content))),
    };
    Some((format!("{name}-{:08x}.zst", crc32c::crc32c(&content)), content.into()))
}

fn compress(name: &str, message: &[u8]) -> Vec<u8> {
    let plain = [format!("etch archive 1\n{name}\n").as_bytes(), message].concat();
    zstd::bulk::compress(&plain, 1).expect("there is enough memory")
}

fn segment(first: u64, last: u64) -> (String, Vec<u8>) {
    let entry = |index| {
        let mut data = uint(1, index);
        stamp::append(&mut data, mark(index).until_ms, &Author::default());
        ArchivedEntry { term: 2, is_conf_change: false, data: data.into() }
    };
    let id = SegmentId {
        first: LogIndex(first),
        end: mark(last),
        link: entry(last).link(LogIndex(last)),
        group: 0,
    };
    let segment = Segment {
        previous: entry(first - 1).link(LogIndex(first - 1)),
        seen: vec![Seen { index: last, unix_ms: id.end.until_ms, ..Seen::default() }],
        entries: (first..=last).map(entry).collect(),
    };
    (format!("{HISTORY}/entries/000000/{id}"), segment.encode_to_vec())
}

fn mark(index: u64) -> Mark {
    Mark { index: LogIndex(index), until_ms: index * 10_000, revision: index }
}

/// A store that ignores changes.
struct Objects(BTreeMap<String, Bytes>);

impl Store for Objects {
    fn put(&self, _: &str, _: Bytes) -> Result<(), StoreError> {
        Ok(())
    }

    fn get(&self, name: &str, _: u64) -> Result<Bytes, StoreError> {
        self.0.get(name).cloned().ok_or_else(|| StoreError(format!("{name} is missing")))
    }

    fn list(&self, directory: &str) -> Result<Vec<String>, StoreError> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let children = self.0.keys().filter_map(|it| it.strip_prefix(&prefix)?.split('/').next());
        Ok(children.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect())
    }

    fn delete(&self, _: &[String]) -> Result<(), StoreError> {
        Ok(())
    }
}
