//! `wait`: blocks until a key exists, has a value, or is gone.
//!
//! Invariants: it exits with [`UNMET`] only after the cluster has confirmed that the condition does
//!             not hold, and the watch, or reads of the history, have covered all changes before
//!             that. So no script takes an outage for that.

use std::time::Duration;

use cli::{Call, Command, Flag, Kind, Stop, escape};
use discovery::Finding;
use etch_client::etcdserverpb::{RangeRequest, WatchCreateRequest};
use etch_client::mvccpb::KeyValue;
use etch_client::mvccpb::event::EventType;
use etch_client::{Client, Event, WatchResponse, op};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::shared::range::PREFIX;
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, UNMET, failed};

const FLAGS: &[Flag] = &[
    Flag::new(&["value"], Kind::Text, "wait until the key has this value"),
    Flag::new(&["absent"], Kind::Switch, "wait until the key does not exist"),
    PREFIX,
    Flag::new(
        &["timeout"],
        Kind::Time,
        "give up after this time; 0 checks once; the default is never",
    ),
];

pub(crate) const COMMAND: Command =
    Command::new("wait", "<key>", "wait until a key exists, has a value, or is gone", FLAGS, run)
        .with_full_name()
        .with_details(
            "Returns at once if the condition holds, and also notices a state that lasts only a moment.\n\
             With --prefix, waits until any such key exists, or with --absent until none does. After\n\
             --timeout, exits with 75 if the cluster confirms that the condition does not hold, and\n\
             with 1 if the cluster cannot be reached.",
        );

/// The keys are read again at this interval, and after each reconnect. A cluster that has replaced
/// the watched one may have met the condition at a revision that the watch has passed.
const READ_INTERVAL: Duration = Duration::from_secs(10);
/// The interval of progress requests, and the age of a stream before the first one. Old releases of
/// Go's etcd respond at once, but send a new watch its earlier events only after 100 ms.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(300);
/// How long the timeout waits for the watch alone, before it also reads the history.
const REPLAY_DELAY: Duration = Duration::from_secs(1);

enum Condition {
    Exists,
    HasValue(Vec<u8>),
    Absent,
}

impl Condition {
    /// Checks a range by its first key, whose revisions show how long it has been unchanged.
    fn check(&self, pairs: &[KeyValue]) -> Finding {
        match (self, pairs.first()) {
            (Self::Exists, Some(_)) | (Self::Absent, None) => Finding::Met,
            (Self::HasValue(value), Some(pair)) if pair.value == *value => Finding::Met,
            (Self::HasValue(_), Some(pair)) => Finding::UnmetSince(pair.mod_revision),
            (Self::Absent, Some(pair)) => Finding::UnmetSince(pair.create_revision),
            (Self::Exists | Self::HasValue(_), None) => Finding::Unmet,
        }
    }
}

/// The keys, and what they should become.
struct Goal {
    range: RangeRequest,
    condition: Condition,
}

/// The result of reading the keys.
enum State {
    Met,
    UnmetAt(i64),
}

/// What the watch and the timeout tell each other.
#[derive(Default)]
struct Progress {
    /// The revision up to which the condition is known not to have held; `None` before the first read.
    unmet_through: watch::Sender<Option<i64>>,
    /// Whether the timeout waits for the watch to catch up.
    is_awaited: watch::Sender<bool>,
}

fn run(call: &Call) -> Result<(), Stop> {
    let goal = Goal::of(call)?;
    // The client logs in with its first request, which waits for the end of an outage.
    session::run_without_login(call, async |session: Session| {
        let client = session.client_without_timeout();
        let progress = Progress::default();
        tokio::select! {
            biased;
            outcome = goal.wait(&client, &progress) => outcome,
            outcome = time_out(&session, &goal, &progress) => outcome,
        }
    })
}

/// Waits for the end of `--timeout`, and then finds out whether the condition was met.
async fn time_out(session: &Session, goal: &Goal, progress: &Progress) -> Result<(), Stop> {
    let call = &session.call;
    let Some(time) = call.flags.time("timeout") else { return std::future::pending().await };
    sleep(time).await;

    // A watch is as silent during an outage as while nothing happens.
    let State::UnmetAt(revision) = goal.read(&session.client, 0).await? else { return Ok(()) };

    // The condition may have held while the watch's member hung. The watch needs time to notice
    // that, and to get the missed changes from another member.
    let mut unmet_through = progress.unmet_through.subscribe();
    let caught_up = unmet_through.wait_for(|known| known.is_none_or(|known| known >= revision));
    progress.is_awaited.send_replace(true);

    // Go's gRPC proxy reports no progress, so a watch behind it never seems to catch up.
    let replayed = async {
        sleep(REPLAY_DELAY).await;
        let known = progress.unmet_through.borrow().unwrap_or(revision);
        let check = |pairs: &[KeyValue]| goal.condition.check(pairs);
        match discovery::was_met(&session.client, &goal.range, known, revision, check).await {
            Ok(was_met) => was_met,
            // The watch may still succeed.
            Err(_) => std::future::pending().await,
        }
    };

    let limits = ["keepalive-time", "keepalive-timeout", "command-timeout"];
    let limit = limits.iter().filter_map(|name| call.globals.time(name)).sum();
    let was_met = tokio::select! {
        _ = caught_up => false,
        was_met = replayed => was_met,
        () = sleep(limit) => {
            let text = "timed out: the watch is behind, so the condition may have held for a moment";
            let hint = "check the members with `etcdctl doctor`, or raise --command-timeout";
            return Err(Stop::error(FAILED, text).with_hint(hint));
        }
    };
    if was_met { Ok(()) } else { Err(Stop::error(UNMET, goal.describe_unmet(call))) }
}

impl Goal {
    fn of(call: &Call) -> Result<Self, Stop> {
        let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
        let is_prefix = call.flags.is("prefix");
        let key = call.bytes(0);
        if call.arguments.len() != 1 || (key.is_empty() && !is_prefix) {
            return fail("wait takes one key");
        }

        let condition = match (call.flags.is_given("value"), call.flags.is("absent")) {
            (true, true) => return fail("--value cannot be combined with --absent"),
            (true, false) if is_prefix => return fail("--value cannot be combined with --prefix"),
            (true, false) => Condition::HasValue(call.flags.bytes("value")),
            (false, true) => Condition::Absent,
            (false, false) => Condition::Exists,
        };

        let keys_only = !matches!(condition, Condition::HasValue(_));
        let range = if is_prefix { op::get_prefix(key) } else { op::get(key) };
        Ok(Self { range: RangeRequest { limit: 1, keys_only, ..range }, condition })
    }

    async fn wait(&self, client: &Client, progress: &Progress) -> Result<(), Stop> {
        loop {
            let State::UnmetAt(revision) = self.read(client, 0).await? else { return Ok(()) };
            progress.unmet_through.send_replace(Some(revision));
            if self.watch(client, revision, progress).await? {
                return Ok(());
            }
        }
    }

    /// Reads the keys at a revision; 0 means the current one.
    async fn read(&self, client: &Client, revision: i64) -> Result<State, Stop> {
        let request = RangeRequest { revision, ..self.range.clone() };
        let response = client.range(request).await.map_err(failed)?;

        let revision = response.header.unwrap_or_default().revision;
        Ok(if self.condition.check(&response.kvs) == Finding::Met {
            State::Met
        } else {
            State::UnmetAt(revision)
        })
    }

    /// Follows the changes after a revision. Returns `true` when the condition is met, and `false`
    /// if changes were lost to a compaction or a restore.
    async fn watch(&self, client: &Client, after: i64, progress: &Progress) -> Result<bool, Stop> {
        let request = WatchCreateRequest {
            key: self.range.key.clone(),
            range_end: self.range.range_end.clone(),
            ..WatchCreateRequest::default()
        };
        let mut watcher = client.watch(request).after(after);
        let mut read_at = Instant::now() + READ_INTERVAL;
        // `None` until the first stream exists.
        let mut ask_at = None;

        loop {
            let response = tokio::select! {
                response = watcher.next() => response.map_err(failed)?,
                () = sleep_until(read_at) => {
                    if matches!(self.read(client, 0).await?, State::Met) {
                        return Ok(true);
                    }
                    read_at = Instant::now() + READ_INTERVAL;
                    continue;
                }
                () = progress.until_due(ask_at) => {
                    // Without a stream, the next request will do.
                    let _ = watcher.request_progress();
                    ask_at = Some(Instant::now() + PROGRESS_INTERVAL);
                    continue;
                }
            };

            if response.created {
                let is_reconnect = ask_at.is_some();
                if is_reconnect {
                    read_at = Instant::now();
                }
                ask_at = Some(Instant::now() + PROGRESS_INTERVAL);
            }
            if let Some(is_met) = self.examine(client, &response).await? {
                return Ok(is_met);
            }
            progress.record(&response);
        }
    }

    /// Returns the result of [`Goal::watch`], if a response decides it.
    async fn examine(
        &self,
        client: &Client,
        response: &WatchResponse,
    ) -> Result<Option<bool>, Stop> {
        if response.compact_revision != 0 || response.is_history_changed() {
            return Ok(Some(false));
        }
        if response.canceled {
            let text = format!("watch was canceled ({})", response.cancel_reason);
            return Err(response
                .error()
                .into_iter()
                .fold(Stop::error(FAILED, text), Stop::caused_by));
        }

        // All deletes of one revision leave the same keys behind.
        let revisions =
            response.events.chunk_by(|left, right| revision_of(left) == revision_of(right));
        for events in revisions {
            match self.is_met_by(client, events).await {
                Ok(false) => {}
                Err(stop) if crate::shared::past::is_compacted(&stop) => return Ok(Some(false)),
                outcome => return outcome.map(Some),
            }
        }
        Ok(None)
    }

    /// Whether the condition holds after the events of one revision.
    async fn is_met_by(&self, client: &Client, events: &[Event]) -> Result<bool, Stop> {
        let puts = events.iter().filter(|event| event.r#type != i32::from(EventType::Delete));
        let written = puts.filter_map(|event| event.kv.as_ref()).next();

        match &self.condition {
            Condition::Exists => Ok(written.is_some()),
            Condition::HasValue(value) => Ok(written.is_some_and(|pair| pair.value == *value)),
            Condition::Absent if written.is_some() => Ok(false),
            Condition::Absent if self.range.range_end.is_empty() => Ok(true),
            // Other keys with the prefix may remain.
            Condition::Absent => {
                Ok(matches!(self.read(client, revision_of(&events[0])).await?, State::Met))
            }
        }
    }

    fn describe_unmet(&self, call: &Call) -> String {
        let key = escape(call.bytes(0));
        match (&self.condition, call.flags.is("prefix")) {
            (Condition::Exists, false) => format!("timed out: {key} does not exist"),
            (Condition::Exists, true) => format!("timed out: no key begins with {key}"),
            (Condition::HasValue(_), _) => format!("timed out: {key} does not have that value"),
            (Condition::Absent, false) => format!("timed out: {key} still exists"),
            (Condition::Absent, true) => format!("timed out: some keys still begin with {key}"),
        }
    }
}

impl Progress {
    /// Records a response whose events have not met the condition.
    fn record(&self, response: &WatchResponse) {
        let reached = match response.events.last() {
            Some(event) => revision_of(event),
            None if response.is_progress() => response.header.unwrap_or_default().revision,
            None => return,
        };
        self.unmet_through.send_modify(|known| *known = (*known).max(Some(reached)));
    }

    /// Returns when a progress request is wanted, but not before `time`. Without one, it never does.
    async fn until_due(&self, time: Option<Instant>) {
        let Some(time) = time else { return std::future::pending().await };
        let _ = self.is_awaited.subscribe().wait_for(|is_awaited| *is_awaited).await;
        sleep_until(time).await;
    }
}

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |pair| pair.mod_revision)
}
