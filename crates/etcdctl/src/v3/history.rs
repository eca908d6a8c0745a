//! `history`: shows who has changed keys, and when.
//!
//! Source:     docs/guides/backup.md.

use archive::Target;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use cli::{Call, Clock, Command, Flag, Kind, Stop, note};
use client::v3::history::{Change, ChangesRequest};
use datadir::from_archive::Compacted;
use gojson::{Object, push_list, replace_broken};
use offline::archive::{HISTORY, IDENTITY};

use super::past::{self, FROM, Source};
use super::range::PREFIX;
use super::session::{self, BAD_ARGUMENTS, Session};
use super::show::Show;
use super::stored::glimpse;

/// Limit for `--limit`, because all changes are kept until they are printed.
const LIMIT_MAX: i64 = 100_000;
/// A change that is dated this many milliseconds before an earlier one shows a wrong clock.
const CLOCK_SKEW_MS: i64 = 5_000;
const HEADS: [&str; 8] =
    ["time", "revision", "action", "key", "author", "address", "cause", "value"];

const FLAGS: &[Flag] = &[
    PREFIX,
    Flag::new(
        &["since"],
        Kind::Text,
        "only changes after this time, such as 2h or '2026-12-24 17:59'",
    ),
    Flag::number(&["limit"], "greatest number of changes, up to 100000").or("100"),
    Flag::new(&["v2"], Kind::Switch, "look at the v2 tree; revisions are then its indexes"),
    FROM,
    IDENTITY,
    HISTORY,
];

pub(crate) const COMMAND: Command =
    Command::new("history", "<key>", "show who has changed a key or prefix, and when", FLAGS, run)
        .with_full_name()
        .with_details(
            "The newest change comes first; deleted keys are included. A compaction leaves only the last change of\n\
             each key that exists; --from reads older ones. -w json is for programs.\n\
             Example: etcdctl history --prefix /app/ --since '10 minutes ago'",
        );

fn run(call: &Call) -> Result<(), Stop> {
    let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
    let (flags, clock) = (&call.flags, Clock::local());
    if call.arguments.len() != 1 || (call.bytes(0).is_empty() && !flags.is("prefix")) {
        return fail("history takes one key, or one prefix with --prefix");
    }
    if !(1..=LIMIT_MAX).contains(&flags.number("limit")) {
        return fail("--limit must be from 1 to 100000");
    }
    if flags.is("v2") && flags.is_given("from") {
        return fail("--from has no changes of the v2 tree");
    }
    let since = past::time(call, "since", &clock)?;
    let work = async |session: Session| {
        let wanted = (Target::EndSince(since.unwrap_or(0).cast_unsigned()), Compacted::Kept);
        let source = Source::open(call, wanted).await?;
        let source = source.unwrap_or_else(|| Source::Cluster(session.client.clone()));
        let (is_prefix, v2) = (flags.is("prefix"), flags.is("v2"));
        let (key, limit) = (call.bytes(0).to_vec().into(), flags.number("limit"));
        let mut request = ChangesRequest { key, is_prefix, v2, limit, ..ChangesRequest::default() };
        if let Some(since) = since {
            request.after = source.moment(since, v2).await?.revision;
        }
        let (changes, remark) = list(&source, request.clone(), since).await?;
        let history = History { changes, clock: clock.clone() };
        session.show(&history)?;
        remark.into_iter().chain(history.clock_warning()).for_each(|line| note(&line));
        if history.changes.is_empty() && !v2 && !flags.is_given("from") {
            let in_v2 =
                source.changes(ChangesRequest { v2: true, after: 0, limit: 1, ..request }).await;
            if in_v2.is_ok_and(|found| !found.changes.is_empty()) {
                cli::hint("the v2 tree has such changes; add --v2");
            }
        }
        Ok(())
    };
    session::run(call, |session| session::until_interrupted(work(session)))
}

/// Returns the changes, and a remark if older ones are left out.
async fn list(
    source: &Source,
    mut request: ChangesRequest,
    since: Option<i64>,
) -> Result<(Vec<Change>, Option<String>), Stop> {
    // Without a revision for that time, the changes that a compaction has left may be older.
    let oldest_ms = since.filter(|_| request.after == 0).unwrap_or(0);
    let mut changes = Vec::new();
    loop {
        let mut page = source.changes(request.clone()).await?;
        page.changes.retain(|change| change.unix_ms == 0 || change.unix_ms > oldest_ms);
        request.limit -= i64::try_from(page.changes.len()).unwrap_or(i64::MAX);
        changes.append(&mut page.changes);
        request.before = page.next;
        let gone = page.compacted_revision;
        let remark = match page.next {
            Some(_) if request.limit > 0 => continue,
            Some(_) => Some("there may be older changes; --limit shows more".to_owned()),
            None if gone <= request.after => None,
            None if request.v2 => Some(format!("changes up to index {gone} are no longer kept")),
            None => Some(format!(
                "changes up to revision {gone} are compacted; --from reads them in an archive"
            )),
        };
        return Ok((changes, remark));
    }
}

struct History {
    changes: Vec<Change>,
    clock: Clock,
}

impl History {
    fn rows(&self) -> Vec<Vec<String>> {
        let or = |text: &str, other: &str| if text.is_empty() { other } else { text }.to_owned();
        let row = |change: &Change| {
            let author = match (change.cause.as_str(), change.certificate.as_str()) {
                ("", _) => "unknown".to_owned(),
                (_, "") => or(&change.user, "-"),
                (_, name) => format!("CN={name}"),
            };
            let value = (change.action != "delete")
                .then(|| glimpse(&change.value, change.value_size.cast_unsigned()));
            vec![
                self.time(change).unwrap_or_else(|| "unknown".to_owned()),
                change.revision.to_string(),
                change.action.clone(),
                cli::escape(&change.key),
                author,
                or(&change.address, "-"),
                or(&change.cause, "-"),
                value.unwrap_or_default(),
            ]
        };
        self.changes.iter().map(row).collect()
    }

    fn time(&self, change: &Change) -> Option<String> {
        (change.unix_ms > 0).then(|| self.clock.show(change.unix_ms))
    }

    fn clock_warning(&self) -> Option<String> {
        let dated: Vec<&Change> = self.changes.iter().filter(|change| change.unix_ms > 0).collect();
        let pair =
            dated.windows(2).find(|pair| pair[0].unix_ms < pair[1].unix_ms - CLOCK_SKEW_MS)?;
        let (later, earlier) = (pair[0].revision, pair[1].revision);
        Some(format!(
            "warning: revision {later} is dated before revision {earlier}; check the clocks of the members"
        ))
    }
}

impl Show for History {
    fn simple(&self, _: bool) -> Vec<u8> {
        if self.changes.is_empty() { Vec::new() } else { cli::columns(&HEADS, &self.rows()).into() }
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        push_list(&mut out, &self.changes, |out, change| {
            let mut object = Object::open(out);
            object.signed("revision", change.revision);
            object.string("action", &change.action);
            object.string("key", &replace_broken(&change.key));
            if str::from_utf8(&change.key).is_err() {
                object.string("key_base64", &BASE64.encode(&change.key));
            }
            let time = self.time(change).unwrap_or_default();
            let (user, certificate) = (&change.user, &change.certificate);
            let known = [
                ("time", &time),
                ("user", user),
                ("certificate", certificate),
                ("address", &change.address),
                ("cause", &change.cause),
            ];
            known
                .into_iter()
                .filter(|(_, text)| !text.is_empty())
                .for_each(|(name, text)| object.string(name, text));
            if change.action != "delete" {
                object.string("value", &replace_broken(&change.value));
                object.signed("value_size", change.value_size);
            }
            object.finish();
        });
        out
    }

    fn table(&self) -> Option<String> {
        Some(cli::table(&HEADS, &self.rows()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_an_hour_wrong_gives_a_warning_and_a_small_difference_does_not() {
        let warning = |times: [i64; 3]| {
            let change = |(revision, unix_ms)| Change { revision, unix_ms, ..Change::default() };
            let changes =
                (1..4).zip(times).map(change).collect::<Vec<_>>().into_iter().rev().collect();
            History { changes, clock: Clock::local() }.clock_warning()
        };
        assert_eq!([warning([9_000, 0, 9_001]), warning([9_000, 5_000, 9_001])], [None, None]);
        assert!(
            warning([9_000, 3_609_000, 9_001])
                .is_some_and(|it| it.contains("3 is dated before revision 2"))
        );
    }
}
