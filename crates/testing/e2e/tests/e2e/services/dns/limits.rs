//! Large services, floods, and addresses that cannot be bound.

use std::collections::BTreeSet;
use std::net::{TcpListener, UdpSocket};
use std::process::Command;
use std::time::{Duration, Instant};

use e2e::{Cluster, Exit, Program, TIMEOUT, etcdctl, eventually};

use super::resolver::packet;
use super::{PORT, Writer, instances, metric, resolver, start, with_dns};

#[test]
fn large_and_flapping_services_resolve() {
    let cluster = start("dns-large", 1, &[]);
    let member = cluster.member(0);
    let (writer, resolver) = (Writer::new(member), resolver(member));
    writer.put_all(instances("web", 5000), 0);
    let small = resolver.udp("web A", None);
    assert_eq!((small.metadata.truncation, small.answers.len()), (true, 30));
    let mut seen = BTreeSet::new();
    for _ in 0..100 {
        let large = resolver.tcp("web A").expect("a listener");
        assert_eq!((large.metadata.truncation, large.answers.len()), (false, 100));
        seen.extend(large.answers.iter().map(|record| record.data.ip_addr()));
    }
    assert_eq!(seen.len(), 5000);
    assert_eq!(resolver.tcp("web SRV").expect("a listener").answers.len(), 100);
    assert_eq!(metric(member, "etcd_dns_truncated_responses_total"), 102);

    for _ in 0..2 {
        writer.put_all(instances("flap", 10_000), 0);
        assert_eq!(resolver.ask("9999.flap A"), "9999.flap 300 A 10.0.39.15");
        writer.delete_below("flap");
        assert!(resolver.ask("flap A").starts_with("NXDomain"));
        assert_eq!(resolver.ask("4999.web A"), "4999.web 300 A 10.0.19.135");
    }

    writer.put_all(instances("broken", 100).map(|(key, _)| (key + "\n", "oops".to_owned())), 0);
    let counts = || ["etcd_dns_records", "etcd_dns_broken_records"].map(|it| metric(member, it));
    eventually("the counts", TIMEOUT, || (counts() == [5100, 100]).then_some(()));
    member.wait_log(r"/broken/19\\n", TIMEOUT);
    assert_eq!(member.log().matches("skipping a DNS record").count(), 20);
}

#[test]
fn each_query_of_a_burst_sees_the_preceding_write() {
    // More than the member takes from its socket at once.
    const BURST: usize = 140;
    let cluster = start("dns-burst", 1, &[]);
    let (writer, resolver) = (Writer::new(cluster.member(0)), resolver(cluster.member(0)));
    for count in 1..=3 {
        writer.put_all(instances("web", count), 0);
        for _ in 0..BURST {
            resolver.socket.send(&packet("web A", None)).expect("send");
        }
        for _ in 0..BURST {
            let response = resolver.receive(TIMEOUT).expect("a response");
            assert_eq!(response.answers.len(), usize::from(count));
        }
    }
}

#[test]
fn a_dns_query_flood_causes_no_leader_change() {
    // Followers wait for up to two election timeouts.
    const FLOOD: Duration = Duration::from_millis(2100);
    let cluster = start("dns-flood", 3, &[]);
    let leader = cluster.member(cluster.wait_leader(TIMEOUT));
    let (writer, flooder) = (Writer::new(leader), resolver(leader));
    writer.put_all(instances("web", 2000), 0);
    let changes = || metric(leader, "etcd_server_leader_changes_seen_total");
    let (before, began, mut sent, mut responded) = (changes(), Instant::now(), 0, 0);
    while began.elapsed() < FLOOD {
        // Each query is new, and makes the member look at all records. Half are malformed.
        for _ in 0..100 {
            sent += 1;
            let packet = packet(&format!("{sent}.* SRV"), None);
            flooder.socket.send(&packet).expect("send");
            flooder.socket.send(&packet[..sent % packet.len()]).expect("send");
        }
        writer.put("beside", "{'host':'10.0.0.1'}");
        responded += usize::from(flooder.receive(TIMEOUT).is_some());
    }
    assert!(responded > 0 && changes() == before, "{}", leader.log());
    let response = resolver(leader).tcp("beside A").expect("a listener");
    assert_eq!(response.answers.len(), 1);
}

#[test]
fn a_port_in_use_is_reported_with_its_process() {
    let cluster = Cluster::describe("dns-in-use", &[Program::Ours], |_, spec| with_dns(spec, &[]));
    let host = cluster.hosts()[0];
    let fails = |network: &str| {
        let (exit, log) = cluster.specs()[0].run_to_end(TIMEOUT);
        let user = crate::configuration::first_start::port_user();
        let text = format!("listen {network} {host}:{PORT}: bind: address already in use; {user}");
        assert!(exit == Exit::Code(1) && log.contains(&text), "{exit:?}: {log}");
    };
    let _udp = UdpSocket::bind((host, PORT)).expect("bind");
    fails("udp");
    let _tcp = TcpListener::bind((host, PORT)).expect("bind");
    fails("tcp");
}

#[test]
fn check_config_validates_the_dns_settings() {
    let cluster = Cluster::describe("dns-check", &[Program::Ours], |_, spec| spec);
    let (host, file) = (cluster.hosts()[0], cluster.directory().path().join("etcd.yaml"));
    for (lines, is_good, expected) in [
        ("listen-dns: [HOST:53, HOST:54]\ndns-zones: [a.lan, b.lan]", true, r#"="a.lan,b.lan""#),
        ("listen-dns: HOST:2380", false, "HOST:2380 in listen-dns need the same address"),
        ("listen-dns: HOST:53\ndns-zones: my_zone!", false, "it contains '!'"),
        ("dns-prefix: /dns", false, "no effect without --listen-dns"),
    ] {
        let [lines, expected] =
            [&format!("listen-peer-urls: http://HOST:2380\n{lines}\n"), expected]
                .map(|text| text.replace("HOST", &host.to_string()));
        std::fs::write(&file, &lines).expect("write");
        let mut command = Command::new(Program::Ours.path());
        command.arg("check-config").arg(&file).current_dir(cluster.directory().path());
        let finished = etcdctl::run(command, "", TIMEOUT);
        let output = finished.stdout + &finished.stderr;
        assert!(
            (finished.exit == Exit::Code(0)) == is_good && output.contains(&expected),
            "{lines}{output}"
        );
    }
}
