//! The tools in the [set-ups](e2e::setup) other than the default one.

mod console;
mod every_command;
mod tutorial;

use e2e::{Operator, Program};

/// Starts three members in the current set-up, with an archive if they run etch. The shell names
/// neither endpoints nor an API, so its commands go to `127.0.0.1` on the first member's machine.
fn start(label: &str, program: Program) -> Operator {
    let mut site = Operator::archiving(label, &[program; 3], |spec| spec);
    site.ok("unset ETCDCTL_ENDPOINTS ETCDCTL_API");
    site.ok("retry v2 cluster-health");
    site
}

/// Makes a member the leader, and returns its ID.
fn make_leader(site: &mut Operator, member: usize) -> String {
    let id = id_of(site, member);
    site.ok(&format!("retry etcdctl --endpoints $M0,$M1,$M2 move-leader {id}"));
    id
}

/// Returns the ID of a running member, in hexadecimal digits.
fn id_of(site: &mut Operator, member: usize) -> String {
    let line = format!("via $M{member} endpoint status | cut -d, -f2");
    site.ok(&line).trim().to_owned()
}
