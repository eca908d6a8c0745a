//! Moves a whole cluster with automatic membership to other addresses, by copying its volumes.

use e2e::tempdir::copy_tree;
use e2e::{Cluster, Etcd, Program, Spec};

use super::automatic::{assert_whole, automatic, respawn, start, wait_readyz};
use super::commands::{etcdctl, listed};
use super::volumes::{
    advice_after, assert_serves_nobody, back_up, follow_advice, put_back, restart_all_with,
};

/// Describes a cluster at other addresses, with the backups of `original` as its volumes.
fn describe_copies(original: &Cluster, adjust: impl Fn(Spec) -> Spec) -> Cluster {
    let copies = Cluster::describe("move-copy", &[Program::Ours; 3], |_, spec| {
        adjust(automatic(spec).set("initial-cluster-token", "move"))
    });
    original.specs().iter().zip(copies.specs()).for_each(|(from, to)| put_back(from, to));
    copies
}

fn start_copies(original: &Cluster) -> Cluster {
    let mut copies = describe_copies(original, |spec| spec);
    copies.spawn_all();
    copies
}

fn replace_volume(member: &mut Etcd, source: &Etcd) {
    member.kill9();
    std::fs::remove_dir_all(member.spec().data_dir()).expect("remove");
    copy_tree(&source.spec().data_dir(), &member.spec().data_dir());
    respawn(member);
}

/// Rehearses a move, lets `meanwhile` use production and the rehearsal, and then moves for good.
/// The key `kept` is `yes` when the volumes are copied.
fn move_after_rehearsal(meanwhile: impl FnOnce(&Etcd, &Etcd)) -> Cluster {
    let mut production = start("move", 3, |spec| spec);
    etcdctl(production.member(0), "put kept yes");
    production.wait_applied();
    production.members_mut().iter_mut().for_each(back_up);
    let mut moved = start_copies(&production);
    follow_advice(&mut moved, 0, "recover-from");
    assert_whole(&moved, "");

    assert_whole(&production, "");
    meanwhile(production.member(0), moved.member(0));
    production.wait_applied();
    production.members_mut().iter_mut().for_each(Etcd::kill9);

    for number in 0..2 {
        replace_volume(moved.member_mut(number), production.member(number));
        assert_serves_nobody(moved.member(number), "different histories");
    }

    // The rehearsal's `--recover-from` is still set, and names one of the final volumes too.
    replace_volume(moved.member_mut(2), production.member(2));
    assert_whole(&moved, "");
    moved
}

#[test]
fn a_rehearsal_does_not_displace_the_final_volumes() {
    let moved = move_after_rehearsal(|production, _| drop(etcdctl(production, "put later yes")));
    assert_eq!(etcdctl(moved.member(0), "get later"), "later\nyes\n");
}

#[test]
fn the_writes_of_a_rehearsal_do_not_reach_an_idle_production() {
    move_after_rehearsal(|_, rehearsal| drop(etcdctl(rehearsal, "del kept")));
}

#[test]
fn the_operator_can_choose_a_copy_that_lacks_the_latest_writes() {
    let mut original = start("move", 3, |spec| spec);
    etcdctl(original.member(0), "put kept yes");
    assert_whole(&original, "");
    back_up(original.member_mut(0));
    etcdctl(original.member(1), "put kept no");
    original.members_mut()[1..].iter_mut().for_each(back_up);

    let mut copies = start_copies(&original);
    for name in ["m1", "m2"] {
        wait_readyz(copies.member(0), &format!("{name} with --recover-from="));
    }
    let oldest = advice_after(copies.member(0), "m0 with --recover-from=");
    restart_all_with(&mut copies, "recover-from", &oldest);
    assert_whole(&copies, "");
}

#[test]
fn copies_that_differ_only_by_restarts_follow_any_of_them() {
    let mut original = start("move", 3, |spec| spec);
    etcdctl(original.member(0), "put kept yes");
    assert_whole(&original, "");
    let oldest = listed(original.member(0), "m0").remove(0);
    original.members_mut().iter_mut().for_each(back_up);

    // The flag is set from the first start on, so the operator has not seen the choices.
    let mut copies = describe_copies(&original, |spec| spec.set("recover-from", &oldest));
    copies.spawn_all();
    assert_whole(&copies, "");
}
