//! `wait`: blocks until a key exists, has a value, or is gone.
//!
//! Invariants: it exits with [`UNMET`] only after the cluster has confirmed that the condition does
//!             not hold, so no script takes an outage for that.

use cli::{Call, Command, Flag, Kind, Stop, escape};
use etch_client::etcdserverpb::{RangeRequest, WatchCreateRequest};
use etch_client::mvccpb::event::EventType;
use etch_client::{Client, Event, op};

use super::range::PREFIX;
use super::session::{self, BAD_ARGUMENTS, FAILED, Session, UNMET, failed};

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

enum Condition {
    Exists,
    HasValue(Vec<u8>),
    Absent,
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

fn run(call: &Call) -> Result<(), Stop> {
    let goal = Goal::of(call)?;
    // The client logs in with its first request, which waits for the end of an outage.
    session::run_without_login(call, async |session: Session| {
        let client = session.client_without_timeout();
        let Some(timeout) = call.flags.time("timeout") else { return goal.wait(&client).await };
        if let Ok(outcome) = tokio::time::timeout(timeout, goal.wait(&client)).await {
            return outcome;
        }

        // A watch is as silent during an outage as while nothing happens.
        match goal.read(&session.client, 0).await? {
            State::Met => Ok(()),
            State::UnmetAt(_) => Err(Stop::error(UNMET, goal.describe_unmet(call))),
        }
    })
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

    async fn wait(&self, client: &Client) -> Result<(), Stop> {
        loop {
            let State::UnmetAt(revision) = self.read(client, 0).await? else { return Ok(()) };
            if self.watch(client, revision).await? {
                return Ok(());
            }
        }
    }

    /// Reads the keys at a revision; 0 means the current one.
    async fn read(&self, client: &Client, revision: i64) -> Result<State, Stop> {
        let request = RangeRequest { revision, ..self.range.clone() };
        let response = client.range(request).await.map_err(failed)?;

        let first = response.kvs.first();
        let is_met = match &self.condition {
            Condition::Exists => first.is_some(),
            Condition::HasValue(value) => first.is_some_and(|pair| pair.value == *value),
            Condition::Absent => first.is_none(),
        };
        let revision = response.header.unwrap_or_default().revision;
        Ok(if is_met { State::Met } else { State::UnmetAt(revision) })
    }

    /// Follows the changes after a revision. Returns `true` when the condition is met, and `false`
    /// if changes were lost to a compaction or a restore.
    async fn watch(&self, client: &Client, revision: i64) -> Result<bool, Stop> {
        let request = WatchCreateRequest {
            key: self.range.key.clone(),
            range_end: self.range.range_end.clone(),
            ..WatchCreateRequest::default()
        };
        let mut watcher = client.watch(request).after(revision);

        loop {
            let response = watcher.next().await.map_err(failed)?;
            if response.compact_revision != 0 || response.is_history_changed() {
                return Ok(false);
            }
            if response.canceled {
                let text = format!("watch was canceled ({})", response.cancel_reason);
                return Err(Stop::error(FAILED, text));
            }

            // All deletes of one revision leave the same keys behind.
            let revisions =
                response.events.chunk_by(|left, right| revision_of(left) == revision_of(right));
            for events in revisions {
                match self.is_met_by(client, events).await {
                    Ok(false) => {}
                    Err(stop) if super::past::is_compacted(&stop) => return Ok(false),
                    outcome => return outcome,
                }
            }
        }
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

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |pair| pair.mod_revision)
}
