//! Tests `etcd local-cluster`, which starts three members with one command.

use std::fs::{read_dir, read_to_string};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

use e2e::{Addresses, Exit, Process, Program, Shell, TIMEOUT, TempDir, eventually};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// A shell that runs `etcd local-cluster`, and the commands that its output recommends.
struct Workspace {
    shell: Shell,
    host: Ipv4Addr,
    _addresses: Addresses,
    _directory: TempDir,
}

impl Workspace {
    fn new(label: &str) -> Self {
        let (addresses, directory) = (Addresses::new(), TempDir::new(label));
        let host = addresses.claim();
        let mut shell = Shell::new(directory.join("home"), Program::OurEtcdctl, "");
        shell.export("ETCD", &Program::Ours.path().to_string_lossy());
        Self { shell, host, _addresses: addresses, _directory: directory }
    }

    /// Starts `etcd local-cluster`, and waits until its output tells how to use the cluster.
    fn start(&self, flags: &str) -> Process {
        let line = format!("$ETCD local-cluster --data-dir here {flags}");
        let mut process = self.shell.start(&line);
        eventually("a running cluster", TIMEOUT, || {
            assert_eq!(process.exit(), None, "{}", process.log());
            process.log().contains("export ETCDCTL_ENDPOINTS=").then_some(())
        });
        process
    }

    /// Runs `line` in a shell as a user would: first copies the line that sets the endpoints from
    /// the output of `etcd local-cluster`.
    #[track_caller]
    fn use_it(&self, cluster: &Process, line: &str) -> String {
        let log = cluster.log();
        let export = log.lines().find(|line| line.contains("export ETCDCTL_ENDPOINTS="));
        let line = format!("{}\n{line}", export.expect("a line to copy"));
        self.shell.ok(&line)
    }
}

/// The IDs of the child processes of the process `parent`.
fn children(parent: u32) -> Vec<Pid> {
    let is_child = |process: &Path| {
        let status = read_to_string(process.join("status")).unwrap_or_default();
        status.lines().any(|line| line == format!("PPid:\t{parent}"))
    };
    let processes = read_dir("/proc").expect("a list of processes").flatten();
    processes
        .filter(|entry| is_child(&entry.path()))
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw))
        .collect()
}

fn is_running(process: Pid) -> bool {
    kill(process, None).is_ok()
}

#[test]
fn one_command_starts_three_members() {
    let mut workspace = Workspace::new("local-cluster");
    // The file of this machine's own member must not replace the flags of the new ones.
    workspace.shell.export("ETCD_CONFIG_FILE", "missing.yml");
    let host = workspace.host;
    let mut cluster = workspace.start(&format!("--host {host}"));
    let urls = format!("http://{host}:2379,http://{host}:22379,http://{host}:32379");
    assert!(cluster.log().contains(&urls), "{}", cluster.log());
    assert_eq!(workspace.use_it(&cluster, "etcdctl put greeting hello"), "OK\n");

    // Kills one member. The other two must continue, and the command that the output recommends
    // must start the killed member again.
    let members = children(cluster.id());
    assert_eq!(members.len(), 3);
    kill(members[1], Signal::SIGKILL).expect("kill a member");
    let again = eventually("a report", TIMEOUT, || {
        let log = cluster.log();
        let (_, command) = log.split_once("To start it again: ")?;
        command.split_once('\n').map(|(command, _)| command.to_owned())
    });
    assert!(cluster.log().contains("ended (signal: 9 (SIGKILL))"), "{}", cluster.log());
    assert_eq!(workspace.use_it(&cluster, "etcdctl get --print-value-only greeting"), "hello\n");
    let mut restarted = workspace.shell.start(&again);
    eventually("the member again", TIMEOUT, || {
        assert_eq!(restarted.exit(), None, "{}", restarted.log());
        restarted.log().contains("export ETCDCTL_ENDPOINTS=").then_some(())
    });
    let health = workspace.use_it(&cluster, "etcdctl endpoint health 2>&1");
    assert_eq!(health.matches(" is healthy").count(), 3, "{health}");
    restarted.signal(Signal::SIGINT);
    assert_eq!(restarted.wait(TIMEOUT), Exit::Signal(Signal::SIGINT as i32));

    // SIGINT must end all members. Their data must still be there after the next start.
    let members = children(cluster.id());
    cluster.signal(Signal::SIGINT);
    assert_eq!(cluster.wait(TIMEOUT), Exit::Signal(Signal::SIGINT as i32));
    assert!(!members.into_iter().any(is_running), "a member still runs");
    let mut cluster = workspace.start("");
    assert_eq!(workspace.use_it(&cluster, "etcdctl get --print-value-only greeting"), "hello\n");

    // If the process of `etcd local-cluster` is killed, the processes of its members must end too.
    let members = children(cluster.id());
    assert_eq!(members.len(), 3);
    cluster.signal(Signal::SIGKILL);
    cluster.wait(TIMEOUT);
    eventually("the end of all members", TIMEOUT, || {
        (!members.iter().copied().any(is_running)).then_some(())
    });
}

#[test]
fn a_cluster_that_cannot_start_leaves_nothing_running() {
    let workspace = Workspace::new("local-cluster-refused");
    let host = workspace.host;
    let run = |flags: &str| {
        let line = format!("$ETCD local-cluster --data-dir here --host {host} {flags}");
        let finished = workspace.shell.run(&line);
        assert_eq!(finished.exit, Exit::Code(1), "{finished:?}");
        finished.stderr
    };
    let taken = TcpListener::bind((host, 22380)).expect("bind");
    let error = run("");
    let text =
        format!("{host}:22380 is in use: {}", crate::configuration::first_start::port_user());
    assert!(error.starts_with(&text) && error.contains("--ports"), "{error}");
    assert!(!workspace.shell.home().join("here").exists(), "files were made before the ports");
    drop(taken);

    // The members refuse a heartbeat interval of 0, so the cluster cannot start.
    let error = run("-- --heartbeat-interval=0");
    assert!(
        error.contains(" ended: failed to verify flags: --heartbeat-interval must be"),
        "{error}"
    );
    for port in [2379, 2380, 22379, 22380, 32379, 32380] {
        TcpListener::bind((host, port)).expect("a free port");
    }
    assert!(run("--members 5").contains("here holds a cluster with other members"));
}
