//! Conditions for [`super::Txn::when`].

use super::etcdserverpb::Compare;
use super::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use super::op::owned;

/// The key does not exist.
pub fn absent(key: impl AsRef<[u8]>) -> Compare {
    created_at(key, 0)
}

/// The key exists.
pub fn exists(key: impl AsRef<[u8]>) -> Compare {
    Compare { result: CompareResult::Greater.into(), ..absent(key) }
}

/// The key exists and has this value.
pub fn value(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Compare {
    equal(key.as_ref(), CompareTarget::Value, TargetUnion::Value(owned(value)))
}

/// The key was created at this revision; revision 0 matches a missing key.
pub fn created_at(key: impl AsRef<[u8]>, revision: i64) -> Compare {
    equal(key.as_ref(), CompareTarget::Create, TargetUnion::CreateRevision(revision))
}

/// The key was last changed at this revision; revision 0 matches a missing key.
pub fn modified_at(key: impl AsRef<[u8]>, revision: i64) -> Compare {
    equal(key.as_ref(), CompareTarget::Mod, TargetUnion::ModRevision(revision))
}

fn equal(key: &[u8], target: CompareTarget, expected: TargetUnion) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: owned(key),
        target_union: Some(expected),
        ..Compare::default()
    }
}
