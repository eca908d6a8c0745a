//! Runs the machines of a document as processes on the test machine.
//!
//! Owns:       the members' processes, directories and addresses.
//! Invariants: in commands, the addresses, paths and IDs of the document are replaced by those of
//!             the test machine. In outputs, those of the test machine are replaced by those of the
//!             document. No process listens on 127.0.0.1.

use std::path::PathBuf;
use std::time::Duration;

use e2e::etcd::START_TIMEOUT;
use e2e::{Addresses, Etcd, Program, StartStyle, TempDir, eventually, http, until};

use super::machines::{LOOPBACK, Machines, ONE_MACHINE};

/// The addresses of machines that the document adds as members without starting them.
const NEWCOMERS: [&str; 2] = ["192.168.1.100", "10.0.0.14"];
/// The data directory that the documents use.
const DATA: &str = "/data";
/// The metric that counts the watchers of v2.
pub(super) const V2_WATCHERS: &str = "etcd_debugging_store_watchers ";
/// The metric that counts the watchers of v3.
pub(super) const V3_WATCHERS: &str = "etcd_debugging_mvcc_watcher_total ";
/// Maximum time until a watch is registered, or until a key expires.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Site {
    // The members are dropped before the other fields, so that their processes end before their
    // directories and addresses are released.
    members: Vec<Etcd>,
    /// Pairs of texts: one from the document, and the text that replaces it on the test machine.
    names: Vec<(String, String)>,
    directory: TempDir,
    _addresses: Addresses,
}

impl Site {
    /// Starts all members of the cluster in the document. `settings` is the configuration of the
    /// first member, which also contains the names of the other members.
    pub(super) fn start(server: Program, settings: &[(String, String)]) -> Self {
        let one = ONE_MACHINE.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let machines = Machines::new(if settings.is_empty() { &one } else { settings });
        let (addresses, directory) = (Addresses::new(), TempDir::new("tutorial"));
        let hosts = machines.all.iter().map(|(_, host)| *host).chain([LOOPBACK]).chain(NEWCOMERS);
        let mut names = stand_ins(hosts.collect(), &addresses);
        for (_, host) in &machines.all {
            names.push((machines.id(host), machines.id(&translate(host, &names))));
        }
        let data_of = |name: &str| directory.join(name).join("data").to_string_lossy().into_owned();
        let start = |(name, host): &(&str, &str)| {
            let data = data_of(name);
            std::fs::create_dir_all(&data).expect("create a directory for data");
            let here = translate(host, &names).parse().expect("an address");
            let style = StartStyle::Environment;
            let mut spec = Etcd::builder(server).style(style).member(name, here, directory.path());
            for (variable, value) in machines.settings_of(name, host) {
                spec = spec.env(variable, translate(&value, &names).replace(DATA, &data));
            }
            spec.spawn()
        };
        let members = machines.all.iter().map(start).collect();
        names.push((DATA.to_owned(), data_of(machines.first.0)));
        let mut site = Self { members, names, directory, _addresses: addresses };
        site.wait_published();
        site
    }

    fn wait_published(&mut self) {
        for member in &mut self.members {
            member.wait_ready(START_TIMEOUT);
        }
        eventually("all members published", START_TIMEOUT, || {
            let are_published = |member: &Etcd| {
                let reply = http::get(member.client(), "/v2/members").expect("a list of members");
                !reply.body.contains("\"clientURLs\":[]")
            };
            self.members.iter().all(are_published).then_some(())
        });
    }

    /// Returns the client URL that commands use if they do not name an endpoint.
    pub(super) fn default_endpoint(&self) -> String {
        self.here("http://127.0.0.1:2379")
    }

    /// Returns the working directory of the shells.
    pub(super) fn home(&self) -> PathBuf {
        self.directory.join("shell")
    }

    /// Replaces the document's addresses, paths and IDs in a command by those of the test machine.
    pub(super) fn here(&self, text: &str) -> String {
        translate(text, &self.names)
    }

    /// Replaces the test machine's addresses, paths and IDs in an output by those of the document.
    pub(super) fn there(&self, text: &str) -> String {
        self.names.iter().fold(text.to_owned(), |text, (there, here)| text.replace(here, there))
    }

    /// Waits until `metric` counts exactly `count` watches on all members together.
    pub(super) fn wait_watchers(&self, metric: &str, count: usize) {
        eventually(&format!("{count} watches"), TIMEOUT, || {
            (self.watchers(metric) == count).then_some(())
        });
    }

    fn watchers(&self, metric: &str) -> usize {
        let of = |member: &Etcd| -> Option<usize> {
            let metrics = http::get(member.client(), "/metrics").ok()?;
            metrics.body.lines().find_map(|line| line.strip_prefix(metric))?.parse().ok()
        };
        // A member that was removed from the cluster has ended, so it returns no metrics.
        self.members.iter().filter_map(of).sum()
    }

    /// Waits until no key has a TTL. Returns `false` if that takes too long.
    pub(super) fn wait_expired(&self) -> bool {
        let has_none = || {
            let reply = http::get(self.members[0].client(), "/v2/keys/?recursive=true").ok()?;
            (reply.status == 200 && !reply.body.contains("\"expiration\"")).then_some(())
        };
        until(TIMEOUT, has_none).is_some()
    }
}

/// Assigns an address of the test machine to each of `hosts`. The assigned addresses, sorted as
/// text, have the same order as `hosts`. So etcd lists URLs in the same order as in the document.
fn stand_ins(mut hosts: Vec<&str>, addresses: &Addresses) -> Vec<(String, String)> {
    let mut here: Vec<String> = hosts.iter().map(|_| addresses.claim().to_string()).collect();
    hosts.sort_unstable();
    here.sort_unstable();
    hosts.into_iter().map(str::to_owned).zip(here).collect()
}

fn translate(text: &str, names: &[(String, String)]) -> String {
    names.iter().fold(text.to_owned(), |text, (there, here)| text.replace(there, here))
}
