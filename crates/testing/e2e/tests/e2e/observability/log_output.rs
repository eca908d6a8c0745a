//! Tests that writing log messages never blocks the member, even if nobody reads its log.

use std::io::{BufRead as _, BufReader, PipeReader, PipeWriter, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use e2e::{Cluster, Program, Spec, TIMEOUT, eventually, http};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, PutRequest, PutResponse, RangeRequest,
};

/// A member whose standard error is a pipe to the test. The member is killed when this value is
/// dropped.
struct Piped {
    process: Child,
    log: PipeReader,
}

impl Piped {
    /// Starts a member whose log goes to a pipe. Nobody reads the pipe until the test does so.
    fn unread(spec: &Spec) -> Self {
        Self::spawn(spec.command(), full_pipe())
    }

    fn spawn(mut command: Command, (log, stderr): (PipeReader, PipeWriter)) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr);
        Self { process: command.spawn().expect("start etcd"), log }
    }
}

impl Drop for Piped {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns a pipe that is completely full, so that any further write to it would block.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    let set = |flags| fcntl(&writer, FcntlArg::F_SETFL(flags)).expect("set the flags of the pipe");
    set(OFlag::O_NONBLOCK);
    for size in [4096, 1] {
        while writer.write(&vec![b'\n'; size]).is_ok() {}
    }
    let set = |flags| fcntl(&writer, FcntlArg::F_SETFL(flags)).expect("set the flags of the pipe");
    set(OFlag::empty());
    (reader, writer)
}

#[test]
fn members_serve_and_stop_while_nobody_reads_their_standard_error() {
    let cluster = Cluster::describe("unread-log", &[Program::Ours; 3], |_, spec| {
        spec.set("log-level", "debug")
    });
    let mut members: Vec<Piped> = cluster.specs().iter().map(Piped::unread).collect();
    let server = |host: &Ipv4Addr| SocketAddr::from((*host, 2379));
    for host in cluster.hosts() {
        eventually("a healthy member", TIMEOUT, || {
            let reply = http::get_within(server(host), "/health", Duration::from_secs(2));
            reply.is_ok_and(|reply| reply.status == 200).then_some(())
        });
        let client = e2e::Client::new(server(host));
        let key = bytes::Bytes::from(host.to_string());
        let put = PutRequest { key: key.clone(), value: key.clone(), ..PutRequest::default() };
        let put: PutResponse = client.unary("/etcdserverpb.KV/Put", &put).expect("a put");
        let revision = put.header.expect("a header").revision;
        let compact = CompactionRequest { revision, physical: true };
        let _: CompactionResponse =
            client.unary("/etcdserverpb.KV/Compact", &compact).expect("a compaction");
        let range = RangeRequest { key, ..RangeRequest::default() };
        let range = client.range(&range).expect("a range");
        assert_eq!(range.count, 1);
    }
    for member in &mut members {
        let id = i32::try_from(member.process.id()).expect("a process ID");
        kill(Pid::from_raw(id), Signal::SIGTERM).expect("send a signal");
        let status = eventually("the end of a member", TIMEOUT, || {
            member.process.try_wait().expect("wait for etcd")
        });
        assert_eq!(status.signal(), Some(Signal::SIGTERM as i32));
        // The pipe still contains only the bytes with which the test filled it. No log lines were
        // waiting to be written.
        let mut log = Vec::new();
        member.log.read_to_end(&mut log).expect("read the log");
        assert!(log.iter().all(|byte| *byte == b'\n'));
    }
}

#[test]
fn no_log_line_is_lost_at_exit() {
    let cluster = Cluster::describe("late-reader", &[Program::Ours], |_, spec| spec);
    let mut member = Piped::unread(&cluster.specs()[0]);
    let server = SocketAddr::from((cluster.hosts()[0], 2379));
    eventually("a healthy member", TIMEOUT, || {
        let reply = http::get_within(server, "/health", Duration::from_secs(2));
        reply.is_ok_and(|reply| reply.status == 200).then_some(())
    });
    let id = i32::try_from(member.process.id()).expect("a process ID");
    kill(Pid::from_raw(id), Signal::SIGTERM).expect("send a signal");
    let mut log = String::new();
    member.log.read_to_string(&mut log).expect("read the log");
    let lines: Vec<&str> = log.lines().filter(|line| !line.is_empty()).collect();
    let said = |text: &str| lines.iter().any(|line| line.contains(text));
    assert!(lines.iter().all(|line| line.starts_with('{') && line.ends_with('}')), "{log}");
    assert!(said("Running: ") && said("received signal; shutting down"), "{log}");
    assert!(!said("log lines are missing"), "{log}");
}

#[test]
fn a_low_file_descriptor_limit_is_logged_at_startup() {
    const WARNING: &str = "few file descriptors are left";
    let cluster = Cluster::describe("few-descriptors", &[Program::Ours], |_, spec| spec);
    for (limit, is_warned) in [("200", true), ("4096", false)] {
        let wanted = cluster.specs()[0].command();
        let mut command = Command::new("sh");
        command.args(["-c", "ulimit -n \"$0\" && exec \"$@\"", limit]);
        command.arg(wanted.get_program()).args(wanted.get_args());
        command.envs(wanted.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let member = Piped::spawn(command, std::io::pipe().expect("a pipe"));
        let log = BufReader::new(&member.log).lines().map(|line| line.expect("a line of the log"));
        let start: Vec<String> = log.take_while(|line| !line.contains("ready to serve")).collect();
        assert_eq!(start.iter().any(|line| line.contains(WARNING)), is_warned, "{start:#?}");
    }
}
