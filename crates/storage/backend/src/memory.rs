//! A storage engine in memory, for tests and simulation. Its commits are immediate and count as
//! durable.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bolt::{Defragmenter, Progress, SortedBatch};
use bytes::Bytes;
use types::Bucket;

use crate::engine::{Engine, EngineError, Sizes, View, Visit};

type Table = BTreeMap<Bytes, Bytes>;

/// A database in memory, as ordered maps. A view shares the maps until the next write.
#[derive(Clone, Debug, Default)]
pub struct MemoryEngine {
    buckets: BTreeMap<Bytes, Arc<Table>>,
}

impl MemoryEngine {
    /// Creates an empty database.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }
}

impl Engine for MemoryEngine {
    fn commit(&mut self, batch: &SortedBatch) -> Result<(), EngineError> {
        for (name, rows) in &batch.buckets {
            let table = Arc::make_mut(self.buckets.entry(name.clone()).or_default());
            for (key, value) in rows {
                match value {
                    Some(value) => table.insert(key.clone(), value.clone()),
                    None => table.remove(key),
                };
            }
        }
        Ok(())
    }

    fn commit_parts(
        &mut self,
        parts: &mut dyn Iterator<Item = SortedBatch>,
    ) -> Result<(), EngineError> {
        for part in parts {
            self.commit(&part)?;
        }
        Ok(())
    }

    fn view(&self) -> Arc<dyn View> {
        Arc::new(self.clone())
    }

    fn defragment(&mut self, _: &mut Defragmenter) -> Result<Progress, EngineError> {
        Ok(Progress::Done)
    }

    fn sizes(&self) -> Sizes {
        let bytes_of = |bucket: Bucket| -> u64 {
            let rows = self.buckets.get(bucket.name()).into_iter().flat_map(|table| table.iter());
            rows.map(|(key, value)| (key.len() + value.len()) as u64).sum()
        };

        let bytes = Bucket::ALL.into_iter().map(bytes_of).sum();
        Sizes {
            total_bytes: bytes,
            in_use_bytes: bytes,
            v2_event_bytes: bytes_of(Bucket::V2Events),
        }
    }
}

impl View for MemoryEngine {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.buckets.get(bucket.name()).and_then(|table| table.get(key).cloned()))
    }

    fn scan(&self, bucket: Bucket, from: &[u8], visit: Visit<'_>) -> Result<(), EngineError> {
        let Some(table) = self.buckets.get(bucket.name()) else { return Ok(()) };
        for (key, value) in table.range::<[u8], _>((Bound::Included(from), Bound::Unbounded)) {
            if visit(key, value).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn image_len(&self) -> u64 {
        0
    }

    fn read_image(&self, _offset: u64, _buf: &mut [u8]) -> Result<usize, EngineError> {
        Ok(0)
    }
}
