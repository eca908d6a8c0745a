//! `apply`: makes the keys under a prefix equal to a file.

use cli::{Call, Command, Flag, Kind, Stop, escape, note};
use keyfile::KEYS_MAX;

use super::compare::{Difference, Extras, Report};
use super::preview::Preview;
use super::safeguards::{self, ALLOW_EMPTY, ALLOW_ROOT, ALLOW_UNRELATED};
use super::source::{
    INCLUDE_HIDDEN, LINK_ROOT, PRUNE_FROM, STRIP_PREFIX, TRIM_NEWLINE, USAGE, Wanted,
};
use super::{V2, count_keys, v2, v3};
use crate::shared::consent::{self, DRY_RUN, HIDE_VALUES, SHOW_VALUES, YES};
use crate::shared::rerun::{self, CLUSTER_ID, Printer};
use crate::shared::session::{BAD_ARGUMENTS, FAILED, Session, UNMET};
use crate::shared::writer::{DIGEST, Digest, Step};

const FLAGS: &[Flag] = &[
    Flag::new(&["prune"], Kind::Switch, "delete keys that the source does not have"),
    PRUNE_FROM,
    Flag::new(
        &["if-unchanged"],
        Kind::Switch,
        "with --prune-from: write only keys that are still as that version has them",
    ),
    Flag::new(
        &["skip-changed"],
        Kind::Switch,
        "with --if-unchanged: skip the other keys, instead of stopping",
    ),
    ALLOW_ROOT,
    ALLOW_EMPTY,
    ALLOW_UNRELATED,
    YES,
    DRY_RUN,
    Flag::number(
        &["looked-at"],
        "revision of an earlier preview; stops at keys that have changed since",
    ),
    CLUSTER_ID,
    DIGEST,
    SHOW_VALUES,
    HIDE_VALUES,
    INCLUDE_HIDDEN,
    LINK_ROOT,
    STRIP_PREFIX,
    TRIM_NEWLINE,
    V2,
];

pub(crate) const COMMAND: Command = Command::new(
    "apply",
    USAGE,
    "write the keys of a file under a prefix",
    FLAGS,
    run,
)
.with_full_name()
.with_details(
    "Reads YAML, JSON, a directory with one file per key, or the output of `get -w json` or\n\
     `consul kv export`. Shows the differences, and writes only with --yes or after asking on a\n\
     terminal. It writes in one revision if the changes fit into a transaction; otherwise it says\n\
     so first, and can be rerun. Keys with a lease or TTL are never written. Exits with 75 if the\n\
     source has another value for one, or if others have changed the keys since the preview.",
);

/// The number of keys that an error names.
const SHOWN_KEYS_MAX: usize = 5;

fn run(call: &Call) -> Result<(), Stop> {
    check_flags(call)?;
    let wanted = Wanted::read(call)?;
    safeguards::check_source(call, &wanted)?;
    let earlier = Wanted::read_earlier(call)?;
    let extras = match &earlier {
        Some(earlier) => Extras::ReportedIfIn(earlier),
        None if call.flags.is("prune") => Extras::Reported,
        None => Extras::Ignored,
    };

    super::run(call, async |session: Session| {
        let is_v2 = call.flags.is("v2");
        let printer = if is_v2 {
            Printer::for_v2(&session)
        } else {
            Printer::for_v3(&session, &wanted.prefix).await?
        };
        let job = Job { call, session: &session, printer, wanted: &wanted, extras };
        let expected = earlier.as_ref().filter(|_| call.flags.is("if-unchanged"));
        let plan = Plan::new(&session, &wanted, expected)?;
        if is_v2 { v2::apply(&job, plan).await } else { v3::apply(&job, plan).await }
    })
}

fn check_flags(call: &Call) -> Result<(), Stop> {
    let flags = &call.flags;
    let text = if flags.is_given("looked-at") && (flags.is("v2") || flags.number("looked-at") < 1) {
        "--looked-at takes a revision of v3, at least 1"
    } else if flags.is_given("cluster-id") && flags.is("v2") {
        "--cluster-id works only with v3"
    } else if flags.is("if-unchanged") && !flags.is_given("prune-from") {
        "--if-unchanged needs --prune-from"
    } else if flags.is("skip-changed") && !flags.is("if-unchanged") {
        "--skip-changed needs --if-unchanged"
    } else {
        return Ok(());
    };
    Err(Stop::error(BAD_ARGUMENTS, text))
}

/// One run of the command.
pub(super) struct Job<'a> {
    pub(super) call: &'a Call,
    pub(super) session: &'a Session,
    pub(super) printer: Printer,
    pub(super) wanted: &'a Wanted,
    pub(super) extras: Extras<'a>,
}

impl Job<'_> {
    /// Ends the preview, and returns whether there is something to write that the user agrees to.
    pub(super) async fn confirm(
        &self,
        plan: &mut Plan<'_>,
        revision: Option<i64>,
        ignored: usize,
    ) -> Result<bool, Stop> {
        plan.preview.finish(revision)?;
        safeguards::check_plan(self.call, self.wanted, plan)?;
        if ignored > 0 && matches!(self.extras, Extras::Ignored) {
            note(&format!(
                "kept {} that the source lacks; --prune deletes them",
                count_keys(ignored)
            ));
        }

        // Half of a file is worse than none, so a conflict stops the other writes too.
        if let Some((cause, remedy)) = self.conflict(plan) {
            if !self.call.flags.is("dry-run") {
                let text = format!("nothing was written, because {cause}");
                return Err(Stop::error(UNMET, text).with_hint(remedy));
            }
            note(&format!("nothing would be written, because {cause}"));
            return Ok(false);
        }
        if plan.puts.is_empty() && plan.deletes.is_empty() {
            note("nothing to write");
            return Ok(false);
        }
        consent::to_write(self.call, || self.how_to_write(plan, revision)).await
    }

    /// Returns the cause and the remedy if the plan must not be written.
    fn conflict(&self, plan: &Plan<'_>) -> Option<(String, &'static str)> {
        let flags = &self.call.flags;
        if plan.leased > 0 {
            Some((
                format!("a lease or TTL holds another value in {}", count_keys(plan.leased)),
                "remove such a key from the source, delete it, or wait until it expires",
            ))
        } else if !plan.changed.is_empty() && !flags.is("skip-changed") {
            Some((
                format!("others have changed {}", count_keys(plan.changed.len())),
                "--skip-changed writes the other keys",
            ))
        } else if flags.is_given("digest") && !plan.digest().is_in(self.call) {
            Some((
                "the source or the keys have changed since the preview".to_owned(),
                "for a new preview, run the first command again",
            ))
        } else {
            None
        }
    }

    fn how_to_write(&self, plan: &Plan<'_>, revision: Option<i64>) -> String {
        let looked_at = revision.map(|revision| format!(" --looked-at {revision}"));
        let added = format!("{}{} --yes", looked_at.unwrap_or_default(), plan.digest().flag());

        // The variable in front of the command selects the API.
        let flags = rerun::flags(self.call, &["v2", "digest"]);
        let sources: Option<Vec<_>> =
            self.call.arguments[1..].iter().map(|it| rerun::path(it)).collect();
        let Some((flags, sources)) = flags.zip(sources) else {
            return format!("to write this, run the command again with{added}");
        };

        let sources = sources.iter().map(Vec::as_slice);
        let arguments: Vec<_> = [self.call.bytes(0)].into_iter().chain(sources).collect();
        format!("to write this: {}", self.printer.line("apply", &arguments, &(flags + &added)))
    }
}

/// The writes that remove the differences, which are printed as they are added.
pub(super) struct Plan<'a> {
    preview: Preview,
    wanted: &'a Wanted,
    pub(super) puts: Vec<Step>,
    pub(super) deletes: Vec<Step>,
    /// The number of puts that replace a value which none of the sources has.
    pub(super) overwritten: usize,
    /// The number of keys that have another value and a lease.
    leased: usize,
    /// The state in which a key must be to be written.
    expected: Option<&'a Wanted>,
    /// The keys that are in another state.
    pub(super) changed: Vec<Vec<u8>>,
}

impl<'a> Plan<'a> {
    fn new(
        session: &Session,
        wanted: &'a Wanted,
        expected: Option<&'a Wanted>,
    ) -> Result<Self, Stop> {
        let preview = Preview::new(session)?;
        Ok(Self {
            preview,
            wanted,
            puts: Vec::new(),
            deletes: Vec::new(),
            overwritten: 0,
            leased: 0,
            expected,
            changed: Vec::new(),
        })
    }

    /// Returns the checksum of the keys and actions.
    fn digest(&self) -> Digest {
        let mut digest = Digest::default();
        self.puts.iter().for_each(|put| digest.add(&put.key));
        self.deletes.iter().for_each(|delete| digest.remove(&delete.key));
        digest
    }

    fn is_unexpected(&self, difference: Difference<'_>) -> bool {
        let stored = match difference {
            Difference::Missing(_) => None,
            Difference::Changed(stored, _)
            | Difference::Extra(stored)
            | Difference::Leased(stored) => Some(&stored.value),
        };
        self.expected
            .is_some_and(|expected| expected.find(difference.key()).map(|it| &it.value) != stored)
    }

    /// Removes and returns the largest put. If it is written first and is too large for the cluster,
    /// the file is rejected before anything has changed.
    pub(super) fn take_largest_put(&mut self) -> Option<Step> {
        let (index, _) =
            self.puts.iter().enumerate().min_by_key(|(_, step)| std::cmp::Reverse(step.bytes()))?;
        Some(self.puts.remove(index))
    }
}

impl Report for Plan<'_> {
    fn add(&mut self, difference: Difference<'_>) -> Result<(), Stop> {
        if self.is_unexpected(difference) {
            self.changed.push(difference.key().to_vec());
            self.preview.skip(difference.key(), "others have changed it");
            return Ok(());
        }

        if let Difference::Changed(stored, _) = difference {
            self.overwritten += usize::from(!self.wanted.has_value(&stored.key, &stored.value));
        }
        match difference.step() {
            Some(put) if put.value.is_some() => self.puts.push(put),
            Some(_) if self.deletes.len() == KEYS_MAX => {
                let stop = Stop::error(FAILED, format!("more than {KEYS_MAX} keys to delete"));
                return Err(stop.with_hint("check the prefix, or delete them with `del --prefix`"));
            }
            Some(delete) => self.deletes.push(delete),
            None => self.leased += 1,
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
        if is_expected {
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
    stop.with_hint("for a new preview of what is left, run the command again, without --looked-at and --digest")
}
