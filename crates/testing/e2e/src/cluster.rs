//! Runs a cluster of server processes, which get their settings as environment variables.
//!
//! Owns:       the members' processes, their directory and addresses.
//! Invariants: members are named m0, m1, ... and each cluster has its own token.

use std::net::Ipv4Addr;
use std::time::Duration;

use crate::address::Addresses;
use crate::etcd::{Etcd, START_TIMEOUT, Spec, StartStyle, client_url, peer_url};
use crate::etcdctl::Etcdctl;
use crate::machine::Machine;
use crate::program::Program;
use crate::tempdir::TempDir;
use crate::v3::Client;
use crate::{Setup, http, wait};

/// Maximum time for a member to respond to a request for its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// A cluster and its member processes.
#[derive(Debug)]
pub struct Cluster {
    // Fields are dropped in order. `members` is the first one, so that the processes end before
    // their directory and addresses are released.
    members: Vec<Etcd>,
    specs: Vec<Spec>,
    hosts: Vec<Ipv4Addr>,
    /// Empty in the default set-up.
    machines: Vec<Machine>,
    addresses: Addresses,
    directory: TempDir,
}

impl Cluster {
    /// Starts `count` members of `program` and waits until all are healthy.
    #[must_use]
    #[track_caller]
    pub fn start(label: &str, program: Program, count: usize) -> Self {
        Self::start_with(label, &vec![program; count], |_, spec| spec)
    }

    /// Starts members with cheap password hashes and these further options.
    #[must_use]
    #[track_caller]
    pub fn with_options(label: &str, programs: &[Program], options: &[(&str, &str)]) -> Self {
        Self::start_with(label, programs, |_, spec| spec.set("bcrypt-cost", "4").set_all(options))
    }

    /// Starts one member for each program in `programs`. Before that, `adjust` can change the
    /// settings of each member.
    #[must_use]
    #[track_caller]
    pub fn start_with(
        label: &str,
        programs: &[Program],
        adjust: impl Fn(usize, Spec) -> Spec,
    ) -> Self {
        let mut cluster = Self::describe(label, programs, adjust);
        cluster.spawn_all();
        for member in &mut cluster.members {
            member.wait_ready(START_TIMEOUT);
        }
        cluster
    }

    /// Reserves addresses and a directory for a new cluster, and describes its members without
    /// starting them.
    #[must_use]
    pub fn describe(
        label: &str,
        programs: &[Program],
        adjust: impl Fn(usize, Spec) -> Spec,
    ) -> Self {
        let addresses = Addresses::new();
        let directory = TempDir::new(label);
        let hosts = addresses.claim_many(programs.len());
        let peers: Vec<String> = hosts
            .iter()
            .enumerate()
            .map(|(number, host)| format!("m{number}={}", peer_url(*host)))
            .collect();
        let describe = |(number, program): (usize, &Program)| {
            let spec = Etcd::builder(*program)
                .style(StartStyle::Environment)
                .member(&format!("m{number}"), hosts[number], directory.path())
                .set("initial-cluster", peers.join(","))
                .set("initial-cluster-token", label)
                .set("initial-cluster-state", "new");
            let mut spec = if program.is_go_34() { spec.set("enable-v2", "true") } else { spec };
            spec.has_other_peers = programs.iter().any(|it| *it != Program::Ours);
            addresses.setup().adjust(adjust(number, spec), hosts[number])
        };
        let specs = programs.iter().enumerate().map(describe).collect();
        let machines = hosts.iter().filter_map(|host| machine(&addresses, *host)).collect();
        Self { members: Vec::new(), specs, hosts, machines, addresses, directory }
    }

    /// Starts all described members without waiting until they are healthy.
    pub fn spawn_all(&mut self) {
        self.members = self.specs.iter().map(Spec::spawn).collect();
    }

    /// The descriptions of the members, in the order of the members' numbers.
    #[must_use]
    pub fn specs(&self) -> &[Spec] {
        &self.specs
    }

    /// Stops all members, deletes their data and starts them again as `program`. The new cluster
    /// has the same addresses as the old one, and therefore the same IDs. Waits until all members
    /// are healthy.
    #[track_caller]
    pub fn start_over(&mut self, program: Program) {
        self.members.clear();
        for spec in &mut self.specs {
            *spec = spec.clone().program(program);
            let data_dir = spec.data_dir();
            if data_dir.exists() {
                std::fs::remove_dir_all(data_dir).expect("remove data directory");
            }
        }
        self.spawn_all();
        for member in &mut self.members {
            member.wait_ready(START_TIMEOUT);
        }
    }

    /// The directory that contains the data directories and the logs of all members.
    #[must_use]
    pub fn directory(&self) -> &TempDir {
        &self.directory
    }

    /// The addresses that this cluster has reserved. A test can reserve more addresses with this
    /// value.
    #[must_use]
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// The addresses of the members, in the order of the members' numbers.
    #[must_use]
    pub fn hosts(&self) -> &[Ipv4Addr] {
        &self.hosts
    }

    /// Client URLs of all members.
    #[must_use]
    pub fn endpoints(&self) -> Vec<String> {
        self.hosts.iter().map(|host| client_url(*host)).collect()
    }

    /// The member with this number. The first member has number 0.
    #[must_use]
    pub fn member(&self, number: usize) -> &Etcd {
        &self.members[number]
    }

    /// The member with this number, for callers that stop or restart the member.
    pub fn member_mut(&mut self, number: usize) -> &mut Etcd {
        &mut self.members[number]
    }

    /// Returns an anonymous client with a new connection to this member.
    #[must_use]
    pub fn connect(&self, number: usize) -> Client {
        self.members[number].connect()
    }

    /// Returns a client for each member.
    #[must_use]
    pub fn connect_all(&self) -> Vec<Client> {
        self.members.iter().map(Etcd::connect).collect()
    }

    /// Returns our `etcdctl` for the v3 API of all members.
    #[must_use]
    pub fn etcdctl(&self) -> Etcdctl {
        Etcdctl::ours(self.endpoints())
    }

    /// Describes a server that is not a member, with its files in the cluster's directory.
    #[must_use]
    pub fn describe_outsider(&self, name: &str) -> Spec {
        Spec::new(Program::Ours).member(name, self.addresses.claim(), self.directory.path())
    }

    /// Describes a v2 proxy in front of the members.
    #[must_use]
    pub fn describe_v2_proxy(&self) -> Spec {
        let members = self.specs[0].setting("initial-cluster").unwrap_or_default();
        self.describe_outsider("proxy").set("initial-cluster", members).set("proxy", "on")
    }

    /// All members of the cluster.
    #[must_use]
    pub fn members(&self) -> &[Etcd] {
        &self.members
    }

    /// All members, for callers that stop or restart them.
    pub fn members_mut(&mut self) -> &mut [Etcd] {
        &mut self.members
    }

    /// Describes a member with the next free name (`m3` in a cluster of three) that joins the
    /// existing cluster. Returns its peer URL and its description. First add the member to the
    /// cluster with a client request, then call [`Cluster::join`].
    #[must_use]
    pub fn describe_joiner(&mut self, program: Program) -> (String, Spec) {
        let number = self.specs.len();
        let name = format!("m{number}");
        let host = self.addresses.claim();
        let peer = peer_url(host);
        let known = self.specs[0].setting("initial-cluster").unwrap_or_default();
        let spec = self.specs[0]
            .clone()
            .program(program)
            .member(&name, host, self.directory.path())
            .set("initial-cluster", format!("{known},{name}={peer}"))
            .set("initial-cluster-state", "existing");
        let spec = self.addresses.setup().adjust(spec, host);
        self.machines.extend(machine(&self.addresses, host));
        self.hosts.push(host);
        self.specs.push(spec.clone());
        (peer, spec)
    }

    /// Starts the member that [`Cluster::describe_joiner`] has described, and adds it to the list
    /// of members. Does not wait until the member is healthy.
    pub fn join(&mut self, spec: &Spec) -> &mut Etcd {
        self.members.push(spec.spawn());
        self.members.last_mut().expect("just pushed")
    }

    /// Waits until the cluster has a leader, and returns the leader's number.
    ///
    /// # Panics
    /// If there is no leader within `timeout`.
    #[track_caller]
    pub fn wait_leader(&self, timeout: Duration) -> usize {
        wait::eventually("a leader", timeout, || self.leader())
    }

    /// Waits until each member has applied all acknowledged requests. Until then, a member with a
    /// slow disk may return older results for what it reads locally, such as hashes and members.
    ///
    /// # Panics
    /// If a member does not serve a linearizable read without TLS and authentication.
    #[track_caller]
    pub fn wait_applied(&self) {
        for member in &self.members {
            wait::eventually("a linearizable read", START_TIMEOUT, || {
                http::request(member.client(), "POST", "/v3/kv/range", &[], r#"{"key":"AA=="}"#)
                    .ok()
                    .filter(|response| response.status == 200)
            });
        }
    }

    /// The number of the member whose metrics say that it is the leader. `None` if there is no such
    /// member.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        self.members.iter().position(|member| {
            let metrics = http::get_within(member.client(), "/metrics", METRICS_TIMEOUT);
            metrics
                .is_ok_and(|reply| reply.body.lines().any(|line| line == "etcd_server_is_leader 1"))
        })
    }
}

/// Creates a machine for the member on `host`, if the set-up gives each member one.
fn machine(addresses: &Addresses, host: Ipv4Addr) -> Option<Machine> {
    match addresses.setup() {
        Setup::Default => None,
        Setup::Tutorial => Some(Machine::create(host)),
    }
}
