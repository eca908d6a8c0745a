//! Writes one base from a view of the database: first the parts, which hold the rows; then the
//! head, which makes the base complete; last the digest, a hash of the rows.

use std::ops::ControlFlow;
use std::sync::Arc;

use archive::{BaseId, Digest, Head, HistoryId, Object, Part, Row, StoreError};
use backend::View;
use bytes::Bytes;
use types::{Bucket, with_causes};

use crate::message::Captured;
use crate::options::archive::ArchiveOptions;
use crate::steps::handles::BasesHandles;

/// A base is abandoned after this many failures in a row, so that its view is released.
const FAILURES_MAX: u32 = 3;
/// The database cannot reuse the pages of the view, so its file grows during an upload. A base is
/// abandoned once the file has grown by its size divided by this number.
const GROWTH_DIVISOR: u64 = 2;
/// A small file may grow by this many bytes in any case.
const GROWTH_MIN_BYTES: u64 = 256 << 20;
/// Per-row overhead, excluding the key and value.
const ROW_BYTES: usize = 128;

/// What an upload writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    Base,
    DigestOnly,
}

pub(super) struct Upload {
    content: Content,
    history: HistoryId,
    id: BaseId,
    /// `digest` and `head` are `None` once their objects are built, or if this upload omits them.
    digest: Option<Digest>,
    head: Option<Head>,
    view: Arc<dyn View>,
    /// The position in `Bucket::ALL` and the key of the next row.
    position: (usize, Vec<u8>),
    parts: u64,
    /// The object that the store may or may not have.
    in_doubt: Option<Object>,
    failures: u32,
    file_bytes_max: u64,
}

impl Upload {
    pub(super) fn begin(
        shared: &BasesHandles,
        options: &ArchiveOptions,
        history: HistoryId,
        (frozen, view): Captured,
        content: Content,
    ) -> Self {
        let settings = shared.state.read().machine.settings().clone();
        let index = frozen.index;
        let revision = frozen.revision.0.cast_unsigned();
        let file_bytes = shared.state.sizes().total_bytes;
        let [scheduled, finished] = [&b"scheduledCompactRev"[..], b"finishedCompactRev"]
            .map(|key| view.get(Bucket::Meta, key).ok());

        Self {
            content,
            history,
            id: BaseId { index, revision, unix_ms: shared.clock.unix_ms(), writer: shared.local.0 },
            // An unfinished compaction has deleted only some of its rows, so the same index could
            // have different digests. No digest is written then.
            digest: (scheduled == finished).then(Digest::default),
            head: (content == Content::Base).then(|| Head {
                term: frozen.term.0,
                voters: frozen.conf_state.voters,
                learners: frozen.conf_state.learners,
                election_timeout_ms: settings.election_timeout_ms,
                max_learners: settings.max_learners as u64,
                v2_history_events: settings.v2_history.events,
                v2_history_bytes: settings.v2_history.bytes,
                recipients: options.sealer.0.iter().map(ToString::to_string).collect(),
                retention_seconds: Some(options.retention.map_or(0, |it| it.as_secs().max(1))),
                quota_bytes: Some(shared.options.quota_bytes),
            }),
            view,
            position: (0, Vec::new()),
            parts: 0,
            in_doubt: None,
            failures: 0,
            file_bytes_max: file_bytes + GROWTH_MIN_BYTES.max(file_bytes / GROWTH_DIVISOR),
        }
    }

    /// Whether to try again after a failure.
    pub(super) fn may_retry(&self) -> bool {
        self.failures < FAILURES_MAX
    }

    /// Releases the view, and deletes the uploaded parts. On a full volume, the parts of failed
    /// uploads would otherwise use up all the space that retention frees.
    pub(super) fn abandon(self, options: &ArchiveOptions) {
        let Self { history, id, head, view, .. } = self;
        drop(view);

        // `head` is `None` once an attempt was made to store it. The base may then be complete, and
        // the writer may rely on it, so its parts must stay.
        if head.is_some() {
            // If this fails too, retention deletes the parts later.
            drop(archive::delete_unfinished_base(options.store.as_ref(), &history, id));
        }
    }

    /// Writes the next object. Returns what was written once that is complete.
    pub(super) fn advance(
        &mut self,
        shared: &BasesHandles,
        options: &ArchiveOptions,
    ) -> Result<Option<(BaseId, Content)>, StoreError> {
        // The attempt counts as failed until it has succeeded, which covers every early return.
        self.failures += 1;

        if shared.state.sizes().total_bytes > self.file_bytes_max {
            self.failures = FAILURES_MAX;
            let text = "abandoned a base snapshot because the database grows faster than it can \
                be uploaded";
            return Err(StoreError(text.to_owned()));
        }

        // After a failed put, the same object is sent again.
        if self.in_doubt.is_none() {
            // A failure here is final, because a second attempt would skip the rows already read.
            self.in_doubt =
                self.next_object(options).inspect_err(|_| self.failures = FAILURES_MAX)?;
        }

        if let Some(object) = &self.in_doubt {
            options.store.put(&object.name, object.content.clone())?;
            shared.archiving.note_stored(object.content.len());
        }

        self.in_doubt = None;
        self.failures = 0;
        let is_complete = self.digest.is_none() && self.head.is_none();
        Ok(is_complete.then_some((self.id, self.content)))
    }

    fn next_object(&mut self, options: &ArchiveOptions) -> Result<Option<Object>, StoreError> {
        let part = self.read_part(options)?;
        let name = (&self.history, &self.id);
        if !part.rows.is_empty() {
            self.parts += 1;
            return options.sealer.part(name, self.parts - 1, &part).map(Some);
        }

        // An upload of only the digest stores no rows, but must still hash the remaining buckets.
        let (bucket_index, _) = self.position;
        if bucket_index < Bucket::ALL.len() {
            return Ok(None);
        }

        // The head makes the base complete, so it follows all parts.
        if let Some(head) = self.head.take() {
            return options.sealer.head(name, self.parts, &head).map(Some);
        }

        // The digest comes last, because `verify` takes it as proof that a base was once complete.
        let digest = self.digest.take();
        digest.map(|digest| options.sealer.digest(&self.history, self.id.index, digest)).transpose()
    }

    /// Hashes the rows of one part, and returns them if they are to be stored.
    fn read_part(&mut self, options: &ArchiveOptions) -> Result<Part, StoreError> {
        let mut part = Part::default();
        let mut bytes = 0;
        while bytes < options.pace.object_bytes {
            let (bucket_index, from_key) = &self.position;
            let Some(&bucket) = Bucket::ALL.get(*bucket_index) else { break };

            // Continue with the next bucket, unless the part fills up within this bucket.
            let mut next = (bucket_index + 1, Vec::new());
            let scanned = self.view.scan(bucket, from_key, &mut |key, value| {
                if bytes >= options.pace.object_bytes {
                    next = (*bucket_index, key.to_vec());
                    return ControlFlow::Break(());
                }

                bytes += ROW_BYTES + key.len() + value.len();
                if let Some(digest) = &mut self.digest {
                    digest.add(bucket, key, value);
                }
                if self.content == Content::DigestOnly {
                    return ControlFlow::Continue(());
                }

                let key = Bytes::copy_from_slice(key);
                let value = Bytes::copy_from_slice(value);
                part.rows.push(Row { bucket: Bytes::from_static(bucket.name()), key, value });
                ControlFlow::Continue(())
            });
            scanned.map_err(|error| {
                StoreError(format!("read the database: {}", with_causes(&error)))
            })?;

            self.position = next;
        }
        Ok(part)
    }
}
