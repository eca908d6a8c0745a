use super::*;
use crate::Priority::{Early, Normal, Urgent};

/// Returns a scheduler whose worker 0 was woken by an event, and runs a normal task.
fn running(cores: usize) -> Scheduler<u32> {
    let mut scheduler = Scheduler::new(cores);
    assert_eq!(scheduler.replace_held(), Some(Call::Start(0)));
    assert_eq!(scheduler.next(0), (Order::Poll, None));
    assert!(!scheduler.needs_checks());
    assert_eq!(scheduler.push(0, Normal, Cause::Event), Some(Call::Rouse));
    assert_eq!(scheduler.next(0), (Order::Run(0, Normal), None));
    scheduler
}

/// Returns the tasks that worker 0 runs until it sleeps, without any help.
fn rest_of_the_tasks(scheduler: &mut Scheduler<u32>) -> Vec<u32> {
    let mut tasks = Vec::new();
    loop {
        scheduler.check_invariants();
        match scheduler.next(0) {
            (Order::Run(task, _), None) => tasks.push(task),
            (Order::Peek, None) => {}
            (Order::Poll, None) => return tasks,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn tasks_woken_by_a_running_task_wake_no_second_thread() {
    let mut scheduler = running(8);
    let woken = [
        (Urgent, Cause::Batch),
        (Normal, Cause::Other),
        (Urgent, Cause::Other),
        (Early, Cause::Batch),
        (Early, Cause::Other),
    ];
    for (task, (priority, cause)) in (1..).zip(woken) {
        assert_eq!(scheduler.push(task, priority, cause), None);
    }
    assert_eq!(rest_of_the_tasks(&mut scheduler), [3, 5, 2, 4, 1]);
    assert!(!scheduler.needs_checks());
}

#[test]
fn urgent_and_normal_tasks_do_not_starve_each_other() {
    let mut scheduler = running(1);
    let _ = (scheduler.push(1, Normal, Cause::Batch), scheduler.push(2, Normal, Cause::Batch));
    (10..19).for_each(|task| assert_eq!(scheduler.push(task, Urgent, Cause::Batch), None));
    assert_eq!(scheduler.check(), None);
    assert_eq!(scheduler.next(0), (Order::Peek, None));
    assert_eq!(rest_of_the_tasks(&mut scheduler), [10, 11, 12, 13, 14, 15, 16, 17, 1, 18, 2]);
}

#[test]
fn a_blocked_thread_is_replaced_and_parks_when_its_task_returns() {
    let mut scheduler = running(1);
    assert_eq!([scheduler.check(), scheduler.check()], [None, Some(Call::Start(1))]);
    assert_eq!(scheduler.next(1), (Order::Poll, None));
    assert!(!scheduler.needs_checks());
    assert_eq!(scheduler.push(1, Urgent, Cause::Batch), Some(Call::Rouse));
    assert_eq!(scheduler.next(0), (Order::Park, None));
    assert_eq!(scheduler.next(1), (Order::Run(1, Urgent), None));
    assert_eq!(scheduler.step_away(1, false), Some(Call::Unpark(0)));
}

#[test]
fn a_brief_blocking_call_starts_another_thread_only_under_load() {
    assert_eq!(running(1).step_away(0, true), None);
    let mut waited_for = running(1);
    let _ = waited_for.push(1, Normal, Cause::Batch);
    assert_eq!(waited_for.step_away(0, true), Some(Call::Start(1)));
    let mut busy = running(1);
    let _ = busy.check();
    assert_eq!(busy.step_away(0, true), Some(Call::Start(1)));
}

#[test]
fn a_task_backlog_starts_one_thread_per_core() {
    let mut scheduler = running(3);
    (1..9).for_each(|task| assert_eq!(scheduler.push(task, Normal, Cause::Batch), None));
    assert_eq!(scheduler.check(), Some(Call::Start(1)));
    assert_eq!(scheduler.next(0), (Order::Peek, None));
    assert_eq!(scheduler.next(1), (Order::Run(1, Normal), Some(Call::Start(2))));
    assert_eq!(scheduler.next(2), (Order::Run(2, Normal), None));
}

#[test]
fn urgent_tasks_run_however_many_normal_ones_block() {
    let mut scheduler = running(1);
    (1..100).for_each(|task| assert_eq!(scheduler.push(task, Normal, Cause::Batch), None));
    let last = 1 + NORMAL_SPARE_THREADS;
    for worker in 1..=last {
        assert_eq!([scheduler.check(), scheduler.check()], [None, Some(Call::Start(worker))]);
        while scheduler.next(worker).0 == Order::Peek {}
    }
    assert_eq!(scheduler.push(100, Urgent, Cause::Event), Some(Call::Rouse));
    assert_eq!(scheduler.next(last), (Order::Run(100, Urgent), None));
}

#[test]
fn random_event_sequences_preserve_the_scheduler_invariants() {
    for seed in 0..300_u64 {
        println!("seed {seed}");
        let mut random = seed;
        let mut below = |end: usize| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 33) as usize % end
        };
        let mut scheduler = running(1 + below(3));
        for _ in 0..500 {
            let worker = below(scheduler.workers_max());
            let state = scheduler.workers[worker].state;
            let priority = [Urgent, Early, Normal][below(3)];
            let _call = match (below(5), state) {
                (0, State::Polling) => scheduler.push(0, priority, Cause::Event),
                (0, _) => scheduler.push(0, priority, [Cause::Batch, Cause::Other][below(2)]),
                (1, _) => scheduler.check(),
                (2, State::Working { .. }) => scheduler.step_away(worker, below(2) == 0),
                (2, State::Held) => {
                    scheduler.resume(worker);
                    None
                }
                (2, State::Parked) => {
                    scheduler.remove(worker);
                    None
                }
                (_, State::Called | State::Working { .. } | State::Held) => {
                    scheduler.next(worker).1
                }
                _ => None,
            };
            scheduler.check_invariants();
        }
    }
}
