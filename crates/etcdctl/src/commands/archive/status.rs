//! `archive status`: shows how up to date the archive is.
//!
//! Source:     docs/guides/backup.md.

use cli::{Call, Clock, Command, Stop};
use etch_client::history::ArchiveStatusResponse;
use gojson::Object;

use crate::shared::each_member::{EachMember, Responses};
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session};
use crate::shared::show::Show;

/// Maximum lag of a healthy archive, in milliseconds. An idle cluster's archive advances every 10
/// s.
const BEHIND_MAX_MS: i64 = 60_000;

pub(super) const COMMAND: Command = Command::new(
    "status",
    "",
    "show how up to date the archive is",
    &[],
    run,
)
.with_details(
    "Queries all members. Exits with 1 if none writes an archive, if it is broken or ambiguous,\n\
         or if it is more than a minute and three --archive-interval behind.\n\
         `etcdutl archive` lists, verifies and restores the archive's contents.",
);

fn run(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "archive status takes no arguments"));
    }
    session::run(call, async |session: Session| {
        let responses = EachMember::find(&session)
            .await?
            .ask(async |client| client.archive_status().await)
            .await;
        let status = Status::of(&responses)?;
        session.show(&status)?;
        match status.behind_ms() {
            _ if status.newest.is_broken => {
                Err(Stop::error(FAILED, "the archive cannot restore the newest state"))
            }
            Some(behind_ms) if behind_ms <= status.newest.lag_max_ms.max(BEHIND_MAX_MS) => Ok(()),
            _ if status.may_lack_writer => Err(Stop::error(
                FAILED,
                "the state of the archive is unknown, because its writer may be a member that did not respond",
            )
            .with_hint("if that member is running, add an endpoint that leads to it to --endpoints")),
            Some(_) => Err(Stop::error(FAILED, "the archive is more than a minute behind")),
            None => {
                Err(Stop::error(FAILED, "no member reports anything restorable in the archive yet"))
            }
        }
    })
}

struct Status<'a> {
    /// The most up-to-date response.
    newest: &'a ArchiveStatusResponse,
    writer: Option<(&'a str, &'a ArchiveStatusResponse)>,
    /// Whether no writer has responded, and some member has not responded at all. The other members
    /// may know nothing about the writer's progress.
    may_lack_writer: bool,
    problems: Vec<String>,
    clock: Clock,
}

impl<'a> Status<'a> {
    fn of(responses: &'a Responses<ArchiveStatusResponse>) -> Result<Self, Stop> {
        let known = responses
            .iter()
            .filter_map(|(name, response)| Some((name.as_str(), response.as_ref().ok()?)));
        let archiving = known.filter(|(_, response)| !response.url.is_empty());
        let newest = archiving.clone().map(|(_, response)| response).max_by_key(|it| rank(it));
        let problem =
            |(name, response): &(String, Result<ArchiveStatusResponse, String>)| match response {
                Err(why) => Some(format!("{name}: {why}")),
                Ok(response) if response.url.is_empty() => {
                    Some(format!("{name}: it has no --archive-url"))
                }
                Ok(response) if !response.error.is_empty() => {
                    Some(format!("{name}: {}", response.error))
                }
                Ok(response) => newest
                    .filter(|it| it.url != response.url)
                    .map(|_| format!("{name}: it has a different URL, {}", response.url)),
            };
        let problems: Vec<String> = responses.iter().filter_map(problem).collect();
        let Some(newest) = newest else {
            return Err(
                Stop::error(FAILED, "no member is known to write an archive").with_hints(problems)
            );
        };
        let writer = archiving
            .filter(|(_, response)| response.is_writer)
            .max_by_key(|(_, response)| rank(response));
        let may_lack_writer =
            writer.is_none() && responses.iter().any(|(_, response)| response.is_err());
        Ok(Self { newest, writer, may_lack_writer, problems, clock: Clock::local() })
    }

    fn behind_ms(&self) -> Option<i64> {
        (self.newest.safe_unix_ms > 0)
            .then(|| (self.newest.unix_ms - self.newest.safe_unix_ms).max(0))
    }

    fn time(&self, unix_ms: i64) -> Option<String> {
        (unix_ms > 0).then(|| self.clock.show(unix_ms))
    }
}

/// Orders responses by how current they are. Times of different members are not compared, because a
/// clock may be wrong. A former writer does not know that the archive is broken.
fn rank(status: &ArchiveStatusResponse) -> impl Ord + use<> {
    let is_safe = status.safe_unix_ms > 0;
    let is_working = status.is_writer && is_safe && status.error.is_empty();
    let freshness = is_safe.then(|| status.safe_unix_ms - status.unix_ms);
    (is_working, status.is_broken, freshness, status.is_writer)
}

impl Show for Status<'_> {
    fn simple(&self, _: bool) -> Vec<u8> {
        let ArchiveStatusResponse { url, safe_unix_ms, safe_revision, revision, .. } = self.newest;
        let safe = self.time(*safe_unix_ms).zip(self.behind_ms()).map(|(time, behind)| {
            format!(
                "{time} ({}.{} s ago), revision {safe_revision} of {revision}",
                behind / 1_000,
                behind % 1_000 / 100
            )
        });
        let writer = self.writer.map(|(name, _)| name.to_owned());
        let history =
            self.writer.map(|(_, response)| response.history.clone()).filter(|it| !it.is_empty());
        let base = self.writer.and_then(|(_, response)| self.time(response.base_unix_ms));
        let lines = [
            ("archive", Some(url.clone())),
            ("safe until", safe),
            ("writer", writer),
            ("history", history),
            ("newest base", base),
        ];
        let lines = lines
            .into_iter()
            .chain(self.problems.iter().map(|problem| ("problem", Some(problem.clone()))));
        let missing = if self.may_lack_writer { "unknown" } else { "none" };
        let line = |(name, text): (&str, Option<String>)| {
            format!("{name:12} {}\n", cli::escape(text.as_deref().unwrap_or(missing).as_bytes()))
        };
        lines.map(line).collect::<String>().into()
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        let mut object = Object::open(&mut out);
        object.string("url", &self.newest.url);
        if let Some((time, behind_ms)) = self.time(self.newest.safe_unix_ms).zip(self.behind_ms()) {
            object.string("safe_until", &time);
            object.signed("behind_ms", behind_ms);
            object.signed("safe_revision", self.newest.safe_revision);
        }
        object.signed("revision", self.newest.revision);
        if let Some((name, response)) = self.writer {
            object.string("writer", name);
            if !response.history.is_empty() {
                object.string("history", &response.history);
            }
            self.time(response.base_unix_ms).inspect(|time| object.string("newest_base", time));
        }
        object.strings("problems", &self.problems);
        object.finish();
        out
    }
}
