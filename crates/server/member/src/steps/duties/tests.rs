//! When the duties of a lone member run, in virtual time.

use proto::etcdserverpb::alarm_request::AlarmAction;

use super::*;
use crate::steps::fixture::lone::{Lone, STEP};

#[test]
fn background_tasks_sleep_until_a_lease_expires_and_then_go_idle() {
    let mut lone = Lone::start();
    assert_eq!(lone.next, Next::Idle);
    lone.grant(1, 5);
    let runs = lone.pass(Duration::from_millis(4_900));
    assert!(runs <= 3 && lone.leases() == 1, "{runs}");
    lone.pass(Duration::from_millis(300));
    assert_eq!(lone.leases(), 0);
    lone.pass(Duration::from_secs(1));
    assert_eq!(lone.next, Next::Idle);
}

#[test]
fn forty_entries_wake_the_background_tasks_at_most_five_times() {
    let mut lone = Lone::start();
    let mut runs = 0;
    for id in 1..=40 {
        lone.grant(id, 3_600);
        runs += lone.pass(STEP);
    }
    assert!(runs <= 5 && lone.leases() == 40, "{runs}");
    // The duties notice the last change before an idle period.
    lone.grant(41, 2);
    lone.pass(Duration::from_millis(2_500));
    assert_eq!(lone.leases(), 40);
}

fn refuse_write(lone: &Lone) {
    let shared = &lone.steps.shared;
    let id = shared.next_id();
    let request = shared.logins.encode_own(id, shared.quota.alarm_for_write(id, 100));
    lone.host.send(consensus::Input::Propose(vec![(id, request)]).into());
}

fn has_alarm(lone: &Lone) -> bool {
    let shared = &lone.steps.shared;
    shared.quota.has_alarm(&shared.state.read().machine)
}

#[test]
fn an_operators_alarm_stays_even_if_the_quota_has_raised_an_earlier_alarm() {
    let mut lone = Lone::start();
    let quota = &lone.steps.shared.quota;
    refuse_write(&lone);
    lone.propose(quota.alarm_request(AlarmAction::Deactivate));
    lone.propose(quota.alarm_request(AlarmAction::Activate));

    lone.pass(Duration::from_secs(5));
    assert!(has_alarm(&lone));
}

#[test]
fn an_alarm_that_a_write_of_the_same_size_raises_again_is_disarmed_again() {
    let mut lone = Lone::start();
    refuse_write(&lone);
    lone.pass_until(has_alarm);

    // The second write is refused before the duty has seen the result of its proposal.
    lone.pass_until(|lone| !has_alarm(lone));
    refuse_write(&lone);
    lone.pass_until(has_alarm);
    lone.pass(Duration::from_secs(5));
    assert!(!has_alarm(&lone));
}

#[test]
fn an_alarm_is_disarmed_even_if_an_operators_disarm_has_overtaken_it() {
    let mut lone = Lone::start();
    lone.propose(lone.steps.shared.quota.alarm_request(AlarmAction::Deactivate));
    refuse_write(&lone);

    lone.pass_until(has_alarm);
    lone.pass(Duration::from_secs(5));
    assert!(!has_alarm(&lone));
}

#[test]
fn an_operators_alarm_stays_after_the_quotas_request_to_raise_the_alarm_was_lost() {
    let mut lone = Lone::start();
    let shared = &lone.steps.shared;
    let _never_proposed = shared.quota.alarm_for_write(shared.next_id(), 100);
    lone.propose(shared.quota.alarm_request(AlarmAction::Activate));

    lone.pass(Duration::from_secs(5));
    assert!(has_alarm(&lone));
}

#[test]
fn an_alarm_stays_if_an_operator_raises_it_too() {
    let mut lone = Lone::start();
    refuse_write(&lone);
    lone.propose(lone.steps.shared.quota.alarm_request(AlarmAction::Activate));

    lone.pass(Duration::from_secs(5));
    assert!(has_alarm(&lone));
}

#[test]
fn an_alarm_that_several_refused_writes_raise_at_once_is_disarmed() {
    let mut lone = Lone::start();
    refuse_write(&lone);
    refuse_write(&lone);
    let shared = &lone.steps.shared;
    let _never_proposed = shared.quota.alarm_for_write(shared.next_id(), 100);

    lone.pass_until(has_alarm);
    lone.pass(Duration::from_secs(5));
    assert!(!has_alarm(&lone));
}

#[test]
fn a_refused_write_does_not_take_over_an_operators_alarm() {
    let mut lone = Lone::start();
    lone.propose(lone.steps.shared.quota.alarm_request(AlarmAction::Activate));
    refuse_write(&lone);

    lone.pass(Duration::from_secs(5));
    assert!(has_alarm(&lone));
}
