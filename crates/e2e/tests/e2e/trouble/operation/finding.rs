//! Members that find each other, move, or are replaced.

use super::*;

#[test]
fn members_meet_in_a_v3_cluster() {
    let place = Place::new("discovery-v3");
    let service = place.single("service").start();
    let member = |name| {
        let spec = place.single(name).unset("initial-cluster");
        spec.set("discovery-endpoints", service.client_url()).set("discovery-token", "t")
    };
    let (exit, log) = member("early").run_to_end(PATIENCE);
    assert_refused(exit, &log, "put the number of members into /_etcd/registry/t/_config/size");
    etcdctl(&service, "put /_etcd/registry/t/_config/size 2");
    let first = member("a");
    // A member that is killed while it waits keeps its place.
    first.spawn().wait_log("\"found\":1", PATIENCE);
    assert_works(&[first.spawn(), member("b").spawn()]);
    let (exit, log) = member("late").run_to_end(PATIENCE);
    assert_refused(exit, &log, "cluster is full");
}

#[test]
fn a_member_announces_its_new_address() {
    let mut cluster = Cluster::start("moved", Program::Ours, 3);
    let record = cluster.specs()[2].data_dir().join("member/peer-urls");
    eventually("the record", PATIENCE, || std::fs::read(&record).ok().filter(|it| !it.is_empty()));
    let (before, host) = (listed(cluster.member(0), "m2"), cluster.addresses().claim());
    let moved = cluster.specs()[2].clone().member("m2", host, cluster.directory().path());
    restart_as(&mut cluster, 2, &moved);
    cluster.member(2).wait_log("announced new peer URLs", PATIENCE);
    let after = listed(cluster.member(0), "m2");
    assert_eq!((&after[0], &after[3]), (&before[0], &e2e::etcd::peer_url(host)));
    cluster.member_mut(0).terminate();
    assert_works(&cluster.members()[1..]);
}

#[test]
fn one_command_replaces_a_member_with_an_empty_disk() {
    let mut cluster = Cluster::start("replaced", Program::Ours, 3);
    let before = listed(cluster.member(0), "m2");
    cluster.member_mut(2).terminate();
    std::fs::remove_dir_all(cluster.specs()[2].data_dir()).expect("remove the data");
    let (exit, log) = cluster.specs()[2].run_to_end(PATIENCE);
    assert_refused(exit, &log, &format!("`etcdctl member replace {}`", before[0]));
    etcdctl(cluster.member(0), "member replace m2");
    assert_works(&cluster.members()[..2]);
    cluster.member_mut(2).restart();
    assert_works(cluster.members());
    assert_ne!(listed(cluster.member(0), "m2")[0], before[0]);
}

/// The members get a resolver of the test in a mount namespace, which needs root.
#[cfg(feature = "real")]
#[test]
fn members_wait_for_their_srv_records() {
    use nix::sched::{CloneFlags, unshare};
    let mut cluster = Cluster::describe("srv", &[Program::Ours; 2], |_, spec| {
        spec.unset("initial-cluster").set("discovery-srv", "etch.test")
    });
    let (host, file) = (cluster.addresses().claim(), cluster.directory().join("resolv.conf"));
    let socket = std::net::UdpSocket::bind((host, 53)).expect("bind");
    std::fs::write(&file, format!("nameserver {host}\n")).expect("write");
    let hosts = cluster.hosts().to_vec();
    // The first questions get no records, as if those were not published yet.
    std::thread::spawn(move || {
        (0..).try_for_each(|count| answer(&socket, if count < 4 { &[] } else { &hosts }))
    });
    let in_namespace = move || {
        unshare(CloneFlags::CLONE_NEWNS).expect("a mount namespace");
        for words in [
            &["--make-rprivate", "/"][..],
            &["--bind", &file.to_string_lossy(), "/etc/resolv.conf"],
        ] {
            assert!(
                std::process::Command::new("mount").args(words).status().expect("mount").success()
            );
        }
        cluster.spawn_all();
        assert_works(cluster.members());
        assert!(cluster.members().iter().any(|it| it.log().contains("SRV discovery; retrying")));
    };
    std::thread::spawn(in_namespace).join().expect("the members meet");
}

/// Answers one DNS question (RFC 1035, RFC 2782). The names of the hosts are their addresses.
#[cfg(feature = "real")]
fn answer(socket: &std::net::UdpSocket, hosts: &[std::net::Ipv4Addr]) -> std::io::Result<()> {
    let mut question = [0; 1024];
    let (_, client) = socket.recv_from(&mut question)?;
    let name = question[12..].split(|byte| *byte == 0).next().unwrap_or_default();
    let mut reply = question[..12 + name.len() + 5].to_vec();
    reply[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0]);
    let counted = |bytes: &[u8]| [&bytes.len().to_le_bytes()[..1], bytes].concat();
    for host in hosts.iter().filter(|_| name.starts_with(&counted(b"_etcd-server"))) {
        let target = host.octets().map(|it| counted(it.to_string().as_bytes())).concat();
        reply[7] += 1;
        reply.extend([0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 1, 0]);
        reply.extend(counted(&[&[0; 4], &2380_u16.to_be_bytes()[..], &target, &[0]].concat()));
    }
    socket.send_to(&reply, client).map(drop)
}
