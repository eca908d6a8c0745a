//! Drills, and the operator's choice.

use types::LogIndex;

use super::{Archive, HISTORY};
use crate::{Error, History, HistoryId, Label, Labels, Target, choose, rivals};

impl Archive {
    fn production() -> Self {
        let archive = Self::default().usual();
        archive.label(&HISTORY, Label::Address(1, 0));
        archive
    }

    /// Restores an entry of production at an address, and runs it for 30 s from the second `began`.
    fn start_copy(&self, index: u64, address: u64, began: u64) -> HistoryId {
        let id = HistoryId { unix_ms: began * 1_000, cluster: types::ClusterId(began), random: 1 };
        for label in [
            Label::Began(1),
            Label::Restored(HISTORY.cluster, LogIndex(index)),
            Label::Address(address, 0),
        ] {
            self.label(&id, label);
        }
        self.base(&id, began);
        self.segment(&id, began + 1..=began + 30);
        id
    }

    fn choose(&self, number: usize) {
        let all = History::all(&*self.store).unwrap();
        choose(&*self.store, &all[number], &all).unwrap();
    }

    /// Checks that a restore and the status of every history agree.
    #[track_caller]
    fn assert_winner(&self, winner: Option<HistoryId>) {
        let all = History::all(&*self.store).unwrap();
        let end = all.iter().find(|it| Some(it.id) == winner).map(|it| it.end.index.0);
        assert_eq!(self.restore(Target::End).map(|it| it.1), end.ok_or(Error::Ambiguous));
        for History { id, .. } in all {
            assert_eq!(rivals(&*self.store, id).unwrap().is_empty(), Some(id) == winner);
        }
    }
}

#[test]
fn a_restored_copy_supersedes_the_original_only_at_a_current_members_address() {
    let archive = Archive::production();
    let copy = archive.start_copy(20, 3, 60);
    for members in [[1, 3], [1, 2], [2, 3], [2, 3], [1, 2]] {
        for label in Labels::of(&*archive.store, &HISTORY).unwrap().address_changes(&members) {
            archive.label(&HISTORY, label);
        }
        archive.assert_winner(members.contains(&3).then_some(copy));
    }
}

#[test]
fn a_restore_never_uses_a_history_that_the_operator_rejected() {
    let archive = Archive::production();
    archive.start_copy(50, 2, 60);
    archive.choose(0);
    for target in [Target::Time(70_000), Target::Revision(70), Target::Index(LogIndex(70))] {
        assert_eq!(archive.restore(target), Err(Error::NotCovered));
    }
}

#[test]
fn the_chosen_history_stays_chosen_when_the_old_cluster_writes_again() {
    let archive = Archive::production();
    let new = archive.start_copy(50, 2, 60);
    archive.choose(1);
    assert_eq!(archive.restore(Target::Time(40_000)), Ok((30, 40)));
    archive.segment(&HISTORY, 51..=99);
    archive.assert_winner(Some(new));
    assert_eq!(archive.restore(Target::Time(70_000)), Ok((60, 70)));
}

#[test]
fn a_later_restore_supersedes_the_chosen_history_only_at_the_same_address() {
    for index in [20, 50] {
        for address in 1..=3 {
            let archive = Archive::production();
            archive.start_copy(50, 2, 60);
            archive.choose(0);
            let later = archive.start_copy(index, address, 100);
            archive.assert_winner((address == 1).then_some(later));
            archive.idle_until(110);
            archive.assert_winner((address != 1).then_some(HISTORY));
            archive.choose(2);
            archive.assert_winner(Some(later));
        }
    }
}
