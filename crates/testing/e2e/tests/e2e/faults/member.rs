//! A real member in its own network namespace.

use std::time::Duration;

use e2e::etcd::peer_url;
use e2e::mount::Mount;
use e2e::namespace::Namespace;
use e2e::{Etcd, Exit, Program, Spec, TempDir};
use proto::etcdserverpb::{StatusRequest, StatusResponse};

use super::{MEMBERS, network};

/// Room for a log segment of 64 MB, the copy that its repair leaves, and a small database.
const SMALL_DISK: &str = "size=200m";

/// Elections are quick, so that many faults fit into a run. Members keep few entries, so that they
/// catch up sometimes from the log and sometimes from a snapshot. A member can be replaced at once.
const SETTINGS: [(&str, &str); 5] = [
    ("heartbeat-interval", "20"),
    ("election-timeout", "200"),
    ("snapshot-count", "100"),
    ("snapshot-catchup-entries", "30"),
    ("strict-reconfig-check", "false"),
];
/// A member that takes longer to tell its status is asked again later.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Where members keep their data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Storage {
    MachineDisk,
    SmallDisk,
}

/// One member, with what outlives its processes.
pub(crate) struct Member {
    pub(crate) etcd: Etcd,
    pub(super) small_disk: Option<Mount>,
    /// Whether the test knows that the process has ended.
    pub(super) is_down: bool,
    /// The settings of the next start.
    spec: Spec,
    client: e2e::Client,
    namespace: Namespace,
    directory: TempDir,
}

impl Member {
    /// Starts the member with this number, without waiting for it.
    pub(super) fn spawn(number: usize, storage: Storage) -> Self {
        Self::spawn_with(number, storage, &SETTINGS)
    }

    /// Like [`Member::spawn`], with other settings.
    pub(crate) fn spawn_with(number: usize, storage: Storage, settings: &[(&str, &str)]) -> Self {
        Self::spawn_program(Program::Ours, number, storage, settings)
    }

    /// Like [`Member::spawn_with`], with any server.
    pub(super) fn spawn_program(
        program: Program,
        number: usize,
        storage: Storage,
        settings: &[(&str, &str)],
    ) -> Self {
        let (directory, namespace) = (TempDir::new("faults"), network::connect(number));
        let disk = directory.join("disk");
        let peers: Vec<String> =
            (0..MEMBERS).map(|peer| format!("m{peer}={}", peer_url(network::host(peer)))).collect();
        let spec = Etcd::builder(program)
            .member(&format!("m{number}"), network::host(number), &disk)
            .log_file(directory.join("log"))
            .set("initial-cluster", peers.join(","))
            .env("NO_PROXY", "*");
        let spec = spec.set_all(settings);
        let small_disk = (storage == Storage::SmallDisk).then(|| Mount::new(&disk, SMALL_DISK));
        let etcd = namespace.enter(|| spec.spawn());
        let client = etcd.connect().with_timeout(STATUS_TIMEOUT);
        Self { etcd, small_disk, is_down: false, spec, client, namespace, directory }
    }

    /// Kills the process, which must not have ended in another way.
    pub(super) fn kill(&mut self) {
        self.etcd.kill9();
        assert_eq!(self.etcd.exit(), Some(Exit::Signal(9)));
        self.is_down = true;
    }

    /// Removes the data of a member that is down, so that it joins at its next start.
    pub(super) fn erase(&mut self) {
        std::fs::remove_dir_all(self.spec.data_dir()).expect("remove the data directory");
        self.spec = self.spec.clone().set("initial-cluster-state", "existing");
    }

    pub(super) fn restart_if_down(&mut self) {
        if std::mem::take(&mut self.is_down) {
            self.etcd = self.namespace.enter(|| self.spec.spawn());
        }
    }

    pub(super) fn check_alive(&mut self) {
        let exit = self.etcd.exit();
        assert!(self.is_down || exit.is_none(), "{} ended with {exit:?}", self.etcd.client());
    }

    pub(crate) fn is_leader(&self) -> bool {
        let status = self.client.unary("/etcdserverpb.Maintenance/Status", &StatusRequest {});
        status.is_ok_and(|status: StatusResponse| {
            status.header.is_some_and(|header| header.member_id == status.leader)
        })
    }

    /// Returns how many snapshots all processes of this member have received.
    pub(super) fn received_snapshots(&self) -> usize {
        let log = std::fs::read(self.directory.join("log")).expect("read the log");
        String::from_utf8_lossy(&log).matches("installing snapshot").count()
    }
}
