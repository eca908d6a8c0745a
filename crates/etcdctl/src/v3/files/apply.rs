//! `apply`: makes the keys under a prefix equal to a file.

use cli::{Call, Command, Flag, Kind, Stop, escape, hint, note};
use keyfile::{KEYS_MAX, Location};

use super::compare::{Difference, Extras, Report};
use super::preview::{HIDE_VALUES, Preview};
use super::source::{STRIP_PREFIX, TRIM_NEWLINE, Wanted};
use super::{V2, count_keys, v2, v3};
use crate::v3::session::{self, BAD_ARGUMENTS, FAILED, Session, UNMET};
use crate::v3::writer::Step;
use crate::v3::{rerun, show};

const FLAGS: &[Flag] = &[
    Flag::new(&["prune"], Kind::Switch, "delete keys that the source does not have"),
    Flag::new(
        &["prune-from"],
        Kind::Path,
        "delete only those keys that this earlier version of the source had",
    ),
    Flag::new(&["allow-root"], Kind::Switch, "allow --prune with the prefix / or an empty one"),
    Flag::new(&["yes", "y"], Kind::Switch, "write without asking"),
    Flag::new(
        &["allow-empty"],
        Kind::Switch,
        "accept a source without keys, and prune despite an empty subdirectory",
    ),
    Flag::number(
        &["looked-at"],
        "revision of an earlier preview; stops at keys that have changed since",
    ),
    HIDE_VALUES,
    STRIP_PREFIX,
    TRIM_NEWLINE,
    V2,
];

pub(crate) const COMMAND: Command = Command::new(
    "apply",
    "<prefix> <file | directory | ->",
    "write the keys of a file under a prefix",
    FLAGS,
    run,
)
.with_full_name()
.with_details(
    "Reads YAML, JSON, a directory with one file per key, or the output of `get -w json` or\n\
     `consul kv export`. Shows the differences, and writes only with --yes or after asking on a\n\
     terminal. It writes in one revision if the changes fit into a transaction; otherwise it says\n\
     so first, and can be rerun. Keys with a lease or TTL are left alone. Exits with 75 if others\n\
     have changed the keys since the preview.",
);

/// The number of keys that an error names.
const SHOWN_KEYS_MAX: usize = 5;

fn run(call: &Call) -> Result<(), Stop> {
    if call.flags.is_given("looked-at")
        && (call.flags.is("v2") || call.flags.number("looked-at") < 1)
    {
        return Err(Stop::error(BAD_ARGUMENTS, "--looked-at takes a revision of v3, at least 1"));
    }
    let wanted = Wanted::read(call)?;
    check_for_accidents(call, &wanted)?;
    let earlier = call
        .flags
        .text("prune-from")
        .map(|path| Wanted::read_from(call, path.into()))
        .transpose()?;
    let extras = match &earlier {
        Some(earlier) => Extras::ReportedIfIn(earlier),
        None if call.flags.is("prune") => Extras::Reported,
        None => Extras::Ignored,
    };

    super::run(call, async |session: Session| {
        let job = Job { call, session: &session, wanted: &wanted, extras };
        let plan = Plan { preview: Preview::new(&session)?, puts: Vec::new(), deletes: Vec::new() };
        if call.flags.is("v2") { v2::apply(&job, plan).await } else { v3::apply(&job, plan).await }
    })
}

/// Rejects what an unset variable or a failed checkout leaves behind.
fn check_for_accidents(call: &Call, wanted: &Wanted) -> Result<(), Stop> {
    let prunes = call.flags.is("prune") || call.flags.is_given("prune-from");
    if call.flags.is("prune") && call.flags.is_given("prune-from") {
        return Err(Stop::error(BAD_ARGUMENTS, "--prune cannot be combined with --prune-from"));
    }

    let is_root = matches!(&wanted.prefix[..], b"" | b"/");
    if is_root && call.flags.is("prune") && !call.flags.is("allow-root") {
        let stop =
            Stop::error(BAD_ARGUMENTS, "with this prefix, --prune would delete all other keys");
        return Err(stop.with_hint("check the prefix for an unset variable, or add --allow-root"));
    }

    if call.flags.is("allow-empty") {
        return Ok(());
    }

    let remedy = "if that is intended, add --allow-empty";
    if wanted.entries.is_empty() {
        return Err(wanted.invalid(&Location::Whole, "the source has no keys").with_hint(remedy));
    }
    if prunes && let Some(directory) = &wanted.empty_directory {
        let text = "the directory is empty, like a submodule or volume that is missing";
        return Err(wanted.invalid(&Location::File(directory.clone()), text).with_hint(remedy));
    }
    Ok(())
}

/// One run of the command.
pub(super) struct Job<'a> {
    /// The command line as it was typed. Unlike the session's, it has no flags from variables.
    pub(super) call: &'a Call,
    pub(super) session: &'a Session,
    pub(super) wanted: &'a Wanted,
    pub(super) extras: Extras<'a>,
}

impl Job<'_> {
    /// Whether the user wants no values in the output, which suggested commands must respect too.
    pub(super) fn hides_values(&self) -> bool {
        self.call.flags.is("hide-values") || self.session.format.kind == show::Kind::Json
    }

    /// Ends the preview, and returns whether there is something to write that the user agrees to.
    pub(super) async fn confirm(
        &self,
        plan: &mut Plan,
        revision: Option<i64>,
        ignored: usize,
    ) -> Result<bool, Stop> {
        plan.preview.finish(revision)?;
        if ignored > 0 && matches!(self.extras, Extras::Ignored) {
            note(&format!(
                "kept {} that the source lacks; --prune deletes them",
                count_keys(ignored)
            ));
        }
        if plan.puts.is_empty() && plan.deletes.is_empty() {
            note("nothing to write");
            return Ok(false);
        }

        if self.ask("Write these changes?").await? {
            return Ok(true);
        }
        note("nothing was written");
        hint(&format!("to write this: {}", self.confirmed_line(revision)));
        Ok(false)
    }

    pub(super) async fn ask(&self, question: &str) -> Result<bool, Stop> {
        if self.call.flags.is("yes") {
            return Ok(true);
        }
        session::until_interrupted(session::confirm(question)).await
    }

    fn confirmed_line(&self, revision: Option<i64>) -> String {
        let switches = ["v2", "prune", "allow-empty", "allow-root", "trim-newline"];
        let hide = if self.hides_values() { " --hide-values" } else { "" };
        let looked_at = revision.map(|revision| format!(" --looked-at {revision}"));
        let flags = format!(
            "{}{hide}{}{} --yes",
            rerun::switches(self.call, &switches),
            rerun::texts(self.call, &["strip-prefix", "prune-from"]),
            looked_at.unwrap_or_default()
        );
        rerun::line(self.call, "apply", &[self.call.bytes(0), self.call.bytes(1)], &flags)
    }
}

/// The writes that remove the differences, which are printed as they are added.
pub(super) struct Plan {
    preview: Preview,
    pub(super) puts: Vec<Step>,
    pub(super) deletes: Vec<Step>,
}

impl Plan {
    /// Removes and returns the largest put. If it is written first and is too large for the cluster,
    /// the file is rejected before anything has changed.
    pub(super) fn take_largest_put(&mut self) -> Option<Step> {
        let (index, _) =
            self.puts.iter().enumerate().min_by_key(|(_, step)| std::cmp::Reverse(step.bytes()))?;
        Some(self.puts.remove(index))
    }
}

impl Report for Plan {
    fn add(&mut self, difference: Difference<'_>) -> Result<(), Stop> {
        match difference.step() {
            Some(put) if put.value.is_some() => self.puts.push(put),
            Some(_) if self.deletes.len() == KEYS_MAX => {
                let stop = Stop::error(FAILED, format!("more than {KEYS_MAX} keys to delete"));
                return Err(stop.with_hint("check the prefix, or delete them with `del --prefix`"));
            }
            Some(delete) => self.deletes.push(delete),
            None => {}
        }
        self.preview.add(difference)
    }

    fn flush(&mut self) -> Result<(), Stop> {
        self.preview.flush()
    }
}

/// The differences that are left after all writes. A write checks only its own key, so another
/// `apply` can change a key that needed no write, and leave a mixture of both files.
#[derive(Default)]
pub(super) struct Leftovers {
    /// Keys that are known to remain.
    expected: Vec<Vec<u8>>,
    count: usize,
    first_keys: Vec<String>,
}

impl Leftovers {
    pub(super) fn expecting(mut keys: Vec<Vec<u8>>) -> Self {
        keys.sort_unstable();
        Self { expected: keys, ..Self::default() }
    }

    /// Fails if the store is not as the source wants it.
    pub(super) fn into_result(self) -> Result<(), Stop> {
        if self.count == 0 {
            return Ok(());
        }
        let more = if self.count > self.first_keys.len() { ", …" } else { "" };
        let text = format!(
            "all changes were written, but others have changed {} since the preview: {}{more}",
            count_keys(self.count),
            self.first_keys.join(", ")
        );
        Err(Stop::error(UNMET, text))
    }
}

impl Report for Leftovers {
    fn add(&mut self, difference: Difference<'_>) -> Result<(), Stop> {
        let key = difference.key();
        let is_expected = self.expected.binary_search_by(|known| known[..].cmp(key)).is_ok();
        if is_expected || matches!(difference, Difference::Leased(_)) {
            return Ok(());
        }

        self.count += 1;
        if self.first_keys.len() < SHOWN_KEYS_MAX {
            self.first_keys.push(escape(key));
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Stop> {
        Ok(())
    }
}

/// Adds the remedy to an error that has ended the writes.
pub(super) fn with_rerun_hint(stop: Stop) -> Stop {
    stop.with_hint("for a new preview of what is left, run the command again, without --looked-at")
}
