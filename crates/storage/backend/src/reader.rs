//! Reads rows from the overlay (changes that are not in the database file yet) first, then from the
//! database.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use types::Bucket;

use crate::engine::{EngineError, View, Visit};
use crate::overlay::Overlay;

/// A read-only view that combines the changes that are not in the database file yet (the
/// [`Overlay`]) with a view of the database.
///
/// The view of the database must not be older than the overlay. A flush moves changes from the
/// overlay to the database, so with an older view, changes that were flushed in between would be
/// missing from both.
pub struct Reader<'a> {
    overlay: &'a Overlay,
    view: &'a Arc<dyn View>,
}

impl<'a> Reader<'a> {
    /// Combines an overlay with a view of the database.
    #[must_use]
    pub fn new(overlay: &'a Overlay, view: &'a Arc<dyn View>) -> Self {
        Self { overlay, view }
    }

    /// Returns the value of a row, or `None` if the row does not exist.
    ///
    /// # Errors
    /// Errors of the storage engine.
    pub fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        match self.overlay.get(bucket, key) {
            Some(change) => Ok(change),
            None => self.view.get(bucket, key),
        }
    }

    /// Calls `visit` for the rows of a bucket from key `from` on, in ascending order, until `visit`
    /// returns `ControlFlow::Break`.
    ///
    /// # Errors
    /// Errors of the engine.
    pub fn scan(&self, bucket: Bucket, from: &[u8], visit: Visit<'_>) -> Result<(), EngineError> {
        let mut changes = self.overlay.range(bucket, from).peekable();
        let mut stopped = false;
        self.view.scan(bucket, from, &mut |key, value| {
            // Rows that exist only in the overlay and sort before this row come first.
            while let Some((changed, change)) =
                changes.next_if(|(changed, _)| changed.as_ref() < key)
            {
                if let Some(new) = change
                    && visit(&changed, &new).is_break()
                {
                    stopped = true;
                    return ControlFlow::Break(());
                }
            }

            // A change of this very row deletes or replaces it.
            let flow = match changes.next_if(|(changed, _)| changed.as_ref() == key) {
                Some((_, None)) => ControlFlow::Continue(()),
                Some((_, Some(new))) => visit(key, &new),
                None => visit(key, value),
            };
            stopped = flow.is_break();
            flow
        })?;
        if stopped {
            return Ok(());
        }

        // The remaining changes sort after the last row of the database.
        for (key, change) in changes {
            if let Some(new) = change
                && visit(&key, &new).is_break()
            {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Engine;
    use crate::memory::MemoryEngine;
    use types::Op;

    fn rows_seen(reader: &Reader<'_>, from: &[u8]) -> Vec<(String, String)> {
        let mut seen = Vec::new();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        reader
            .scan(Bucket::Key, from, &mut |key, value| {
                seen.push((text(key), text(value)));
                ControlFlow::Continue(())
            })
            .unwrap();
        seen
    }

    #[test]
    fn a_scan_merges_unflushed_changes_with_committed_rows() {
        let mut engine = MemoryEngine::new();
        let mut overlay = Overlay::new();
        overlay.extend(["b", "d", "f"].map(|key| Op::put(Bucket::Key, key, "old")));
        engine.commit(&overlay.begin_flush().to_batch()).unwrap();
        overlay.finish_flush();
        overlay.extend([Op::put(Bucket::Key, "a", "new"), Op::delete(Bucket::Key, "b")]);
        overlay.begin_flush();
        overlay.extend([Op::put(Bucket::Key, "d", "new"), Op::put(Bucket::Key, "g", "new")]);
        let view = engine.view();
        let reader = Reader::new(&overlay, &view);
        let expected = [("a", "new"), ("d", "new"), ("f", "old"), ("g", "new")];
        let expected: Vec<_> = expected.map(|(k, v)| (k.to_owned(), v.to_owned())).to_vec();
        assert_eq!(rows_seen(&reader, b""), expected);
        assert_eq!(rows_seen(&reader, b"e"), expected[2..].to_vec());
        assert_eq!(reader.get(Bucket::Key, b"b").unwrap(), None);
        assert_eq!(reader.get(Bucket::Key, b"f").unwrap(), Some(Bytes::from("old")));
    }
}
