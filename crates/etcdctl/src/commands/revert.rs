//! `revert`: restores keys to their values at an earlier time or revision.
//!
//! Invariants: a key is written only if it is still as it was when the plan was made. For a
//!             value that is too large for a transaction, that is checked before and after the write.
//! Source:     docs/guides/backup.md.

mod coverage;
mod plan;
mod preview;
mod undo;

use archive::Target;
use cli::{Call, Clock, Command, Flag, Kind, Stop, hint};
use etch_client::etcdserverpb::RangeRequest;
use offline::archive::{HISTORY, IDENTITY};

use crate::shared::consent::{self, DRY_RUN, HIDE_VALUES, SHOW_VALUES, YES};
use crate::shared::past::{self, FROM, Source};
use crate::shared::range::{PREFIX, Range};
use crate::shared::rerun::{self, CLUSTER_ID, Printer};
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, UNMET, failed};
use crate::shared::writer::{DIGEST, Digest, Leases, Purpose, Revisions, Writer};
use plan::{Plan, Rules};
use preview::Preview;
use undo::Undo;

const FLAGS: &[Flag] = &[
    PREFIX,
    Flag::new(
        &["to-time"],
        Kind::Text,
        "revert to this time, such as '10 minutes ago' or 2026-12-24T17:59:00Z",
    ),
    Flag::number(&["to-revision"], "revert to this revision"),
    Flag::new(
        &["undo"],
        Kind::Texts,
        "revert only what one command wrote in these revisions, such as 42,44-47",
    ),
    Flag::new(&["allow-root"], Kind::Switch, "allow the prefix / or an empty one"),
    YES,
    DRY_RUN,
    SHOW_VALUES,
    HIDE_VALUES,
    CLUSTER_ID,
    DIGEST,
    Flag::number(
        &["looked-at"],
        "revision of an earlier preview; keys that have changed since are not written",
    ),
    Flag::new(
        &["skip-changed"],
        Kind::Switch,
        "skip keys that others have changed, instead of stopping",
    ),
    Flag::new(
        &["include-leased"],
        Kind::Switch,
        "also revert keys that have or had a lease, such as locks; their owners are not notified",
    ),
    FROM,
    IDENTITY,
    HISTORY,
];

pub(crate) const COMMAND: Command = Command::new(
    "revert",
    "<key>...",
    "restore the earlier values of v3 keys or prefixes",
    FLAGS,
    run,
)
.with_full_name()
.with_details(
    "Shows what would be created, changed and deleted, and writes only with --yes or after asking\n\
     on a terminal. Keys with a lease are listed and skipped. Keys are written in batches of up\n\
     to 128; if interrupted, it prints the command to resume. With a snapshot file, the default\n\
     is its state. Exits with 75 if others have changed keys, or if a lease keeps a permanent key\n\
     from being restored. For v2 keys, use `export --v2 --from` and `apply --v2`.\n\
     Example: etcdctl revert --prefix /app/ --to-time '10 minutes ago'",
);

fn run(call: &Call) -> Result<(), Stop> {
    check_arguments(call)?;
    let clock = Clock::local();
    let undone = undone(call)?;
    let target = target(call, undone.as_ref(), &clock)?;

    session::run(call, async |session: Session| {
        let printer = Printer::for_v3(&session, call.bytes(0)).await?;
        let may_miss_v2 = coverage::check(&session).await?;
        let (plan, states) =
            session::until_interrupted(look(&session, target, undone.as_ref(), &clock)).await?;

        if plan.changed > 0 && !call.flags.is("skip-changed") && !call.flags.is("dry-run") {
            let text =
                "nothing was written, because others have changed keys since those revisions";
            return Err(Stop::error(UNMET, text).with_hint("--skip-changed undoes the other keys"));
        }

        let unrestored = plan.unrestored;
        if plan.is_empty() {
            explain_empty_plan(call, may_miss_v2);
        } else {
            write(&session, &printer, plan, states).await?;
        }

        if unrestored > 0 && !call.flags.is("dry-run") {
            let text = format!(
                "{unrestored} of the skipped keys are or were permanent, and stay unrestored"
            );
            let remedy = if call.flags.is("include-leased") {
                "their earlier lease is gone; delete them, or put the values that you want"
            } else {
                "add --include-leased, or delete those whose earlier lease is gone"
            };
            return Err(Stop::error(UNMET, text).with_hint(remedy));
        }
        Ok(())
    })
}

fn explain_empty_plan(call: &Call, may_miss_v2: bool) {
    if !call.flags.is("prefix") && keys(call).any(|key| key.ends_with(b"/")) {
        hint("that is a single key; for all keys with this prefix, add --prefix");
    }
    if may_miss_v2 {
        hint("v2 keys were not looked at, because revert covers only v3 keys");
    }
}

/// Writes a plan if the user agrees.
async fn write(
    session: &Session,
    printer: &Printer,
    mut plan: Plan,
    states: States,
) -> Result<(), Stop> {
    let call = &session.call;
    let arguments: Vec<_> = keys(call).collect();
    let States { old, looked } = states;

    // A relative time would mean another state later.
    let target =
        if call.flags.is_given("undo") { String::new() } else { format!(" --to-revision {old}") };
    let again = |purpose: &str, more: &str| {
        let added = format!("{target} --looked-at {looked} --yes{more}");
        match rerun::flags(call, &["to-time", "to-revision"]) {
            Some(flags) => {
                format!("{purpose}: {}", printer.line("revert", &arguments, &(flags + &added)))
            }
            None => format!("{purpose}, run the command again with{added}"),
        }
    };
    let skip = |is_needed: bool| {
        if is_needed && !call.flags.is("skip-changed") { " --skip-changed" } else { "" }
    };
    if !consent::to_write(call, || again("to write exactly this", skip(plan.changed > 0))).await? {
        return Ok(());
    }

    let purpose = Purpose::Revert { skips_changed: call.flags.is("skip-changed") };
    let mut writer = Writer::new(&session.client, purpose, looked);
    let total = plan.left();
    let outcome = session::until_interrupted(writer.write(total, &mut || plan.take())).await;

    let kept = rerun::switches(call, &["prefix", "include-leased", "hide-values"]);
    writer.report(|undo| printer.line("revert", &arguments, &format!("{kept}{undo}"))).await;

    let resume = again("to resume", skip(writer.has_met_changes()));
    let has_begun = writer.has_written() || writer.has_met_changes();
    outcome.map_err(|stop| stop.with_hints(has_begun.then_some(resume)))
}

fn check_arguments(call: &Call) -> Result<(), Stop> {
    let (flags, misuse) = (&call.flags, |text: &str| Stop::error(BAD_ARGUMENTS, text));
    if call.arguments.is_empty() || (keys(call).any(<[u8]>::is_empty) && !flags.is("prefix")) {
        return Err(misuse("revert takes keys, or prefixes with --prefix"));
    }
    if let Some(name) =
        ["to-revision", "looked-at"].iter().find(|it| flags.is_given(it) && flags.number(it) < 1)
    {
        return Err(misuse(&format!("--{name} must be at least 1")));
    }

    if flags.is_given("digest") && !flags.is_given("undo") {
        return Err(misuse("--digest needs --undo"));
    }

    // An undo is limited by its revisions.
    let is_root = flags.is("prefix") && keys(call).any(|key| matches!(key, b"" | b"/"));
    if is_root && !flags.is("allow-root") && !flags.is_given("undo") {
        return Err(misuse("with this prefix, revert would change all keys")
            .with_hint("check the prefix for an unset variable, or add --allow-root"));
    }
    Ok(())
}

/// Returns the revisions in `--undo`.
fn undone(call: &Call) -> Result<Option<Revisions>, Stop> {
    let parse = || {
        Revisions::parse(&call.flags.list("undo")).ok_or_else(|| {
            Stop::error(
                BAD_ARGUMENTS,
                "--undo takes ascending revisions from 2 on, such as 42,44-47",
            )
        })
    };
    call.flags.is_given("undo").then(parse).transpose()
}

/// Returns the latest state that the source must have.
fn target(call: &Call, undone: Option<&Revisions>, clock: &Clock) -> Result<Target, Stop> {
    let flags = &call.flags;
    let revision = flags.is_given("to-revision").then(|| flags.number("to-revision"));
    match (past::time(call, "to-time", clock)?, revision, undone.and_then(Revisions::last)) {
        (Some(unix_ms), None, None) => Ok(Target::Time(unix_ms.cast_unsigned())),
        (None, Some(revision), None) | (None, None, Some(revision)) => {
            Ok(Target::Revision(revision.cast_unsigned()))
        }
        (None, None, None) if flags.is_given("from") && !past::is_archive(call) => Ok(Target::End),
        _ => Err(Stop::error(BAD_ARGUMENTS, "give one of --undo, --to-time or --to-revision")),
    }
}

/// The revisions between which a plan was made.
#[derive(Clone, Copy)]
struct States {
    /// The revision to revert to, in the source.
    old: i64,
    /// The cluster's revision when the plan was made.
    looked: i64,
}

/// Makes the plan, and prints it.
async fn look(
    session: &Session,
    target: Target,
    undone: Option<&Revisions>,
    clock: &Clock,
) -> Result<(Plan, States), Stop> {
    let (call, cluster) = (&session.call, Source::Cluster(session.client.clone()));
    let mut preview = Preview::new(session)?;
    let (source, latest) = Source::at(session, target, clock).await?;
    let old = undone.map_or(latest, |undone| undone.runs()[0].start() - 1);
    if old == 1 && matches!(target, Target::Time(_)) {
        let stop = Stop::error(
            FAILED,
            "that time is before the first change, so all keys would be deleted",
        );
        return Err(stop.with_hint("check the time, or use --to-revision 1"));
    }
    let ranges = ranges(call);
    let first = RangeRequest {
        limit: 1,
        keys_only: true,
        ..read(&ranges[0], call.flags.number("looked-at"))
    };
    let looked = match session.client.range(first.clone()).await.map_err(failed) {
        Ok(_) if first.revision > 0 => first.revision,
        Ok(response) => response.header.unwrap_or_default().revision,
        Err(stop) if past::is_compacted(&stop) => {
            return Err(
                stop.with_hint("omit --looked-at for a new preview of the remaining changes")
            );
        }
        Err(stop) => return Err(stop),
    };
    let states = States { old, looked };
    let leases = Leases::new(&session.client);
    let undo = undone.map(|undone| Undo::new(&source, undone));
    if let Some(undo) = undo.as_ref().filter(|_| call.flags.is_given("digest")) {
        check_digest(call, undo).await?;
    }

    let keys = ranges.iter().map(|it| [source.keys(read(it, old)), cluster.keys(read(it, looked))]);
    let rules = Rules { leases, includes_leased: call.flags.is("include-leased"), undo };
    let plan = Plan::make(keys, rules, &mut |step, current, skip| preview.add(step, current, skip))
        .await?;
    preview.finish(states)?;
    Ok((plan, states))
}

/// Clusters that were started with the same flags have the same ID, but other histories.
async fn check_digest(call: &Call, undo: &Undo<'_>) -> Result<(), Stop> {
    let mut digest = Digest::default();
    for range in ranges(call) {
        undo.add_to_digest(&read(&range, 0), &mut digest).await?;
    }
    if digest.is_in(call) {
        return Ok(());
    }

    let text = "these revisions wrote other keys than those for which the command was printed";
    Err(Stop::error(FAILED, text)
        .with_hint("check the prefix, and whether the cluster was replaced or restored since"))
}

fn read(range: &Range, revision: i64) -> RangeRequest {
    let (key, range_end) = (range.key.clone().into(), range.end.clone().into());
    RangeRequest { key, range_end, revision, ..RangeRequest::default() }
}

fn keys(call: &Call) -> impl Iterator<Item = &[u8]> {
    (0..call.arguments.len()).map(|position| call.bytes(position))
}

/// Returns the ranges of the arguments, in order and without overlaps.
fn ranges(call: &Call) -> Vec<Range> {
    let is_prefix = call.flags.is("prefix");
    let mut keys: Vec<_> = keys(call).collect();
    keys.sort_unstable();
    keys.dedup_by(|key, earlier| key == earlier || (is_prefix && key.starts_with(earlier)));
    let range = |key: &[u8]| {
        if is_prefix {
            Range::with_prefix(key)
        } else {
            Range { key: key.to_vec(), end: Vec::new() }
        }
    };
    keys.into_iter().map(range).collect()
}
