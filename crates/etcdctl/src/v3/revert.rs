//! `revert`: restores keys to their values at an earlier time or revision.
//!
//! Invariants: a key is written only if it is still as it was when the plan was made. For a
//!             value that is too large for a transaction, that is checked before and after the write.
//! Source:     docs/guides/backup.md.

mod coverage;
mod plan;
mod preview;

use archive::Target;
use cli::{Call, Clock, Command, Flag, Kind, Stop, hint, note};
use etch_client::etcdserverpb::RangeRequest;
use offline::archive::{HISTORY, IDENTITY};

use super::past::{self, FROM, Source};
use super::range::{PREFIX, Range};
use super::rerun;
use super::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};
use super::writer::{Leases, Purpose, Writer};
use plan::{Plan, Rules};
use preview::Preview;

const FLAGS: &[Flag] = &[
    PREFIX,
    Flag::new(
        &["to-time"],
        Kind::Text,
        "revert to this time, such as '10 minutes ago' or 2026-12-24T17:59:00Z",
    ),
    Flag::number(&["to-revision"], "revert to this revision"),
    Flag::new(&["yes", "y"], Kind::Switch, "write without asking"),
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
     is its state. For v2 keys, use `export --v2 --from` and `apply --v2`.\n\
     Example: etcdctl revert --prefix /app/ --to-time '10 minutes ago'",
);

fn run(call: &Call) -> Result<(), Stop> {
    let clock = Clock::local();
    let target = target(call, &clock)?;
    session::run(call, async |session: Session| {
        let may_miss_v2 = coverage::check(&session).await?;
        let (mut plan, revisions) =
            session::until_interrupted(look(&session, target, &clock)).await?;
        let Revisions { old, looked } = revisions;
        if plan.is_empty() {
            if !call.flags.is("prefix") && keys(call).any(|key| key.ends_with(b"/")) {
                hint("that is a single key; for all keys with this prefix, add --prefix");
            }
            if may_miss_v2 {
                hint("v2 keys were not looked at, because revert covers only v3 keys");
            }
            return Ok(());
        }
        let source = rerun::texts(call, &["from", "identity", "history"]);
        let again =
            command(call, &format!("{source} --to-revision {old} --looked-at {looked} --yes"));
        if !call.flags.is("yes")
            && !session::until_interrupted(session::confirm("Write these changes?")).await?
        {
            note("nothing was written");
            hint(&format!("to write exactly this: {again}"));
            return Ok(());
        }
        let purpose = Purpose::Revert { skips_changed: call.flags.is("skip-changed") };
        let mut writer = Writer::new(&session.client, purpose);
        let total = plan.left();
        let outcome = session::until_interrupted(writer.write(total, &mut || plan.take())).await;
        note(&writer.summary());
        if writer.has_written() {
            hint(&format!("to undo: {}", command(call, &format!(" --to-revision {looked}"))));
        }
        let skip = if writer.has_met_changes() { " --skip-changed" } else { "" };
        let has_begun = writer.has_written() || writer.has_met_changes();
        outcome
            .map_err(|stop| stop.with_hints(has_begun.then(|| format!("to resume: {again}{skip}"))))
    })
}

fn target(call: &Call, clock: &Clock) -> Result<Target, Stop> {
    let (flags, fail) = (&call.flags, |text: &str| Err(Stop::error(BAD_ARGUMENTS, text)));
    if call.arguments.is_empty() || (keys(call).any(<[u8]>::is_empty) && !flags.is("prefix")) {
        return fail("revert takes keys, or prefixes with --prefix");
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
    /// The revision to revert to, in the source.
    old: i64,
    /// The cluster's revision when the plan was made.
    looked: i64,
}

/// Makes the plan, and prints it.
async fn look(session: &Session, target: Target, clock: &Clock) -> Result<(Plan, Revisions), Stop> {
    let (call, cluster) = (&session.call, Source::Cluster(session.client.clone()));
    let mut preview = Preview::new(session.format)?;
    let (source, old) = Source::at(session, target, clock).await?;
    if old == 1 && matches!(target, Target::Time(_)) {
        let stop = Stop::error(
            FAILED,
            "that time is before the first change, so all keys would be deleted",
        );
        return Err(stop.with_hint("check the time, or use --to-revision 1"));
    }
    let ranges = ranges(call);
    let range = |Range { key, end }: &Range, revision| RangeRequest {
        key: key.clone().into(),
        range_end: end.clone().into(),
        revision,
        ..RangeRequest::default()
    };
    let first = RangeRequest {
        limit: 1,
        keys_only: true,
        ..range(&ranges[0], call.flags.number("looked-at"))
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
    let revisions = Revisions { old, looked };
    let leases = Leases::new(&session.client);
    let keys =
        ranges.iter().map(|it| [source.keys(range(it, old)), cluster.keys(range(it, looked))]);
    let rules = Rules { leases, includes_leased: call.flags.is("include-leased") };
    let plan = Plan::make(keys, rules, &mut |step, current, skip| preview.add(step, current, skip))
        .await?;
    preview.finish(revisions)?;
    Ok((plan, revisions))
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

/// Returns a command line for the same cluster and keys. It omits the password.
fn command(call: &Call, flags: &str) -> String {
    let command = format!("revert{}", rerun::switches(call, &["prefix", "include-leased"]));
    rerun::line(call, &command, &keys(call).collect::<Vec<_>>(), flags)
}
