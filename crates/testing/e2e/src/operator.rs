//! A cluster with a shell, for tests that type what an operator would.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::transcripts::{Output, Terminal};
use crate::v3::json::parse;
use crate::{Cluster, Program, Shell, Spec, TIMEOUT};

/// Polling with a command starts a process each time, which would otherwise keep a core busy.
const POLL_INTERVAL: Duration = Duration::from_millis(150);

/// A cluster, and a terminal in which `etcdctl` talks to it. `$ARCHIVE` is the URL of its archive.
pub struct Operator {
    terminal: Terminal,
    /// The members.
    pub cluster: Cluster,
}

impl Operator {
    /// Starts members with these options.
    pub fn start(label: &str, count: usize, options: &[(&str, &str)]) -> Self {
        Self::of(Cluster::with_options(label, &vec![Program::Ours; count], options))
    }

    /// Starts members. Those that run etch keep an archive in a directory.
    pub fn archiving(label: &str, programs: &[Program], adjust: impl Fn(Spec) -> Spec) -> Self {
        Self::of(Cluster::start_with(label, programs, |_, spec| {
            let url = format!("file://{}", spec.data_dir().with_file_name("archive").display());
            adjust(
                if spec.runs(Program::Ours) { spec.set("archive-url", url) } else { spec }
                    .set("bcrypt-cost", "4"),
            )
        }))
    }

    /// Opens a terminal for a running cluster.
    pub fn of(cluster: Cluster) -> Self {
        let mut shell = Shell::new(
            cluster.directory().join("home"),
            Program::OurEtcdctl,
            &cluster.endpoints().join(","),
        );
        shell.export("ETCDCTL_API", "3");
        shell.export("TZ", "UTC");
        shell.export(
            "ARCHIVE",
            cluster.specs().iter().find_map(|spec| spec.setting("archive-url")).unwrap_or_default(),
        );
        for (number, url) in cluster.endpoints().iter().enumerate() {
            shell.export(&format!("M{number}"), url);
        }
        let mut operator = Self { terminal: Terminal::open(&shell), cluster };
        operator.ok(r#"now() { date +%FT%T.%3NZ; }; v2() { ETCDCTL_API=2 etcdctl "$@"; }"#);
        operator.ok(r#"via() { url=$1; shift; ETCDCTL_ENDPOINTS=$url etcdctl "$@"; }"#);
        operator.ok(r#"dir=${ARCHIVE#file://}; restore() { rm -f last.db; etcdutl archive restore $ARCHIVE -o last.db "$@"; }"#);
        operator
    }

    /// Runs a shell line, which may fail.
    pub fn run(&mut self, line: &str) -> Output {
        self.terminal.type_in(line, "")
    }

    /// Runs a shell line and returns its output. The last command must succeed.
    #[track_caller]
    pub fn ok(&mut self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, 0, "$ {line}\n{output}");
        output.stdout
    }

    /// Checks that a line fails, and that its error has all these texts.
    #[track_caller]
    pub fn fails(&mut self, line: &str, texts: &[&str]) -> Output {
        let output = self.run(line);
        let all = format!("{}{}", output.stdout, output.stderr);
        assert!(
            output.code != 0 && texts.iter().all(|text| all.contains(text)),
            "$ {line}\n{output}"
        );
        output
    }

    /// Runs a line with `-w json`, and parses its output.
    #[track_caller]
    pub fn json(&mut self, line: &str) -> Value {
        parse(&self.ok(&format!("{line} -w json")))
    }

    /// Returns these fields of each change that `history` lists, joined by spaces.
    #[track_caller]
    pub fn changes(&mut self, command: &str, fields: &[&str]) -> Vec<String> {
        let line = |change: &Value| {
            let values: Vec<&str> =
                fields.iter().map(|field| change[field].as_str().unwrap_or("-")).collect();
            values.join(" ")
        };
        self.json(command).as_array().expect("a list").iter().map(line).collect()
    }

    /// Returns the first sample of `top` with at least `count` requests of `method`. On a busy
    /// machine, a whole interval can pass in which the test's client hardly runs.
    #[track_caller]
    pub fn sample_with(&mut self, count: u64, method: &str, command: &str) -> Value {
        let is_enough =
            |row: &Value| row["name"] == method && row["requests"].as_u64() >= Some(count);
        crate::eventually(&format!("{count} requests of {method} in a sample"), TIMEOUT, || {
            let sample = self.json(command);
            sample["methods"].as_array()?.iter().any(is_enough).then_some(sample)
        })
    }

    /// Returns all keys and values with a prefix, in one line.
    #[track_caller]
    pub fn keys(&mut self, prefix: &str) -> String {
        self.ok(&format!("etcdctl get --prefix {prefix}"))
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Waits until all that was written so far can be restored.
    #[track_caller]
    pub fn wait_archived(&mut self) {
        let now = self.ok("now");
        self.ok("etcdctl lease grant 1000");
        let found = crate::poll_every(POLL_INTERVAL, TIMEOUT, || {
            let status: Value =
                serde_json::from_str(&self.run("etcdctl archive status -w json").stdout).ok()?;
            (status["safe_until"].as_str()? > now.trim()).then_some(())
        });
        assert!(found.is_some(), "{now} is not safe:\n{}", self.run("etcdctl archive status"));
    }

    /// Stops the first member, and starts it with other settings.
    pub fn restart(&mut self, adjust: impl FnOnce(Spec) -> Spec) {
        let member = self.cluster.member_mut(0);
        let _ = member.terminate();
        *member = adjust(member.spec().clone()).start();
    }

    /// Runs a line while the first member can write nothing.
    pub fn while_paused(&mut self, line: &str) {
        self.cluster.member_mut(0).signal(Signal::SIGSTOP);
        self.ok(line);
        self.cluster.member_mut(0).signal(Signal::SIGCONT);
    }

    /// Repeats a line until it prints a text.
    #[track_caller]
    pub fn wait_for(&mut self, line: &str, text: &str) {
        let mut output = Output::default();
        let found = crate::poll_every(POLL_INTERVAL, TIMEOUT, || {
            output = self.run(line);
            (output.stdout.contains(text) || output.stderr.contains(text)).then_some(())
        });
        assert!(found.is_some(), "no {text:?} in\n$ {line}\n{output}");
    }

    /// Restores all members from a snapshot file, with the same settings and revisions.
    #[track_caller]
    pub fn start_from(&mut self, file: &str, adjust: impl Fn(Spec) -> Spec) {
        self.cluster.members_mut().iter_mut().for_each(crate::Etcd::kill9);
        for spec in self.cluster.specs().to_vec() {
            std::fs::remove_dir_all(spec.data_dir()).expect("remove the old directory");
            let flags = spec.restore_flags();
            self.ok(&format!(
                "etcdutl snapshot restore {file} --bump-revision=0 {}",
                flags.join(" ")
            ));
        }
        let specs = self.cluster.specs().to_vec();
        for (member, spec) in self.cluster.members_mut().iter_mut().zip(specs) {
            *member = adjust(spec).spawn();
        }
        self.cluster
            .members_mut()
            .iter_mut()
            .for_each(|member| member.wait_ready(crate::etcd::START_TIMEOUT));
    }
}

/// Returns the YAML export that has these lines of keys.
#[must_use]
pub fn exported(lines: &str) -> String {
    let closing = "# end of export";
    format!("# etcdctl export: incomplete without the line \"{closing}\"\n{lines}{closing}\n")
}

/// Returns the command in the hint with this purpose, such as `to undo`.
#[must_use]
#[track_caller]
pub fn hinted(stderr: &str, purpose: &str) -> String {
    let command = stderr.lines().find_map(|line| line.split_once(&format!("{purpose}: ")));
    command.unwrap_or_else(|| panic!("no {purpose:?} in {stderr}")).1.to_owned()
}
