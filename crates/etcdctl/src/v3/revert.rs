//! `revert`: gives keys the values that they had at an earlier time or revision.
//!
//! Invariants: a key is written only if it is still as it was when the plan was made.
//! Source:     docs/guides/backup.md.

mod plan;
mod preview;
mod write;

use std::io::IsTerminal as _;

use archive::Target;
use cli::{Call, Clock, Command, Flag, Kind, Stop, hint, note, quote};
use client::v3::etcdserverpb::RangeRequest;
use datadir::from_archive::Compacted;
use offline::archive::{HISTORY, IDENTITY};

use super::past::{self, FROM, Source};
use super::range::{PREFIX, Range};
use super::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};
use plan::{Leases, Plan};
use preview::Preview;
use write::Writer;

const FLAGS: &[Flag] = &[
    PREFIX,
    Flag::new(
        &["to-time"],
        Kind::Text,
        "go back to this time, such as '10 minutes ago' or 2026-12-24T17:59:00Z",
    ),
    Flag::number(&["to-revision"], "go back to this revision"),
    Flag::new(&["yes", "y"], Kind::Switch, "write without asking"),
    Flag::number(
        &["looked-at"],
        "revision of an earlier preview; keys that have changed since are not written",
    ),
    Flag::new(
        &["skip-changed"],
        Kind::Switch,
        "leave such keys alone and go on, instead of stopping",
    ),
    FROM,
    IDENTITY,
    HISTORY,
];

pub(crate) const COMMAND: Command =
    Command::new("revert", "<key>", "give a key or prefix the values that it had before", FLAGS, run)
        .with_full_name()
        .with_details(
            "Shows what would be created, changed and deleted, and writes only with --yes or after asking on a\n\
             terminal. Keys whose lease is gone are named and left out. More than 128 keys are not written at once;\n\
             if it is interrupted, it prints the command that goes on. With a snapshot file, the default is its state.\n\
             Example: etcdctl revert --prefix /app/ --to-time '10 minutes ago'",
        );

fn run(call: &Call) -> Result<(), Stop> {
    let clock = Clock::local();
    let target = target(call, &clock)?;
    session::run(call, async |session: Session| {
        let (plan, revisions) = session::until_interrupted(look(&session, target, &clock)).await?;
        let Revisions { old, looked } = revisions;
        if plan.is_empty() {
            if !call.flags.is("prefix") && call.bytes(0).ends_with(b"/") {
                hint("that is one key; for all keys that begin with it, add --prefix");
            }
            return Ok(());
        }
        let again = command(
            call,
            &format!("{} --to-revision {old} --looked-at {looked} --yes", source_flags(call)),
        );
        if !call.flags.is("yes") && !session::until_interrupted(is_confirmed()).await? {
            note("nothing was written");
            hint(&format!("to write exactly this: {again}"));
            return Ok(());
        }
        let mut writer = Writer::new(&session.client, call.flags.is("skip-changed"));
        let outcome = session::until_interrupted(writer.write(plan)).await;
        note(&writer.summary());
        if writer.has_written() {
            hint(&format!("to undo: {}", command(call, &format!(" --to-revision {looked}"))));
        }
        let skip = if writer.has_met_changes() { " --skip-changed" } else { "" };
        let has_begun = writer.has_written() || writer.has_met_changes();
        outcome
            .map_err(|stop| stop.with_hints(has_begun.then(|| format!("to go on: {again}{skip}"))))
    })
}

fn target(call: &Call, clock: &Clock) -> Result<Target, Stop> {
    let (flags, fail) = (&call.flags, |text: &str| Err(Stop::error(BAD_ARGUMENTS, text)));
    if call.arguments.len() != 1 || (call.bytes(0).is_empty() && !flags.is("prefix")) {
        return fail("revert takes one key, or one prefix with --prefix");
    }
    if let Some(name) =
        ["to-revision", "looked-at"].iter().find(|it| flags.is_given(it) && flags.number(it) < 1)
    {
        return fail(&format!("--{name} must be at least 1"));
    }
    match (past::time(call, "to-time", clock)?, flags.is_given("to-revision")) {
        (Some(unix_ms), false) => Ok(Target::Time(unix_ms.cast_unsigned())),
        (None, true) => Ok(Target::Revision(flags.number("to-revision").cast_unsigned())),
        (None, false) if flags.is_given("from") && !past::is_archive(call) => Ok(Target::End),
        _ => fail("give either --to-time or --to-revision"),
    }
}

/// The revisions between which a plan was made.
#[derive(Clone, Copy)]
struct Revisions {
    /// The one to go back to, in the source.
    old: i64,
    /// The one of the cluster.
    looked: i64,
}

/// Makes the plan, and prints it.
async fn look(session: &Session, target: Target, clock: &Clock) -> Result<(Plan, Revisions), Stop> {
    let (call, cluster) = (&session.call, Source::Cluster(session.client.clone()));
    let mut preview = Preview::new(session.format)?;
    let source = &match past::archive(call).await? {
        Some(archive) => Source::restore(archive, target, Compacted::Removed).await?,
        None => Source::open(session)?,
    };
    let old = match (target, source) {
        (Target::Revision(revision), _) => revision.cast_signed(),
        (Target::Time(unix_ms), _) if !past::is_archive(call) => {
            source.revision_at(unix_ms.cast_signed(), clock).await?
        }
        (_, Source::File(saved)) => saved.revision().0,
        (_, Source::Cluster(_)) => 0,
    };
    if old == 1 && matches!(target, Target::Time(_)) {
        let stop = Stop::error(
            FAILED,
            "that time lies before the first change, so all keys would be deleted",
        );
        return Err(stop.with_hint("check the time, or say --to-revision 1"));
    }
    let Range { key, end } = match call.bytes(0) {
        prefix if call.flags.is("prefix") => Range::with_prefix(prefix),
        key => Range { key: key.to_vec(), end: Vec::new() },
    };
    let range = |revision| RangeRequest {
        key: key.clone().into(),
        range_end: end.clone().into(),
        revision,
        ..RangeRequest::default()
    };
    let first = RangeRequest { limit: 1, keys_only: true, ..range(call.flags.number("looked-at")) };
    let looked = match session.client.range(first.clone()).await.map_err(failed) {
        Ok(_) if first.revision > 0 => first.revision,
        Ok(answer) => answer.header.unwrap_or_default().revision,
        Err(stop) if past::is_compacted(&stop) => {
            return Err(
                stop.with_hint("leave out --looked-at, for a new preview of what remains to do")
            );
        }
        Err(stop) => return Err(stop),
    };
    let (revisions, mut leases) = (Revisions { old, looked }, Leases::new(&session.client));
    let keys = [source.keys(range(old)), cluster.keys(range(looked))];
    let plan =
        Plan::make(keys, &mut leases, &mut |step, current| preview.add(step, current)).await?;
    preview.finish(revisions)?;
    Ok((plan, revisions))
}

/// Asks on the terminal, if there is one.
async fn is_confirmed() -> Result<bool, Stop> {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Ok(false);
    }
    eprint!("Write these changes? [y/N] ");
    let answer = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await;
    let answer = answer
        .map_err(|error| Stop::error(FAILED, error))?
        .and_then(Result::ok)
        .unwrap_or_default();
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Returns a command line for the same cluster and keys. It has no password.
fn command(call: &Call, flags: &str) -> String {
    let given = ["endpoints", "cacert", "cert", "key", "user"]
        .into_iter()
        .filter(|name| call.globals.is_given(name));
    let global = |name| {
        let value = call.globals.texts(name).join(",");
        let value =
            if name == "user" { value.split(':').next().unwrap_or_default() } else { &value };
        format!(" --{name} {}", quote(value.as_bytes()))
    };
    let (prefix, key) = (if call.flags.is("prefix") { " --prefix" } else { "" }, call.bytes(0));
    let globals: String = given.map(global).collect();
    if key.starts_with(b"-") {
        return format!("etcdctl{globals} revert{prefix}{flags} -- {}", quote(key));
    }
    format!("etcdctl{globals} revert{prefix} {}{flags}", quote(key))
}

fn source_flags(call: &Call) -> String {
    let given =
        ["from", "identity", "history"].into_iter().filter(|name| call.flags.is_given(name));
    given.map(|name| format!(" --{name} {}", quote(&call.flags.bytes(name)))).collect()
}
