//! Plans a restore: chooses a copy of the database (a *base*) and the log entries that must be
//! replayed on it to reach the requested state, and reads them.
//!
//! A *span* is a [`RestorableRange`]: a base, and the entries that follow it without a gap.

use std::borrow::Cow;
use std::ops::ControlFlow;

use proto::raftpb::Entry;
use types::{CLOCK_SKEW_MS, LogIndex};

use crate::catalog::{Base, History, RestorableRange};
use crate::content::{Head, Part};
use crate::digest::Digest;
use crate::error::Error;
use crate::lineage::{began_beside_another, eligible, has_same_log, tips};
use crate::moment::{self, may_reach};
use crate::names::{BaseId, HistoryId, Mark, Seal, SegmentId};
use crate::reader::{FORKED, Reader};

/// Which state to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The newest state.
    End,
    /// The state at this time, in milliseconds since the Unix epoch.
    Time(u64),
    /// The last state with this revision.
    Revision(u64),
    /// The state after the log entry with this index.
    Index(LogIndex),
}

impl Target {
    fn is_in(self, RestorableRange { base, end, .. }: &RestorableRange) -> bool {
        match self {
            Self::End => true,
            Self::Time(unix_ms) => (base.unix_ms..=end.until_ms).contains(&unix_ms),
            // `end.revision` comes from object names, and may be lower than the true revision at
            // the end of the span. A revision between those two values is treated as outside the
            // span.
            Self::Revision(revision) => (base.revision..=end.revision).contains(&revision),
            Self::Index(index) => (base.index..=end.index).contains(&index),
        }
    }

    /// Returns the range of restorable states (the *span*) that contains this target, and its
    /// history. Fails if no span contains the target, or if the target is ambiguous.
    fn locate(self, histories: &[History]) -> Result<(&History, RestorableRange), Error> {
        if !histories.iter().any(History::has_base) {
            return Err(Error::Empty);
        }

        if self == Self::End {
            // There may be several candidates for the newest state, or none, for example if the
            // history that the operator chose was deleted. The operator must choose in both cases.
            let [tip] = *tips(histories) else { return Err(Error::Ambiguous) };

            // A tip has a complete base, so it always has at least one span.
            return tip.spans().pop().map(|span| (tip, span)).ok_or(Error::Empty);
        }

        let spans =
            eligible(histories).flat_map(|it| it.spans().into_iter().map(move |span| (it, span)));
        let (mut found, mut others): (Vec<_>, Vec<_>) =
            spans.partition(|(_, span)| self.is_in(span));

        // A span's first and last time come from object names, and so from the archiving member's
        // clock, which may have been wrong. If no span seems to contain the time, try the spans
        // that have any names with times on both sides of it.
        if let (Self::Time(unix_ms), []) = (self, &*found) {
            found
                .extend(others.extract_if(.., |(history, span)| may_reach(history, span, unix_ms)));
            if found.is_empty() {
                // If the archiving member's clock was behind, a span seems to end earlier than it
                // does. Only the contents of its segments record the clock's error. So take the
                // last span that seems to end before the time; `moment::find` reads its segments
                // and decides.
                others.retain(|(_, span)| span.end.until_ms < unix_ms);
                found.extend(others.into_iter().max_by_key(|(_, span)| span.end.until_ms));
            }
        }

        // Of several matches, take the span that reaches furthest.
        found.sort_by_key(|(_, span)| (span.end.index, span.history));
        let (history, span) = found.pop().ok_or(Error::NotCovered)?;

        // Several matches are harmless if their histories have the same log, and so the same
        // states. But different logs reuse indexes and revisions, and their clusters may have run
        // at the same time. The target is ambiguous in that case.
        let is_time = matches!(self, Self::Time(_));
        let matches_other_log =
            found.iter().any(|(other, _)| !has_same_log(history, other, histories));
        if matches_other_log || (is_time && began_beside_another(history, histories)) {
            return Err(Error::Ambiguous);
        }

        // All spans left in `found` have the same log as `span`. If one of them ends at a lower
        // position in the log than `span` begins, both can contain the time only because a clock
        // was wrong, and the time may mean a state in either span. The search fails if the revision
        // changed between the two spans. If only the log index changed, the search fails only if
        // the spans' times overlap by more than normal clock skew.
        let is_earlier = |end: Mark| {
            end.revision < span.base.revision
                || (end.index < span.base.index && end.until_ms > span.base.unix_ms + CLOCK_SKEW_MS)
        };
        match found.first() {
            Some((_, other)) if is_time && is_earlier(other.end) => {
                Err(Error::UnclearTime(other.end.index, span.base.index))
            }
            _ => Ok((history, span)),
        }
    }
}

/// The plan of a restore: a copy of the database (a *base*), and the log entries to replay on it to
/// reach the requested state.
pub struct Plan<'a> {
    reader: &'a Reader,
    history: Cow<'a, History>,
    base: Base,
    /// The range of restorable states that contains the requested state.
    pub span: RestorableRange,
    /// The index of the last entry to apply, unless the replay reaches `revision` first.
    pub last: LogIndex,
    /// The highest revision that the replay may reach.
    pub revision: Option<u64>,
    /// How many timestamps near the requested time may come from a wrong clock; 0 unless the target
    /// is a time.
    pub wrong_times: u64,
}

impl<'a> Plan<'a> {
    /// Plans the restore of `target`, starting from the newest copy of the database that leads to
    /// it.
    ///
    /// # Errors
    /// No history has the state, or it is unclear which history is meant. If the target is a time,
    /// planning also fails if wrong clocks make it unclear which entry is meant, or if the entries
    /// around that time cannot be read.
    pub fn new(
        reader: &'a Reader,
        histories: &'a [History],
        target: Target,
    ) -> Result<Self, Error> {
        let (history, span) = target.locate(histories)?;
        // The span was computed from the bases of this history, so its base is always found.
        let oldest = history.bases.iter().find(|base| base.id == span.base).ok_or(Error::Empty)?;
        let mut plan = Self {
            reader,
            history: Cow::Borrowed(history),
            base: oldest.clone(),
            span,
            last: span.end.index,
            revision: None,
            wrong_times: 0,
        };

        match target {
            Target::End => {}
            Target::Time(unix_ms) => {
                let moment = moment::find(reader, history, &span, unix_ms)?;
                plan.last = moment.index;
                plan.wrong_times = moment.wrong_times;
            }
            // Object names do not tell which entry produced a revision, so the replay has to find
            // that entry.
            Target::Revision(revision) => plan.revision = Some(revision),
            Target::Index(index) => plan.last = index,
        }

        // The span's oldest base leads to every state in the span, so the plan is already usable. A
        // newer base only shortens the replay, and it is no error if there is none.
        plan.choose_base(|_| true);
        Ok(plan)
    }

    /// Chooses the copy of the database (the *base*) from which the replay starts. Of the bases
    /// from which the requested state can be reached, it takes the newest that satisfies `accepts`,
    /// or the oldest if none does. Returns false if the state cannot be reached from any base.
    pub fn choose_base(&mut self, accepts: impl Fn(&BaseId) -> bool) -> bool {
        // `avoid` may have removed unreadable objects from the history, which can leave a gap in
        // `self.span`. So the restorable ranges are computed again.
        let spans = self.history.spans();
        let Some(span) = spans.iter().find(|span| Target::Index(self.last).is_in(span)) else {
            return false;
        };

        let mut usable = self.history.bases.iter().filter(|base| {
            base.is_complete()
                && (span.base.index..=self.last).contains(&base.id.index)
                && self.revision.is_none_or(|revision| base.id.revision <= revision)
        });

        // The span's own base lies at or before `last`, so only a target revision can leave no
        // usable base. That happens if `avoid` has cut the span, and the rest begins after that
        // revision.
        let Some(oldest) = usable.next() else { return false };
        self.base = usable.rfind(|base| accepts(&base.id)).unwrap_or(oldest).clone();
        true
    }

    /// Changes the plan so that it reaches the same state without the unreadable object that
    /// `error` names. Returns false if that is impossible; the plan is then unusable.
    pub fn avoid(&mut self, error: &Error) -> bool {
        let object = match error {
            // The history has segments of two diverging logs. Dropping the segment that revealed
            // this would make the restore silently follow one of the two logs.
            Error::Corrupt { reason, .. } if reason == FORKED => return false,
            Error::Corrupt { object, .. } | Error::WrongIdentity(object) => object,
            // The store failed, which includes a missing object, or no key was given at all. The
            // remaining errors come from planning, and do not concern a single object.
            _ => return false,
        };

        // Without the object, an overlapping segment or another base may still lead to the state.
        self.history.to_mut().forget(object);
        let before = self.base.id;
        self.choose_base(|base| *base <= before)
    }

    /// Returns the newest archived hash of the database (a [`Digest`]) between the start of `span`
    /// and the requested state, with the log index at which the hash was taken.
    ///
    /// # Errors
    /// The object cannot be fetched or opened.
    pub fn digest(&self) -> Result<Option<(LogIndex, Digest)>, Error> {
        let reachable = self.span.base.index..=self.last;
        let newest = self.history.digests.iter().rfind(|(index, _)| reachable.contains(index));
        let Some((index, name)) = newest else { return Ok(None) };
        Ok(Some((*index, self.reader.fetch(name.clone())?.open(&self.reader.identities)?)))
    }

    /// Returns the history that has the state.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns the IDs of the history and of the copy of the database from which the replay starts.
    #[must_use]
    pub fn start(&self) -> (HistoryId, BaseId) {
        (self.history.id, self.base.id)
    }

    /// Returns the number of objects with rows or log entries that the restore may have to read.
    #[must_use]
    pub fn objects(&self) -> u64 {
        (self.base.parts.len() + self.segments().count()) as u64
    }

    /// Reads the raft state and the settings that were stored with the chosen copy of the database.
    ///
    /// # Errors
    /// The object cannot be fetched or opened.
    pub fn head(&self) -> Result<Head, Error> {
        // A plan uses only complete bases, and a complete base always has a head.
        let name = self.base.head_name(&self.history.id).ok_or(Error::Empty)?;
        self.reader.fetch(name)?.open(&self.reader.identities)
    }

    /// Passes the rows of the chosen copy of the database to `visit`, one object at a time.
    ///
    /// # Errors
    /// An object cannot be fetched or opened, or `visit` fails.
    pub fn parts<E: From<Error>>(
        &self,
        mut visit: impl FnMut(Part) -> Result<(), E>,
    ) -> Result<(), E> {
        let names = self.base.part_names(&self.history.id).into_iter().map(|name| (name, ()));
        self.reader.fetch_all(names, |object, ()| {
            visit(object?.open(&self.reader.identities)?).map(ControlFlow::Continue)
        })
    }

    /// Passes the entries after the base to `visit`, without duplicates and a segment at a time,
    /// until `visit` returns `ControlFlow::Break`.
    ///
    /// # Errors
    /// An object cannot be fetched or opened, or belongs to another log; or `visit` fails.
    pub fn entries<E: From<Error>>(
        &self,
        mut visit: impl FnMut(&mut dyn Iterator<Item = Entry>) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        let mut reached = self.base.id.index;
        let mut before = None;
        let names = self.segments().map(|sealed @ (id, _)| (self.history.name_of(sealed), *id));
        self.reader.fetch_all(names, |object, id: SegmentId| {
            let object = object?;
            let segment = self.reader.segment(&object, &id)?;

            // Consecutive indexes do not prove that two segments belong to one log. So `follows`
            // compares the hash of the earlier segment's last entry. `replace` also records this
            // segment for the next comparison. The first segment has nothing to be compared with.
            let is_forked =
                before.replace(id).is_some_and(|before| !segment.follows(id.first, &before));
            if is_forked {
                return Err(Error::corrupt(&object.name, FORKED).into());
            }
            assert!(id.first <= reached.next(), "segment {id} leaves a gap after entry {reached}");

            // The base and the segments may overlap, so skip the entries that were already passed.
            let wanted = std::mem::replace(&mut reached, id.end.index).next()..=self.last;
            let entries = (id.first.0..)
                .map(LogIndex)
                .zip(segment.entries)
                .filter(|(index, _)| wanted.contains(index));
            visit(&mut entries.map(|(index, entry)| entry.at(index)))
        })
    }

    fn segments(&self) -> impl Iterator<Item = &(SegmentId, Seal)> {
        let first = self.base.id.index;
        let last = self.last;

        // If the base already is the requested state (`first == last`), no segment is needed, even
        // though a segment that overlaps the base may begin at or before `last`.
        self.history.after(first).take_while(move |(id, _)| first < last && id.first <= last)
    }
}
