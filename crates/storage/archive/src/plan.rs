//! Chooses the base and the entries that lead to a state, and reads them.

use std::ops::ControlFlow;

use proto::raftpb::Entry;

use crate::catalog::{Base, History, Span};
use crate::content::{Head, Part};
use crate::error::Error;
use crate::names::{BaseId, HistoryId, Seal, SegmentId};
use crate::reader::{FORKED, Reader};

/// A stamp that is more than this many milliseconds later than the writer has seen its entry comes
/// from a wrong clock.
const CLOCK_SKEW_MS: u64 = 5_000;

/// Which state to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The newest one.
    End,
    /// The one at this time, in milliseconds since the Unix epoch.
    Time(u64),
    /// The last one with this revision.
    Revision(u64),
    /// The one after the entry with this index.
    Index(u64),
    /// The newest one, from a base that is older than this time, or else from the oldest.
    EndSince(u64),
}

impl Target {
    /// Whether a base does not lie behind the target.
    fn may_begin_at(self, base: &BaseId) -> bool {
        match self {
            Self::End => true,
            Self::Time(unix_ms) | Self::EndSince(unix_ms) => base.unix_ms <= unix_ms,
            Self::Revision(revision) => base.revision <= revision,
            Self::Index(index) => base.index <= index,
        }
    }

    fn is_in(self, span: &Span) -> bool {
        let is_reached = match self {
            Self::End | Self::EndSince(_) => return true,
            Self::Time(unix_ms) => unix_ms <= span.end.until_ms,
            Self::Revision(revision) => revision <= span.end.revision,
            Self::Index(index) => index <= span.end.index,
        };
        is_reached && self.may_begin_at(&span.base)
    }
}

/// The objects that lead to one state.
pub struct Plan<'a> {
    reader: &'a Reader,
    history: &'a History,
    base: &'a Base,
    /// The span that has the state.
    pub span: Span,
    /// The index of the last entry to apply, unless a revision is reached before.
    pub last: u64,
    /// The revision behind which no entry may lead.
    pub revision: Option<u64>,
    /// The number of stamps near the target that were ignored, because their clock was wrong.
    pub wrong_stamps: u64,
}

impl<'a> Plan<'a> {
    /// Finds the way to a state in one of these histories.
    ///
    /// # Errors
    /// None or several of them have the state, or segments that tell its time cannot be read.
    pub fn new(
        reader: &'a Reader,
        histories: &'a [History],
        target: Target,
    ) -> Result<Self, Error> {
        let spans =
            histories.iter().flat_map(|it| it.spans().into_iter().map(move |span| (it, span)));
        let mut spans: Vec<_> = spans.collect();
        let newest = spans.iter().map(|(_, span)| span.end.until_ms.max(span.base.unix_ms)).max();
        let newest = newest.ok_or(Error::Empty)?;
        spans.retain(|(_, span)| match target {
            Target::End | Target::EndSince(_) => span.end.until_ms.max(span.base.unix_ms) == newest,
            _ => target.is_in(span),
        });
        let (history, span) = spans.pop().ok_or(Error::NotCovered)?;
        if spans.iter().any(|(other, _)| other.id != history.id) {
            return Err(Error::Ambiguous);
        }
        let is_usable = |base: &&Base| {
            base.is_complete() && (span.base.index..=span.end.index).contains(&base.id.index)
        };
        let mut bases = history.bases.iter().filter(is_usable);
        let oldest = bases.next().ok_or(Error::Empty)?;
        let base = bases.rfind(|base| target.may_begin_at(&base.id)).unwrap_or(oldest);
        let mut plan = Self {
            reader,
            history,
            base,
            span,
            last: span.end.index,
            revision: None,
            wrong_stamps: 0,
        };
        match target {
            Target::End | Target::EndSince(_) => {}
            Target::Time(unix_ms) => plan.cut_at(unix_ms)?,
            Target::Revision(revision) => plan.revision = Some(revision),
            Target::Index(index) => plan.last = index,
        }
        Ok(plan)
    }

    /// Returns the names of the history and of the base.
    #[must_use]
    pub fn start(&self) -> (HistoryId, BaseId) {
        (self.history.id, self.base.id)
    }

    /// Returns the number of parts and segments that may have to be read.
    #[must_use]
    pub fn objects(&self) -> u64 {
        (self.base.parts.len() + self.segments().count()) as u64
    }

    /// Reads the head of the base.
    ///
    /// # Errors
    /// The object cannot be fetched or opened.
    pub fn head(&self) -> Result<Head, Error> {
        let name = self.base.head_name(&self.history.id).ok_or(Error::Empty)?;
        self.reader.fetch(name)?.open(&self.reader.identities)
    }

    /// Passes the parts of the base to `visit`.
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

    /// Passes the entries behind the base to `visit`, each once and a segment at a time, until it
    /// returns `ControlFlow::Break`.
    ///
    /// # Errors
    /// An object cannot be fetched or opened, or belongs to another log; or `visit` fails.
    pub fn entries<E: From<Error>>(
        &self,
        mut visit: impl FnMut(&mut dyn Iterator<Item = Entry>) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        let (mut reached, mut before) = (self.base.id.index, None);
        let names = self.segments().map(|it| (self.history.name_of(it), it.0));
        self.reader.fetch_all(names, |object, id: SegmentId| {
            let object = object?;
            let segment = self.reader.segment(&object, &id)?;
            if before.replace(id).is_some_and(|before| !segment.follows(id.first, &before)) {
                return Err(Error::damaged(&object.name, FORKED).into());
            }
            let wanted = std::mem::replace(&mut reached, id.end.index) + 1..=self.last;
            let entries =
                (id.first..).zip(segment.entries).filter(|(index, _)| wanted.contains(index));
            visit(&mut entries.map(|(index, entry)| entry.at(index)))
        })
    }

    fn segments(&self) -> impl Iterator<Item = &'a (SegmentId, Seal)> {
        let (first, last) = (self.base.id.index, self.last);
        self.history.after(first).take_while(move |(id, _)| first < last && id.first <= last)
    }

    /// Ends the plan before the first entry that is stamped later than the time. An entry without a
    /// credible stamp counts if the writer had seen it by then, or if a later one counts.
    fn cut_at(&mut self, unix_ms: u64) -> Result<(), Error> {
        let (mut cut, mut near) = (self.base.id.index, Vec::new());
        for segment @ (id, _) in self.segments() {
            near.push((self.history.name_of(segment), *id));
            if id.end.until_ms >= unix_ms {
                break;
            }
            // A segment that names a new time was written just after it, so all before it counts.
            // A writer that is behind repeats the last time.
            if id.end.until_ms + CLOCK_SKEW_MS < unix_ms && near[0].1.end.until_ms < id.end.until_ms
            {
                near.drain(..near.len() - 1);
                cut = cut.max(id.first - 1);
            }
        }
        let mut wrong_stamps = 0;
        self.reader.fetch_all(near.into_iter(), |object, id| {
            let segment = self.reader.segment(&object?, &id)?;
            let mut seen = segment.seen.iter().peekable();
            for (index, entry) in (id.first..).zip(&segment.entries) {
                while seen.next_if(|seen| seen.index < index).is_some() {}
                let seen_ms = seen.peek().map_or(u64::MAX, |seen| seen.unix_ms);
                let stamp = entry.unix_ms().filter(|stamp| {
                    let is_credible = stamp.saturating_sub(CLOCK_SKEW_MS) <= seen_ms;
                    wrong_stamps += u64::from(!is_credible);
                    is_credible
                });
                match stamp {
                    _ if index <= cut => {}
                    Some(stamp) if stamp > unix_ms => return Ok(ControlFlow::Break(())),
                    None if seen_ms > unix_ms => {}
                    _ => cut = index,
                }
            }
            Ok::<_, Error>(ControlFlow::Continue(()))
        })?;
        (self.last, self.wrong_stamps) = (cut, wrong_stamps);
        Ok(())
    }
}
