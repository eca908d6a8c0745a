//! Deletes what is no longer needed to restore the states after a time.
//!
//! Invariants: at each moment, whatever could be restored after that time still can. So a base goes
//!             only when a later one is complete, its head first, and segments after their bases.

use planted::Bug;

use crate::catalog::{Base, Tail, bases, groups, histories, segments};
use crate::names::{BaseId, HistoryId};
use crate::store::{Store, StoreError};

/// Deletes the objects that only states before `cutoff_ms` need, in the history `current` and in the
/// earlier ones of its cluster. The end of one of those stays until a later one reaches back that far: a cluster
/// that has lost its data and starts empty must not delete what would bring that back.
///
/// # Errors
/// The store has failed. Calling this again continues.
pub fn expire(store: &dyn Store, current: &HistoryId, cutoff_ms: u64) -> Result<(), StoreError> {
    let mut others = histories(store)?;
    others.retain(|other| other.cluster == current.cluster && other < current);
    let mut is_covered = trim(store, current, cutoff_ms)?;
    for other in others.iter().rev() {
        let tail = Tail::of(store, other)?;
        let all = bases(store, other)?;
        let times = all.iter().map(|base| base.id.unix_ms).chain([tail.until_ms(), other.unix_ms]);
        if !is_covered || times.max() >= Some(cutoff_ms) {
            is_covered |= trim(store, other, cutoff_ms)?;
            continue;
        }
        all.iter().try_for_each(|base| delete_base(store, other, base))?;
        store.delete(&tail.marks.iter().map(|mark| other.mark(mark)).collect::<Vec<_>>())?;
        delete_segments(store, other, u64::MAX)?;
    }
    Ok(())
}

/// Deletes what precedes the newest complete base before the cutoff. Returns whether there is one.
fn trim(store: &dyn Store, history: &HistoryId, cutoff_ms: u64) -> Result<bool, StoreError> {
    let all = bases(store, history)?;
    let counts = |base: &&Base| base.is_complete() || Bug::ExpiryTrustsUnfinishedBase.is_on();
    let kept = all.iter().filter(counts).rfind(|base| base.id.unix_ms <= cutoff_ms);
    let Some(&Base { id: kept @ BaseId { index, .. }, .. }) = kept else { return Ok(false) };
    for base in all.iter().filter(|base| base.id < kept) {
        delete_base(store, history, base)?;
    }
    // The segment that ends at the base stays, because its name says until when nothing followed.
    delete_segments(store, history, index).map(|()| true)
}

fn delete_base(store: &dyn Store, history: &HistoryId, base: &Base) -> Result<(), StoreError> {
    store.delete(base.head_name(history).as_slice())?;
    store.delete(&base.part_names(history))
}

/// Deletes the segments that end before an index.
fn delete_segments(store: &dyn Store, history: &HistoryId, index: u64) -> Result<(), StoreError> {
    for group in groups(store, history)? {
        let all = segments(store, history, group)?;
        let old = all.iter().filter(|(id, _)| id.end.index < index);
        let old: Vec<_> = old.map(|(id, seal)| format!("{}{seal}", history.segment(id))).collect();
        if old.is_empty() && !all.is_empty() {
            break;
        }
        store.delete(&old)?;
    }
    Ok(())
}
