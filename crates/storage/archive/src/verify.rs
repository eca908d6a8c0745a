//! Reads the bases and segments of a history, and names the objects that are missing or corrupt.
//!
//! A *link* is the hash of a segment's last entry. It shows whether the next segment continues the
//! same log. A *tip* is a history that may have the newest state.

use std::ops::ControlFlow;

use crate::catalog::History;
use crate::content::{Head, Part};
use crate::error::Error;
use crate::lineage::tips;
use crate::names::{BaseId, SegmentId};
use crate::object::Object;
use crate::reader::{FORKED, Reader};

/// Maximum number of missing parts reported for one base.
const MISSING_PARTS_MAX: usize = 1_000;

/// The result of a verification.
#[derive(Debug, Default)]
pub struct Findings {
    /// One line for each object that is missing or corrupt.
    pub problems: Vec<String>,
    /// One line for each copy of the database that lacks its last object (the *head*). Its upload
    /// may still be in progress.
    pub unfinished: Vec<String>,
    /// The number of objects that were read.
    pub objects: u64,
    /// The total size in bytes of the objects that were read.
    pub bytes: u64,
    /// The number of encrypted objects that were only compared with their checksum, because no key
    /// could decrypt them.
    pub unopened: u64,
}

#[derive(Clone, Copy)]
enum Kind {
    Head(BaseId),
    Part(BaseId),
    Segment(SegmentId),
}

/// Verifies histories. `progress` gets the number of objects verified so far and the total.
///
/// # Errors
/// The reader has secret keys, but they cannot decrypt an object that a restore of the newest state
/// needs. If the reader has no keys at all, encrypted objects are only counted as
/// [unopened](Findings::unopened). All other problems are returned as findings.
pub fn verify(
    reader: &Reader,
    histories: &[History],
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Findings, Error> {
    let mut findings = Findings::default();
    let total = histories.iter().map(|history| objects(history).count() as u64).sum();
    let tips = tips(histories);

    for history in histories {
        find_missing(history, &mut findings);

        // Earlier objects may be encrypted to keys that were replaced. So a wrong key is an error
        // only for the objects that a restore of the newest state needs.
        let newest_base = history.bases.iter().rfind(|base| base.is_complete());
        let is_tip = tips.iter().any(|tip| tip.id == history.id);
        let needed = if is_tip { newest_base } else { None };
        let is_needed = |kind| {
            needed.is_some_and(|base| match kind {
                Kind::Head(id) | Kind::Part(id) => id == base.id,
                Kind::Segment(id) => id.end.index > base.id.index,
            })
        };

        let mut before = None;
        reader.fetch_all(objects(history), |object, kind| {
            findings.objects += 1;
            progress(findings.objects, total);
            let checked = object.and_then(|object| {
                findings.bytes += object.content.len() as u64;
                check(reader, &object, kind, &mut before)
            });
            match checked {
                Ok(()) => {}
                Err(error @ Error::WrongIdentity(_)) if is_needed(kind) => return Err(error),
                Err(Error::NoIdentity | Error::WrongIdentity(_)) => findings.unopened += 1,
                // The object is corrupt or continues another log, or the store failed to deliver
                // it.
                Err(error) => findings.problems.push(error.to_string()),
            }
            Ok(ControlFlow::Continue(()))
        })?;
    }
    Ok(findings)
}

fn objects(history: &History) -> impl Iterator<Item = (String, Kind)> {
    let bases = history.bases.iter().flat_map(|base| {
        let parts =
            base.part_names(&history.id).into_iter().map(|name| (name, Kind::Part(base.id)));
        parts.chain(base.head_name(&history.id).map(|name| (name, Kind::Head(base.id))))
    });
    let segments = history
        .segments
        .iter()
        .map(|sealed @ (id, _)| (history.name_of(sealed), Kind::Segment(*id)));
    bases.chain(segments)
}

/// Checks that an object can be decoded, and that a segment continues the same log as `before`. Of
/// the readable segments checked so far, `before` is the segment that ends at the highest index;
/// this function updates it.
fn check(
    reader: &Reader,
    object: &Object,
    kind: Kind,
    before: &mut Option<SegmentId>,
) -> Result<(), Error> {
    let id = match kind {
        Kind::Head(_) => return object.open::<Head>(&reader.identities).map(drop),
        Kind::Part(_) => return object.open::<Part>(&reader.identities).map(drop),
        Kind::Segment(id) => id,
    };
    let segment = reader.segment(object, &id)?;

    // Segments are compared by the hash of the last entry of `before`. A segment that ends earlier
    // than `before` does not contain that entry, so it cannot be compared.
    if before.is_some_and(|before| before.end.index > id.end.index) {
        return Ok(());
    }

    // `replace` records this segment for the next call, even if the comparison fails.
    match before.replace(id) {
        Some(before)
            if id.first <= before.end.index.next() && !segment.follows(id.first, &before) =>
        {
            Err(Error::corrupt(&object.name, FORKED))
        }
        // This segment continues `before`, or is the first readable segment, or entries lie between
        // the two, so that their hashes cannot be compared. The segments with those entries are
        // unreadable, which the caller has recorded, or missing, which `find_missing` reports if
        // the gap is after the oldest base.
        _ => Ok(()),
    }
}

fn find_missing(history: &History, findings: &mut Findings) {
    let id = &history.id;
    for base in &history.bases {
        let missing = base.missing_parts().take(MISSING_PARTS_MAX);
        findings
            .problems
            .extend(missing.map(|it| format!("{}-* is missing", id.part(&base.id, it))));
        if base.head.is_none() {
            findings.unfinished.push(format!("{}/head-* is missing", id.base_prefix(&base.id)));
        }
    }

    // All log entries after the oldest copy of the database must be present. The last `Mark` says
    // up to which index the history should reach. That mark is treated as an empty segment after
    // that index, so that entries missing at the end show up as a gap too.
    //
    // If no copy has its head, it is unknown from which index on entries are needed. Such a history
    // is left to `without_base`.
    let Some(oldest) = history.bases.iter().find(|base| base.head.is_some()) else { return };
    let segments = history.segments.iter().map(|(segment, _)| (segment.first, segment.end.index));
    let marked = history.marks.last().map(|mark| (mark.index.next(), mark.index));
    let mut reached = oldest.id.index;
    for (first, last) in segments.chain(marked) {
        if first > reached.next() {
            let from = reached.0 + 1;
            let to = first.0 - 1;
            findings
                .problems
                .push(format!("{id}/entries/*/{from:012}-* is missing: entries {from} to {to}"));
        }
        reached = reached.max(last);
    }
}
