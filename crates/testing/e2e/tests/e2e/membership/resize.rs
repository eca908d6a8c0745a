//! A cluster with TLS grows, is restarted with new certificates and shrinks, while a client writes.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::wait::SetAtEnd;
use e2e::{Acknowledged, Authority, Cluster, Program, Spec, TIMEOUT, TempDir, eventually};

use super::commands::{assert_works, etcdctl, listed};
use crate::tls::peers::{issue, secure};

/// Default number of restarts; `ETCH_ROLLING_RESTARTS` overrides it.
const RESTARTS: usize = 5;

#[test]
fn a_cluster_grows_to_five_members_and_shrinks_under_load() {
    let directory = TempDir::new("resize-tls");
    let authority = Authority::new(directory.path(), "ca");
    let with_tls = |spec: Spec| secure(spec.clone(), &issue(&authority, &spec), &authority.ca);
    let mut cluster = Cluster::start_with("resize", &[Program::Ours], |_, spec| {
        // The strict reconfiguration check would delay each change by five seconds.
        with_tls(spec)
            .set("auto-promote", "true")
            .set("max-learners", "2")
            .set("strict-reconfig-check", "false")
    });
    let (server, is_over, mut acknowledged) =
        (cluster.member(0).client(), AtomicBool::new(false), Acknowledged::default());
    std::thread::scope(|scope| {
        let _end = SetAtEnd(&is_over);
        scope.spawn(|| {
            for number in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                let key = format!("{}-{number}", 2 + number % 2);
                eventually("a write", TIMEOUT, || {
                    acknowledged.write(server, &key, "v").then_some(())
                });
            }
        });
        (0..2).for_each(|_| grow_by_two(&mut cluster, &with_tls));
        let restarts = std::env::var("ETCH_ROLLING_RESTARTS")
            .map_or(RESTARTS, |it| it.parse().expect("a number"));
        for number in (0..5).cycle().take(restarts) {
            cluster.specs().iter().for_each(|spec| drop(issue(&authority, spec)));
            cluster.member_mut(number).terminate();
            cluster.member_mut(number).restart();
        }
        for number in (1..5).rev() {
            let id = &listed(cluster.member(0), &format!("m{number}"))[0];
            etcdctl(cluster.member(0), &format!("member remove {id}"));
            cluster.member_mut(number).assert_leaves(TIMEOUT);
        }
    });
    eventually("the removed members to leave the metrics", TIMEOUT, || {
        (!e2e::metrics::page(server).contains("To=\"")).then_some(())
    });
    println!("{} acknowledged writes", acknowledged.0.len());
    assert!(acknowledged.0.len() > 20);
    acknowledged.assert_all_on(server);
}

/// Adds two learners at once, and waits until the leader has promoted them.
fn grow_by_two(cluster: &mut Cluster, with_tls: &dyn Fn(Spec) -> Spec) {
    let joiners = [(); 2].map(|()| with_tls(cluster.describe_joiner(Program::Ours).1));
    let of = |spec: &Spec, name| spec.setting(name).expect(name).to_owned();
    let all = cluster
        .specs()
        .iter()
        .map(|it| format!("{}={}", of(it, "name"), of(it, "listen-peer-urls")));
    let all = all.collect::<Vec<_>>().join(",").replace("http:", "https:");
    for spec in &joiners {
        let url = of(spec, "listen-peer-urls");
        etcdctl(cluster.member(0), &format!("member add new --learner --peer-urls={url}"));
    }
    // A new member may ask any other for the list, so all must have applied the additions.
    assert_works(cluster.members());
    for spec in &joiners {
        cluster
            .join(&spec.clone().set("initial-cluster", &all))
            .wait_log("ready to serve", TIMEOUT);
    }
    eventually("the promotions", TIMEOUT, || {
        (!etcdctl(cluster.member(0), "member list").contains("true")).then_some(())
    });
}
