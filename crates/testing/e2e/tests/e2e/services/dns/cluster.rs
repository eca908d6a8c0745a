//! What members answer as leader and follower, without quorum, and before they have caught up.

use std::time::{Duration, Instant};

use e2e::etcd::START_TIMEOUT;
use e2e::{TIMEOUT, eventually};
use nix::sys::signal::Signal;

use super::resolver::summary;
use super::{Writer, instances, metric, resolver, start};

const WITHOUT_LEADER: &str = "etcd_dns_responses_without_leader_total";

#[test]
fn a_member_answers_only_after_it_has_caught_up() {
    let mut cluster = start("dns-cluster", 3, &[]);
    let resolvers: Vec<_> = cluster.members().iter().map(resolver).collect();
    let writers: Vec<_> = cluster.members().iter().map(Writer::new).collect();
    writers[0].grant(1, 1000);
    writers[0].put_all(instances("leased", 1), 1);
    for number in 0..30 {
        writers[number % 3].put("web", &format!("{{'host':'10.0.0.{number}'}}"));
        assert_eq!(resolvers[number % 3].ask("web A"), format!("web 300 A 10.0.0.{number}"));
    }
    let last = "web 300 A 10.0.0.29";
    let leader = cluster.wait_leader(TIMEOUT);
    let (follower, survivor) = ((leader + 1) % 3, (leader + 2) % 3);
    let ttl = |number: usize| resolvers[number].udp("leased A", None).answers[0].ttl;
    assert!((500..=1010).contains(&ttl(leader)), "only the leader knows the remaining time");
    assert_eq!(ttl(follower), 30);

    eventually("the last write", TIMEOUT, || {
        (resolvers[survivor].ask("web A") == last).then_some(())
    });
    let before = metric(cluster.member(survivor), WITHOUT_LEADER);
    cluster.member_mut(leader).kill9();
    cluster.member_mut(follower).kill9();
    eventually("a response without a leader", TIMEOUT, || {
        assert_eq!(resolvers[survivor].ask("web A"), last);
        (metric(cluster.member(survivor), WITHOUT_LEADER) > before).then_some(())
    });

    cluster.member_mut(survivor).kill9();
    let mut alone = cluster.specs()[survivor].spawn();
    let response = eventually("the DNS port", TIMEOUT, || resolvers[survivor].tcp("web A"));
    assert_eq!(summary(&response), "ServFail");
    let _second = cluster.specs()[leader].spawn();
    alone.wait_ready(START_TIMEOUT);
    assert_eq!(resolvers[survivor].ask("web A"), last);
}

#[test]
fn a_member_that_is_cut_off_answers_servfail_until_it_reaches_a_quorum() {
    let mut cluster = start("dns-stale", 3, &[("dns-max-stale", "1s")]);
    Writer::new(cluster.member(0)).put("web", "{'host':'10.0.0.1'}");
    let resolver = resolver(cluster.member(0));
    for (signal, expected) in
        [(Signal::SIGSTOP, "ServFail"), (Signal::SIGCONT, "web 300 A 10.0.0.1")]
    {
        cluster.member_mut(1).signal(signal);
        cluster.member_mut(2).signal(signal);
        eventually(expected, TIMEOUT, || (resolver.ask("web A") == expected).then_some(()));
    }
}

#[test]
fn names_survive_while_the_other_members_cannot_form_a_quorum() {
    let mut cluster = start("dns-no-quorum", 3, &[("dns-max-stale", "3s")]);
    Writer::new(cluster.member(0)).put("web", "{'host':'10.0.0.1'}");
    let resolver = resolver(cluster.member(0));

    // The silent member would need the one that refuses connections.
    cluster.member_mut(1).kill9();
    cluster.member_mut(2).signal(Signal::SIGSTOP);
    let lost_at = Instant::now();
    eventually("the end of the limit", TIMEOUT, || {
        let has_passed = lost_at.elapsed() > Duration::from_millis(3500);
        assert_eq!(resolver.ask("web A"), "web 300 A 10.0.0.1");
        has_passed.then_some(())
    });
}
