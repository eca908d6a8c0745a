//! Tests locks with many waiters on several members, and the calls of the services Lock, Election,
//! Auth and Maintenance while the leader is lost. Also the commands that `etcdctl` runs under a lock.

mod cancellation;
mod deadlines;
mod fencing_tokens;
pub(crate) mod link;
mod releasing;
mod signals;
mod stopping;

e2e::scripts!(V3: lock_service, election_service);

use e2e::transcripts::{Side, Step, Terminal, Transcript, is_equal};
use e2e::v3::json::{UNAVAILABLE, credentials, number};
use e2e::{Cluster, Program, Sandbox, Shell, TIMEOUT, eventually};
use nix::sys::signal::Signal;
use serde_json::json;

#[test]
fn a_command_runs_only_while_the_lock_is_held() {
    let sandbox = Sandbox::new("locks-commands");
    let etcd = sandbox.single("m").start();
    let shell =
        Shell::new(sandbox.directory.join("shell"), Program::OurEtcdctl, &etcd.client_url());
    let mut terminal = Terminal::open(&shell);
    let run = |step: &Step| Some(terminal.type_in(&step.command, ""));
    Transcript::read("locks/commands.txt").check(Side::Ours, run, is_equal);
}

#[test]
fn a_hundred_waiters_get_the_lock_in_order_although_the_leader_is_killed() {
    let mut cluster = Cluster::with_options("locks-order", &[Program::Ours; 3], &[]);
    let leader = cluster.wait_leader(TIMEOUT);
    let mut members = cluster.connect_all();
    members.remove(leader);
    let queue =
        || members[0].call("kv/range", r#"{"key":`l/`,"range_end":`l0`,"count_only":true}"#);
    let mut waiters = Vec::new();
    for (lease, member) in (1..=100).zip(members.iter().cycle()) {
        member.ok("lease/grant", json!({"ID": lease, "TTL": 600}));
        waiters.push(member.open("lock/lock", format!(r#"{{"name":`l`,"lease":{lease}}}"#)));
        eventually("the waiter's key", TIMEOUT, || {
            (number(&queue()["count"]) == lease).then_some(())
        });
    }
    let mut released_at = 0;
    for (sandbox, waiter) in waiters.iter_mut().enumerate() {
        let lock = waiter.next();
        assert!(number(&lock["header"]["revision"]) >= released_at.max(1), "{sandbox}: {lock}");
        if sandbox == 50 {
            cluster.member_mut(leader).kill9();
        }
        let unlock =
            || members[0].call("lock/unlock", json!({"key": lock["key"]})).get("header").cloned();
        released_at = number(&eventually("the unlock", TIMEOUT, unlock)["revision"]);
    }
}

/// The leader is frozen, so each call is in progress when it is replaced.
#[test]
fn calls_that_lose_their_leader_succeed_or_ask_for_a_retry() {
    let mut cluster = Cluster::with_options("locks-leader-lost", &[Program::Ours; 3], &[]);
    let leader = cluster.wait_leader(TIMEOUT);
    let root = cluster.connect((leader + 1) % 3).enable_auth();
    ["ann", "bob", "eve"].into_iter().for_each(|name| root.add_user(name));
    root.ok("lease/grant", r#"{"ID":1,"TTL":600}"#);
    let won = root.ok("election/campaign", r#"{"name":`e`,"lease":1}"#);
    let (proclaim, login) =
        (json!({"leader": won["leader"]}).to_string(), credentials("root").to_string());
    let requests = [
        ("lock/lock", r#"{"name":`l`,"lease":1}"#),
        ("lock/unlock", r#"{"key":`other`}"#),
        ("election/campaign", r#"{"name":`f`,"lease":1}"#),
        ("election/proclaim", &proclaim),
        ("election/leader", r#"{"name":`e`}"#),
        ("election/observe", r#"{"name":`e`}"#),
        ("election/resign", r#"{"leader":{"key":`g/1`,"rev":1}}"#),
        ("auth/authenticate", &login),
        ("auth/enable", "{}"),
        ("auth/status", "{}"),
        ("auth/user/add", r#"{"name":"new"}"#),
        ("auth/user/get", r#"{"name":"ann"}"#),
        ("auth/user/list", "{}"),
        ("auth/user/delete", r#"{"name":"bob"}"#),
        ("auth/user/changepw", r#"{"name":"ann","password":"x"}"#),
        ("auth/user/grant", r#"{"user":"ann","role":"eve"}"#),
        ("auth/user/revoke", r#"{"name":"eve","role":"eve"}"#),
        ("auth/role/add", r#"{"name":"new"}"#),
        ("auth/role/get", r#"{"role":"ann"}"#),
        ("auth/role/list", "{}"),
        ("auth/role/delete", r#"{"role":"bob"}"#),
        ("auth/role/grant", r#"{"name":"ann","perm":{"key":`k`}}"#),
        ("auth/role/revoke", r#"{"role":"ann","key":`ann/`,"range_end":`ann0`}"#),
        ("maintenance/alarm", "{}"),
        ("maintenance/hash", "{}"),
        ("maintenance/defragment", "{}"),
        ("maintenance/downgrade", r#"{"action":"CANCEL"}"#),
    ];
    cluster.member_mut(leader).signal(Signal::SIGSTOP);
    let mut calls = requests.map(|(name, request)| root.open(name, request));
    for ((name, request), response) in
        requests.into_iter().zip(calls.each_mut().map(|call| call.next()))
    {
        if !response["code"].is_null() {
            assert_eq!(response["code"], UNAVAILABLE, "{name}: {response}");
            let responded =
                || Some(root.call(name, request)).filter(|it| it["code"] != UNAVAILABLE);
            let response = eventually("the repeated call", TIMEOUT, responded);
            // A change of users or roles is refused if its first attempt took effect after all.
            assert!(response["code"].is_null() || response["code"] == 9, "{name}: {response}");
        }
    }
    assert_eq!(root.ok("auth/user/list", "{}")["users"], json!(["ann", "eve", "new", "root"]));
    assert_eq!(root.ok("kv/range", r#"{"key":`l/`,"range_end":`l0`}"#)["count"], "1");
}
