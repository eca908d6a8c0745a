//! The rows of a database, in memory.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use apply::Source;
use bytes::Bytes;
use mvcc::{History, HistoryError};
use types::{Bucket, Op, RevKey};

#[derive(Clone, Default)]
pub(super) struct Rows(pub(super) BTreeMap<(Bucket, Bytes), Bytes>);

impl Rows {
    pub(super) fn write(&mut self, ops: Vec<Op>) {
        for Op { bucket, key, value } in ops {
            match value {
                Some(value) => self.0.insert((bucket, key), value),
                None => self.0.remove(&(bucket, key)),
            };
        }
    }
}

impl Source for Rows {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryError> {
        Ok(self.0.get(&(bucket, Bytes::copy_from_slice(key))).cloned())
    }

    fn scan(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        for ((found, key), value) in self.0.range((bucket, Bytes::copy_from_slice(from))..) {
            if *found != bucket || visit(key, value).is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl History for Rows {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        self.get(Bucket::Key, &revision.to_live())
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        Source::scan(self, Bucket::Key, &from.to_live(), &mut |key, value| {
            let (revision, tombstone) = RevKey::parse(key).expect("the start has checked the keys");
            visit(revision, tombstone, &Bytes::copy_from_slice(value))
        })
    }
}
