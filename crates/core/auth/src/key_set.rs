//! The keys that a list of permissions covers, as merged intervals.

use proto::authpb::Permission;
use types::{KeyRange, LeaseId, RangeSet};

/// The set of keys that a list of permissions covers. A request's keys are checked against it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySet(RangeSet);

impl KeySet {
    /// Returns the keys that these permissions cover. Old releases of etcd stored permissions with
    /// an empty key or an empty range; such permissions cover nothing.
    pub fn of<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Self {
        let range = |permission: &Permission| {
            KeyRange::from_request(permission.key.clone(), permission.range_end.clone())
        };
        Self(permissions.filter(|permission| !permission.key.is_empty()).map(range).collect())
    }

    /// Returns the start of each interval, and its exclusive end if it has one.
    pub fn intervals(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.0.intervals()
    }

    /// Whether the set contains all keys from `key` up to `range_end`. As in an etcd request, the
    /// end is exclusive, and an empty `range_end` stands for `key` alone.
    #[must_use]
    pub fn covers(&self, key: &[u8], range_end: &[u8]) -> bool {
        // An end of one zero byte stands for a range without an upper bound.
        self.0.covers(key, (range_end != [0]).then_some(range_end))
    }

    /// Whether the set contains all keys of a lease. The cost does not grow with their number.
    pub(crate) fn covers_lease(&self, leases: &lease::Table, id: LeaseId) -> bool {
        self.0.contains_all(|from| leases.keys_from(id, from).next().map(AsRef::as_ref))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn range() -> impl Strategy<Value = (Bytes, Bytes)> {
        (vec(0..3_u8, 1..3), vec(0..3_u8, 0..3)).prop_map(|(key, end)| (key.into(), end.into()))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4000))]

        #[test]
        fn a_range_is_covered_if_each_of_its_keys_is(grants in vec(range(), 0..6), asked in range()) {
            let contains = |(start, end): &(Bytes, Bytes), key: &[u8]| {
                KeyRange::from_request(start.clone(), end.clone()).contains(key)
            };
            // These keys are one byte longer than the bounds, so every gap contains such a key.
            let keys = (0..64_u8).map(|number| [number / 16, number / 4 % 4, number % 4]);
            let expected = keys
                .flat_map(|key| (1..=3).map(move |length| key[..length].to_vec()))
                .filter(|key| *key == asked.0 || contains(&asked, key))
                .all(|key| grants.iter().any(|grant| contains(grant, &key)));
            let permission = |(key, range_end)| Permission { perm_type: 0, key, range_end };
            let permissions: Vec<Permission> = grants.into_iter().map(permission).collect();
            prop_assert_eq!(KeySet::of(permissions.iter()).covers(&asked.0, &asked.1), expected);
        }

        #[test]
        fn a_lease_is_covered_if_each_of_its_keys_is(grants in vec(range(), 0..6), keys in vec(range(), 0..4)) {
            let permission = |(key, range_end)| Permission { perm_type: 0, key, range_end };
            let permissions: Vec<Permission> = grants.into_iter().map(permission).collect();
            let set = KeySet::of(permissions.iter());
            let mut leases = lease::Table::new();
            leases.restore(LeaseId(1), 10, 0);
            for (key, _) in &keys {
                leases.attach(LeaseId(1), key.clone());
            }
            let expected = keys.iter().all(|(key, _)| set.covers(key, &[]));
            prop_assert_eq!(set.covers_lease(&leases, LeaseId(1)), expected);
        }
    }
}
