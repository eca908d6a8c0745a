//! Tries every combination of volumes on three machines, and every remedy that a member names.

use std::collections::BTreeSet;

use types::NodeId;

use super::identity;
use super::world::{Data, NAMES, World};
use crate::{Identity, Orders};

/// Three histories take two decisions, and a kept minority one more to recover.
const REMEDIES_MAX: usize = 3;

/// What a machine can find on its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Volume {
    Empty,
    /// Its own, from the original cluster: at an earlier write, or at the last one.
    Old,
    New,
    /// From a cluster that was made from `Old`: three restored members before and after their first
    /// write, or this machine alone, just recovered.
    Restored,
    Successor,
    Recovered,
    /// Restored with the same flags as `Restored`, but from a snapshot of `New`.
    RestoredFromNew,
    /// `Restored` after two writes.
    Continued,
    /// Restored once more with the same flags, from a snapshot between those writes; and that
    /// cluster after its first write.
    RestoredAgain,
    ContinuedAgain,
    /// Restored from `Old` with flags that give the ID of the original cluster.
    RestoredInPlace,
    /// Made from `Continued`, with other flags.
    Descendant,
    Unrelated,
    /// From a cluster at other addresses.
    MovedOld,
    MovedNew,
    /// From a cluster that was made here from `MovedOld`, and has served.
    Rehearsal,
}

impl Volume {
    /// Each volume, and whether its member is already running.
    fn all() -> Vec<(Self, bool)> {
        use Volume::*;
        let may_run =
            [Old, New, Restored, RestoredFromNew, Successor, Recovered, Unrelated, Rehearsal];
        let starting = may_run.into_iter().chain([Empty, MovedOld, MovedNew]).map(|it| (it, false));
        starting.chain(may_run.map(|it| (it, true))).collect()
    }

    fn data(self, number: usize) -> Option<Data> {
        let at = |cluster, site| Data::new(cluster, &voters(cluster, site), number);
        let (old, moved) = (at(1, "").written(), at(2, "far-").written());
        let restored = at(3, "").made_from(&old);
        let again = at(3, "").made_from(&restored.clone().written());
        Some(match self {
            Self::Empty => return None,
            Self::Old => old,
            Self::New => old.written(),
            Self::Restored => restored,
            Self::Continued => restored.written().written(),
            Self::RestoredAgain => again,
            Self::ContinuedAgain => again.written(),
            Self::RestoredInPlace => at(1, "").made_from(&old),
            Self::Descendant => at(10, "").made_from(&restored.written().written()).written(),
            Self::RestoredFromNew => at(3, "").made_from(&old.written()),
            Self::Successor => at(4, "").made_from(&old).written(),
            Self::Unrelated => at(5, "").written(),
            Self::MovedOld => moved,
            Self::MovedNew => moved.written(),
            Self::Rehearsal => at(6, "").made_from(&moved).written(),
            Self::Recovered => {
                let cluster = 7 + number as u64;
                Data::new(cluster, &voters(cluster, "")[number..=number], 0).made_from(&old)
            }
        })
    }
}

fn voters(cluster: u64, site: &str) -> Vec<Identity> {
    let voter = |(id, name)| identity(id, name, &format!("{site}{name}"));
    (10 * cluster..).zip(NAMES).map(voter).collect()
}

/// Returns the flags that a reason names. With each come the members whose writes it gives up:
/// those that it sets aside, or the other choices for the recovery.
fn remedies(reason: &str) -> Vec<(Orders, BTreeSet<NodeId>)> {
    let values = |flag: &str| -> Vec<Vec<NodeId>> {
        let id = |text| NodeId(u64::from_str_radix(text, 16).unwrap());
        let words = reason.split([' ', '.']).filter_map(|word| word.strip_prefix(flag));
        words.map(|ids| ids.split(',').map(id).collect()).collect()
    };

    let choices = values("--recover-from=").concat();
    let recoveries = choices.iter().map(|id| {
        (Orders { recover_from: Some(*id), set_aside: vec![] }, choices.iter().copied().collect())
    });
    let discards = values("--set-aside=").into_iter().map(|set_aside| {
        let waived = set_aside.iter().copied().collect();
        (Orders { recover_from: None, set_aside }, waived)
    });
    recoveries.chain(discards).collect()
}

/// Lets a world settle, and then follows each remedy in turn. `known` has the restarts that are
/// already known to end well.
fn explore(mut world: World, left: usize, known: &mut BTreeSet<String>) -> Result<(), String> {
    world.settle()?;
    if world.is_whole() {
        return Ok(());
    }

    for number in (0..3).filter(|number| !world.serves(*number)) {
        let (name, reason) = (NAMES[number], &world.reasons[number]);
        let remedies = remedies(reason);
        let refers_to_others = world.volumes[number].is_none() && reason.contains("their logs");
        if (remedies.is_empty() && !refers_to_others) || left == 0 {
            return Err(format!("{name} is stuck: {reason:?}"));
        }

        for (orders, waived) in remedies {
            let restart = format!("{orders:?} {waived:?} {:?}", world.volumes);
            if known.contains(&restart) {
                continue;
            }
            let context = |error| format!("{name}: {reason}\nwith {orders:x?}: {error}");
            let next = World::start(world.volumes.clone(), [false; 3], orders.clone(), waived);
            explore(next, left - 1, known).map_err(context)?;
            known.insert(restart);
        }
    }
    Ok(())
}

fn start(machines: [(Volume, bool); 3], orders: Orders) -> World {
    let volumes = [0, 1, 2].map(|number| machines[number].0.data(number));
    World::start(volumes, machines.map(|it| it.1), orders, BTreeSet::new())
}

#[test]
fn members_serve_one_history_keep_their_writes_and_name_remedies_that_work() {
    explore_all(&Volume::all());
}

#[test]
fn restores_with_the_same_flags_are_different_histories() {
    use Volume::*;
    let volumes = [Empty, RestoredFromNew, Continued, RestoredAgain, ContinuedAgain, Descendant];
    explore_all(&volumes.map(|volume| (volume, false)));
    explore_all(&[Empty, Old, New, RestoredInPlace].map(|volume| (volume, false)));
}

fn explore_all(all: &[(Volume, bool)]) {
    let (mut known, mut failures) = (BTreeSet::new(), Vec::new());
    let pairs = all.iter().flat_map(|a| all.iter().map(move |b| (*a, *b)));
    for machines in pairs.flat_map(|(a, b)| all.iter().map(move |c| [a, b, *c])) {
        // A drill may have left its flag behind, which names the original's volume too.
        let is_moved =
            |number: &usize| matches!(machines[*number].0, Volume::MovedOld | Volume::MovedNew);
        let left_over = (0..3).filter(is_moved).map(|number| Some(voters(2, "")[number].id));

        for recover_from in left_over.chain([None]) {
            let world = start(machines, Orders { recover_from, set_aside: Vec::new() });
            if let Err(error) = explore(world, REMEDIES_MAX, &mut known) {
                failures.push(format!("{machines:?}, {recover_from:x?}\n{error}\n"));
            }
        }
    }
    let count = failures.len();
    failures.sort_by_key(String::len);
    failures.truncate(20);
    assert_eq!(count, 0, "the shortest failures:\n{}", failures.join("\n"));
}

#[test]
fn members_need_no_operator_if_one_side_has_all_writes() {
    use Volume::*;
    for volumes in [
        [Old, New, Empty],
        [Recovered, Old, Old],
        [Recovered, Old, Empty],
        [Restored, Restored, Old],
        [RestoredInPlace, RestoredInPlace, Old],
        [Successor, Successor, Old],
    ] {
        for rotation in 0..3 {
            let mut machines = volumes.map(|volume| (volume, false));
            machines.rotate_left(rotation);
            let mut world = start(machines, Orders::default());
            world.settle().unwrap();
            assert!(world.is_whole(), "{machines:?}: {:?}", world.reasons);
        }
    }
}

#[test]
fn a_stopped_majority_starts_beside_another_history_only_if_it_was_made_from_that() {
    use Volume::*;
    for (majority, third, serves) in [
        (Restored, New, true),
        (RestoredInPlace, New, true),
        (Restored, Descendant, true),
        (Successor, New, true),
        (New, Unrelated, false),
        (New, Successor, false),
    ] {
        let mut world = start([majority, majority, third].map(|it| (it, false)), Orders::default());
        world.settle().unwrap();
        let serving = [0, 1, 2].map(|number| world.serves(number));
        assert_eq!(
            serving,
            [serves, serves, false],
            "{majority:?}, {third:?}: {:?}",
            world.reasons
        );
    }
}

#[test]
fn a_running_majority_keeps_serving_whatever_the_third_machine_starts_from() {
    for (volume, _) in Volume::all() {
        let machines = [(volume, false), (Volume::New, true), (Volume::New, true)];
        let mut world = start(machines, Orders::default());
        world.settle().unwrap();
        assert!(world.serves(1) && world.serves(2), "{volume:?}: {:?}", world.reasons);
    }
}
