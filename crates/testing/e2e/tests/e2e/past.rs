//! Authors of changes, the audit log, `revert`, the archive, and `top`.

mod archive;
mod audit;
mod authors;
mod chain;
#[cfg(feature = "real")]
mod clocks;
mod copies;
mod guide;
mod histories;
mod hung_uploads;
mod mock_s3;
mod restored;
mod revert;
#[cfg(feature = "real")]
mod seaweedfs;
mod stores;
mod top;
mod total_loss;

use std::time::Duration;

use e2e::{Cluster, Program, Shell, Spec};
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::calls::{TIMEOUT, parse};
use crate::transcripts::{Output, Terminal};

/// Polling with a command starts a process each time, which would otherwise keep a core busy.
const POLL_INTERVAL: Duration = Duration::from_millis(150);

/// A cluster, and a terminal in which `etcdctl` talks to it. `$ARCHIVE` is the URL of its archive.
pub(crate) struct Site {
    terminal: Terminal,
    pub(crate) cluster: Cluster,
}

impl Site {
    /// Starts members with these options.
    fn start(label: &str, count: usize, options: &[(&str, &str)]) -> Self {
        Self::of(Cluster::start_with(label, &vec![Program::Ours; count], |_, spec| {
            options
                .iter()
                .fold(spec.set("bcrypt-cost", "4"), |spec, (name, value)| spec.set(name, *value))
        }))
    }

    /// Starts members. Those that run etch keep an archive in a directory.
    pub(crate) fn archiving(
        label: &str,
        programs: &[Program],
        adjust: impl Fn(Spec) -> Spec,
    ) -> Self {
        Self::of(Cluster::start_with(label, programs, |_, spec| {
            let url = format!("file://{}", spec.data_dir().with_file_name("archive").display());
            adjust(
                if spec.runs(Program::Ours) { spec.set("archive-url", url) } else { spec }
                    .set("bcrypt-cost", "4"),
            )
        }))
    }

    fn of(cluster: Cluster) -> Self {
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
        let mut site = Self { terminal: Terminal::open(&shell), cluster };
        site.ok(r#"now() { date +%FT%T.%3NZ; }; v2() { ETCDCTL_API=2 etcdctl "$@"; }"#);
        site.ok(r#"via() { url=$1; shift; ETCDCTL_ENDPOINTS=$url etcdctl "$@"; }"#);
        site.ok(r#"dir=${ARCHIVE#file://}; restore() { rm -f last.db; etcdutl archive restore $ARCHIVE -o last.db "$@"; }"#);
        site
    }

    fn run(&mut self, line: &str) -> Output {
        self.terminal.type_in(line, "")
    }

    /// Runs a shell line and returns its output. The last command must succeed.
    #[track_caller]
    pub(crate) fn ok(&mut self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, 0, "$ {line}\n{output}");
        output.stdout
    }

    /// Checks that a line fails, and that its error has all these texts.
    #[track_caller]
    fn fails(&mut self, line: &str, texts: &[&str]) -> Output {
        let output = self.run(line);
        let all = format!("{}{}", output.stdout, output.stderr);
        assert!(
            output.code != 0 && texts.iter().all(|text| all.contains(text)),
            "$ {line}\n{output}"
        );
        output
    }

    #[track_caller]
    pub(crate) fn json(&mut self, line: &str) -> Value {
        parse(&self.ok(&format!("{line} -w json")))
    }

    /// Returns these fields of each change that `history` lists, joined by spaces.
    #[track_caller]
    pub(crate) fn changes(&mut self, command: &str, fields: &[&str]) -> Vec<String> {
        let line = |change: &Value| {
            let words: Vec<&str> =
                fields.iter().map(|field| change[field].as_str().unwrap_or("-")).collect();
            words.join(" ")
        };
        self.json(command).as_array().expect("a list").iter().map(line).collect()
    }

    /// Returns all keys and values with a prefix, in one line.
    #[track_caller]
    pub(crate) fn keys(&mut self, prefix: &str) -> String {
        self.ok(&format!("etcdctl get --prefix {prefix}"))
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Waits until all that was written so far can be restored.
    #[track_caller]
    pub(crate) fn wait_archived(&mut self) {
        let now = self.ok("now");
        self.ok("etcdctl lease grant 1000");
        let found = e2e::poll_every(POLL_INTERVAL, TIMEOUT, || {
            let status: Value =
                serde_json::from_str(&self.run("etcdctl archive status -w json").stdout).ok()?;
            (status["safe_until"].as_str()? > now.trim()).then_some(())
        });
        assert!(found.is_some(), "{now} is not safe:\n{}", self.run("etcdctl archive status"));
    }

    /// Stops the first member, and starts it with other settings.
    fn restart(&mut self, adjust: impl FnOnce(Spec) -> Spec) {
        let member = self.cluster.member_mut(0);
        let _ = member.terminate();
        *member = adjust(member.spec().clone()).start();
    }

    /// Runs a line while the first member can write nothing.
    fn while_paused(&mut self, line: &str) {
        self.cluster.member_mut(0).signal(Signal::SIGSTOP);
        self.ok(line);
        self.cluster.member_mut(0).signal(Signal::SIGCONT);
    }

    /// Repeats a line until it prints a text.
    #[track_caller]
    fn wait_for(&mut self, line: &str, text: &str) {
        let mut output = Output::default();
        let found = e2e::poll_every(POLL_INTERVAL, TIMEOUT, || {
            output = self.run(line);
            (output.stdout.contains(text) || output.stderr.contains(text)).then_some(())
        });
        assert!(found.is_some(), "no {text:?} in\n$ {line}\n{output}");
    }

    /// Restores all members from a snapshot file, with the same settings and revisions.
    #[track_caller]
    fn start_from(&mut self, file: &str, adjust: impl Fn(Spec) -> Spec) {
        self.cluster.members_mut().iter_mut().for_each(e2e::Etcd::kill9);
        for spec in self.cluster.specs().to_vec() {
            std::fs::remove_dir_all(spec.data_dir()).expect("remove the old directory");
            let flags = [
                "name",
                "data-dir",
                "initial-cluster",
                "initial-cluster-token",
                "initial-advertise-peer-urls",
            ];
            let flags =
                flags.map(|flag| format!("--{flag}={}", spec.setting(flag).expect("a setting")));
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
            .for_each(|member| member.wait_ready(e2e::etcd::START_TIMEOUT));
    }
}
