//! A shell into which commands are typed, one after the other.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::transcripts::Output;
use crate::{Program, Shell};

/// Maximum time for a command.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Shell functions that all commands can call.
const PRELUDE: &str = include_str!("prelude.sh");

/// Variables, jobs and `$?` last from one command to the next. `etcd` and `etcdutl` are our
/// programs. All that the commands have started is killed when this value is dropped.
pub struct Terminal {
    shell: Child,
    /// The exit code of each command.
    codes: Receiver<String>,
    /// The directory for the files of commands, which `ls` does not show.
    files: PathBuf,
    typed: usize,
}

impl Terminal {
    /// Starts the shell.
    pub fn open(shell: &Shell) -> Self {
        Self::start(shell, "exec sh -s")
    }

    /// Opens a terminal whose ports, mounts and processes are its own, so that commands can name
    /// fixed ports and paths. Needs root.
    #[cfg(feature = "real")]
    pub fn isolated(shell: &Shell) -> Self {
        let line = "exec unshare --net --pid --fork --kill-child --mount-proc sh -s";
        let mut terminal = Self::start(shell, line);
        assert_eq!(terminal.type_in("ip link set lo up", ""), Output::default());
        terminal
    }

    fn start(shell: &Shell, line: &str) -> Self {
        let files = shell.home().join(".terminal");
        std::fs::create_dir(&files).expect("create a directory");
        for (program, name) in [(Program::Ours, "etcd"), (Program::OurEtcdutl, "etcdutl")] {
            std::os::unix::fs::symlink(program.path(), files.join(name)).expect("link a program");
        }
        let mut command = shell.command(line);
        for (name, _) in std::env::vars_os() {
            let is_set = command.get_envs().any(|(set, _)| set == name);
            if name.to_string_lossy().starts_with("ETCD") && !is_set {
                command.env_remove(name);
            }
        }
        command.env("FILES", &files).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = command.process_group(0).spawn().expect("start sh");
        let lines = BufReader::new(shell.stdout.take().expect("piped")).lines();
        let (sender, codes) = mpsc::channel();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|it| sender.send(it)));
        let mut terminal = Self { shell, codes, files, typed: 0 };
        terminal.type_in(PRELUDE, "");
        terminal
    }

    /// Runs a command to its end.
    #[track_caller]
    pub fn type_in(&mut self, command: &str, input: &str) -> Output {
        let Output { stdout, stderr, code } = self.type_for_bytes(command, input);
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        Output { stdout: text(stdout), stderr: text(stderr), code }
    }

    /// Like [`Self::type_in`], for a command that need not print text.
    #[track_caller]
    pub fn type_for_bytes(&mut self, command: &str, input: &str) -> Output<Vec<u8>> {
        // Each command has files of its own, because its jobs may go on writing to them.
        self.typed += 1;
        let file = |kind: &str| self.files.join(format!("{}.{kind}", self.typed));
        std::fs::write(file("sh"), format!("(exit ${{last_code:-0}})\n{command}\n"))
            .expect("write");
        std::fs::write(file("in"), input).expect("write");
        let at = format!("\"$FILES\"/{}", self.typed);
        let line =
            format!(". {at}.sh < {at}.in > {at}.out 2> {at}.err; echo $((last_code = $?))\n");
        let keyboard = self.shell.stdin.as_mut().expect("piped");
        keyboard.write_all(line.as_bytes()).expect("the shell runs");
        let code = self.codes.recv_timeout(TIMEOUT);
        let read = |kind: &str| std::fs::read(file(kind)).unwrap_or_default();
        let (stdout, stderr) = (read("out"), read("err"));
        let code = code.unwrap_or_else(|error| {
            let printed = [stdout.as_slice(), &stderr].concat();
            panic!("$ {command}\nhas no end ({error}):\n{}", String::from_utf8_lossy(&printed))
        });
        Output { stdout, stderr, code: code.parse().expect("an exit code") }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let group = Pid::from_raw(i32::try_from(self.shell.id()).expect("process IDs fit"));
        let _ = killpg(group, Signal::SIGKILL);
        let _ = self.shell.wait();
    }
}
