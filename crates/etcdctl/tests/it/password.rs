//! Tests how passwords are typed on a terminal.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command};
use std::sync::mpsc::{self, Receiver};

use nix::poll::{PollFd, PollFlags, poll};
use nix::pty::openpty;
use nix::sys::signal::{Signal, kill};
use nix::sys::termios::{LocalFlags, tcgetattr};
use nix::unistd::Pid;

/// Timeout for the terminal to show the expected text, in milliseconds.
const TIMEOUT_MS: u16 = 30_000;

/// `etcdctl user add bob` on its own terminal, with a server that receives one request.
struct Session {
    child: Child,
    terminal: File,
    keyboard: File,
    request: Receiver<String>,
}

impl Session {
    /// Starts etcdctl and the server. If `responses` is false, the server receives the request but
    /// does not respond.
    fn start(responses: bool) -> Self {
        let listener = TcpListener::bind("127.94.0.4:0").expect("an address of our own");
        let url = format!("http://{}", listener.local_addr().expect("it listens"));
        let (sender, request) = mpsc::channel();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a connection");
            let (mut text, mut bytes) = (String::new(), [0; 4096]);
            while !text.ends_with('}') {
                let size = stream.read(&mut bytes).expect("a request");
                assert!(size > 0, "half a request: {text}");
                text.push_str(&String::from_utf8_lossy(&bytes[..size]));
            }
            if responses {
                let _ = stream.write_all(b"HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\n{}");
            }
            let _ = sender.send(text);
            // Reading keeps the connection open until the client exits.
            let _ = stream.read(&mut bytes);
        });
        let pair = openpty(None, None).expect("a terminal");
        let (terminal, keyboard) = (File::from(pair.slave), File::from(pair.master));
        let side = || terminal.try_clone().expect("one more handle");
        let mut command = Command::new(env!("CARGO_BIN_EXE_etcdctl"));
        command.args(["--no-sync", "--timeout=60s", "--total-timeout=60s"]);
        command.args(["--endpoints", &url, "user", "add", "bob"]);
        command.env_clear().env("ETCDCTL_API", "2").stdin(side()).stdout(side()).stderr(side());
        let child = command.spawn().expect("it was built");
        Self { child, terminal, keyboard, request }
    }

    fn is_shown(&self) -> bool {
        let flags = tcgetattr(&self.terminal).expect("a terminal").local_flags;
        flags.contains(LocalFlags::ECHO)
    }

    /// Returns what the terminal shows, up to the end of `text`.
    fn shows(&mut self, text: &str) -> String {
        let (mut shown, mut bytes) = (String::new(), [0; 4096]);
        while !shown.contains(text) {
            let mut ready = [PollFd::new(self.keyboard.as_fd(), PollFlags::POLLIN)];
            if poll(&mut ready, TIMEOUT_MS).expect("poll") == 0 {
                let _ = self.child.kill();
                panic!("waited in vain for {text:?} behind {shown:?}");
            }
            let size = self.keyboard.read(&mut bytes).expect("output");
            shown.push_str(&String::from_utf8_lossy(&bytes[..size]));
        }
        shown
    }
}

#[test]
fn a_typed_password_is_sent_but_not_echoed() {
    let mut session = Session::start(true);
    session.shows("New password: ");
    assert!(!session.is_shown());
    session.keyboard.write_all(b"secret\n").unwrap();
    assert_eq!(session.shows("created\r\n"), "\r\nUser bob created\r\n");
    assert!(session.child.wait().unwrap().success() && session.is_shown());
    let request = session.request.recv().unwrap();
    assert!(request.contains(r#"{"user":"bob","password":"secret","roles":null}"#), "{request}");
}

/// Whether this process, and so its children, ignores a signal. A script starts background processes with SIGINT
/// ignored.
fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok());
    (ignored.unwrap_or(0) >> (signal as i32 - 1)) & 1 == 1
}

#[test]
fn interrupting_the_password_prompt_restores_terminal_echo() {
    for signal in [Signal::SIGINT, Signal::SIGTERM] {
        if is_ignored(signal) {
            continue;
        }
        let mut session = Session::start(true);
        session.shows("New password: ");
        kill(Pid::from_raw(session.child.id().cast_signed()), signal).unwrap();
        let status = session.child.wait().unwrap();
        assert!(status.signal() == Some(signal as i32) && session.is_shown(), "{status}");
    }
}

#[test]
fn signals_still_terminate_the_program_after_the_password_prompt() {
    for signal in [Signal::SIGTERM, Signal::SIGHUP] {
        if is_ignored(signal) {
            continue;
        }
        let mut session = Session::start(false);
        session.shows("New password: ");
        session.keyboard.write_all(b"secret\n").unwrap();
        session.request.recv().unwrap();
        kill(Pid::from_raw(session.child.id().cast_signed()), signal).unwrap();
        assert_eq!(session.child.wait().unwrap().signal(), Some(signal as i32));
    }
}
