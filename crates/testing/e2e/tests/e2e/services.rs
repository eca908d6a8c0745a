//! Service discovery: the `etcdctl service` commands, containers, and DNS.

#[cfg(feature = "real")]
mod address;
mod checks;
mod containers;
mod dns;
#[cfg(feature = "real")]
mod frameworks;
#[cfg(feature = "real")]
mod haproxy;
mod keys;
#[cfg(feature = "real")]
mod outages;
mod run;
mod status;
#[cfg(feature = "real")]
mod supervisor;
mod v2_keys;

use std::time::Duration;

use e2e::{Cluster, Process, Program, Shell, TIMEOUT, eventually};

/// A cluster, and a shell in which `etcdctl` talks to it.
struct Site {
    cluster: Cluster,
    shell: Shell,
}

impl Site {
    fn start(label: &str, program: Program) -> Self {
        Self::of(Cluster::start(label, program, 1))
    }

    fn of(cluster: Cluster) -> Self {
        let home = cluster.directory().join("home");
        let shell = Shell::new(home, Program::OurEtcdctl, &cluster.endpoints().join(","));
        Self { cluster, shell }
    }

    /// Repeats a command until it prints `expected`.
    #[track_caller]
    fn wait_output(&self, line: &str, expected: &str) {
        let has_printed = || (self.shell.run(line).stdout == expected).then_some(());
        if e2e::poll_every(Duration::from_millis(100), TIMEOUT, has_printed).is_none() {
            assert_eq!(self.shell.ok(line), expected, "{line}");
        }
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.shell.home().join(name), text).expect("write a file");
    }
}

/// Waits until the process has printed `text` this often.
#[track_caller]
fn wait_for(process: &Process, text: &str, count: usize) {
    let has_printed = || (process.log().matches(text).count() >= count).then_some(());
    eventually(&format!("{count} times {text:?}"), TIMEOUT, has_printed);
}

/// Waits until the process with this ID has ended, whether or not it has been reaped.
#[track_caller]
fn wait_gone(id: &str) {
    let is_gone = || {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", id.trim()));
        stat.ok().is_none_or(|stat| stat.contains(") Z ")).then_some(())
    };
    eventually(&format!("the end of process {id}"), TIMEOUT, is_gone);
}
