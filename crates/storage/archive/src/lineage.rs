//! Decides which histories succeed which, and so whether "the newest state" is unambiguous.
//!
//! A history *follows* another if a label says that it continues the other's log. A *tip* is a
//! history that may have the newest state. A *drill* is a trial restore, which runs at other
//! addresses and must not take the place of the real cluster. A *choice* is the operator's decision
//! for one history, made with `etcdutl archive choose`. The crate's header defines *history*,
//! *base*, *mark* and *label*.
//!
//! Invariants: a history *succeeds* another only if it began with all of the other's data. It
//!             *replaces* another only if it was restored at the other's address after that one
//!             had ended. In all other cases, the operator must choose between them. Only
//!             another choice lets a history at other addresses take the place of a chosen one.

use std::time::Duration;

use bytes::Bytes;
use types::{CLOCK_SKEW_MS, LogIndex};

use crate::catalog::History;
use crate::label::Label;
use crate::names::HistoryId;
use crate::store::{Store, StoreError};

/// An idle cluster writes a mark at this interval, in milliseconds, unless a label names another.
const IDLE_INTERVAL_MS: u64 = 10_000;
/// Longest time for which a restore waits to see whether another cluster is still writing.
const SETTLING_TIME_MAX: Duration = Duration::from_secs(60);

/// Returns the restorable histories that are neither rejected nor superseded by a restorable one.
#[must_use]
pub fn tips(histories: &[History]) -> Vec<&History> {
    let mut tips: Vec<&History> =
        candidates(histories).filter(|history| history.has_base()).collect();

    // Each tip removes the histories whose place it has taken. But two histories of one log can
    // follow each other, and would then remove each other. So the history that ends later goes
    // first, and a removed history removes no others.
    tips.sort_by_key(|history| history.end);
    for history in tips.clone().into_iter().rev() {
        let is_still_tip = tips.iter().any(|tip| tip.id == history.id);
        if is_still_tip {
            let mut ancestors = superseded(history, histories);

            // The previous writer may have finished a base that the new writer has not reached
            // yet. The earlier history then still has the newest state, and stays.
            let reached = restorable_index(history).max(history.end.index);
            ancestors.retain(|ancestor| {
                restorable_index(ancestor) <= reached || !has_same_log(history, ancestor, histories)
            });
            tips.retain(|tip| ancestors.iter().all(|ancestor| ancestor.id != tip.id));
        }
    }
    tips
}

/// Returns the histories that compete with `own`. While there are any, a restore of the newest
/// state would fail, or would restore another log than that of `own`.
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
        // A restore would take this log, even if under the name of another history.
        rivals.clear();
    } else if rivals.is_empty() {
        // No history is a tip, as after the chosen history was deleted. The operator has to choose
        // again, among all histories.
        rivals.extend(&histories);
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
    // The label with the highest number counts, so the new choice overrides all earlier choices.
    let last = histories.iter().filter_map(|history| history.labels.last_choice()).max();
    let number = last.map_or(1, |(number, _)| number.saturating_add(1));

    // The histories that led to the chosen history are superseded, not rejected, so that their
    // states can still be restored by time or revision. A history that is already rejected, such as
    // a drill, stays rejected. Labelling it as superseded would let such restores use it again.
    let past = closure(chosen, histories, |later, earlier| {
        !is_rejected(earlier, histories) && (succeeds(later, earlier) || replaces(later, earlier))
    });

    // The choice is recorded on every history, because retention may delete the chosen history.
    let mut rejected = Vec::new();
    store.put(&chosen.id.label(&Label::Chosen(number)), Bytes::new())?;
    for history in histories.iter().filter(|history| history.id != chosen.id) {
        let continues_chosen =
            closure(history, histories, follows).iter().any(|earlier| earlier.id == chosen.id);
        let label = if continues_chosen {
            Label::Chosen(number)
        } else if past.iter().any(|earlier| earlier.id == history.id) {
            Label::Superseded(number, history.end.until_ms)
        } else {
            rejected.push(history.id);
            Label::Rejected(number)
        };
        store.put(&history.id.label(&label), Bytes::new())?;
    }
    Ok(rejected)
}

/// Whether the operator's choice excludes a history from restores. If `histories` has only one
/// history, as when the user names it with `--history`, that history is never rejected.
#[must_use]
pub fn is_rejected(history: &History, histories: &[History]) -> bool {
    match history.labels.last_choice() {
        _ if histories.len() == 1 => false,
        Some((_, Label::Chosen(_))) => false,
        // If a superseded history was written after the choice, its cluster is still running
        // beside the chosen cluster.
        Some((_, Label::Superseded(_, until_ms))) => history.end.until_ms > until_ms,
        Some(_) => true,
        // No choice has covered this history. It counts as a drill if it has another log and other
        // addresses, and the chosen history was still written well after it began.
        None => histories.iter().filter(|it| is_chosen(it)).any(|chosen| {
            let ran_side_by_side =
                chosen.end.until_ms.saturating_sub(CLOCK_SKEW_MS) > history.id.unix_ms;
            ran_side_by_side
                && !shares_address(history, chosen)
                && !has_same_log(history, chosen, histories)
        }),
    }
}

fn is_chosen(history: &History) -> bool {
    matches!(history.labels.last_choice(), Some((_, Label::Chosen(_))))
}

fn shares_address(one: &History, other: &History) -> bool {
    one.labels.addresses().any(|address| other.labels.addresses().any(|it| it == address))
}

/// Returns the histories that are not rejected.
pub(crate) fn eligible(histories: &[History]) -> impl Iterator<Item = &History> {
    histories.iter().filter(|it| !is_rejected(it, histories))
}

/// Returns the histories that the operator's choice allows to have the newest state.
fn candidates(histories: &[History]) -> impl Iterator<Item = &History> {
    eligible(histories)
        .filter(|it| histories.len() == 1 || is_chosen(it) || it.labels.last_choice().is_none())
}

/// Returns the histories whose place `history` has taken, directly or not.
fn superseded<'a>(history: &'a History, histories: &'a [History]) -> Vec<&'a History> {
    closure(history, histories, |later, earlier| {
        // A cluster at other addresses may be a drill, so having all the data is not enough to take
        // the place of a chosen history. That requires the same log, or the same address.
        let inherits = if is_chosen(earlier) { follows } else { succeeds };
        (inherits(later, earlier) || replaces(later, earlier)) && !is_rejected(earlier, histories)
    })
}

/// Returns the histories that `history` succeeds, directly or not.
#[must_use]
pub fn ancestors<'a>(history: &'a History, histories: &'a [History]) -> Vec<&'a History> {
    closure(history, histories, succeeds)
}

/// Whether two histories are known to have the same log, so that their states at an index are
/// equal.
pub(crate) fn has_same_log(one: &History, other: &History, histories: &[History]) -> bool {
    let is_related = |a: &History, b: &History| follows(a, b) || follows(b, a);
    one.id == other.id || closure(one, histories, is_related).iter().any(|it| it.id == other.id)
}

/// Whether `history` began while a history of another log was being written, as a drill does.
#[must_use]
pub fn began_beside_another(history: &History, histories: &[History]) -> bool {
    eligible(histories).any(|other| {
        (other.id.unix_ms..other.end.until_ms).contains(&history.id.unix_ms)
            && other.has_base()
            && !has_same_log(history, other, histories)
    })
}

/// Returns the index of the newest state that can be restored; 0 if there is none.
fn restorable_index(history: &History) -> LogIndex {
    history.spans().last().map_or(LogIndex(0), |span| span.end.index)
}

/// Returns the histories that `start` leads to, directly or not, without `start` itself.
fn closure<'a>(
    start: &'a History,
    histories: &'a [History],
    leads_to: impl Fn(&History, &History) -> bool,
) -> Vec<&'a History> {
    let mut unreached: Vec<&History> =
        histories.iter().rev().filter(|it| it.id != start.id).collect();
    let mut reached = vec![start];
    let mut next = 0;

    // In this breadth-first search, `reached` is also the queue.
    while let Some(&from) = reached.get(next) {
        reached.extend(unreached.extract_if(.., |to| leads_to(from, to)));
        next += 1;
    }

    reached.split_off(1)
}

fn follows(later: &History, earlier: &History) -> bool {
    later.labels.follows(earlier.id, earlier.end.index)
}

/// Whether `later` began with all the data of `earlier`.
fn succeeds(later: &History, earlier: &History) -> bool {
    if follows(later, earlier) {
        return true;
    }

    // If `earlier` was still written after `later` began, the two clusters ran side by side.
    let end = earlier.end;
    if end.until_ms > later.id.unix_ms {
        return false;
    }

    let labels = &later.labels.0;
    let has_origin = labels.iter().any(|label| matches!(label, Label::Began(_)));
    if !has_origin {
        // etch 0.3 wrote no labels, so only the positions can be compared. A cluster that has lost
        // data begins at a lower revision or index than that at which `earlier` ended.
        let first = later.bases.first().map(|base| (base.id.revision, base.id.index));
        return first >= Some((end.revision, end.index));
    }

    // Otherwise a label must show that `later` was restored or recovered from the cluster of
    // `earlier`, at or after the last entry of `earlier`.
    let has_all = |cluster, index| cluster == earlier.id.cluster && index >= end.index;

    // A snapshot that was restored at other addresses may be a drill beside an idle original. The
    // original counts as gone only if `later` was still written when its next mark was overdue.
    let is_original_gone =
        replaces(later, earlier) || later.end.until_ms >= next_mark_deadline_ms(earlier);
    labels.iter().any(|label| match *label {
        Label::Recovered(cluster, index) => has_all(cluster, index),
        Label::Restored(cluster, index) => has_all(cluster, index) && is_original_gone,
        _ => false,
    })
}

/// Returns the time by which a history gets its next mark, if its cluster is still running.
fn next_mark_deadline_ms(history: &History) -> u64 {
    let interval_ms =
        history.labels.0.iter().fold(IDLE_INTERVAL_MS, |longest, label| match label {
            Label::Interval(ms) => longest.max(*ms),
            _ => longest,
        });

    // Half an interval is added, so that a mark may be late.
    let wait_ms = interval_ms.saturating_mul(3) / 2;
    history.end.until_ms.saturating_add(wait_ms)
}

/// Returns how long a restore must wait before it lists the archive again, at most a minute.
///
/// The tip may have just succeeded a history at other addresses. The cluster of that earlier
/// history may be idle instead of gone. If so, its next mark will show that it is still running.
#[must_use]
pub fn settling_time(histories: &[History], now_ms: u64) -> Option<Duration> {
    let [tip] = *tips(histories) else { return None };

    // There is nothing to wait for if the operator has chosen, if the earlier history has no
    // addresses to compare, or if a shared address or log shows that the two histories are not
    // separate running clusters.
    let may_be_original = |earlier: &&History| {
        !is_chosen(tip)
            && earlier.labels.addresses().next().is_some()
            && !shares_address(tip, earlier)
            && !has_same_log(tip, earlier, histories)
    };
    let originals = superseded(tip, histories).into_iter().filter(may_be_original);

    let deadline_ms = originals.map(next_mark_deadline_ms).max()?;
    let left_ms = deadline_ms.checked_sub(now_ms.max(tip.end.until_ms))?;
    Some(Duration::from_millis(left_ms).min(SETTLING_TIME_MAX))
}

/// Whether `later` was restored or recovered at an address of `earlier`, after `earlier` had ended.
/// Two clusters cannot listen at one address, so `later` is not a drill.
fn replaces(later: &History, earlier: &History) -> bool {
    // A cluster puts the same `Restored` or `Recovered` label on every history that it begins, even
    // after its volumes were rolled back. So that label proves a new restore only if `earlier`
    // belongs to another cluster or lacks the label.
    let is_new_origin = |label: &Label| match label {
        Label::Restored(..) | Label::Recovered(..) => {
            later.id.cluster != earlier.id.cluster || !earlier.labels.0.contains(label)
        }
        Label::RestoredAgain => true,
        _ => false,
    };

    let began_after = earlier.end.until_ms.max(earlier.id.unix_ms) <= later.id.unix_ms;
    began_after && later.labels.0.iter().any(is_new_origin) && shares_address(later, earlier)
}

/// Returns the histories whose newest writes cannot be restored, even from a successor.
#[must_use]
pub fn broken(histories: &[History]) -> Vec<&History> {
    let succeeded: Vec<_> =
        tips(histories).into_iter().flat_map(|tip| superseded(tip, histories)).collect();
    let is_current = |history: &&History| succeeded.iter().all(|it| it.id != history.id);
    candidates(histories).filter(|it| it.out_of_reach().is_some()).filter(is_current).collect()
}

/// Returns the histories that should have a complete base, but have none.
///
/// A writer may be replaced before it has finished its first base. That is harmless only if a later
/// history has all the data. A digest is written after a complete base, so a history with a digest
/// but no base has lost its base.
#[must_use]
pub fn without_base(histories: &[History]) -> Vec<&History> {
    let succeeded: Vec<_> =
        tips(histories).into_iter().flat_map(|tip| ancestors(tip, histories)).collect();
    let broken = broken(histories);

    let needs_base = |history: &&History| {
        let is_among = |some: &[&History]| some.iter().any(|it| it.id == history.id);
        let has_own_writes = history.out_of_reach().is_some()
            && !is_among(&succeeded)
            && !is_rejected(history, histories);
        has_own_writes || is_among(&broken) || !history.digests.is_empty()
    };
    histories.iter().filter(|it| !it.has_base()).filter(needs_base).collect()
}
