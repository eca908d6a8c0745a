//! Writes one base: the rows of a view of the database in parts, and then the head.

use std::ops::ControlFlow;
use std::sync::Arc;

use archive::{BaseId, Head, HistoryId, Object, Part, Row, StoreError};
use backend::View;
use bytes::Bytes;
use types::{Bucket, with_causes};

use crate::message::Captured;
use crate::options::archive::ArchiveOptions;
use crate::steps::handles::BasesHandles;

/// A base is given up after this many failures in a row, so that its view is released.
const FAILURES_MAX: u32 = 3;
/// It is also given up when the database file has grown by half, and by at least this many bytes.
const GROWTH_MIN_BYTES: u64 = 256 << 20;
/// What a row takes besides its key and value.
const ROW_BYTES: usize = 128;

pub(super) struct Upload {
    history: HistoryId,
    id: BaseId,
    head: Head,
    view: Arc<dyn View>,
    /// The place in `Bucket::ALL` and the key of the next row.
    position: (usize, Vec<u8>),
    parts: u64,
    /// The object that the store may or may not have, and whether it is the head.
    unconfirmed: Option<(Object, bool)>,
    failures: u32,
    file_bytes_max: u64,
}

impl Upload {
    pub(super) fn begin(
        shared: &BasesHandles,
        history: HistoryId,
        (frozen, view): Captured,
    ) -> Self {
        let settings = shared.state.read().machine.settings().clone();
        let (index, revision) = (frozen.index.0, frozen.revision.0.cast_unsigned());
        let file_bytes = shared.state.sizes().total_bytes;
        Self {
            history,
            id: BaseId { index, revision, unix_ms: shared.clock.unix_ms(), writer: shared.local.0 },
            head: Head {
                term: frozen.term.0,
                voters: frozen.conf_state.voters,
                learners: frozen.conf_state.learners,
                election_timeout_ms: settings.election_timeout_ms,
                max_learners: settings.max_learners as u64,
                v2_history_events: settings.v2_history.events,
                v2_history_bytes: settings.v2_history.bytes,
            },
            view,
            position: (0, Vec::new()),
            parts: 0,
            unconfirmed: None,
            failures: 0,
            file_bytes_max: file_bytes + GROWTH_MIN_BYTES.max(file_bytes / 2),
        }
    }

    /// Whether to try again after a failure.
    pub(super) fn may_go_on(&self) -> bool {
        self.failures < FAILURES_MAX
    }

    /// Writes the next object. Returns the name of the base once it is complete.
    pub(super) fn advance(
        &mut self,
        shared: &BasesHandles,
        options: &ArchiveOptions,
    ) -> Result<Option<BaseId>, StoreError> {
        self.failures += 1;
        if shared.state.sizes().total_bytes > self.file_bytes_max {
            self.failures = FAILURES_MAX;
            let text = "gave up a base, because the database grows faster than the store takes it";
            return Err(StoreError(text.to_owned()));
        }
        let (object, is_head) = match self.unconfirmed.take() {
            Some(unconfirmed) => unconfirmed,
            // A second attempt would skip the rows that were read.
            None => self.next_object(options).inspect_err(|_| self.failures = FAILURES_MAX)?,
        };
        let stored = options.store.put(&object.name, object.content.clone());
        let bytes = object.content.len() as u64;
        stored.inspect_err(|_| self.unconfirmed = Some((object, is_head)))?;
        shared.archiving.change(|status| status.stored_bytes += bytes);
        (self.parts, self.failures) = (self.parts + 1, 0);
        Ok(is_head.then_some(self.id))
    }

    fn next_object(&mut self, options: &ArchiveOptions) -> Result<(Object, bool), StoreError> {
        let (mut part, mut bytes) = (Part::default(), 0);
        while bytes < options.pace.object_bytes
            && let Some(&bucket) = Bucket::ALL.get(self.position.0)
        {
            let mut next = (self.position.0 + 1, Vec::new());
            let scanned = self.view.scan(bucket, &self.position.1, &mut |key, value| {
                if bytes >= options.pace.object_bytes {
                    next = (self.position.0, key.to_vec());
                    return ControlFlow::Break(());
                }
                bytes += ROW_BYTES + key.len() + value.len();
                let (key, value) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                part.rows.push(Row { bucket: Bytes::from_static(bucket.name()), key, value });
                ControlFlow::Continue(())
            });
            scanned.map_err(|error| {
                StoreError(format!("read the database: {}", with_causes(&error)))
            })?;
            self.position = next;
        }
        let name = (&self.history, &self.id);
        if part.rows.is_empty() {
            return Ok((options.sealer.head(name, self.parts, &self.head)?, true));
        }
        Ok((options.sealer.part(name, self.parts, &part)?, false))
    }
}
