//! Machines with a loopback interface of their own, as network namespaces. Needs root.
//!
//! The test itself runs in one more namespace, the *network*, which routes between the machines.
//! Every address of `SUBNET` that is not a machine's belongs to that namespace, so the machines
//! reach the test's mocks and proxies.
//!
//! Owns:       the network, which all tests of the process share, and the list of machines.
//! Never:      changes the network of the host.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;
use std::sync::{Mutex, OnceLock};

use crate::namespace::{self, Namespace};
use crate::wait::{TIMEOUT, eventually};

/// The addresses in the network.
const SUBNET: &str = "192.168.0.0/16";
/// The address at which the machines reach the network's namespace.
const ROUTER: &str = "192.168.0.1";

static NETWORK: OnceLock<Namespace> = OnceLock::new();
/// The namespace of each machine, by the machine's address.
static MACHINES: Mutex<BTreeMap<Ipv4Addr, Namespace>> = Mutex::new(BTreeMap::new());

/// A machine in the network. It is removed when this value is dropped.
#[derive(Debug)]
pub struct Machine {
    address: Ipv4Addr,
}

impl Machine {
    /// Creates a machine with this address. Its network configuration does not change afterwards.
    ///
    /// # Panics
    /// If the calling thread is not in the network.
    #[must_use]
    pub fn create(address: Ipv4Addr) -> Self {
        assert!(is_in_network(), "a machine needs the network");
        let namespace = Namespace::create();
        let link = format!("m{:x}", address.to_bits());

        ip(&format!("link add {link} type veth peer name uplink netns {}", namespace.path()));
        ip(&format!("address add {ROUTER}/32 dev {link}"));
        ip(&format!("link set {link} up"));
        // Only a route in the same table takes precedence over the local route of the whole subnet.
        ip(&format!("route add {address}/32 dev {link} table local"));

        namespace.enter(|| {
            ip("link set lo up");
            ip(&format!("address add {address}/32 dev uplink"));
            // An IPv6 link-local address would appear a second or two later.
            ip("link set uplink addrgenmode none");
            ip("link set uplink up");
            ip(&format!("route add default via {ROUTER} dev uplink onlink"));
            eventually("the link to come up", TIMEOUT, || {
                namespace::run("ip", ["link", "show", "uplink"]).contains("state UP").then_some(())
            });
        });
        MACHINES.lock().expect("no holder panics").insert(address, namespace);
        Self { address }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // The kernel removes the link and its route together with the namespace.
        MACHINES.lock().expect("no holder panics").remove(&self.address);
    }
}

/// Returns a command that runs `program` on the machine with this address, or in the test's own
/// namespace if there is no such machine. The process ID is that of `program` in both cases.
pub fn command_on(address: Option<Ipv4Addr>, program: impl AsRef<OsStr>) -> Command {
    let machines = MACHINES.lock().expect("no holder panics");
    let Some(namespace) = address.and_then(|address| machines.get(&address)) else {
        return Command::new(program);
    };

    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", namespace.path())).arg(program);
    command
}

/// Returns the address of the first of these endpoints, which are separated by commas.
pub(crate) fn first_address(endpoints: &str) -> Option<Ipv4Addr> {
    let first = endpoints.split(',').next()?;
    let authority = first.split_once("://").map_or(first, |(_, rest)| rest);
    authority.split(':').next()?.parse().ok()
}

/// Runs `work` in the network.
pub(crate) fn in_network<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    network().enter(work)
}

/// Moves the calling thread into the network, for the rest of its life.
pub(crate) fn join_network() {
    network().join();
}

/// Whether the calling thread is in the network.
pub(crate) fn is_in_network() -> bool {
    NETWORK.get().is_some_and(|network| is_in_namespace(&network.path()))
}

/// Whether the calling thread is in the same network namespace as the main thread.
pub(crate) fn is_in_main_namespace() -> bool {
    is_in_namespace("/proc/self/ns/net")
}

fn is_in_namespace(path: &str) -> bool {
    let inode = |path| std::fs::metadata(path).expect("inspect a network namespace").ino();
    inode(path) == inode("/proc/thread-self/ns/net")
}

fn network() -> &'static Namespace {
    NETWORK.get_or_init(|| {
        let network = Namespace::create();
        network.enter(|| {
            std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").expect("enable routing");
            ip("link set lo up");
            ip(&format!("route add local {SUBNET} dev lo"));
        });
        network
    })
}

fn ip(arguments: &str) {
    namespace::run("ip", arguments.split(' '));
}
