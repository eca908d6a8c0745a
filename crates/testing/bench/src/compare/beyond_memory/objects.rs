//! The keys and values of one resource.
//!
//! Invariants: a value names its key and its version, so it can be verified wherever it appears.

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use proto::StoredKeyValue;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

use crate::compare::updates::decode;

/// The size of a small pod.
pub(super) const VALUE_BYTES: usize = 2048;
/// A value begins with the index of its key and with its version.
const STAMP_BYTES: usize = size_of::<u64>() + size_of::<i64>();

#[derive(Clone, Debug)]
pub(super) struct Objects {
    /// The number of keys.
    pub(super) keys: u64,
    name: String,
    /// The rest of each value. It is random, so that no layer can compress it.
    padding: Bytes,
}

/// A verified key-value pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Object {
    pub(super) index: u64,
    pub(super) version: i64,
    pub(super) revision: i64,
}

impl Objects {
    pub(super) fn new(resource: u64, keys: u64) -> Self {
        let mut padding = vec![0; VALUE_BYTES - STAMP_BYTES];
        SmallRng::seed_from_u64(resource).fill_bytes(&mut padding);
        Self { keys, name: format!("/registry/resource-{resource}"), padding: padding.into() }
    }

    /// Returns the key with this index. Keys sort like their indexes.
    pub(super) fn key(&self, index: u64) -> Bytes {
        format!("{}/default/object-{index:08}", self.name).into()
    }

    /// Returns the end of the range of all keys.
    pub(super) fn range_end(&self) -> Bytes {
        format!("{}0", self.name).into()
    }

    pub(super) fn value(&self, index: u64, version: i64) -> Bytes {
        [&index.to_le_bytes()[..], &version.to_le_bytes(), &self.padding].concat().into()
    }

    /// Fails unless there is a pair, and it has the value that was written for its key and version.
    pub(super) fn verify(&self, pair: Option<&StoredKeyValue>) -> Result<Object> {
        let pair = decode(pair).context("a key-value pair is missing")?;
        let index = u64::from_le_bytes(*pair.value.first_chunk().context("a value is missing")?);

        let is_right = pair.key == self.key(index) && pair.value == self.value(index, pair.version);
        ensure!(is_right, "version {} of {:?} has a wrong value", pair.version, pair.key);
        Ok(Object { index, version: pair.version, revision: pair.mod_revision })
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use proto::mvccpb::KeyValue;

    use super::*;

    #[test]
    fn only_the_value_of_the_same_key_and_version_is_accepted() {
        let objects = Objects::new(0, 10);
        for (value, is_right) in [
            (objects.value(7, 2), true),
            (objects.value(7, 1), false),
            (objects.value(8, 2), false),
            (objects.value(7, 2).slice(..VALUE_BYTES - 1), false),
            (Objects::new(1, 10).value(7, 2), false),
            (Bytes::new(), false),
        ] {
            let pair = KeyValue { key: objects.key(7), version: 2, value, ..KeyValue::default() };
            let stored = StoredKeyValue(pair.encode_to_vec().into());
            assert_eq!(objects.verify(Some(&stored)).is_ok(), is_right, "{pair:?}");
        }
        assert!(objects.verify(None).is_err());
    }
}
