//! `history`: shows who has changed keys, and when.
//!
//! Source:     docs/guides/backup.md.

mod archived;

use cli::{Call, Clock, Command, Flag, Kind, Stop, note};
use etch_client::history::{Change, ChangesRequest, Place};
use gojson::{Object, push_list};
use offline::archive::{HISTORY, IDENTITY};

use crate::shared::past::{self, FROM, Source};
use crate::shared::range::PREFIX;
use crate::shared::session::{self, BAD_ARGUMENTS, Session};
use crate::shared::show::{self, Show, text_or_base64};
use crate::shared::stored::glimpse;
use crate::shared::v2_keys::{self, Subject};

/// Limit for `--limit`, because all changes are kept until they are printed.
const LIMIT_MAX: i64 = 100_000;
/// If timestamps go backwards by more than this many milliseconds, a clock is assumed wrong.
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
    Flag::new(&["until"], Kind::Text, "only changes up to this time"),
    Flag::number(&["limit"], "maximum number of changes, up to 100000; -w json has no default")
        .or("100"),
    Flag::new(&["v2"], Kind::Switch, "read the v2 tree; revisions are then its indexes"),
    FROM,
    IDENTITY,
    HISTORY,
];

pub(crate) const COMMAND: Command =
    Command::new("history", "<key>", "show who changed a key or prefix, and when", FLAGS, run)
        .with_full_name()
        .with_details(
            "The newest change comes first; deleted keys are included. A compaction leaves only\n\
             the last change of each key that exists; --from reads older ones. -w json is for\n\
             scripts; of a value over 256 bytes, it has only value_start, and no value.\n\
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
        return fail("--from does not support the v2 tree");
    }
    let since = past::time(call, "since", &clock)?;
    let until = past::time(call, "until", &clock)?;
    if until.is_some() && since > until {
        return fail("--since must not be after --until");
    }
    let history = History { changes: Vec::new(), losses: Vec::new(), clock, since, until };
    session::run(call, |session| session::until_interrupted(list(session, history)))
}

/// Reads the changes, and prints them with remarks on what they lack.
async fn list(session: Session, mut history: History) -> Result<(), Stop> {
    let (call, flags) = (&session.call, &session.call.flags);
    let subject =
        Subject { key: call.bytes(0), is_prefix: flags.is("prefix"), includes_past: true };
    let v2 = !flags.is_given("from") && subject.is_read_from_v2(&session).await?;

    // A program would take a list that ends at the default limit for the whole history.
    let is_json = session.format.kind == show::Kind::Json;
    let lists_all = is_json && !flags.is_given("limit");
    let request = ChangesRequest {
        key: if v2 { v2_keys::path(subject.key) } else { subject.key.to_vec() }.into(),
        is_prefix: subject.is_prefix,
        v2,
        limit: if lists_all { LIMIT_MAX + 1 } else { flags.number("limit") },
        ..ChangesRequest::default()
    };

    let mut remarks = match past::archive(call).await? {
        Some(archive) => archived::add(&mut history, &archive, &request).await?,
        None => {
            let source = Source::open(&session)?;
            let left_out = history.add(&source, request.clone()).await?;
            // JSON has a limit only if the user has asked for it.
            let is_expected = is_json && matches!(left_out, LeftOut::OverLimit);
            let mut remarks = Vec::from_iter(left_out.remark(&source, v2).filter(|_| !is_expected));
            remarks.extend(history.directory_remark(&request));
            if history.changes.is_empty() {
                remarks.extend(why_empty(&source, request).await.map(|it| format!("hint: {it}")));
            }
            remarks
        }
    };
    if history.changes.len() as u64 > LIMIT_MAX.cast_unsigned() {
        let stop = Stop::error(session::FAILED, "there are more than 100000 changes");
        return Err(
            stop.with_hint("select fewer with --since and --until, or the newest with --limit")
        );
    }

    remarks.extend(history.clock_warning());

    session.show(&history)?;
    remarks.iter().for_each(|line| cli::caveat(line));
    if let Some(remark) = history.truncation_remark(v2, flags.is_given("from")).filter(|_| is_json)
    {
        note(&remark);
    }

    if history.losses.is_empty() {
        return Ok(());
    }
    let stop = Stop::error(session::FAILED, history.losses.join("; "));
    Err(stop.with_hint("the listed changes are right, but incomplete; a later --since avoids that"))
}

/// Returns a hint if there may be changes that the request did not find.
async fn why_empty(source: &Source, request: ChangesRequest) -> Option<&'static str> {
    if request.is_prefix {
        let Source::Cluster(client) = source else { return None };
        let is_refused = v2_keys::is_partly_refused(client, request.v2, &request.key).await;
        return is_refused.then_some("keys that this user may not read were left out; see --user");
    }

    let request = ChangesRequest { is_prefix: true, limit: 1, ..request };
    let has_changes = source.changes(request).await.is_ok_and(|page| !page.changes.is_empty());
    has_changes.then_some("keys with this prefix have changes; add --prefix")
}

/// Whether a change has only the beginning of its value.
fn is_truncated(change: &Change) -> bool {
    change.value_size.cast_unsigned() > change.value.len() as u64
}

struct History {
    changes: Vec<Change>,
    /// Describes the changes that the source should have, but lacks.
    losses: Vec<String>,
    clock: Clock,
    /// The time range of the requested changes.
    since: Option<i64>,
    until: Option<i64>,
}

/// The changes that a source omitted.
enum LeftOut {
    None,
    OverLimit,
    /// Changes up to this revision, except the latest change to each key that still existed.
    Compacted(i64),
}

impl LeftOut {
    fn remark(&self, source: &Source, is_v2: bool) -> Option<String> {
        Some(match (self, source) {
            (Self::None, _) => return None,
            (Self::OverLimit, _) => "there may be older changes; --limit shows more".to_owned(),
            (Self::Compacted(index), _) if is_v2 => {
                format!("changes up to index {index} are not in this source")
            }
            (Self::Compacted(revision), Source::File(_)) => {
                format!("changes up to revision {revision} are not in this source")
            }
            (Self::Compacted(revision), Source::Cluster(_)) => format!(
                "changes up to revision {revision} are compacted; --from reads them from an archive"
            ),
        })
    }
}

impl History {
    /// Adds older changes, up to the request's overall limit.
    async fn add(&mut self, source: &Source, mut request: ChangesRequest) -> Result<LeftOut, Stop> {
        let unit = if request.v2 { "index" } else { "revision" };
        let mut oldest_ms = 0;
        if let Some(since) = self.since {
            match source.moment(since, request.v2).await?.revision {
                // No revision is known for `since`, so filter by timestamp: older changes may have
                // survived a compaction.
                0 => oldest_ms = since,
                after => {
                    note(&format!("since {}: after {unit} {after}", self.clock.show(since)));
                    request.after = request.after.max(after);
                }
            }
        }
        let mut newest_ms = i64::MAX;
        if let Some(until) = self.until {
            let moment = source.moment(until, request.v2).await?;
            match moment.revision {
                0 => newest_ms = until,
                last => {
                    // The changes without a time that follow may be older than `until` too.
                    let last = last + moment.unknown;
                    note(&format!("until {}: up to {unit} {last}", self.clock.show(until)));
                    request.before = Some(Place { revision: last + 1, sub: 0 });
                }
            }
        }
        loop {
            let mut page = source
                .changes(ChangesRequest { limit: self.room(&request), ..request.clone() })
                .await?;
            page.changes.retain(|change| {
                change.unix_ms == 0 || (oldest_ms + 1..=newest_ms).contains(&change.unix_ms)
            });
            self.changes.append(&mut page.changes);
            request.before = page.next;
            return Ok(match page.next {
                Some(_) if self.room(&request) > 0 => continue,
                Some(_) => LeftOut::OverLimit,
                None if page.compacted_revision <= request.after => LeftOut::None,
                None => LeftOut::Compacted(page.compacted_revision),
            });
        }
    }

    fn room(&self, request: &ChangesRequest) -> i64 {
        request.limit - i64::try_from(self.changes.len()).unwrap_or(request.limit)
    }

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

    /// Explains why the delete of a v2 directory above the requested key is listed, if one is.
    fn directory_remark(&self, request: &ChangesRequest) -> Option<String> {
        let above = self.changes.iter().find(|change| !change.key.starts_with(&request.key))?;
        Some(format!(
            "the directory {} was deleted at index {}; the history is too short to tell whether it held {}",
            cli::escape(&above.key),
            above.revision,
            cli::escape(&request.key),
        ))
    }

    /// Says how to read a whole value, if one is truncated.
    fn truncation_remark(&self, is_v2: bool, is_from_file: bool) -> Option<String> {
        let change = self.changes.iter().find(|change| is_truncated(change))?;
        let start = format!("values over {} bytes have only value_start", change.value.len());
        if is_from_file {
            return Some(format!("{start}; export has them in full, with this --from and --rev"));
        }

        let key = cli::quote(&change.key);
        let command = if is_v2 {
            format!("ETCDCTL_API=2 etcdctl watch --after-index {} {key}", change.revision - 1)
        } else {
            format!("ETCDCTL_API=3 etcdctl get --rev {} -- {key}", change.revision)
        };
        Some(format!("{start}; to read one in full: {}", crate::shared::isolated::direct(&command)))
    }

    fn clock_warning(&self) -> Option<String> {
        let dated: Vec<&Change> = self.changes.iter().filter(|change| change.unix_ms > 0).collect();
        let pair =
            dated.windows(2).find(|pair| pair[0].unix_ms < pair[1].unix_ms - CLOCK_SKEW_MS)?;
        let (later, earlier) = (pair[0].revision, pair[1].revision);
        Some(format!(
            "warning: revision {later} is dated before revision {earlier}; check the members' clocks"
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
            text_or_base64(&mut object, "key", &change.key);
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
                let name = if is_truncated(change) { "value_start" } else { "value" };
                text_or_base64(&mut object, name, &change.value);
                object.signed("value_size", change.value_size);
                if is_truncated(change) {
                    object.boolean("value_truncated", true);
                }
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
    fn timestamps_out_of_order_by_an_hour_warn_but_small_differences_do_not() {
        let warning = |times: [i64; 3]| {
            let change = |(revision, unix_ms)| Change { revision, unix_ms, ..Change::default() };
            let changes =
                (1..4).zip(times).map(change).collect::<Vec<_>>().into_iter().rev().collect();
            History { changes, losses: Vec::new(), clock: Clock::local(), since: None, until: None }
                .clock_warning()
        };
        assert_eq!([warning([9_000, 0, 9_001]), warning([9_000, 5_000, 9_001])], [None, None]);
        assert!(
            warning([9_000, 3_609_000, 9_001])
                .is_some_and(|it| it.contains("3 is dated before revision 2"))
        );
    }
}
