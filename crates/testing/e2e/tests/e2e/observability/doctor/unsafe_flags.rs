//! `doctor` names the flags that put acknowledged writes at risk.

use e2e::{Operator, Program};

use super::expect;

#[test]
fn doctor_names_unsafe_flags_while_they_are_set() {
    let cluster = e2e::Cluster::with_options("unsafe-flags", &[Program::Ours], &[]);
    let endpoints = cluster.endpoints();
    let mut site = Operator::of(cluster);

    site.restart(|spec| spec.set("unsafe-no-fsync", "true").set("force-new-cluster", "true"));
    expect(&endpoints, &[], 1, &["no-fsync", "force-new-cluster"]);

    site.restart(|spec| spec.unset("unsafe-no-fsync").unset("force-new-cluster"));
    expect(&endpoints, &[], 0, &[]);
}
