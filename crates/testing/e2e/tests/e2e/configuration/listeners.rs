//! Tests servers that listen on `localhost`, `[::1]` and Unix sockets. These servers run in a
//! separate network namespace, because tests must not listen on the machine's 127.0.0.1. The
//! namespace needs root.

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::process::Command;

use e2e::process::Process;
use e2e::{Exit, Program, TIMEOUT, TempDir, etcdctl, eventually, http};
use nix::sys::signal::Signal;

#[test]
fn a_member_listens_on_localhost_ipv6_and_unix_sockets() {
    let directory = TempDir::new("listeners");
    let socket = directory.join("clients.sock");
    let urls = format!("http://localhost:2379,http://[::1]:12379,unix://{}", socket.display());
    let server = format!(
        "ip link set lo up && exec {} --data-dir={} --listen-client-urls={urls} \
         --advertise-client-urls=http://localhost:2379",
        Program::Ours.path().display(),
        directory.join("l.etcd").display()
    );
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", &server]);
    let mut etcd = Process::spawn("listeners", command, &directory.join("l.log"));
    eventually("a response on the Unix socket", TIMEOUT, || {
        let mut stream = UnixStream::connect(&socket).ok()?;
        stream.write_all(b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").ok()?;
        http::read_response(&mut stream).ok().filter(|reply| reply.status == 200)
    });
    let id = etcd.id().to_string();
    for endpoint in ["localhost:2379", "127.0.0.1:2379", "[::1]:12379"] {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &id]).arg(Program::GoEtcdctl34.path());
        command.env("ETCDCTL_API", "3").args(["--endpoints", endpoint, "put", endpoint, "value"]);
        assert_eq!(etcdctl::run(command, "", TIMEOUT).success(), "OK\n", "{endpoint}");
    }
    etcd.signal(Signal::SIGTERM);
    assert_eq!(etcd.wait(TIMEOUT), Exit::Signal(15));
    assert!(!etcd.log().contains("panicked"));
}
