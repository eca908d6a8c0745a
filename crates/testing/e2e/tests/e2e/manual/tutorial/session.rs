//! Types the commands of a document as a reader would.

use std::time::Duration;

use e2e::transcripts::{Action, Output, Step, Terminal, is_blessing};
use e2e::{Program, Shell, until};

use super::normal;
use super::site::Site;

/// Maximum time until a membership change is accepted. The cluster refuses it until all members
/// have been connected for 5 s.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time until a member has applied the last write, so that a read through this member
/// returns it.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// A file that must exist in the working directory, because a command in a document lists it with
/// `ls`.
const FILE: &str = "README.md";

pub(super) struct Session<'a> {
    site: &'a Site,
    terminal: Terminal,
    /// The number of watches that run.
    watches: usize,
    /// The metric that counts them. `watch` may also follow the API that the page does not use.
    metric: &'static str,
    /// Whether `sleep` is run as printed. Otherwise it lasts until all keys with a TTL are gone.
    sleeps_as_printed: bool,
    /// Whether the last command was such a `sleep`, so that the next one gets a single try.
    has_slept: bool,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        site: &'a Site,
        client: Program,
        metric: &'static str,
        sleeps_as_printed: bool,
    ) -> Self {
        let shell = Shell::new(site.home(), client, &site.default_endpoint());
        std::fs::write(shell.home().join(FILE), "").expect("write a file");
        let terminal = Terminal::open(&shell);
        Self { site, terminal, watches: 0, metric, sleeps_as_printed, has_slept: false }
    }

    pub(super) fn run(&mut self, step: &Step) -> Option<Output> {
        match step.action {
            Action::Run => Some(self.run_to_end(step)),
            Action::Start => {
                self.site.wait_watchers(self.metric, self.watches);
                self.type_in(&format!("start watch{} exec {}", step.line, step.command));
                self.watches += 1;
                self.site.wait_watchers(self.metric, self.watches);
                None
            }
            Action::Finish => {
                self.watches -= 1;
                Some(self.finish(step))
            }
        }
    }

    /// Runs a command with stderr merged into stdout, and maps the output to the document's names.
    fn type_in(&mut self, command: &str) -> Output {
        let found = self.terminal.type_in(&format!("{{ {}\n}} 2>&1", self.site.here(command)), "");
        Output { stdout: self.site.there(&found.stdout), ..found }
    }

    fn run_to_end(&mut self, step: &Step) -> Output {
        let is_sleep = step.command.starts_with("sleep ");
        let follows_sleep =
            std::mem::replace(&mut self.has_slept, is_sleep && self.sleeps_as_printed);
        if is_sleep && !self.sleeps_as_printed {
            assert!(self.site.wait_expired(), "line {}: keys do not run out", step.line);
            return Output::default();
        }
        let is_expected = |found: &str| match is_blessing() {
            true => !["unhealthy cluster", "no leader"].iter().any(|end| found.contains(end)),
            false => normal::is_same(&step.command, &step.output.stdout, found),
        };
        let mut found = Output::default();
        let _ = until(if follows_sleep { Duration::ZERO } else { timeout(&step.command) }, || {
            found = self.type_in(&step.command);
            is_expected(&found.stdout).then_some(())
        });
        found
    }

    /// Waits until a watch ends, or stops it when it has printed as many lines as the document shows.
    fn finish(&mut self, step: &Step) -> Output {
        let (job, lines) = (format!("watch{}", step.line), step.output.stdout.lines().count());
        let stop = |signal| format!("await_lines {job} {lines}; signal {job} {signal};");
        // A v3 watch does not handle ctrl-c, which jobs ignore by default.
        let (stop, code) = if self.type_in("test \"$ETCDCTL_API\" = 3").code == 0 {
            (stop("TERM"), 143)
        } else if ["exec-watch", "--forever"].iter().any(|word| step.command.contains(word)) {
            (stop("INT"), 0)
        } else {
            (String::new(), 0)
        };
        let found = self.type_in(&format!("{stop} collect {job}"));
        assert_eq!(found.code, code, "line {}: {}", step.line, found.stdout);
        found
    }
}

/// Returns how long a command is repeated until it prints the expected output.
fn timeout(command: &str) -> Duration {
    let is_of = |names: &[&str]| names.iter().any(|name| command.contains(name));
    if is_of(&["member add", "member remove", "member update"]) {
        MEMBER_TIMEOUT
    } else if is_of(&[" get ", " ls", "member list", "cluster-health"]) {
        READ_TIMEOUT
    } else {
        Duration::ZERO
    }
}
