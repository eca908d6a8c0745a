mod choice_model;
mod choices;
mod retention;

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use proto::etcdserverpb::{InternalAuthenticateRequest, InternalRaftRequest};
use proto::raftpb::Entry;
use proto::stamp::{self, Author};
use simdisk::SimDisk;
use types::{ClusterId, LogIndex};

use crate::*;

/// Keys that `age-keygen` has made for these tests.
pub(crate) const PUBLIC: &str = "age1g5g9t68mwdk5rxsp6taqdup9v37t84m692wz7xqsy39vrh7wxs0sfa5sng";
pub(crate) const SECRET: &str =
    "AGE-SECRET-KEY-15PQTQZEGY2R4Z6SAJQC5MKUUCHCWETFXU78G4UP7JYFPM4VQSTDQW6DFG7";
pub(crate) const OTHER_SECRET: &str =
    "AGE-SECRET-KEY-16DEFHGLW2GZLPHPMLJKQSU8TKJ720DJ52QPQNPCA673Z8U5FK7RSR68G9S";

const HISTORY: HistoryId = HistoryId { unix_ms: 1, cluster: ClusterId(7), random: 1 };

/// A store that fails once it has deleted so many objects, or when it is full.
#[derive(Default)]
struct Memory {
    objects: Mutex<BTreeMap<String, Bytes>>,
    deletes_left: AtomicI64,
    objects_max: Mutex<Option<usize>>,
}

impl Store for Memory {
    fn put(&self, name: &str, content: Bytes) -> Result<(), StoreError> {
        let mut objects = self.objects.lock();
        if self.objects_max.lock().is_some_and(|max| objects.len() >= max) {
            return Err(StoreError("full".into()));
        }
        objects.insert(name.into(), content);
        Ok(())
    }

    fn get(&self, name: &str, _: u64) -> Result<Bytes, StoreError> {
        self.objects.lock().get(name).cloned().ok_or(StoreError(name.into()))
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, StoreError> {
        let dir = if dir.is_empty() { String::new() } else { format!("{dir}/") };
        let below = |name: &String| Some(name.strip_prefix(&dir)?.split('/').next()?.to_owned());
        let mut names = Vec::from_iter(self.names().iter().rev().filter_map(below));
        names.dedup();
        Ok(names)
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        for name in names.iter().rev() {
            if self.deletes_left.fetch_sub(1, Ordering::Relaxed) <= 0 {
                return Err(StoreError("killed".into()));
            }
            self.objects.lock().remove(name);
        }
        Ok(())
    }
}

impl Memory {
    fn names(&self) -> Vec<String> {
        self.objects.lock().keys().cloned().collect()
    }

    fn name(&self, part: &str) -> String {
        self.names().into_iter().find(|name| name.contains(part)).expect(part)
    }
}

/// An archive of a log whose entry `n` is made at second `n`, and makes revision `n`.
#[derive(Default)]
struct Archive {
    store: Arc<Memory>,
    sealer: Sealer,
    /// Other times in the stamps of some entries; 0 for no stamp.
    stamps: BTreeMap<u64, u64>,
    /// At these entries, the only member's clock is wrong by so many seconds.
    jump: Option<(RangeInclusive<u64>, i64)>,
    /// What the writer knows about the clocks. Member 0 proposes all entries.
    clocks: Seen,
}

impl Archive {
    /// Has bases at 10 and 30, and the entries from 11 to 50 in segments of five.
    fn usual(self) -> Self {
        [10, 30].into_iter().for_each(|index| self.base(&HISTORY, index));
        (2..10).for_each(|part| self.segment(&HISTORY, part * 5 + 1..=part * 5 + 5));
        self
    }

    fn second(&self, index: u64) -> u64 {
        index.saturating_add_signed(
            self.jump.iter().find(|it| it.0.contains(&index)).map_or(0, |it| it.1),
        )
    }

    fn entry(&self, index: u64) -> ArchivedEntry {
        let mut data = Vec::new();
        prost::encoding::uint64::encode(1, &index, &mut data);
        let second = self.stamps.get(&index).copied().unwrap_or(self.second(index));
        if second > 0 {
            stamp::append(&mut data, second * 1_000, &Author::default());
        }
        ArchivedEntry { term: 2, is_conf_change: false, data: data.into() }
    }

    fn put(&self, object: Result<Object, StoreError>) {
        let Object { name, content } = object.unwrap();
        self.store.put(&name, content).unwrap();
    }

    fn base(&self, history: &HistoryId, index: u64) {
        let id = (
            history,
            &BaseId {
                index: LogIndex(index),
                revision: index,
                unix_ms: self.second(index) * 1_000,
                writer: 1,
            },
        );
        (0..2).for_each(|number| self.put(self.sealer.part(id, number, &Part::default())));
        self.put(self.sealer.head(id, 2, &Head::default()));
    }

    fn segment(&self, history: &HistoryId, indexes: RangeInclusive<u64>) {
        let (first, index) = indexes.clone().into_inner();
        let end = Mark {
            index: LogIndex(index),
            until_ms: self.second(index) * 1_000 + 500,
            revision: index,
        };
        let id = SegmentId {
            first: LogIndex(first),
            end,
            link: self.entry(index).link(LogIndex(index)),
            group: first / 20,
        };
        let segment = Segment {
            previous: self.entry(first - 1).link(LogIndex(first - 1)),
            seen: vec![Seen { index, unix_ms: end.until_ms, ..self.clocks.clone() }],
            entries: indexes.map(|index| self.entry(index)).collect(),
        };
        self.put(self.sealer.segment(history, &id, &segment));
    }

    fn label(&self, history: &HistoryId, label: Label) {
        self.store.put(&history.label(&label), Bytes::new()).unwrap();
    }

    fn idle_until(&self, second: u64) {
        let mark = Mark { index: LogIndex(50), until_ms: second * 1_000, revision: 50 };
        self.store.put(&HISTORY.mark(&mark), Bytes::new()).unwrap();
    }

    /// Lets the newest base pass the retention. `meanwhile` runs after its tick.
    fn expire(&self, history: &HistoryId, meanwhile: impl FnOnce()) -> Result<(), StoreError> {
        let mut retention = Retention::new(*history, 1_000, 0);
        retention.expire(&*self.store, &|| 0)?;
        meanwhile();
        retention.expire(&*self.store, &|| 1_000)
    }

    fn reader(&self, secret: &str) -> Reader {
        let identities = secret.parse().unwrap_or_default();
        Reader { store: Arc::clone(&self.store) as _, identities, ahead: 3 }
    }

    /// Returns the index of the base, and that of the last entry.
    fn restore(&self, target: Target) -> Result<(u64, u64), Error> {
        let (reader, histories) = (self.reader(SECRET), History::all(&*self.store)?);
        let plan = Plan::new(&reader, &histories, target)?;
        let (first, mut last) = (plan.start().1.index.0, plan.start().1.index.0);
        plan.head()?;
        plan.parts(|_| Ok::<_, Error>(()))?;
        plan.entries(|entries| {
            entries.for_each(|entry| {
                assert_eq!(std::mem::replace(&mut last, entry.index) + 1, entry.index)
            });
            Ok::<_, Error>(ControlFlow::Continue(()))
        })?;
        Ok((first, last))
    }

    fn problems(&self, secret: &str) -> Result<Vec<String>, Error> {
        let histories = History::all(&*self.store)?;
        verify(&self.reader(secret), &histories, &mut |_, _| {}).map(|it| it.problems)
    }
}

#[test]
fn a_restore_uses_the_nearest_base_snapshot_and_replays_to_the_target() {
    let archive = Archive::default().usual();
    // A second writer has repeated some entries, and nothing has happened until second 70.
    archive.segment(&HISTORY, 13..=22);
    let idle = HISTORY.mark(&Mark { index: LogIndex(50), until_ms: 70_000, revision: 50 });
    archive.store.put(&idle, Bytes::new()).unwrap();
    for (target, expected) in [
        (Target::End, Ok((30, 50))),
        (Target::Index(LogIndex(10)), Ok((10, 10))),
        (Target::Index(LogIndex(29)), Ok((10, 29))),
        (Target::Time(22_999), Ok((10, 22))),
        (Target::Time(23_000), Ok((10, 23))),
        (Target::Time(47_100), Ok((30, 47))),
        (Target::Time(69_000), Ok((30, 50))),
        (Target::Time(9_999), Err(Error::NotCovered)),
        (Target::Time(70_001), Err(Error::NotCovered)),
        (Target::Revision(51), Err(Error::NotCovered)),
    ] {
        assert_eq!(archive.restore(target), expected, "{target:?}");
    }
    assert_eq!(archive.problems(""), Ok(Vec::new()));
    assert_eq!(Archive::default().restore(Target::End), Err(Error::Empty));
}

#[test]
fn entries_with_implausible_timestamps_are_dated_by_the_archivers_clock() {
    let stamps = BTreeMap::from([(41, 3_641), (44, 0), (45, 0)]);
    let archive = Archive { stamps, ..Archive::default() }.usual();
    for (unix_ms, last) in [(41_500, 40), (42_000, 42), (45_400, 43), (45_500, 45)] {
        assert_eq!(archive.restore(Target::Time(unix_ms)), Ok((30, last)), "{unix_ms}");
    }
}

#[test]
fn a_restore_to_a_time_corrects_for_known_clock_skew() {
    for writer in [0, -9, 9] {
        for proposer in [0, -9, -3, 9] {
            for bystander in [-2, 2] {
                let skews = [(1, bystander), (0, proposer)]
                    .map(|(member, off)| Skew { member, behind_ms: off * -1_000 });
                let archive = Archive {
                    stamps: (10..=50_u64)
                        .map(|it| (it, it.saturating_add_signed(proposer)))
                        .collect(),
                    jump: Some((10..=50, writer)),
                    clocks: Seen {
                        behind_ms: Some(writer * -1_000),
                        skews: skews.into(),
                        ..Seen::default()
                    },
                    ..Archive::default()
                }
                .usual();
                for second in 30..=52 {
                    let expected =
                        if second > 50 { Err(Error::NotCovered) } else { Ok((30, second)) };
                    let restored = archive.restore(Target::Time(second * 1_000 + 200));
                    assert_eq!(restored, expected, "{writer} {proposer} {bystander}");
                }
            }
        }
    }
}

#[test]
fn disagreeing_clocks_make_only_restore_times_near_a_write_ambiguous() {
    for (doubt_ms, unix_ms, expected) in [
        (9_000, 45_000, Err(Error::UnclearTime(LogIndex(36), LogIndex(45)))),
        (-9_000, 35_000, Err(Error::UnclearTime(LogIndex(35), LogIndex(44)))),
        (9_000, 60_000, Ok((30, 50))),
        (-9_000, 51_000, Ok((30, 50))),
        (2_000, 45_000, Ok((30, 45))),
    ] {
        let archive =
            Archive { clocks: Seen { doubt_ms, ..Seen::default() }, ..Archive::default() }.usual();
        archive.idle_until(70);
        assert_eq!(archive.restore(Target::Time(unix_ms)), expected);
    }
}

#[test]
fn a_temporary_clock_jump_never_restores_the_wrong_state() {
    for jump in [600, -600, 30 * 86_400] {
        for wrong in [1_000..=1_002, 1_010..=1_012, 1_048..=1_052, 1_020..=1_070, 1_098..=1_100] {
            let archive = Archive { jump: Some((wrong.clone(), jump)), ..Archive::default() };
            [1_000, 1_050].into_iter().for_each(|index| archive.base(&HISTORY, index));
            (1_001..=1_100).for_each(|index| archive.segment(&HISTORY, index..=index));
            for index in (1_004..1_097)
                .step_by(3)
                .filter(|it| !wrong.contains(it) && !wrong.contains(&(it + 1)))
            {
                let distance = index.abs_diff(index.clamp(*wrong.start(), *wrong.end()));
                let may_be_outvoted = distance <= wrong.clone().count() as u64 + 1;
                match archive.restore(Target::Time(index * 1_000 + 700)) {
                    Ok((_, last)) if last == index => {}
                    Err(Error::UnclearTime(a, b))
                        if may_be_outvoted && [a.0, b.0].contains(&index) => {}
                    other => panic!("{jump} s at {wrong:?}, to {index}: {other:?}"),
                }
            }
        }
    }
}

#[test]
fn a_restore_time_next_to_a_clock_jump_is_refused_as_ambiguous() {
    let ahead = Archive { jump: Some((46..=50, 600)), ..Archive::default() }.usual();
    let idle = HISTORY.mark(&Mark { index: LogIndex(50), until_ms: 70_000, revision: 50 });
    ahead.store.put(&idle, Bytes::new()).unwrap();
    assert_eq!(
        ahead.restore(Target::Time(60_000)),
        Err(Error::UnclearTime(LogIndex(45), LogIndex(50)))
    );

    let behind = Archive { stamps: [(43, 3)].into(), ..Archive::default() }.usual();
    assert_eq!(
        behind.restore(Target::Time(42_500)),
        Err(Error::UnclearTime(LogIndex(42), LogIndex(43)))
    );
}

#[test]
fn restoring_the_latest_state_is_ambiguous_unless_one_history_continues_the_other() {
    let cluster = HISTORY.cluster;
    for (label, began, last, succeeds) in [
        (Some(Label::Follows(HISTORY, LogIndex(50))), 40, 61, true),
        (Some(Label::Follows(HISTORY, LogIndex(49))), 60, 61, false),
        (Some(Label::Began(1)), 60, 90, false),
        (Some(Label::Restored(cluster, LogIndex(50))), 60, 90, true),
        (Some(Label::Restored(cluster, LogIndex(50))), 60, 61, false),
        (Some(Label::Restored(cluster, LogIndex(50))), 40, 90, false),
        (Some(Label::Restored(cluster, LogIndex(49))), 60, 90, false),
        (Some(Label::Restored(ClusterId(8), LogIndex(50))), 60, 90, false),
        (Some(Label::Recovered(cluster, LogIndex(50))), 60, 61, true),
        (None, 60, 61, true),
        (None, 40, 61, false),
    ] {
        let archive = Archive::default().usual();
        let second = HistoryId { unix_ms: began * 1_000, ..HISTORY };
        label
            .into_iter()
            .flat_map(|it| [it, Label::Began(1)])
            .for_each(|it| archive.label(&second, it));
        archive.base(&second, 60);
        archive.segment(&second, 61..=last);
        let expected = if succeeds { Ok((60, last)) } else { Err(Error::Ambiguous) };
        assert_eq!(archive.restore(Target::End), expected, "{label:?} from {began} to {last}");
    }
}

#[test]
fn a_history_with_only_a_base_is_not_succeeded_by_a_history_with_older_data() {
    let archive = Archive::default().usual();
    let second = HistoryId { unix_ms: 60_000, ..HISTORY };
    archive.label(&second, Label::Began(1));
    archive.base(&second, 60);
    assert_eq!(archive.restore(Target::End), Err(Error::Ambiguous));
}

#[test]
fn a_restored_cluster_supersedes_the_original_if_restored_in_place_or_chosen() {
    use Label::{Address, Began, Interval, Recovered, Restored};
    let cluster = HISTORY.cluster;
    // The first history is at address 1, and ends at entry 50 in second 50.
    for (origin, address, began, last, wins) in [
        (Restored(cluster, LogIndex(20)), 1, 60, 61, true),
        (Restored(ClusterId(0), LogIndex(20)), 1, 60, 61, true),
        (Recovered(cluster, LogIndex(49)), 1, 60, 61, true),
        (Restored(cluster, LogIndex(20)), 1, 40, 99, false),
        (Restored(cluster, LogIndex(5)), 1, 60, 99, false),
        (Began(1), 1, 60, 99, false),
        (Restored(cluster, LogIndex(20)), 2, 60, 99, false),
        (Recovered(cluster, LogIndex(50)), 2, 60, 61, true),
        (Recovered(cluster, LogIndex(50)), 2, 40, 99, false),
        (Restored(cluster, LogIndex(50)), 2, 60, 70, false),
        (Restored(cluster, LogIndex(50)), 2, 60, 99, true),
    ] {
        let archive = Archive::default().usual();
        let (store, second) = (&*archive.store, HistoryId { unix_ms: began * 1_000, ..HISTORY });
        for label in [Began(1), Restored(cluster, LogIndex(5)), Address(1, 0), Interval(20_000)] {
            archive.label(&HISTORY, label);
        }
        [Began(1), origin, Address(address, 0)]
            .into_iter()
            .for_each(|it| archive.label(&second, it));
        archive.base(&second, 60);
        archive.segment(&second, 61..=last);
        let check = |winner: Option<usize>| {
            let expected = winner.map(|it| [(30, 50), (60, last)][it]).ok_or(Error::Ambiguous);
            assert_eq!(archive.restore(Target::End), expected, "{origin} at {address}");
            let is_clear = [HISTORY, second].map(|id| rivals(store, id).unwrap().is_empty());
            assert_eq!(is_clear, [0, 1].map(|it| winner == Some(it)), "{origin} at {address}");
        };
        check(wins.then_some(1));
        for chosen in [0, 1, 0] {
            let all = History::all(store).unwrap();
            choose(store, &all[chosen], &all).unwrap();
            check(Some(chosen));
        }
    }
}

#[test]
fn archive_self_checks_detect_every_missing_object_that_breaks_a_restore() {
    for lost in Archive::default().usual().store.names() {
        let archive = Archive::default().usual();
        let scan = || {
            let mut scan = Scan::new(HISTORY, LogIndex(0), (LogIndex(50), 2));
            std::iter::repeat_with(|| scan.step(&*archive.store).unwrap())
                .find(|it| !matches!(it, Scanned::Pending))
        };
        let Some(Scanned::Intact(mut chain)) = scan() else { panic!("nothing is lost yet") };
        archive.store.objects.lock().remove(&lost);
        let restored = archive.restore(Target::Index(LogIndex(50)));
        assert_eq!(
            chain.check(&*archive.store, (LogIndex(50), 2)).unwrap().is_ok(),
            restored == Ok((30, 50)),
            "{lost}"
        );
        assert_eq!(matches!(scan(), Some(Scanned::Intact(_))), restored.is_ok(), "{lost}");
    }
}

#[test]
fn a_restore_target_in_a_gap_or_in_two_histories_is_refused() {
    let archive = Archive::default().usual();
    let lost = archive.store.name("/000000000021-");
    archive.store.objects.lock().remove(&lost);
    let restored = [20_000, 21_000, 30_000].map(|unix_ms| archive.restore(Target::Time(unix_ms)));
    assert_eq!(restored, [Ok((10, 20)), Err(Error::NotCovered), Ok((30, 30))]);
    let second = HistoryId { random: 2, ..HISTORY };
    archive.base(&second, 45);
    archive.segment(&second, 46..=60);
    let restored =
        [Target::Revision(44), Target::Revision(46), Target::End].map(|it| archive.restore(it));
    assert_eq!(restored, [Ok((30, 50)), Err(Error::Ambiguous), Err(Error::Ambiguous)]);
}

#[test]
fn verification_reports_missing_and_corrupt_objects_even_without_the_decryption_key() {
    let sealers = [Sealer::default(), Sealer(vec![PUBLIC.parse().unwrap()])];
    for (sealer, secret) in [(&sealers[0], ""), (&sealers[1], ""), (&sealers[1], SECRET)] {
        let archive = Archive { sealer: sealer.clone(), ..Archive::default() }.usual();
        let parts = [
            "/part-000001",
            "/000000000016-",
            "/000000000021-",
            "/000000000026-",
            "/000000000036-",
            "/000000000041-",
        ];
        let [part, missing, cut, changed, one, other] = parts.map(|it| archive.store.name(it));
        {
            let objects = &mut *archive.store.objects.lock();
            objects.retain(|name, _| ![&part, &missing].contains(&name));
            objects.get_mut(&cut).unwrap().truncate(30);
            objects.insert(changed.clone(), [&[1][..], &objects[&changed][1..]].concat().into());
            let swapped = objects.insert(one.clone(), objects[&other].clone());
            objects.insert(other.clone(), swapped.unwrap());
        }
        let problems = archive.problems(secret).unwrap();
        let expected =
            ["part-000001-* is missing", "entries 16 to 20", &cut, &changed, &one, &other];
        assert_eq!(problems.len(), expected.len(), "{problems:#?}");
        assert!(
            problems.iter().zip(expected).all(|(found, it)| found.contains(it)),
            "{problems:#?}"
        );
        assert!(matches!(archive.restore(Target::End), Err(Error::Corrupt { .. })));
    }
}

#[test]
fn verification_detects_a_renamed_object_a_forked_log_and_a_wrong_key() {
    let archive =
        Archive { sealer: Sealer(vec![PUBLIC.parse().unwrap()]), ..Archive::default() }.usual();
    assert!(matches!(archive.problems(OTHER_SECRET), Err(Error::WrongIdentity(_))));
    let fork = Archive {
        store: Arc::clone(&archive.store),
        stamps: [(50, 49)].into(),
        ..Archive::default()
    };
    fork.segment(&HISTORY, 51..=55);
    let name = archive.store.name("/000000000011-");
    let content = archive.store.objects.lock().remove(&name).unwrap();
    archive.store.put(&name.replace("-15500-", "-15999-"), content).unwrap();
    let problems = archive.problems(SECRET).unwrap();
    assert!(
        problems.len() == 2
            && problems[0].contains("another name")
            && problems[1].contains("two copies")
    );
    assert!(
        archive.restore(Target::End).is_err()
            && archive.restore(Target::Index(LogIndex(50))).is_ok()
    );
}

#[test]
fn interrupted_cleanup_keeps_the_retention_window_and_unrelated_objects() {
    let (old, foreign) = (HistoryId { unix_ms: 0, ..HISTORY }, HistoryId { unix_ms: 2, ..HISTORY });
    for deletes in 0.. {
        let archive = Archive::default().usual();
        for history in [&old, &foreign] {
            archive.base(history, 2);
            archive.segment(history, 3..=5);
        }
        let notes = [
            "notes".into(),
            format!("{HISTORY}/entries/000000/notes"),
            format!("{old}/bases/notes"),
        ];
        notes.iter().for_each(|name: &String| archive.store.put(name, Bytes::new()).unwrap());
        archive.store.deletes_left.store(deletes, Ordering::Relaxed);
        archive.label(&HISTORY, Label::Follows(old, LogIndex(10)));
        let is_done = archive.expire(&HISTORY, || archive.base(&HISTORY, 40)).is_ok();
        assert!((37..=50).all(|it| archive.restore(Target::Time(it * 1_000)).unwrap().1 == it));
        assert_eq!(archive.problems(""), Ok(Vec::new()), "{deletes}");
        if is_done {
            // Two bases and five segments, the foreign history, the notes, a label and two ticks.
            assert_eq!((deletes, archive.store.names().len()), (10, 6 + 5 + 4 + 3 + 3));
            return;
        }
    }
}

#[test]
fn a_new_empty_cluster_does_not_expire_the_old_clusters_backups() {
    let (archive, empty) = (Archive::default().usual(), HistoryId { unix_ms: 900_000, ..HISTORY });
    archive.base(&empty, 900);
    archive.store.deletes_left.store(100, Ordering::Relaxed);
    archive.expire(&empty, || {}).unwrap();
    assert_eq!(archive.restore(Target::Index(LogIndex(11))), Ok((10, 11)));
}

#[test]
fn a_login_is_archived_without_its_secrets() {
    let (name, password, simple_token) = ("ada".into(), "hunter2".into(), "token".into());
    let authenticate = Some(InternalAuthenticateRequest { name, password, simple_token });
    let mut data = InternalRaftRequest { authenticate, ..Default::default() }.encode_to_vec();
    stamp::append(&mut data, 5, &Author::default());
    let archived = ArchivedEntry::of(Entry { data: data.into(), ..Entry::default() });
    let login = InternalRaftRequest::decode(archived.data.clone()).unwrap().authenticate.unwrap();
    assert_eq!((login.name, login.password + &login.simple_token), ("ada".into(), String::new()));
    assert_eq!(archived.unix_ms(), Some(5));
}

#[test]
fn a_directory_store_survives_power_loss_and_removes_empty_directories() {
    for seed in 0..20 {
        let disk = SimDisk::new(seed);
        let store = DirectoryStore::new(disk.disk(), "/backups/etcd".into());
        store.put("a/b/one", "1".into()).and_then(|()| store.put("a/c/two", "2".into())).unwrap();
        disk.crash();
        let store = DirectoryStore::new(disk.disk(), "/backups/etcd".into());
        assert_eq!(
            (store.get("a/b/one", 1), store.get("a/c/two", 0).is_err()),
            (Ok("1".into()), true)
        );
        store.delete(&["a/b/one".into(), "a/b/missing".into()]).unwrap();
        assert_eq!(
            (store.list("a"), store.list("missing")),
            (Ok(vec!["c".into()]), Ok(Vec::new()))
        );
    }
}

#[test]
fn a_failed_write_to_a_directory_store_leaves_no_empty_directory() {
    let sim = SimDisk::new(1);
    let store = DirectoryStore::new(sim.disk(), "/archive".into());
    store.put("history/bases/1/part", Bytes::from("content")).unwrap();

    sim.set_space_limit(0);
    store.put("history/bases/2/part", Bytes::from("content")).unwrap_err();
    assert_eq!(store.list("history/bases").unwrap(), ["1"]);
}

#[test]
fn removing_an_emptied_directory_spares_an_object_that_another_writer_has_just_stored() {
    let sim = SimDisk::new(1);
    let other = DirectoryStore::new(sim.disk(), "/archive".into());
    let disk = sim.intercepted(move |access, path| {
        if access == simdisk::Access::RemoveDirectory && path.ends_with("group") {
            other.put("history/group/new", Bytes::new()).unwrap();
        }
        Ok(())
    });

    let store = DirectoryStore::new(disk, "/archive".into());
    store.put("history/group/old", Bytes::new()).unwrap();
    store.delete(&["history/group/old".to_owned()]).unwrap();
    assert_eq!(store.list("history/group").unwrap(), ["new"]);
}
