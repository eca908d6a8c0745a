//! Runs nginx as a gRPC proxy in front of a server.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use crate::etcd::START_TIMEOUT;
use crate::{Process, eventually};

/// Starts nginx on `address`, and returns when it accepts connections. It has its default limits,
/// such as 128 streams and 1,000 requests per connection, unless `directives` change them.
///
/// # Panics
/// If nginx is not installed, or does not start.
#[must_use]
pub fn start(
    address: SocketAddr,
    server: SocketAddr,
    directory: &Path,
    directives: &str,
) -> Process {
    let base = directory.join(format!("nginx-{}", address.ip()));
    let temporary: String = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path {kind};\n"))
        .concat();
    let configuration = format!(
        "daemon off; master_process off; pid nginx.pid; error_log stderr info;
         events {{ worker_connections 8192; }}
         http {{
           access_log off;
           {temporary}
           {directives}
           server {{ listen {address} http2; location / {{ grpc_pass grpc://{server}; }} }}
         }}"
    );
    std::fs::create_dir_all(&base).expect("create the directory of nginx");
    std::fs::write(base.join("nginx.conf"), configuration).expect("write the configuration");

    let mut command = Command::new("/usr/sbin/nginx");
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(&base);
    let process = Process::spawn("nginx", command, &base.join("nginx.log"));
    eventually("nginx", START_TIMEOUT, || TcpStream::connect(address).ok());
    process
}
