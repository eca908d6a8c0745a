//! The procedures of etcd's operations guide, in a cluster with automatic membership.

use e2e::{Cluster, Program, Spec};

use super::automatic::{assert_whole, automatic, start, wait_readyz};
use super::commands::{etcdctl, listed, restart_as};
use super::volumes::assert_serves_nobody;

/// Returns the member's settings with another peer port, and a list in which all members have it.
fn with_new_port(spec: &Spec) -> Spec {
    let options = ["listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster"];
    options.into_iter().fold(spec.clone(), |spec, option| {
        let value = spec.setting(option).expect("a value").replace(":2380", ":2390");
        spec.set(option, value)
    })
}

/// Runs `member update` for member `number` through another member.
fn update_url(cluster: &Cluster, number: usize, spec: &Spec) {
    let other = cluster.member((number + 1) % 3);
    let id = &listed(other, &format!("m{number}"))[0];
    let url = spec.setting("initial-advertise-peer-urls").expect("a URL");
    etcdctl(other, &format!("member update {id} --peer-urls={url}"));
}

#[test]
fn members_get_new_peer_urls_one_at_a_time_with_the_final_list() {
    let mut cluster = start("update", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    for number in 0..3 {
        let spec = with_new_port(&cluster.specs()[number]);
        cluster.member_mut(number).terminate();
        update_url(&cluster, number, &spec);
        *cluster.member_mut(number) = spec.spawn();
        assert_whole(&cluster, "");
        assert!(!spec.data_dir().join("auto/retired-1").exists());
    }
}

#[test]
fn a_member_at_a_new_url_starts_once_its_update_has_followed() {
    let mut cluster = start("update-late", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    let spec = with_new_port(&cluster.specs()[0]);
    restart_as(&mut cluster, 0, &spec);
    assert_serves_nobody(cluster.member(0), "etcdctl member update");

    update_url(&cluster, 0, &spec);
    assert_whole(&cluster, "");
}

#[test]
fn an_added_member_gets_the_id_that_member_add_has_printed() {
    let mut cluster = start("add", 1, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");

    // After the first addition, the cluster has no quorum until the new member runs.
    for (name, flags) in [("m1", ""), ("m2", " --learner")] {
        let (url, spec) = cluster.describe_joiner(Program::Ours);
        let added =
            etcdctl(cluster.member(0), &format!("member add {name} --peer-urls={url}{flags}"));
        wait_readyz(cluster.join(&automatic(spec)), "ok");

        let id = &listed(cluster.member(0), name)[0];
        assert!(added.contains(&format!("{id} added")), "{id}: {added}");
        assert_whole(&cluster, "");
    }
}

#[test]
fn a_standby_that_was_down_while_all_peer_urls_changed_starts_at_its_new_one() {
    let mut cluster = start("update-standby", 2, |spec| {
        let is_standby = spec.setting("name") == Some("m1");
        spec.set("learner-serves-clients", is_standby.to_string())
    });
    etcdctl(cluster.member(0), "put kept yes");
    assert_whole(&cluster, "");
    cluster.member_mut(1).terminate();

    let specs: Vec<_> = cluster.specs().iter().map(with_new_port).collect();
    for (number, spec) in specs.iter().enumerate() {
        let id = &listed(cluster.member(0), &format!("m{number}"))[0];
        let url = spec.setting("initial-advertise-peer-urls").expect("a URL");
        etcdctl(cluster.member(0), &format!("member update {id} --peer-urls={url}"));
    }
    restart_as(&mut cluster, 0, &specs[0]);
    wait_readyz(cluster.member(0), "ok");
    *cluster.member_mut(1) = specs[1].spawn();
    assert_whole(&cluster, "");
}
