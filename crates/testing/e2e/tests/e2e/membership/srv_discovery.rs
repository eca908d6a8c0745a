//! Discovery through a name server that is late, silent or wrong. The members get it as their
//! resolver in a mount namespace, which needs root.

use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;
use std::sync::Arc;

use e2e::mount::{run, with_own_mounts};
use e2e::{Cluster, Exit, Program, TIMEOUT};
use parking_lot::Mutex;

use super::commands::{assert_works, etcdctl};

const RETRY: &str = "SRV discovery; retrying";

/// The hosts in the SRV records; `None` while the name server does not answer.
type Records = Arc<Mutex<Option<Vec<Ipv4Addr>>>>;

/// Runs a test with two members that are not started yet, and a name server that is silent.
fn with_name_server(label: &str, test: impl FnOnce(Cluster, &dyn Fn(&[Ipv4Addr])) + Send) {
    let cluster = Cluster::describe(label, &[Program::Ours; 2], |_, spec| {
        spec.unset("initial-cluster").set("discovery-srv", "etch.test")
    });
    let (host, file) = (cluster.addresses().claim(), cluster.directory().join("resolv.conf"));
    let socket = UdpSocket::bind((host, 53)).expect("bind");
    std::fs::write(&file, format!("nameserver {host}\noptions timeout:1 attempts:1\n"))
        .expect("write");
    let records = Records::default();
    let served = Arc::clone(&records);
    std::thread::spawn(move || -> std::io::Result<()> {
        loop {
            socket.peek_from(&mut [0])?;
            answer(&socket, served.lock().as_deref())?;
        }
    });
    with_own_mounts(move || {
        run(Command::new("mount").arg("--bind").arg(file).arg("/etc/resolv.conf"));
        test(cluster, &|hosts| *records.lock() = Some(hosts.to_vec()));
    });
}

#[test]
fn members_wait_for_their_srv_records() {
    with_name_server("srv-late", |mut cluster, publish| {
        publish(&[]);
        cluster.spawn_all();
        cluster.member(0).wait_log(RETRY, TIMEOUT);
        publish(cluster.hosts());
        assert_works(cluster.members());
    });
}

#[test]
fn members_wait_for_a_silent_name_server() {
    with_name_server("srv-silent", |mut cluster, publish| {
        cluster.spawn_all();
        cluster.member(0).wait_log(RETRY, TIMEOUT);
        assert_eq!(cluster.member_mut(0).terminate(), Exit::Signal(15));
        *cluster.member_mut(0) = cluster.specs()[0].spawn();
        publish(cluster.hosts());
        assert_works(cluster.members());
    });
}

#[test]
fn a_member_missing_from_the_srv_records_does_not_bootstrap() {
    with_name_server("srv-wrong", |mut cluster, publish| {
        publish(&[cluster.addresses().claim()]);
        cluster.spawn_all();
        cluster.members().iter().for_each(|member| member.wait_log(RETRY, TIMEOUT));
        publish(cluster.hosts());
        assert_works(cluster.members());
        assert_eq!(etcdctl(cluster.member(0), "member list").lines().count(), 2);
    });
}

/// Answers one DNS query (RFC 1035, RFC 2782), unless `hosts` is `None`. The names
/// of the hosts are their addresses.
fn answer(socket: &UdpSocket, hosts: Option<&[Ipv4Addr]>) -> std::io::Result<()> {
    let mut query = [0; 1024];
    let (_, client) = socket.recv_from(&mut query)?;
    let Some(hosts) = hosts else { return Ok(()) };
    let name = query[12..].split(|byte| *byte == 0).next().unwrap_or_default();
    let mut reply = query[..12 + name.len() + 5].to_vec();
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
