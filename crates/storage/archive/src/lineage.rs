//! Decides which histories have taken over from which others, and so whether a restore of "the
//! newest state" is unambiguous.
//!
//! A history *follows* another if a label says that it continues the other's log. A *tip* is a
//! history that may have the newest state. A *drill* is a trial restore, which runs at other
//! addresses and must not take the place of the real cluster. A *choice* is the operator's decision
//! for one history, made with `etcdutl archive choose`. The crate's header defines *history*,
//! *base*, *mark* and *label*.
//!
//! Invariants: a later history takes the place of an earlier history in two cases. It *succeeds*
//!             the earlier history if it began with all of that history's data. It *replaces* the
//!             earlier history if it was restored at the same address after that history had
//!             ended. In all other cases, the operator must choose. A history that the operator
//!             has chosen loses its place to a restored cluster at other addresses only by another
//!             choice.

use std::time::Duration;

use bytes::Bytes;
use types::{CLOCK_SKEW_MS, LogIndex};

use crate::catalog::History;
use crate::label::Label;
use crate::names::HistoryId;
use crate::store::{Store, StoreError};

/// A cluster that gets no writes uploads a sign of life (a *mark*) at this interval, in
/// milliseconds, unless a [`Label::Interval`] states a longer interval.
const IDLE_INTERVAL_MS: u64 = 10_000;
/// Longest time for which a restore waits to see whether another cluster is still writing.
const SETTLING_TIME_MAX: Duration = Duration::from_secs(60);

/// Returns the *tips*: the histories that may have the newest state. A restore of the newest state
/// needs exactly one tip.
///
/// A tip has a complete copy of the database (a *base*), the operator has not excluded it with
/// `etcdutl archive choose`, and no other restorable history has taken its place.
#[must_use]
pub fn tips(histories: &[History]) -> Vec<&History> {
    let mut tips: Vec<&History> =
        candidates(histories).filter(|history| history.has_base()).collect();

    // Each history in the list removes the histories whose place it has taken. But two histories of
    // one log can each be labelled as the continuation of the other, and would remove each other.
    // So the history that ends later goes first, and a removed history removes no others.
    tips.sort_by_key(|history| history.end);
    for history in tips.clone().into_iter().rev() {
        let is_still_tip = tips.iter().any(|tip| tip.id == history.id);
        if is_still_tip {
            let mut ancestors = superseded(history, histories);

            // The member that wrote the earlier history may have finished a base at an index that
            // `history` has not reached yet. If both histories have the same log, the earlier
            // history has the newest state in that case, and stays in the list.
            //
            // `rivals` passes histories that were listed without their segments. For such a
            // history, `restorable_index` is only the index of its newest base, and `end` shows how
            // far its log reaches.
            let reached = restorable_index(history).max(history.end.index);
            ancestors.retain(|ancestor| {
                restorable_index(ancestor) <= reached || !has_same_log(history, ancestor, histories)
            });
            tips.retain(|tip| ancestors.iter().all(|ancestor| ancestor.id != tip.id));
        }
    }
    tips
}

/// Returns the histories that compete with `own`, the history that the caller's cluster writes.
/// While there are any, a restore of the newest state would fail, or would restore a different log
/// than the log of `own`.
///
/// # Errors
/// The store failed.
pub fn rivals(store: &dyn Store, own: HistoryId) -> Result<Vec<HistoryId>, StoreError> {
    let histories = History::outlines(store)?;

    // Without a complete base, nothing can be restored from `own`, so it competes with no other
    // history. The same holds if the store has no objects of `own` at all.
    let Some(own) = histories.iter().find(|it| it.id == own && it.has_base()) else {
        return Ok(Vec::new());
    };

    let mut rivals = tips(&histories);
    if matches!(*rivals, [only] if has_same_log(own, only, &histories)) {
        // A restore would pick `own`, or another history with the same log, which is just as good.
        rivals.clear();
    } else if rivals.is_empty() {
        // No history qualifies for a restore of the newest state, for example because the history
        // that the operator chose was deleted. The operator has to choose again, among all
        // histories.
        rivals.extend(&histories);
    }

    // The automatic restore at a member's start also fails while another history has log entries
    // but no copy of the database to replay them on, because those writes would be lost. Other
    // results of `broken` mean nothing here: `outlines` omits the segments, so a history with
    // entries after its newest base can look broken although it is not.
    rivals.extend(broken(&histories).into_iter().filter(|it| !it.has_base()));
    Ok(rivals.into_iter().map(|it| it.id).filter(|id| *id != own.id).collect())
}

/// Records that the operator has picked `chosen` with `etcdutl archive choose`, by adding a label
/// to every history. Returns the histories that this choice excludes from restores. Deletes
/// nothing, so a later choice can reverse this choice.
///
/// # Errors
/// The store failed. The call can be repeated.
pub fn choose(
    store: &dyn Store,
    chosen: &History,
    histories: &[History],
) -> Result<Vec<HistoryId>, StoreError> {
    // Choices are numbered, and only a history's label with the highest number counts. So the next
    // number overrides all earlier choices.
    let last = histories.iter().filter_map(|history| history.labels.last_choice()).max();
    let number = last.map_or(1, |(number, _)| number.saturating_add(1));

    // Find the predecessors of the chosen history. They are labelled `Superseded` instead of
    // `Rejected`, so that their states can still be restored by time or revision. A history that is
    // already rejected, such as that of a trial restore, is left out, because `Superseded` would
    // let restores by time or revision use it again.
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
        // The label says that the chosen history took over from this history, which ended at
        // `until_ms`. If this history has grown since then, its cluster is in fact still running
        // beside the chosen cluster.
        Some((_, Label::Superseded(_, until_ms))) => history.end.until_ms > until_ms,
        // The only remaining label that a choice writes is `Rejected`.
        Some(_) => true,
        // `etcdutl archive choose` has never labelled this history. The history is taken for a
        // trial restore, and rejected, if it shares neither log nor address with a chosen history,
        // and that chosen history was still being written well after this history began.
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

/// Returns the histories that a restore may use: all except those that [`is_rejected`] excludes.
pub(crate) fn eligible(histories: &[History]) -> impl Iterator<Item = &History> {
    histories.iter().filter(|it| !is_rejected(it, histories))
}

/// Like [`eligible`], but for a restore of the newest state. It also leaves out the histories that
/// `etcdutl archive choose` has labelled as predecessors of the chosen history.
fn candidates(histories: &[History]) -> impl Iterator<Item = &History> {
    eligible(histories)
        .filter(|it| histories.len() == 1 || is_chosen(it) || it.labels.last_choice().is_none())
}

/// Returns the histories whose place `history` has taken, directly or not.
fn superseded<'a>(history: &'a History, histories: &'a [History]) -> Vec<&'a History> {
    closure(history, histories, |later, earlier| {
        // A cluster that was restored at other addresses may be only a trial. So if the operator
        // has chosen `earlier`, it is not enough that `later` began with all the data of `earlier`.
        // `later` must continue the same log, or have been restored at the same address.
        let inherits = if is_chosen(earlier) { follows } else { succeeds };
        (inherits(later, earlier) || replaces(later, earlier)) && !is_rejected(earlier, histories)
    })
}

/// Returns the predecessors of `history`: the histories with all of whose data it began, then their
/// predecessors, and so on.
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

/// Whether `history` began while a history of another log was being written. That happens when an
/// operator restores a backup as a trial while the original cluster keeps running.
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

/// Returns the transitive closure of the relation `leads_to(from, to)`: all histories that can be
/// reached from `start` in one or more steps, without `start` itself.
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

    // `earlier.end` covers only segments and marks. A base can be newer than all of those, or be the
    // only object of its history.
    let end = earlier.spans().last().map_or(earlier.end, |span| span.end.max(earlier.end));

    // If `earlier` was still written after `later` began, the two clusters ran side by side.
    if end.until_ms > later.id.unix_ms {
        return false;
    }

    let labels = &later.labels.0;
    let has_origin = labels.iter().any(|label| matches!(label, Label::Began(_)));
    if !has_origin {
        // etch 0.3 wrote no labels, so only revisions and log indexes can be compared. If `later`
        // lacks data of `earlier`, its first copy of the database has a lower revision or index
        // than the end of `earlier`. If `later` has no copy at all, `first` is `None`, and the
        // comparison is false.
        let first = later.bases.first().map(|base| (base.id.revision, base.id.index));
        return first >= Some((end.revision, end.index));
    }

    // Otherwise a label must show that `later` was restored or recovered from the cluster of
    // `earlier`, at or after the last entry of `earlier`.
    let has_all = |cluster, index| cluster == earlier.id.cluster && index >= end.index;

    // A snapshot that was restored at other addresses may be only a trial, while the original
    // cluster still runs but gets no writes. A running cluster uploads a periodic sign of life (a
    // *mark*). So unless `later` took over an address of the original, the original counts as gone
    // only if `later` was still being written when the original's next mark was overdue.
    let is_original_gone =
        replaces(later, earlier) || later.end.until_ms >= next_mark_deadline_ms(earlier);
    labels.iter().any(|label| match *label {
        Label::Recovered(cluster, index) => has_all(cluster, index),
        Label::Restored(cluster, index) => has_all(cluster, index) && is_original_gone,
        _ => false,
    })
}

/// Returns the time by which a history's cluster, if it is still running, must have uploaded its
/// next periodic sign of life (a *mark*).
fn next_mark_deadline_ms(history: &History) -> u64 {
    let interval_ms =
        history.labels.0.iter().fold(IDLE_INTERVAL_MS, |longest, label| match label {
            Label::Interval(ms) => longest.max(*ms),
            _ => longest,
        });

    // Half an interval is added to allow for a late mark.
    let wait_ms = interval_ms.saturating_mul(3) / 2;
    history.end.until_ms.saturating_add(wait_ms)
}

/// Returns how long a restore must wait before it lists the archive again, at most a minute.
/// Returns `None` if there is no reason to wait.
///
/// Suppose that an operator restores a backup on other machines as a drill, while the original
/// cluster still runs but gets no writes. The drill's history is then the newest history in the
/// archive, and looks like the successor of the original. A restore must not pick the drill's
/// history by mistake. An idle cluster still uploads a periodic sign of life (a *mark*), so waiting
/// for the original's next mark tells the two cases apart.
#[must_use]
pub fn settling_time(histories: &[History], now_ms: u64) -> Option<Duration> {
    // With no tip or several tips, a restore has no history to pick, and so no pick to confirm.
    let [tip] = *tips(histories) else { return None };

    // `tip` is the history that a restore would pick. There is nothing to wait for if the operator
    // has chosen `tip`, if the earlier history has no addresses to compare, or if a shared address
    // or log shows that the two histories do not come from separate running clusters.
    let may_be_original = |earlier: &&History| {
        !is_chosen(tip)
            && earlier.labels.addresses().next().is_some()
            && !shares_address(tip, earlier)
            && !has_same_log(tip, earlier, histories)
    };
    let originals = superseded(tip, histories).into_iter().filter(may_be_original);

    // No wait is needed if `originals` is empty, or if the next mark of each history in it is
    // overdue.
    let deadline_ms = originals.map(next_mark_deadline_ms).max()?;
    let left_ms = deadline_ms.checked_sub(now_ms.max(tip.end.until_ms))?;
    Some(Duration::from_millis(left_ms).min(SETTLING_TIME_MAX))
}

/// Whether `later` was restored or recovered at an address of `earlier`, after `earlier` had ended.
/// Two clusters cannot listen at one address, so `later` cannot be a trial restore that runs beside
/// the cluster of `earlier`.
fn replaces(later: &History, earlier: &History) -> bool {
    // A restored or recovered cluster repeats its `Restored` or `Recovered` label on every history
    // that it begins, even if it begins the history because its volumes were rolled back. So the
    // label on `later` proves a new restore only if `earlier` belongs to another cluster or lacks
    // the same label.
    let is_new_origin = |label: &Label| match label {
        Label::Restored(..) | Label::Recovered(..) => {
            later.id.cluster != earlier.id.cluster || !earlier.labels.0.contains(label)
        }
        Label::RestoredAgain => true,
        _ => false,
    };

    // The end time of `earlier` is 0 until its writer has confirmed a time. The time at which
    // `earlier` began is then the best known lower bound for its end.
    let began_after = earlier.end.until_ms.max(earlier.id.unix_ms) <= later.id.unix_ms;
    began_after && later.labels.0.iter().any(is_new_origin) && shares_address(later, earlier)
}

/// Returns the histories whose newest writes cannot be restored because objects are missing. A
/// history is left out if a restorable history has taken its place, or if the operator has ruled it
/// out with `etcdutl archive choose`.
#[must_use]
pub fn broken(histories: &[History]) -> Vec<&History> {
    let succeeded: Vec<_> =
        tips(histories).into_iter().flat_map(|tip| superseded(tip, histories)).collect();
    let is_current = |history: &&History| succeeded.iter().all(|it| it.id != history.id);
    candidates(histories).filter(|it| it.out_of_reach().is_some()).filter(is_current).collect()
}

/// Returns the histories that should have a complete copy of the database (a *base*), but have
/// none.
///
/// Another member may take over the archiving before a history's first base is complete. The
/// missing base is harmless only if a later history has all the data. A history with a
/// [`Digest`](crate::Digest) is always returned if it has no base: a digest is uploaded only after
/// a complete base, so that base was lost.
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
