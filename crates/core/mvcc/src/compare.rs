//! Evaluates the conditions ("compares") of a transaction against the state that the store had
//! before the transaction.
//!
//! Owns:       nothing.
//! Uses:       `store`, `kv`; `History` for values that are not in memory.
//! Never:      writes.
//! Invariants: the result depends only on the pairs at one revision.
//! Source:     etcd's v3 API.

use std::cmp::Ordering;

use proto::etcdserverpb::Compare;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use types::{KeyRange, Revision};

use crate::history::{History, HistoryError};
use crate::kv::{KvView, Pair};
use crate::latest::Latest;
use crate::store::Store;
use crate::tree::Wanted;

impl Store {
    /// Whether every compare is true for every key of its range.
    pub(crate) fn compares_hold(
        &self,
        compares: &[Compare],
        history: &dyn History,
    ) -> Result<bool, HistoryError> {
        for compare in compares {
            if !self.compare_holds(compare, history)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn compare_holds(
        &self,
        compare: &Compare,
        history: &dyn History,
    ) -> Result<bool, HistoryError> {
        let range = KeyRange::from_request(compare.key.clone(), compare.range_end.clone());

        // Only a compare of values may have to read the database; the index has all other fields.
        let verdict = |latest: &Latest| {
            if compare.target == CompareTarget::Value as i32 {
                holds_for(compare, &latest.load_locked(history)?)
            } else {
                Ok(holds(compare, &latest.without_value()))
            }
        };

        let pairs = self.entries(&range, None, Wanted::LIVE).filter_map(|entry| self.live(entry));
        holds_for_all(compare, pairs.map(verdict))
    }
}

/// Whether a compare is true for a stored pair.
pub(crate) fn holds_for(compare: &Compare, pair: &Pair) -> Result<bool, HistoryError> {
    let view = KvView::parse(pair).map_err(|error| HistoryError(error.to_string()))?;
    Ok(holds(compare, &view))
}

/// Whether a compare is true for its whole key range. `verdicts` yields the result of the compare
/// for each key that exists in the range, and is empty if no key exists there.
pub(crate) fn holds_for_all(
    compare: &Compare,
    verdicts: impl Iterator<Item = Result<bool, HistoryError>>,
) -> Result<bool, HistoryError> {
    let mut absent = true;
    for verdict in verdicts {
        absent = false;
        if !verdict? {
            return Ok(false);
        }
    }

    // For a key that does not exist, the revisions, the version and the lease count as zero. Any
    // compare of its value is false, even one with an empty value.
    let compares_value = compare.target == CompareTarget::Value as i32;
    Ok(!absent || (!compares_value && holds(compare, &KvView::default())))
}

fn holds(compare: &Compare, pair: &KvView<'_>) -> bool {
    let ordering = ordering(compare, pair);
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        // Go's etcd treats a compare with an unknown operator as true.
        Err(_) => true,
    }
}

/// Compares the field of `pair` that `compare.target` selects with the operand in `compare`.
///
/// If the operand is missing or is meant for another field (say, a lease ID in a compare of
/// versions), zero or the empty value is used instead. If `compare.target` is unknown, the result
/// is always "equal".
fn ordering(compare: &Compare, pair: &KvView<'_>) -> Ordering {
    let union = compare.target_union.as_ref();
    match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Version) => {
            let Some(TargetUnion::Version(operand)) = union else { return pair.version.cmp(&0) };
            pair.version.cmp(operand)
        }
        Ok(CompareTarget::Create) => {
            let Some(TargetUnion::CreateRevision(operand)) = union else {
                return pair.create_revision.cmp(&Revision::ZERO);
            };
            pair.create_revision.cmp(&Revision(*operand))
        }
        Ok(CompareTarget::Mod) => {
            let Some(TargetUnion::ModRevision(operand)) = union else {
                return pair.mod_revision.cmp(&Revision::ZERO);
            };
            pair.mod_revision.cmp(&Revision(*operand))
        }
        Ok(CompareTarget::Value) => {
            let Some(TargetUnion::Value(operand)) = union else { return pair.value.cmp(&[]) };
            pair.value.cmp(operand)
        }
        Ok(CompareTarget::Lease) => {
            let Some(TargetUnion::Lease(operand)) = union else { return pair.lease.cmp(&0) };
            pair.lease.cmp(operand)
        }
        Err(_) => Ordering::Equal,
    }
}
