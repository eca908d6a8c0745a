//! A member whose address differs from the one in its data, or whose ID was reserved for it.

use std::time::Duration;

use types::NodeId;

use super::world::{Data, listed};
use super::{identity, newcomer, reply, voters};
use crate::*;

/// Starts member `a` at `host`, with a list that has only addresses unknown to its data.
fn at_new_address(host: &str) -> StartCheck {
    let stored = Data::new(1, &voters(), 0).written().stored();
    let unknown = listed().into_keys().map(|name| (name.clone(), vec![format!("https://{name}")]));
    let resident =
        Resident::new(identity(1, "a", host), unknown.collect(), Orders::default(), None);
    StartCheck::new(resident, stored, &[], None, Conflict::default())
}

#[test]
fn a_member_at_a_new_address_starts_only_if_its_cluster_expects_it_there() {
    let original = || Occupant::Original("http://a:1".into());
    for (registered, occupant, expected) in [
        ("", Occupant::Nobody, "Offer"),
        ("http://a:1", Occupant::Nobody, "Offer"),
        ("http://a:1", original(), "Offer"),
        ("http://a:1", Occupant::Own, "Run"),
        ("http://new:1", Occupant::Own, "Run"),
        // Behind NAT, a member may be unable to reach its own URL.
        ("http://new:1", Occupant::Nobody, "Run"),
        ("http://new:1", original(), "End(Copy"),
    ] {
        let lookup = Lookup { registered: vec![registered.to_owned()], occupant };
        let action = at_new_address("new").decide(&Round::new(), &lookup, Duration::MAX);
        assert!(format!("{action:?}").starts_with(expected), "{lookup:?}: {action:?}");
    }
}

#[test]
fn a_member_at_a_new_address_asks_the_stored_ones_again_but_rarely() {
    let (mut check, round) = (at_new_address("new"), Round::new());
    let lookup = Lookup { registered: Vec::new(), occupant: Occupant::Nobody };
    let mut lookups = 0;
    for _ in 0..48 {
        let asks = !check.peer_urls(&round).is_empty();
        assert_eq!(asks, !check.own_urls(&round).is_empty());
        lookups += usize::from(asks);
        check.decide(&round, &lookup, Duration::MAX);
    }
    assert_eq!(lookups, 3);
}

#[test]
fn a_reserved_id_is_taken_only_if_the_leader_or_all_other_voters_confirm_it() {
    let reserving = |name: &str, leader: Option<usize>| {
        let mut reply = reply(name, "data").unwrap();
        let State::Running(state) = &mut reply.state else { unreachable!() };
        state.reservation = Some(Reservation { id: NodeId(1), members: voters() });
        state.leader = leader.map(|number| voters()[number].clone());
        Ok(reply)
    };
    for (b, c, is_taken) in [
        (reserving("b", Some(1)), reply("c", "down"), true),
        (reserving("b", None), reserving("c", None), true),
        (reserving("b", None), reply("c", "down"), false),
        (reserving("b", Some(2)), reply("c", "data"), false),
    ] {
        let mut local = newcomer("a", 3, false);
        let decision = local.decide(&[("b".into(), b), ("c".into(), c)].into());
        assert_eq!(matches!(decision, Decision::Follow(_)), is_taken, "{decision:?}");
        assert_eq!(local.own.id == NodeId(1), is_taken);
    }
}
