//! Runs `etcd gateway` or `etcd grpc-proxy` in front of a cluster.

use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use crate::etcd::START_TIMEOUT;
use crate::{Cluster, Process, Program, eventually, http};

/// A running proxy.
pub struct Proxy {
    /// The process.
    pub process: Process,
    /// The address for clients.
    pub address: SocketAddr,
}

impl Proxy {
    /// Returns when the proxy has told its supervisor that it is ready. `HOST` in a flag is its host.
    pub fn start(kind: &str, cluster: &Cluster, flags: &[&str]) -> Self {
        let host = cluster.addresses().claim();
        let address = SocketAddr::from((host, 2379));
        let socket = cluster.directory().join(host.to_string());
        let supervisor = UnixDatagram::bind(&socket).expect("socket");
        let mut command = Command::new(Program::Ours.path());
        command
            .args([kind, &format!("--listen-addr={address}"), "start"])
            .env("NOTIFY_SOCKET", socket);
        if !flags.contains(&"--endpoints") {
            command.args(["--endpoints", &cluster.endpoints().join(",")]);
        }
        command.args(flags.iter().map(|flag| flag.replace("HOST", &host.to_string())));
        command.current_dir(cluster.directory().path());
        let process =
            Process::spawn(kind, command, &cluster.directory().join(format!("{host}.log")));
        supervisor.set_nonblocking(true).expect("socket");
        let mut message = [0; 7];
        eventually("readiness", START_TIMEOUT, || supervisor.recv(&mut message).ok());
        assert_eq!(&message, b"READY=1");
        Self { process, address }
    }

    /// Returns the counter `etcd_grpc_proxy_NAME_total`.
    pub fn metric(&self, name: &str) -> u64 {
        let text = http::get(self.address, "/proxy/metrics").expect("metrics").body;
        let name = format!("etcd_grpc_proxy_{name}_total ");
        text.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).expect("metric")
    }

    /// Waits until the log contains `text`.
    pub fn wait_log(&self, text: &str) {
        self.process.wait_log(text);
    }
}
