//! TLS between members, and the renewal of its files.

use std::path::Path;

use e2e::{Authority, Cluster, Etcd, Identity, Program, Spec, TIMEOUT, TempDir, eventually};

use crate::membership::commands::{assert_works, etcdctl, metric, restart_as};

/// Connections on the loopback interface come from this address.
const SOURCE: &str = "127.0.0.1";

/// Parts of the warnings that a busy machine causes.
const SLOWNESS: &[&str] = &["slow", "took too long", "does not respond"];

fn https(spec: Spec) -> Spec {
    ["listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster"].into_iter().fold(
        spec,
        |spec, name| {
            let value = spec.setting(name).expect(name).replace("http:", "https:");
            spec.set(name, value)
        },
    )
}

fn host(spec: &Spec) -> &str {
    spec.setting("listen-peer-urls").and_then(|url| url.split(['/', ':']).nth(3)).expect("a host")
}

/// Writes a member's certificate, overwriting any existing one.
pub(crate) fn issue(authority: &Authority, spec: &Spec) -> Identity {
    authority.issue(spec.setting("name").expect("a name"), &[host(spec), SOURCE], |_| {})
}

pub(crate) fn secure(spec: Spec, identity: &Identity, ca: &Path) -> Spec {
    https(spec)
        .set("peer-cert-file", identity.cert.to_string_lossy())
        .set("peer-key-file", identity.key.to_string_lossy())
        .set("peer-trusted-ca-file", ca.to_string_lossy())
}

fn start(label: &str, programs: &[Program]) -> (Cluster, Authority, TempDir) {
    let directory = TempDir::new(label);
    let authority = Authority::new(directory.path(), "ca");
    let cluster = Cluster::start_with(label, programs, |_, spec| {
        let spec = secure(spec.clone(), &issue(&authority, &spec), &authority.ca);
        if spec.runs(Program::Ours) { spec.set("peer-cert-allowed-cn", "m0,m1,m2") } else { spec }
    });
    (cluster, authority, directory)
}

#[cfg(feature = "real")]
#[test]
fn go_members_accept_our_certificates_and_we_theirs() {
    let programs = [Program::GoEtcd351, Program::Ours];
    assert_works(start("peer-tls-go", &programs).0.members());
    let automatic = |_, spec| https(spec).set("peer-auto-tls", "true");
    // Go generates a P-521 key, which is too slow in the build of 3.5.1 for a busy machine.
    let programs = [Program::GoEtcd34, Program::Ours];
    assert_works(Cluster::start_with("peer-auto-go", &programs, automatic).members());
}

/// Returns the warnings and errors in a log, except those about the speed of the machine.
fn warnings(log: &str) -> Vec<&str> {
    let is_loud = |line: &&str| ["\"warn\"", "\"error\""].iter().any(|level| line.contains(level));
    let is_of_speed = |line: &&str| SLOWNESS.iter().any(|text| line.contains(text));
    log.lines().filter(|line| is_loud(line) && !is_of_speed(line)).collect()
}

#[test]
fn an_orderly_stop_of_the_leader_logs_no_warning_but_a_crash_does() {
    let (mut cluster, _authority, _directory) = start("peer-tls-stop", &[Program::Ours; 3]);
    assert_works(cluster.members());
    for member in cluster.members() {
        let streams = || member.log().matches("opened stream to peer").count();
        eventually("two streams to each peer", TIMEOUT, || (streams() >= 4).then_some(()));
    }
    let leader = cluster.wait_leader(TIMEOUT);
    let before: Vec<usize> = cluster.members().iter().map(|it| it.log().len()).collect();
    cluster.member_mut(leader).terminate();
    let [first, second] = [1, 2].map(|step| (leader + step) % 3);
    for follower in [first, second] {
        let since = || cluster.member(follower).log().split_off(before[follower]);
        let has_noticed = || since().contains("peer became inactive").then_some(());
        eventually("the stop to be noticed", TIMEOUT, has_noticed);
        etcdctl(cluster.member(follower), "put after stop");
    }
    for (member, before) in cluster.members().iter().zip(before) {
        assert_eq!(warnings(&member.log()[before..]), [""; 0]);
    }
    let before = cluster.member(first).log().len();
    cluster.member_mut(second).kill9();
    let since = || cluster.member(first).log().split_off(before);
    let is_down = |line: &&str| line.contains("stream is down");
    eventually("a warning", TIMEOUT, || warnings(&since()).iter().any(is_down).then_some(()));
    assert!(!since().contains("docs.rs"), "{}", since());
}

#[test]
fn members_with_invalid_certificates_are_refused() {
    let (mut cluster, authority, directory) = start("peer-tls-bad", &[Program::Ours; 3]);
    let (spec, foreign) = (cluster.specs()[2].clone(), Authority::new(directory.path(), "foreign"));
    let hosts = [host(&spec), SOURCE];
    let past = rcgen::date_time_ymd(2001, 1, 1);
    let cases: [(&dyn Fn() -> Identity, &str); 4] = [
        (&|| issue(&foreign, &spec), "unknown authority"),
        (&|| authority.issue("m2", &hosts, |it| it.not_after = past), "has expired"),
        (&|| authority.issue("stranger", &hosts, |_| {}), "authentication failed"),
        (&|| authority.issue("m2", &hosts[..1], |_| {}), ", not 127.0.0.1; behind NAT"),
    ];
    for (identity, reason) in cases {
        cluster.member_mut(2).kill9();
        *cluster.member_mut(2) = secure(spec.clone(), &identity(), &authority.ca).spawn();
        let is_refusal = |line: &str| {
            ["rejected connection on peer endpoint", SOURCE, reason]
                .iter()
                .all(|it| line.contains(it))
        };
        eventually(reason, TIMEOUT, || {
            cluster.member(0).log().lines().any(is_refusal).then_some(())
        });
        if reason == "authentication failed" {
            cluster.member(2).wait_log("remote error: tls: bad certificate", TIMEOUT);
        }
    }
    // The last certificate is right for connections from the advertised address.
    restart_as(&mut cluster, 2, &spec.clone().set("feature-gates", "SetMemberLocalAddr=true"));
    assert_works(cluster.members());
}

#[test]
fn a_member_with_a_revoked_certificate_is_refused() {
    let (mut cluster, authority, directory) = start("peer-tls-revoked", &[Program::Ours; 2]);
    let (serial, past) = (rcgen::SerialNumber::from_slice(&[7]), rcgen::date_time_ymd(2020, 1, 1));
    let revoked = rcgen::RevokedCertParams {
        serial_number: serial.clone(),
        revocation_time: past,
        reason_code: None,
        invalidity_date: None,
    };
    let list = rcgen::CertificateRevocationListParams {
        this_update: past,
        next_update: rcgen::date_time_ymd(4000, 1, 1),
        crl_number: serial.clone(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let file = directory.join("revoked.crl");
    std::fs::write(&file, list.signed_by(authority.issuer()).expect("sign").der()).expect("write");
    let (first, second) = (cluster.specs()[0].clone(), cluster.specs()[1].clone());
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    let _ = authority.issue("m1", &[host(&second), SOURCE], |it| it.serial_number = Some(serial));
    *cluster.member_mut(0) = first.set("peer-crl-file", file.to_string_lossy()).spawn();
    *cluster.member_mut(1) = second.spawn();
    cluster.member(0).wait_log("certificate revoked", TIMEOUT);
    let _ = issue(&authority, &second);
    assert_works(cluster.members());
}

#[test]
fn the_ca_is_rotated_without_a_restart() {
    let (mut cluster, old, directory) = start("peer-tls-renewed", &[Program::Ours; 2]);
    std::fs::write(&old.ca, &old.pem[..100]).expect("write");
    let first = cluster.member(0);
    eventually("a failure", TIMEOUT, || {
        metric(first, "etcd_tls_reload_failures_total").filter(|it| *it > 0.0)
    });
    first.wait_log("the old ones stay in use", TIMEOUT);
    let new = Authority::new(directory.path(), "ca");
    let end = std::time::SystemTime::now() + std::time::Duration::from_secs(10 * 86_400);
    let soon = new.issue("m0", &[host(first.spec()), SOURCE], |it| it.not_after = end.into());
    let _ = issue(&new, &cluster.specs()[1]);
    first.wait_log("a certificate expires soon", TIMEOUT);
    let days = metric(first, &format!("etcd_tls_certificate_days_left{{file={:?}", soon.cert));
    assert_eq!(days.map(f64::round), Some(10.0));
    // The restarted member has never heard of the old authority.
    cluster.member_mut(1).terminate();
    cluster.member_mut(1).restart();
    assert_works(cluster.members());
}
