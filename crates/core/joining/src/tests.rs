//! Tables for the decisions. The simulation tests them together.

mod addresses;
mod three_members;
mod world;

use std::time::Duration;

use membership::Membership;
use types::{ClusterId, LogIndex, NodeId};

use super::admission::{SILENCE, next_change};
use super::*;

fn identity(id: u64, name: &str, host: &str) -> Identity {
    Identity { id: NodeId(id), name: name.into(), peer_urls: vec![format!("http://{host}:1")] }
}

fn voters() -> Vec<Identity> {
    (1..).zip(["a", "b", "c"]).map(|(id, name)| identity(id, name, name)).collect()
}

fn newcomer(name: &str, listed: usize, is_standby: bool) -> Newcomer {
    let listed = voters().into_iter().take(listed).map(|it| (it.name, it.peer_urls)).collect();
    Newcomer::new(identity(name.as_bytes()[0].into(), name, name), None, listed, is_standby)
}

fn reply(name: &str, state: &str) -> Result<Reply, String> {
    let empty = |mut it: Newcomer| {
        Ok(it.reply(&Hello { is_empty: true, ..Hello::with_data(it.own.clone()) }))
    };
    let from = voters().into_iter().find(|it| it.name == name).unwrap();
    let (cluster, leader, verdict) = match state {
        "down" => return Err("no route".into()),
        "empty" => return empty(newcomer(name, 3, false)),
        "standby" => return empty(newcomer(name, 3, true)),
        "short list" => return empty(newcomer(name, 2, false)),
        "other cluster" | "successor" | "older successor" => (2, Some(from.clone()), None),
        "removed" => (1, None, Some(Verdict::Removed)),
        _ => (1, None, None),
    };
    let running = Running {
        voters: voters(),
        leader,
        verdict,
        has_started: true,
        is_established: state.ends_with("successor"),
        source_log: SourceLog {
            committed: (types::Term(2), LogIndex(if state == "successor" { 9 } else { 8 })),
            ..SourceLog::default()
        },
        removed: (state == "removed").then_some(NodeId(1)).into_iter().collect(),
        ..Running::of(
            &Membership::new(ClusterId(cluster)),
            state.ends_with("successor").then_some(ClusterId(1)),
            (types::Term(2), LogIndex(9)),
        )
    };
    Ok(Reply { from, plan: None, state: State::Running(Box::new(running)) })
}

fn round(b: &str, c: &str) -> Round {
    [("b".into(), reply("b", b)), ("c".into(), reply("c", c))].into()
}

#[test]
fn a_cluster_bootstraps_only_if_all_members_are_reachable_and_empty() {
    let states = ["empty", "standby", "down", "short list", "data", "other cluster", "removed"];
    for (b, c) in states.iter().flat_map(|b| states.map(|c| (*b, c))) {
        let count = |state| [b, c].iter().filter(|it| **it == state).count();
        let initial_members = match newcomer("a", 3, false).decide(&round(b, c)) {
            Decision::Bootstrap(members) => Some(members.len()),
            _ => None,
        };
        let expected = (count("empty") + count("standby") == 2).then(|| 1 + count("empty"));
        assert_eq!(initial_members, expected, "{b}, {c}");
    }
}

#[test]
fn a_bootstrap_plan_is_ignored_once_its_sender_reappears_without_data() {
    let mut local = newcomer("b", 3, false);
    let plan = Plan::bootstrap(vec![identity(1, "a", "a"), local.own.clone()], Source::Nothing);
    let round =
        [("a".into(), reply("a", "data").map(|it| Reply { plan: Some(plan.clone()), ..it }))]
            .into();
    assert_eq!(local.decide(&round), Decision::Follow(plan));
    local.reply(&newcomer("a", 3, false).begin_round().0);
    assert!(matches!(local.decide(&round), Decision::Wait(_)));
}

#[test]
fn an_unlisted_member_with_data_or_an_unshared_archive_prevents_a_bootstrap() {
    let (mut greeted, mut archiving) = (newcomer("a", 3, false), newcomer("a", 3, false));
    greeted.reply(&Hello::with_data(identity(9, "standby", "far")));
    archiving.has_archive = true;
    for local in [&mut greeted, &mut archiving] {
        assert!(matches!(local.decide(&round("empty", "empty")), Decision::Wait(_)));
    }
    assert!(greeted.begin_round().1.contains_key("standby"));
}

#[test]
fn a_member_abandons_its_data_only_if_peers_prove_it_obsolete() {
    for (own, b, c, expected) in [
        ("data", "down", "down", "Run"),
        ("data", "empty", "down", "Run"),
        ("data", "empty", "empty", "Offer(\"the majority"),
        ("data", "other cluster", "empty", "End(Conflict"),
        ("data", "other cluster", "other cluster", "End(Conflict"),
        ("data", "successor", "successor", "End(SetAside"),
        ("data", "successor", "down", "End(SetAside"),
        ("data", "older successor", "older successor", "End(Conflict"),
        ("data", "other cluster", "data", "Run"),
        ("data", "successor", "data", "End(Conflict"),
        ("data", "removed", "down", "End(Removed"),
        ("removed", "data", "down", "Run"),
        ("removed", "other cluster", "down", "End(Removed"),
    ] {
        let listed = voters().into_iter().map(|it| (it.name, it.peer_urls)).collect();
        let resident = Resident::new(voters().remove(0), listed, Orders::default(), None);
        let local = reply("a", own).unwrap();
        let found =
            format!("{:?}", resident.diagnose(local.running().unwrap(), &round(b, c), false));
        assert!(found.starts_with(expected), "{own}, {b}, {c}: {found}");
    }
}

#[test]
fn a_new_member_replaces_a_same_named_member_only_if_that_is_gone() {
    let mut membership = Membership::new(ClusterId(1));
    membership.members = voters().iter().map(|it| (it.id, it.to_member())).collect();
    for (name, host, present, connected, silent_for, expected) in [
        ("d", "d", [1, 9], 2, Duration::ZERO, "Ok(Add"),
        ("d", "d", [1, 8], 2, SILENCE, "Err(Unreachable"),
        ("d", "c", [1, 9], 2, SILENCE, "Err(UrlTaken"),
        ("c", "c", [1, 9], 2, Duration::ZERO, "Ok(Remove(NodeId(3"),
        ("c", "c", [1, 9], 3, SILENCE, "Err(Alive"),
        ("c", "d", [3, 9], 2, SILENCE, "Err(Alive"),
        ("c", "d", [1, 9], 2, SILENCE / 2, "Err(Silent"),
        ("c", "d", [1, 9], 2, SILENCE, "Ok(Remove(NodeId(3"),
    ] {
        let present = present.map(|id| Presence {
            id: NodeId(id),
            connected: vec![NodeId(connected)],
            ..Presence::default()
        });
        let found = format!(
            "{:?}",
            next_change(&membership, &identity(9, name, host), &present, silent_for)
        );
        assert!(found.starts_with(expected), "{found}, not {expected}");
    }
}

#[test]
fn a_cluster_restored_on_retired_hosts_does_not_stop_the_original_member() {
    let listed = voters().into_iter().map(|it| (it.name, it.peer_urls)).collect();
    let resident = Resident::new(voters().remove(0), listed, Orders::default(), None);
    let mut local = reply("a", "data").unwrap().running().unwrap().clone();
    let drill = local.voters.split_off(1);
    for (is_sender_unlisted, expected) in [(true, "Run"), (false, "End(Conflict")] {
        let mut round = round("older successor", "older successor");
        for reply in round.values_mut().flatten() {
            let state = reply.running().unwrap().clone();
            reply.state = State::Running(Box::new(Running {
                voters: drill.clone(),
                is_sender_unlisted,
                ..state
            }));
        }
        let found = format!("{:?}", resident.diagnose(&local, &round, false));
        assert!(found.starts_with(expected), "{found}");
    }
}

#[test]
fn a_reset_member_does_not_rejoin_peers_that_still_have_obsolete_data() {
    let mut local = newcomer("a", 3, false);
    local.discarded = vec![NodeId(1), NodeId(2)];
    for (b, asks_to_join) in [("data", false), ("empty", true)] {
        local.decide(&round(b, "data"));
        assert_eq!(local.begin_round().0.is_empty, asks_to_join);
    }
}
