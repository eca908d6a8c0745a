//! `etcd gateway` and `etcd grpc-proxy` in front of real members.

#[cfg(feature = "real")]
mod commands;
mod grpc_proxy;
mod settings;
#[cfg(feature = "real")]
mod stream_limits;
mod watches;

use e2e::Etcdctl;

fn etcdctl(server: impl ToString, line: &str) -> String {
    let arguments: Vec<_> =
        line.split(' ').chain(["--command-timeout=20s", "--dial-timeout=20s"]).collect();
    Etcdctl::ours(vec![server.to_string()]).run(&arguments).success()
}
