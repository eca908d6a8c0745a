//! A network namespace for each member. The namespace of the round routes between them, and has
//! the clients, which therefore reach both sides of a partition. A client that must be cut off
//! gets a namespace too, with a number after those of the members.

use std::net::{Ipv4Addr, SocketAddr};

use e2e::namespace::{Namespace, run};

use super::MEMBERS;

/// Returns the address of a member. It exists only inside of the namespaces of a round.
pub(super) fn host(member: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, u8::try_from(member).expect("few members"), 2)
}

/// Returns the address at which a member serves clients.
pub(super) fn server(member: usize) -> SocketAddr {
    (host(member), 2379).into()
}

/// Makes the namespace of a member, with this thread's namespace as its router.
pub(super) fn connect(member: usize) -> Namespace {
    let ip = |arguments: &str| run("ip", arguments.split(' '));
    let (namespace, router) = (Namespace::create(), format!("10.0.{member}.1"));
    std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").expect("switch routing on");
    ip(&format!("link add m{member} type veth peer name uplink netns {}", namespace.path()));
    ip(&format!("address add {router}/24 dev m{member}"));
    ip(&format!("link set m{member} up"));
    namespace.enter(|| {
        ip(&format!("address add {}/24 dev uplink", host(member)));
        ip("link set lo up");
        ip("link set uplink up");
        ip(&format!("route add default via {router}"));
    });
    namespace
}

/// Which packets a partition drops.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    Both,
    Outgoing,
    Incoming,
}

/// Rules that cut a member off from the other members, or a client from all of them.
pub(crate) struct Partition {
    table: String,
}

impl Partition {
    pub(crate) fn begin(member: usize, direction: Direction) -> Self {
        // TCP's bare acknowledgements pass, or else the other direction would stall too.
        const DATA: &str = "tcp flags & psh == psh";
        let host = host(member);
        let packets = match direction {
            Direction::Both => vec![format!("ip saddr {host}"), format!("ip daddr {host}")],
            Direction::Outgoing => vec![format!("ip saddr {host} {DATA}")],
            Direction::Incoming => vec![format!("ip daddr {host} {DATA}")],
        };
        let table = format!("ip faults{member}");
        nft(&format!("add table {table}; add counter {table} dropped"));
        nft(&format!("add chain {table} partition {{ type filter hook forward priority 0; }}"));
        if member < MEMBERS {
            let accept = |port| format!("add rule {table} partition tcp {port} 2379 accept");
            nft(&["sport", "dport"].map(accept).join("; "));
        }
        for packets in packets {
            nft(&format!("add rule {table} partition {packets} counter name dropped drop"));
        }
        Self { table }
    }

    pub(super) fn dropped_packets(&self) -> usize {
        let counter = nft(&format!("list counter {} dropped", self.table));
        let count = counter.split_whitespace().skip_while(|word| *word != "packets").nth(1);
        count.and_then(|count| count.parse().ok()).expect("a number of packets")
    }

    pub(crate) fn heal(self) {
        nft(&format!("delete table {}", self.table));
    }
}

fn nft(commands: &str) -> String {
    run("nft", [commands])
}
