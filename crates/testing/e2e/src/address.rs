//! Local addresses that no other test uses. In the default set-up, these are loopback addresses.
//!
//! Owns:       one socket per address. It reserves the address until the test ends.
//! Never:      uses 127.0.0.1, or an address on which one of etcd's ports is in use.
//! Invariants: two tests never use the same address, even if they run in different processes.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::net::TcpSocket;

use crate::Setup;

/// To reserve an address, a test listens on this port of the address. No tested server uses this
/// port.
const CLAIM_PORT: u16 = 4999;
/// An address is free only if nobody listens on these ports of the address.
const ETCD_PORTS: [u16; 2] = [2379, 2380];
/// Maximum number of addresses to try before reserving an address fails.
const ATTEMPTS_MAX: u32 = 20_000;

/// Number of addresses that this process has tried so far.
static NEXT: AtomicU32 = AtomicU32::new(0);

/// The addresses of one test. They stay reserved until this value is dropped.
#[derive(Debug)]
pub struct Addresses {
    setup: Setup,
    claims: Mutex<Vec<TcpListener>>,
}

impl Default for Addresses {
    fn default() -> Self {
        Self::new()
    }
}

impl Addresses {
    /// Creates an empty set of addresses in the test's set-up.
    #[must_use]
    pub fn new() -> Self {
        Self { setup: Setup::current(), claims: Mutex::default() }
    }

    /// The set-up to which the addresses belong.
    #[must_use]
    pub fn setup(&self) -> Setup {
        self.setup
    }

    /// Reserves one more address. Nobody listens on its ports 2379 and 2380.
    ///
    /// # Panics
    /// If no address is free.
    pub fn claim(&self) -> Ipv4Addr {
        for _ in 0..ATTEMPTS_MAX {
            let host = candidate(self.setup);
            if let Some(claim) = try_claim(host) {
                self.claims.lock().expect("no holder panics").push(claim);
                return host;
            }
        }
        panic!("no free loopback address found");
    }

    /// Reserves `count` addresses. They are sorted as text, so that sorted output lists the
    /// members of a cluster in their order.
    pub fn claim_many(&self, count: usize) -> Vec<Ipv4Addr> {
        let mut hosts: Vec<Ipv4Addr> = (0..count).map(|_| self.claim()).collect();
        hosts.sort();
        hosts
    }
}

/// Returns the next address to try, from 127.100.100.100 to 127.249.249.249, or from
/// 192.168.100.100 to 192.168.249.249. Each process starts its search at a different address. All
/// addresses have the same length, so none is a prefix of another, and their order as text is that
/// of their numbers.
fn candidate(setup: Setup) -> Ipv4Addr {
    let step = NEXT.fetch_add(1, Ordering::Relaxed);
    let position = std::process::id().wrapping_mul(509).wrapping_add(step);
    let octet = |value: u32| u8::try_from(100 + value % 150).unwrap_or(100);
    let third = octet(position / 150);
    let fourth = octet(position);
    match setup {
        Setup::Default => Ipv4Addr::new(127, octet(position / (150 * 150)), third, fourth),
        Setup::Tutorial => Ipv4Addr::new(192, 168, third, fourth),
    }
}

fn try_claim(host: Ipv4Addr) -> Option<TcpListener> {
    let claim = TcpListener::bind((host, CLAIM_PORT)).ok()?;
    let is_free = ETCD_PORTS.iter().all(|port| is_port_free(host, *port));
    is_free.then_some(claim)
}

/// Binds the port, but does not listen on it. A process that another test is starting at this moment
/// inherits the socket until it has executed its program, and a listening socket would keep this
/// test's server from starting meanwhile.
fn is_port_free(host: Ipv4Addr, port: u16) -> bool {
    let bind = |socket: TcpSocket| {
        socket.set_reuseaddr(true)?;
        socket.bind((host, port).into())
    };
    TcpSocket::new_v4().and_then(bind).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claimed_addresses_have_equal_length_and_sort_as_text() {
        let hosts = Addresses::new().claim_many(300);
        let texts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        assert!(texts.is_sorted() && texts.iter().all(|text| text.len() == 15), "{texts:?}");
    }

    #[test]
    fn a_port_is_free_unless_somebody_listens_on_it() {
        let addresses = Addresses::new();
        let host = addresses.claim();
        let _listener = TcpListener::bind((host, ETCD_PORTS[0])).unwrap();
        assert_eq!(ETCD_PORTS.map(|port| is_port_free(host, port)), [false, true]);
    }

    #[test]
    fn a_loopback_address_cannot_be_claimed_twice() {
        let (one, two) = (Addresses::new(), Addresses::new());
        let mut hosts = one.claim_many(3);
        hosts.extend(two.claim_many(3));
        for host in &hosts {
            assert!(host.is_loopback() && *host != Ipv4Addr::LOCALHOST, "{host}");
            assert!(try_claim(*host).is_none(), "{host} claimed twice");
        }
        hosts.sort();
        hosts.dedup();
        assert_eq!(hosts.len(), 6);
    }
}
