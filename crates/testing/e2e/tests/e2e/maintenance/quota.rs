//! The warning and the alarm of the storage quota.

use std::time::Duration;

use e2e::membership::move_leader;
use e2e::{Client, Cluster, Program, TIMEOUT, eventually, metrics, poll_every};
use nix::sys::signal::Signal;
use serde_json::json;

use super::{purge, put_request};
use crate::compatibility::upstream_bugs::{FREQUENT_SNAPSHOTS, await_snapshot};

#[test]
fn a_filling_database_warns_and_accepts_writes_again_once_space_is_available() {
    let mut cluster =
        Cluster::with_options("quota", &[Program::Ours], &[("quota-backend-bytes", "2000000")]);
    let fill = |member: &Client| {
        let put = |number| member.call("kv/put", put_request(&format!("old{number}"), 50_000));
        assert!((0..5000).any(|number| put(number)["code"] == 8));
        eventually("the alarm", TIMEOUT, || member.status().get("errors").cloned());
    };
    let wait_for_space = |member: &Client| {
        eventually("a write", TIMEOUT, || {
            member.call("kv/put", put_request("a", 1)).get("header").cloned()
        });
    };
    let member = cluster.connect(0);
    fill(&member);
    metrics::wait_for(cluster.member(0).client(), "\netcd_server_quota_backend_warning 1");
    cluster.member_mut(0).wait_log("80 % of its quota", TIMEOUT);
    purge(&member);
    wait_for_space(&member);
    metrics::wait_for(cluster.member(0).client(), "\netcd_server_quota_backend_warning 0");
    fill(&member);
    cluster.member_mut(0).kill9();
    let larger = cluster.specs()[0].clone().unset("quota-backend-bytes").start();
    wait_for_space(&larger.connect());
}

#[test]
fn an_operators_alarm_stays_if_it_arrives_in_a_snapshot_and_replaces_a_quota_alarm() {
    const LAGGING: usize = 2;
    let options = [FREQUENT_SNAPSHOTS, &[("quota-backend-bytes", "1000000")]].concat();
    let mut cluster = Cluster::with_options("quota-snapshot", &[Program::Ours; 3], &options);
    let members = cluster.connect_all();
    move_leader(&members, 0);
    let id = members[LAGGING].status()["header"]["member_id"].clone();
    let alarm = |action: &str| {
        let request = json!({"action": action, "memberID": id, "alarm": "NOSPACE"});
        members[1].ok("maintenance/alarm", request)
    };

    // The second value does not fit beside the first, so the quota raises the alarm.
    members[LAGGING].ok("kv/put", put_request("old", 500_000));
    eventually("the alarm", TIMEOUT, || {
        members[LAGGING].call("kv/put", put_request("old", 500_000));
        members[LAGGING].status().get("errors").cloned()
    });

    // The old leader's appends would wait in the socket. A new leader only sends one probe.
    cluster.member_mut(LAGGING).signal(Signal::SIGSTOP);
    move_leader(&members[..LAGGING], 1);
    alarm("DEACTIVATE");
    purge(&members[1]);
    alarm("ACTIVATE");
    await_snapshot(&cluster, 1, || drop(members[1].ok("kv/deleterange", r#"{"key":`none`}"#)));
    cluster.member_mut(LAGGING).signal(Signal::SIGCONT);
    cluster.member(LAGGING).wait_log("installing snapshot", TIMEOUT);

    // The member looks for free space once a second.
    let disarmed = poll_every(Duration::from_millis(200), Duration::from_secs(4), || {
        let alarms = alarm("GET")["alarms"].as_array().cloned().unwrap_or_default();
        alarms.iter().all(|alarm| alarm["memberID"] != id).then_some(())
    });
    assert_eq!(disarmed, None);
}
