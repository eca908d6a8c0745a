//! Decides which histories succeed which, and so whether "the newest state" is unambiguous.
//!
//! Invariants: a history *succeeds* another only if it began with all of the other's data. It
//!             *replaces* another only if it was restored at the other's address after that one
//!             had ended. In all other cases, the operator must choose between them.

use bytes::Bytes;
use planted::Bug;

use crate::catalog::History;
use crate::label::Label;
use crate::names::HistoryId;
use crate::store::{Store, StoreError};

/// An idle cluster writes a mark at this interval, in milliseconds, unless a label names another.
const IDLE_INTERVAL_MS: u64 = 10_000;

/// Returns the restorable histories that are neither rejected nor superseded by a restorable one.
#[must_use]
pub fn tips(histories: &[History]) -> Vec<&History> {
    let mut tips: Vec<&History> = eligible(histories).filter(|it| it.has_base()).collect();
    if Bug::NewestHistoryWins.is_on() {
        return tips.into_iter().max_by_key(|it| it.end.until_ms).into_iter().collect();
    }
    // Two histories of one log can follow each other. Keep the one that ends later.
    tips.sort_by_key(|it| it.end);
    for history in tips.clone().into_iter().rev() {
        if tips.iter().any(|it| it.id == history.id) {
            let mut ancestors = superseded(history, histories);
            // The previous writer may have finished a base that the new one has not reached yet.
            let reached = restorable_index(history).max(history.end.index);
            ancestors.retain(|it| {
                restorable_index(it) <= reached || !has_same_log(history, it, histories)
            });
            tips.retain(|tip| ancestors.iter().all(|it| it.id != tip.id));
        }
    }
    tips
}

/// Returns the histories that keep a restore of the newest state from taking the log of `own`.
///
/// # Errors
/// The store failed.
pub fn rivals(store: &dyn Store, own: HistoryId) -> Result<Vec<HistoryId>, StoreError> {
    let histories = History::outlines(store)?;
    let Some(own) = histories.iter().find(|it| it.id == own && it.has_base()) else {
        return Ok(Vec::new());
    };
    let mut rivals = tips(&histories);
    if matches!(*rivals, [only] if has_same_log(own, only, &histories)) {
        rivals.clear();
    }
    // An unattended restore also refuses while another history has writes but no base.
    rivals.extend(broken(&histories).into_iter().filter(|it| !it.has_base()));
    Ok(rivals.into_iter().map(|it| it.id).filter(|id| *id != own.id).collect())
}

/// Records the operator's choice of a history, and returns the histories that it rejects. Deletes
/// nothing, so a later choice can reverse it.
///
/// # Errors
/// The store failed. The call can be repeated.
pub fn choose(
    store: &dyn Store,
    chosen: &History,
    histories: &[History],
) -> Result<Vec<HistoryId>, StoreError> {
    let number = histories.iter().map(|it| it.labels.last_choice().0).max().unwrap_or(0) + 1;
    let superseded = superseded(chosen, histories);
    let (kept, rejected): (Vec<_>, Vec<_>) = histories.iter().partition(|it| {
        it.id == chosen.id
            || superseded.iter().any(|old| old.id == it.id)
            || closure(it, histories, follows).iter().any(|old| old.id == chosen.id)
    });
    for history in kept.iter().filter(|it| it.labels.is_rejected()) {
        store.put(&history.id.label(&Label::Chosen(number)), Bytes::new())?;
    }
    for history in &rejected {
        store.put(&history.id.label(&Label::Rejected(number)), Bytes::new())?;
    }
    Ok(rejected.iter().map(|it| it.id).collect())
}

/// Leaves out the rejected histories, unless there are no others, as with `--history`.
fn eligible(histories: &[History]) -> impl Iterator<Item = &History> {
    let are_all_rejected = histories.iter().all(|it| it.labels.is_rejected());
    histories.iter().filter(move |it| are_all_rejected || !it.labels.is_rejected())
}

fn superseded<'a>(history: &'a History, histories: &'a [History]) -> Vec<&'a History> {
    closure(history, histories, |later, earlier| {
        succeeds(later, earlier) || replaces(later, earlier)
    })
}

/// Returns the histories that `history` succeeds, directly or not.
#[must_use]
pub fn ancestors<'a>(history: &'a History, histories: &'a [History]) -> Vec<&'a History> {
    closure(history, histories, succeeds)
}

/// Whether two histories are known to have the same log, so that their states at an index are equal.
pub(crate) fn has_same_log(one: &History, other: &History, histories: &[History]) -> bool {
    let is_related = |a: &History, b: &History| follows(a, b) || follows(b, a);
    one.id == other.id || closure(one, histories, is_related).iter().any(|it| it.id == other.id)
}

/// Whether `history` began while a history of another log was being written, as a drill does.
pub(crate) fn began_beside_another(history: &History, histories: &[History]) -> bool {
    eligible(histories).any(|other| {
        (other.id.unix_ms..other.end.until_ms).contains(&history.id.unix_ms)
            && other.has_base()
            && !has_same_log(history, other, histories)
    })
}

fn restorable_index(history: &History) -> u64 {
    history.spans().last().map_or(0, |span| span.end.index)
}

fn closure<'a>(
    start: &'a History,
    histories: &'a [History],
    leads_to: fn(&History, &History) -> bool,
) -> Vec<&'a History> {
    let mut unreached: Vec<&History> =
        histories.iter().rev().filter(|it| it.id != start.id).collect();
    let mut reached = vec![start];
    let mut next = 0;
    while let Some(&from) = reached.get(next) {
        reached.extend(unreached.extract_if(.., |to| leads_to(from, to)));
        next += 1;
    }
    reached.split_off(1)
}

fn follows(later: &History, earlier: &History) -> bool {
    later.labels.follows(earlier.id, earlier.end.index)
}

fn succeeds(later: &History, earlier: &History) -> bool {
    if follows(later, earlier) {
        return true;
    }
    let end = earlier.end;
    if end.until_ms > later.id.unix_ms {
        return false;
    }
    let labels = &later.labels.0;
    if !labels.iter().any(|label| matches!(label, Label::Began(_))) {
        // etch 0.3 recorded no origin. A cluster that has lost data restarts at a lower index or
        // revision.
        let first = later.bases.first().map(|base| (base.id.revision, base.id.index));
        return first >= Some((end.revision, end.index));
    }
    let has_all = |cluster, index| cluster == earlier.id.cluster && index >= end.index;
    // At other addresses, it may be a drill until the original has missed a mark.
    let interval_ms =
        earlier.labels.0.iter().fold(IDLE_INTERVAL_MS, |longest, label| match label {
            Label::Interval(ms) => longest.max(*ms),
            _ => longest,
        });
    let is_original_gone =
        replaces(later, earlier) || later.end.until_ms >= end.until_ms + interval_ms * 3 / 2;
    let is_from_etch_0_4 = later.labels.addresses().next().is_none();
    labels.iter().any(|label| match *label {
        Label::Recovered(cluster, index) => {
            has_all(cluster, index) && (is_original_gone || is_from_etch_0_4)
        }
        Label::Restored(cluster, index) => has_all(cluster, index) && is_original_gone,
        _ => false,
    })
}

fn replaces(later: &History, earlier: &History) -> bool {
    // All histories of a cluster repeat its origin, even one from a volume that was rolled back.
    let is_new_origin = |label: &Label| {
        matches!(label, Label::Restored(..) | Label::Recovered(..))
            && (later.id.cluster != earlier.id.cluster || !earlier.labels.0.contains(label))
    };
    earlier.end.until_ms.max(earlier.id.unix_ms) <= later.id.unix_ms
        && later.labels.0.iter().any(is_new_origin)
        && later.labels.addresses().any(|address| earlier.labels.0.contains(address))
}

/// Returns the histories whose newest writes cannot be restored, even from a successor.
#[must_use]
pub fn broken(histories: &[History]) -> Vec<&History> {
    let succeeded: Vec<_> =
        tips(histories).into_iter().flat_map(|tip| superseded(tip, histories)).collect();
    let is_current = |history: &&History| succeeded.iter().all(|it| it.id != history.id);
    eligible(histories).filter(|it| it.out_of_reach().is_some()).filter(is_current).collect()
}
