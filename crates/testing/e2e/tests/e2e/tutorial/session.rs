//! Runs the commands of a document in shells.

use std::time::Duration;

use e2e::etcdctl::{Finished, run};
use e2e::{Exit, Process, Program, Shell, until};
use nix::sys::signal::Signal;

use super::console::{Document, Step};
use super::normal;
use super::site::Site;

/// Maximum time for a command to end, and for the output of a watch to arrive.
const PATIENCE: Duration = Duration::from_secs(30);
/// Maximum time until a membership change is accepted. The cluster refuses it until all members
/// have been connected for 5 s.
const MEMBER_PATIENCE: Duration = Duration::from_secs(30);
/// Maximum time until a member has applied the last write, so that a read through this member
/// returns it.
const READ_PATIENCE: Duration = Duration::from_secs(5);
/// If the test writes the outputs to the document, it does not know how long they will be. The
/// output of a watch then counts as complete if the watch prints nothing for this time.
const QUIET: Duration = Duration::from_millis(700);
/// A file that must exist in the working directory, because a command in a document lists it with
/// `ls`.
const FILE: &str = "README.md";

pub(super) struct Session<'a> {
    site: &'a Site,
    shell: Shell,
    /// The exit code of the last command. It replaces `$?` in the next command.
    last_exit: i32,
    is_blessing: bool,
    /// Whether the commands set `ETCDCTL_API` where the document does so.
    sets_api: bool,
    /// Whether `sleep` is run as printed. Otherwise it lasts until all keys with a TTL are gone.
    sleeps_as_printed: bool,
    /// Whether the last command was such a `sleep`, so that the next one gets a single try.
    has_slept: bool,
}

/// The start of a command that sets the variable for choosing the API.
const API: &str = "ETCDCTL_API=";

impl<'a> Session<'a> {
    pub(super) fn new(site: &'a Site, client: Program) -> Self {
        let shell = Shell::new(site.home(), client, &site.default_endpoint());
        std::fs::write(shell.home().join(FILE), "").expect("write a file");
        let is_blessing = std::env::var_os("ETCH_BLESS").is_some();
        let (sleeps_as_printed, has_slept) = (false, false);
        Self {
            site,
            shell,
            last_exit: 0,
            is_blessing,
            sets_api: true,
            sleeps_as_printed,
            has_slept,
        }
    }

    /// Runs `sleep` as a reader would, if `as_printed` is set.
    pub(super) fn sleeping(mut self, as_printed: bool) -> Self {
        self.sleeps_as_printed = as_printed;
        self
    }

    /// Removes the variable that chooses the API from all commands.
    pub(super) fn without_api(mut self) -> Self {
        self.sets_api = false;
        self
    }

    /// Runs all steps of a document. Returns the outputs of their commands, or `None` for a step
    /// that is skipped.
    pub(super) fn run(
        &mut self,
        document: &Document,
        is_left_out: &dyn Fn(&Step) -> bool,
    ) -> Vec<Option<String>> {
        let steps = document.steps();
        let mut outputs = vec![None; steps.len()];
        let mut watches: Vec<(usize, Process)> = Vec::new();
        for (at, step) in steps.iter().enumerate() {
            // The output of a watch is caused by the commands in the next block of the document. So
            // the watch is stopped after that block.
            let is_over = |(begun, _): &mut (usize, Process)| steps[*begun].block + 1 < step.block;
            for (begun, watch) in watches.extract_if(.., is_over) {
                outputs[begun] = Some(self.finish(&steps[begun], watch));
            }
            if is_left_out(step) {
                continue;
            }
            if step.command.contains("watch ") {
                self.site.wait_watchers(watches.len());
                watches.push((at, self.shell.start(&self.site.here(&step.command))));
                self.site.wait_watchers(watches.len());
            } else {
                outputs[at] = Some(self.type_in(step));
            }
        }
        for (begun, watch) in watches {
            outputs[begun] = Some(self.finish(&steps[begun], watch));
        }
        outputs
    }

    /// Runs the command of a step until the command ends. Returns its output.
    fn type_in(&mut self, step: &Step) -> String {
        let mut command = step.command.as_str();
        if !self.sets_api {
            if command.starts_with(&format!("export {API}")) {
                return String::new();
            }
            let words = command.strip_prefix(API).and_then(|rest| rest.split_once(' '));
            command = words.map_or(command, |(_, command)| command);
        }
        if let Some(setting) = command.strip_prefix("export ") {
            let (name, value) = setting.split_once('=').expect("export NAME=value");
            self.shell.export(name, &self.site.here(value.trim_matches('"')));
            return String::new();
        }
        let is_sleep = command.starts_with("sleep ");
        let follows_sleep =
            std::mem::replace(&mut self.has_slept, is_sleep && self.sleeps_as_printed);
        let patience = if follows_sleep { Duration::ZERO } else { patience(&step.command) };
        if is_sleep && !self.sleeps_as_printed {
            assert!(self.site.wait_expired(), "line {}: keys do not run out", step.line);
            return String::new();
        }
        let line = format!("exec 2>&1; (exit {}); {command}", self.last_exit);
        let line = self.site.here(&line);
        let once = || run(self.shell.command(&line), "", PATIENCE);
        let is_expected = |found: &Finished| match self.is_blessing {
            true => {
                !["unhealthy cluster", "no leader"].iter().any(|end| found.stdout.contains(end))
            }
            false => normal::is_same(&step.command, &step.output, &self.site.there(&found.stdout)),
        };
        let mut finished = once();
        let _ = until(patience, || {
            let is_done = is_expected(&finished);
            if !is_done && patience > Duration::ZERO {
                finished = once();
            }
            is_done.then_some(())
        });
        self.last_exit = match finished.exit {
            Exit::Code(code) => code,
            Exit::Signal(signal) => panic!("line {}: ended by signal {signal}", step.line),
        };
        self.site.there(&finished.stdout)
    }

    /// Waits until a watch ends or has printed as many lines as the document shows. Then stops the
    /// watch, as ctrl-c does.
    fn finish(&self, step: &Step, mut watch: Process) -> String {
        let is_endless = ["exec-watch", "--forever"].iter().any(|word| step.command.contains(word));
        if is_endless && self.is_blessing {
            let mut known = String::new();
            while until(QUIET, || (watch.log() != known).then_some(())).is_some() {
                known = watch.log();
            }
        } else if is_endless {
            let length = step.output.lines().count();
            // If the watch prints too few lines, the later comparison with the document reports
            // that.
            let _ = until(PATIENCE, || (watch.log().lines().count() >= length).then_some(()));
        }
        if is_endless {
            watch.signal_group(Signal::SIGINT);
        }
        let exit = watch.wait(PATIENCE);
        assert_eq!(exit, Exit::Code(0), "line {}: {}", step.line, watch.log());
        self.site.there(&watch.log())
    }
}

/// Returns how long a command is repeated until it prints the expected output.
fn patience(command: &str) -> Duration {
    let is_of = |names: &[&str]| names.iter().any(|name| command.contains(name));
    if is_of(&["member add", "member remove", "member update"]) {
        MEMBER_PATIENCE
    } else if is_of(&[" get ", " ls", "member list", "cluster-health"]) {
        READ_PATIENCE
    } else {
        Duration::ZERO
    }
}
