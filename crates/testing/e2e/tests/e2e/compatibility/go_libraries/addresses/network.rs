//! A network that has only loopback, with its own `/etc/hosts` and name server. It needs root.

use std::net::{IpAddr, UdpSocket};
use std::process::Command;

use e2e::TempDir;
use nix::sched::{CloneFlags, unshare};

const NAME_SERVER: &str = "127.0.0.1:53";

/// What the name server knows of a name.
pub(crate) enum Reply {
    Unknown,
    Silence,
    Addresses(Vec<IpAddr>),
    /// The targets of SRV records, all with port 2380. Each has priority over those before it.
    Services(Vec<String>),
}

impl Reply {
    pub(crate) fn at(addresses: &[&str]) -> Self {
        Self::Addresses(addresses.iter().map(|it| it.parse().expect("an address")).collect())
    }
}

pub(crate) struct Network {
    pub(crate) directory: TempDir,
}

impl Network {
    /// Sets the lines of `/etc/resolv.conf` that follow the name server.
    pub(crate) fn set_resolver(&self, settings: &str) {
        let text = format!("nameserver 127.0.0.1\n{settings}\n");
        std::fs::write(self.directory.join("resolv.conf"), text).expect("write");
    }
}

impl Drop for Network {
    /// An empty datagram ends the name server.
    fn drop(&mut self) {
        let _ = UdpSocket::bind("127.0.0.1:0").and_then(|it| it.send_to(&[], NAME_SERVER));
    }
}

/// Runs `test` on a thread in new namespaces, shared only with the thread's children. `zone`
/// receives names in lower case, without the trailing dot.
pub(crate) fn with_network(
    hosts: &str,
    resolver: &str,
    zone: fn(&str) -> Reply,
    test: impl FnOnce(&Network) + Send,
) {
    let isolated = || {
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS).expect("namespaces");
        run("mount --make-rprivate /");
        run("ip link set lo up");
        let network = Network { directory: TempDir::new("network") };
        network.set_resolver(resolver);
        std::fs::write(network.directory.join("hosts"), hosts).expect("write");
        for file in ["hosts", "resolv.conf"] {
            run(&format!("mount --bind {} /etc/{file}", network.directory.join(file).display()));
        }
        let socket = UdpSocket::bind(NAME_SERVER).expect("bind");
        std::thread::spawn(move || {
            let mut query = [0; 1024];
            while let Ok((1.., client)) = socket.recv_from(&mut query) {
                let _ = answer(&query, zone).map(|reply| socket.send_to(&reply, client));
            }
        });
        test(&network);
    };
    let outcome = std::thread::scope(|scope| scope.spawn(isolated).join());
    outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

/// Runs a command whose arguments are separated by spaces.
pub(crate) fn run(line: &str) {
    let (program, arguments) = line.split_once(' ').expect("arguments");
    let done = Command::new(program).args(arguments.split(' ')).output().expect(program);
    assert!(done.status.success(), "{line}: {done:?}");
}

/// Answers one query (RFC 1035, RFC 2782, RFC 3596).
fn answer(query: &[u8], zone: fn(&str) -> Reply) -> Option<Vec<u8>> {
    let (mut labels, mut at) = (Vec::new(), 12);
    while query[at] > 0 {
        let end = at + 1 + usize::from(query[at]);
        labels.push(String::from_utf8_lossy(&query[at + 1..end]).to_lowercase());
        at = end;
    }
    let (kind, mut reply) = (query[at + 2], query[..at + 5].to_vec());
    reply[2..12].copy_from_slice(&[0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0]);
    let counted = |bytes: &[u8]| [&bytes.len().to_le_bytes()[..1], bytes].concat();
    let service = |(priority, target): (u8, &String)| {
        let name: Vec<u8> = target.split('.').flat_map(|it| counted(it.as_bytes())).collect();
        (33, [&[0, priority, 0, 0], &2380_u16.to_be_bytes()[..], &name, &[0]].concat())
    };
    let address = |address: &IpAddr| match address {
        IpAddr::V4(address) => (1, address.octets().to_vec()),
        IpAddr::V6(address) => (28, address.octets().to_vec()),
    };
    let records: Vec<(u8, Vec<u8>)> = match zone(&labels.join(".")) {
        Reply::Silence => return None,
        Reply::Unknown => {
            reply[3] |= 3;
            Vec::new()
        }
        Reply::Addresses(addresses) => addresses.iter().map(address).collect(),
        Reply::Services(targets) => (0..100).rev().zip(&targets).map(service).collect(),
    };
    for (_, data) in records.iter().filter(|record| record.0 == kind) {
        reply[7] += 1;
        reply.extend([0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 0, 0]);
        reply.extend(counted(data));
    }
    Some(reply)
}
