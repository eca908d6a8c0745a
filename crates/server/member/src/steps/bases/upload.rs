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

/// An upload holds a read view, which keeps the database from reusing pages. So the upload is
/// abandoned after this many failures in a row.
const FAILURES_MAX: u32 = 3;
/// The database cannot reuse the pages of the view, so its file grows during an upload. A base is
/// abandoned once the file has grown by its size divided by this number.
const GROWTH_DIVISOR: u64 = 2;
/// A small file may grow by this many bytes in any case.
const GROWTH_MIN_BYTES: u64 = 256 << 20;
/// Bytes counted for each row in addition to its key and value, when filling an object up to its
/// size limit.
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
    /// `digest` is the hash of the rows read so far. `head` is the content of the object that marks
    /// the base as complete. Each is `None` once its object is built, or if this upload omits it.
    digest: Option<Digest>,
    head: Option<Head>,
    view: Arc<dyn View>,
    /// Where to continue reading: the index of the bucket in `Bucket::ALL`, and the key of the next
    /// row.
    position: (usize, Vec<u8>),
    parts: u64,
    /// The object whose upload has begun but not succeeded. A retry sends the same object again.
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
        // A read error becomes `None`, which differs from every result of a successful read. So if
        // exactly one read fails, no digest is written. If both fail, the compaction counts as
        // finished, but `read_part` must then read the same bucket before a digest is stored.
        let [scheduled, finished] = [&b"scheduledCompactRev"[..], b"finishedCompactRev"]
            .map(|key| view.get(Bucket::Meta, key).ok());

        Self {
            content,
            history,
            id: BaseId { index, revision, unix_ms: shared.clock.unix_ms(), writer: shared.local.0 },
            // An unfinished compaction has deleted only some of its rows. Which rows remain depends
            // on timing, so their hash (the digest) could not be reproduced for this index. No
            // digest is written in that case.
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

        // The head is the object that makes a base complete, and `head` is `None` once an attempt
        // was made to store it. Even a failed attempt may have reached the store. The `Archive`
        // step may then rely on the base, so its parts must stay.
        if head.is_some() {
            // If this fails too, retention deletes the parts later.
            drop(archive::delete_unfinished_base(options.store.as_ref(), &history, id));
        }
    }

    /// Uploads the next object. After the last object, returns the upload's ID and what it has
    /// written; until then, `None`.
    pub(super) fn advance(
        &mut self,
        shared: &BasesHandles,
        options: &ArchiveOptions,
    ) -> Result<Option<(BaseId, Content)>, StoreError> {
        // Count this attempt as a failure in advance, so that every early return with an error is
        // counted. Success resets the count below.
        self.failures += 1;

        if shared.state.sizes().total_bytes > self.file_bytes_max {
            self.failures = FAILURES_MAX;
            let text = "abandoned a base snapshot because the database grows faster than it can \
                be uploaded";
            return Err(StoreError(text.to_owned()));
        }

        // After a failed put, the same object is sent again.
        if self.in_doubt.is_none() {
            // If reading or encoding the rows fails, the upload must not be retried: `position` may
            // have advanced already, so a retry would leave out rows.
            self.in_doubt =
                self.next_object(options).inspect_err(|_| self.failures = FAILURES_MAX)?;
        }

        // An upload of only the digest has no object to store while it hashes the rows, and none at
        // all if the digest is omitted.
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

        // The hash of the rows (the digest) comes last. If a history has a digest but no complete
        // base, `etcdutl archive verify` concludes that a base was lost, so an unfinished upload
        // must not leave a digest.
        let digest = self.digest.take();
        digest.map(|digest| options.sealer.digest(&self.history, self.id.index, digest)).transpose()
    }

    /// Reads the next rows, up to the size limit for one object, and adds them to the digest.
    /// Returns the rows, or an empty part if this upload stores only the digest.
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
