//! `etcdctl doctor` with logins and wrong endpoints. The console's tests break clusters in more ways.

mod causes;
mod open_v2;
mod quota;
#[cfg(feature = "real")]
mod shared_urls;
#[cfg(feature = "real")]
mod snapshots;
mod troubleshooting;
mod unsafe_flags;
mod waiting;

use e2e::v3::json::credentials;
use e2e::{Cluster, Etcdctl, Program, TIMEOUT, eventually};
use serde_json::Value;

/// Waits until `doctor` exits with this code and reports these kinds, and returns its JSON.
#[track_caller]
pub(crate) fn expect(endpoints: &[String], flags: &[&str], code: i32, kinds: &[&str]) -> Value {
    eventually(&format!("the findings {kinds:?}"), TIMEOUT, || {
        let done =
            Etcdctl::ours(endpoints.to_vec()).run(&[&["doctor", "-w", "json"], flags].concat());
        println!("{done:?}");
        let verdict: Value = serde_json::from_str(&done.stdout).ok()?;
        let found = verdict["findings"].as_array()?;
        let has_all = kinds.iter().all(|kind| found.iter().any(|it| it["kind"] == *kind));
        (done.exit == e2e::Exit::Code(code) && has_all).then_some(verdict)
    })
}

#[test]
fn doctor_reports_a_lost_quorum_even_when_login_is_impossible() {
    let mut cluster = Cluster::with_options("doctor-auth", &[Program::Ours; 3], &[]);
    let endpoints = cluster.endpoints();
    cluster.connect(0).enable_auth();
    let password = credentials("root")["password"].take();
    let login = [
        "--user=root",
        "--password",
        password.as_str().expect("a password"),
        "--command-timeout=2s",
    ];
    expect(&endpoints, &login, 0, &[]);
    let guest = Etcdctl::ours(endpoints.to_vec()).run(&["doctor"]);
    assert!(guest.exit == e2e::Exit::Code(3) && guest.stderr.contains("--user"), "{guest:?}");

    cluster.member_mut(0).kill9();
    cluster.member_mut(1).kill9();
    expect(&endpoints, &login, 2, &["no-leader", "endpoint-down"]);
    cluster.member_mut(2).kill9();
    let gone = Etcdctl::ours(endpoints.to_vec()).run(&["doctor"]);
    assert!(gone.exit == e2e::Exit::Code(3) && gone.stderr.contains("refused"), "{gone:?}");
}

#[test]
fn doctor_reports_endpoints_that_are_down_or_in_another_cluster() {
    let [one, mut other] =
        ["doctor-a", "doctor-b"].map(|it| Cluster::with_options(it, &[Program::Ours], &[]));
    let endpoints = [one.endpoints(), other.endpoints()].concat();
    let text = Etcdctl::ours(endpoints.to_vec()).run(&["doctor"]).stdout;
    let line = format!("critical [foreign-endpoint]: the endpoint {} belongs", endpoints[1]);
    assert!(text.starts_with("critical: 1 of 1 voters") && text.contains(&line), "{text}");
    other.member_mut(0).kill9();
    expect(&endpoints, &[], 1, &["endpoint-down"]);
}
