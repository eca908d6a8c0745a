use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const WATCH: Rules = Rules { is_once: false, width: 16, has_child: false };
const ONCE: Rules = Rules { is_once: true, width: 1, has_child: false };

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

enum End {
    Job(FileId, Outcome),
    Reload(String, bool),
}

/// A schedule under a virtual clock. It is polled only at the time that it requested, or after an
/// event.
struct World {
    schedule: Schedule,
    now: Duration,
    /// For each file: how many milliseconds its jobs take, and how they end.
    jobs: Vec<(u64, Outcome)>,
    /// The same for all reloads.
    reload: (u64, bool),
    ends: Vec<(Duration, End)>,
    /// Milliseconds and effects: a file's number, `-` and that number for its mark, a command, `child`.
    log: Vec<(u128, String)>,
}

impl World {
    /// One file for each reload. Jobs and reloads take 10 ms.
    fn new(rules: Rules, wait: &str, reloads: &[&str]) -> Self {
        let mut schedule = Schedule::new(rules);
        for (number, line) in (0..).zip(reloads) {
            schedule.set(FileId(number), Wait::parse(wait).unwrap(), reload(line), ms(0));
        }
        let jobs = vec![(10, Outcome::Written); reloads.len()];
        Self { schedule, now: ms(0), jobs, reload: (10, true), ends: Vec::new(), log: Vec::new() }
    }

    /// Like [`Self::new`], at 1000 ms, when the first renders are over.
    fn settled(rules: Rules, wait: &str, reloads: &[&str]) -> Self {
        let mut world = Self::new(rules, wait, reloads);
        world.until(1000);
        world
    }

    fn change(&mut self, files: &[u64]) {
        files.iter().for_each(|number| self.schedule.changed(FileId(*number), self.now));
    }

    /// Lets time pass, and returns what has happened, without the marks.
    fn until(&mut self, end: u64) -> String {
        let start = self.log.len();
        loop {
            let (effects, wake) = self.schedule.poll(self.now);
            effects.into_iter().for_each(|effect| self.perform(effect));
            let next = self.ends.iter().map(|(at, _)| *at).chain(wake).min();
            let Some(next) = next.filter(|next| *next <= ms(end)) else { break };
            assert!(next > self.now, "the schedule would spin");
            self.now = next;
            for (_, end) in self.ends.extract_if(.., |(at, _)| *at == next) {
                match end {
                    End::Job(id, outcome) => self.schedule.finished(id, outcome, next),
                    End::Reload(line, is_ok) => self.schedule.reloaded(&line, is_ok, next),
                }
            }
        }
        self.now = ms(end);
        let shown = self.log[start..].iter().filter(|(_, what)| !what.starts_with('-'));
        shown.map(|(at, what)| format!("{at}:{what}")).collect::<Vec<_>>().join(" ")
    }

    fn perform(&mut self, effect: Effect) {
        let runs =
            |id| self.ends.iter().any(|it| matches!(it.1, End::Job(other, _) if other == id));
        let what = match effect {
            Effect::Render(id) => {
                assert!(!runs(id), "two jobs of one file");
                let (time, outcome) = self.jobs[usize::try_from(id.0).unwrap()];
                self.ends.push((self.now + ms(time), End::Job(id, outcome)));
                id.0.to_string()
            }
            Effect::Reload(Reload { line, .. }) => {
                assert!(
                    !self
                        .ends
                        .iter()
                        .any(|it| matches!(&it.1, End::Reload(other, _) if *other == line))
                );
                self.ends
                    .push((self.now + ms(self.reload.0), End::Reload(line.clone(), self.reload.1)));
                line
            }
            Effect::Unmark(id) => {
                assert!(!runs(id), "a job may need the mark");
                format!("-{}", id.0)
            }
            Effect::WakeChild => "child".to_owned(),
        };
        self.log.push((self.now.as_millis(), what));
    }

    fn times(&self, what: &str) -> Vec<u128> {
        self.log.iter().filter(|it| it.1 == what).map(|it| it.0).collect()
    }
}

fn reload(line: &str) -> Option<Reload> {
    (!line.is_empty()).then(|| Reload { line: line.to_owned(), timeout: ms(0), pause: ms(0) })
}

#[test]
fn onetime_mode_renders_and_reloads_in_order_without_retries() {
    let mut world = World::new(ONCE, "5s", &["b", "a", "b", "c"]);
    (world.jobs[3].1, world.reload.1) = (Outcome::Failed, false);
    assert_eq!(world.until(60_000), "0:0 10:1 20:2 30:3 40:b 50:a");
    assert!(world.schedule.is_idle() && world.times("-0").is_empty());
}

#[test]
fn files_with_the_same_reload_command_share_one_reload() {
    let mut world = World::settled(WATCH, "", &["r", "r", "", "r"]);
    world.jobs[1].0 = 3000;
    world.change(&[0, 1, 2]);
    assert_eq!(world.until(9000), "1002:0 1002:1 1002:2 4002:r");

    let mut world = World::new(WATCH, "", &["r"; 200]);
    world.jobs.fill((900, Outcome::Written));
    world.until(60_000);
    assert_eq!(world.times("r").len(), 1);
}

#[test]
fn continuous_changes_are_rendered_after_the_maximum_wait() {
    let mut world = World::settled(WATCH, "1s:3s", &[""]);
    for step in 1..=20 {
        world.change(&[0]);
        world.until(1000 + step * 500);
    }
    world.until(60_000);
    assert_eq!(world.times("0"), [0, 4000, 7000, 10_000, 11_500]);
}

#[test]
fn rapid_changes_are_coalesced_into_few_renders_and_reloads() {
    let mut world = World::settled(WATCH, "", &["r"]);
    world.reload.0 = 200;
    for step in 1..=1000 {
        world.change(&[0; 10]);
        world.until(1000 + step);
    }
    world.until(60_000);
    let (jobs, reloads) = (world.times("0"), world.times("r"));
    assert!(jobs.len() <= 52 && reloads.len() <= 6, "{jobs:?} {reloads:?}");
    assert!(jobs.last() >= Some(&1999) && reloads.last() > jobs.last());
}

#[test]
fn a_change_during_a_render_triggers_another_render_immediately_afterwards() {
    let mut world = World::settled(WATCH, "", &[""]);
    world.change(&[0]);
    assert_eq!(world.until(1005), "1002:0");
    world.change(&[0]);
    assert_eq!(world.until(2000), "1012:0");
}

#[test]
fn a_hung_render_delays_other_files_and_reloads_only_briefly() {
    let mut world = World::new(Rules { width: 1, ..WATCH }, "", &["r", "r", "s"]);
    (world.jobs[0].0, world.reload.0) = (30_000, 20_000);
    assert_eq!(world.until(7000), "0:0 1000:1 1010:2 1020:s 6010:r");
    world.change(&[1]);
    assert_eq!(world.until(8000), "7002:1");
}

#[test]
fn failed_renders_and_reloads_are_retried_with_exponential_backoff() {
    let mut world = World::new(WATCH, "", &["r", ""]);
    (world.jobs[1].1, world.reload.1) = (Outcome::Failed, false);
    world.until(100_000);
    assert_eq!(world.times("1"), [0, 510, 1520, 3530, 7540, 15_550, 31_560, 61_570, 91_580]);
    assert_eq!(world.times("r")[..3], [10, 520, 1530]);
    assert!(world.times("-0").is_empty());

    world.reload.1 = true;
    world.change(&[0]);
    assert_eq!(world.until(101_000), "100002:0 100012:r");
    assert_eq!(world.times("-0"), [100_022]);
}

#[test]
fn a_failed_reload_command_is_not_retried_once_removed_or_replaced() {
    let mut world = World::new(WATCH, "", &["bad", "bad"]);
    world.reload.1 = false;
    world.until(100);
    (world.jobs[0].1, world.reload.1) = (Outcome::Unchanged, true);
    world.schedule.set(FileId(0), Wait::default(), reload("good"), world.now);
    world.schedule.remove(FileId(1));
    assert_eq!(world.until(60_000), "100:0 110:good");
}

#[test]
fn the_child_starts_after_all_files_exist_and_reloads_once_per_change() {
    let mut world = World::new(Rules { has_child: true, ..WATCH }, "", &["r", ""]);
    world.jobs[1].1 = Outcome::Failed;
    assert_eq!(world.until(100), "0:0 0:1 10:r");
    world.jobs[1] = (50, Outcome::Written);
    assert_eq!(world.until(1000), "510:1 560:child");
    world.change(&[0, 1]);
    assert_eq!(world.until(2000), "1002:0 1002:1 1052:r 1062:child");
}

#[test]
fn every_change_in_a_random_sequence_is_rendered_and_reloaded() {
    let lines = ["a", "a", "b", "a"];
    for seed in 0..200 {
        let random = &mut SmallRng::seed_from_u64(seed);
        let rules = Rules { is_once: false, width: random.random_range(1..4), has_child: true };
        let mut world = World::new(rules, ["", "100ms"][random.random_range(0..2)], &lines);
        let (mut now, mut changed) = (0, [0; 4]);
        for _ in 0..40 {
            let (file, time) =
                (random.random_range(0..4), [1, 30, 8000][random.random_range(0..3)]);
            let outcomes =
                [Outcome::Written, Outcome::Written, Outcome::Failed, Outcome::Unchanged];
            world.jobs[file] = (time, outcomes[random.random_range(0..4)]);
            world.reload = (time, random.random());
            world.change(&[file as u64]);
            changed[file] = u128::from(now);
            now += random.random_range(0..300);
            world.until(now);
        }
        world.jobs.fill((1, Outcome::Written));
        world.reload = (1, true);
        world.until(now + 100_000);
        assert!(world.schedule.is_idle(), "seed {seed}");
        for (file, line) in lines.into_iter().enumerate() {
            let last = |what: &str| *world.times(what).last().unwrap();
            let (job, unmarked) = (last(&file.to_string()), last(&format!("-{file}")));
            assert!(changed[file] <= job && job < last(line) && job < unmarked, "seed {seed}");
            assert!(job < last("child"), "seed {seed}");
        }
    }
}
