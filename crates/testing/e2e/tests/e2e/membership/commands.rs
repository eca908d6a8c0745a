//! Commands and checks that the tests of cluster operation share.

use e2e::{Cluster, Etcd, Exit, Spec, TIMEOUT, eventually, http};

/// Repeats a command until it succeeds: a cluster refuses changes while a member is new.
#[track_caller]
pub(crate) fn etcdctl(member: &Etcd, line: &str) -> String {
    let tool = member.etcdctl();
    let arguments: Vec<&str> = line.split(' ').collect();
    eventually(line, TIMEOUT, || Some(tool.run(&arguments)).filter(|it| it.exit == Exit::Code(0)))
        .stdout
}

/// Returns the columns of `member list` for a name.
pub(crate) fn listed(at: &Etcd, name: &str) -> Vec<String> {
    let list = etcdctl(at, "member list");
    let row = list.lines().find(|row| row.split(", ").nth(2) == Some(name));
    row.unwrap_or_default().split(", ").map(str::to_owned).collect()
}

pub(crate) fn metric(member: &Etcd, name: &str) -> Option<f64> {
    let text = http::get(member.client(), "/metrics").ok()?.body;
    text.lines().find(|line| line.starts_with(name))?.rsplit(' ').next()?.parse().ok()
}

/// Writes through the last member, and reads through all.
#[track_caller]
pub(crate) fn assert_works(members: &[Etcd]) {
    etcdctl(members.last().expect("a member"), "put works yes");
    members.iter().for_each(|member| assert_eq!(etcdctl(member, "get works"), "works\nyes\n"));
}

pub(crate) fn restart_as(cluster: &mut Cluster, number: usize, spec: &Spec) {
    cluster.member_mut(number).terminate();
    *cluster.member_mut(number) = spec.spawn();
}
