//! Handles `/v2/stats/*`: the statistics of a member in etcd's format.
//!
//! Source:     Go's `time.Duration.String`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ::http::{Method, StatusCode};
use gojson::Object;
use httpserver::reply::{self, Reply};
use peers::appends::{Flow, Latency, Rate};
use types::NodeId;
use v2store::{json, time};

use crate::http::member::Member;

/// The kinds of statistics that `/v2/stats` offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stats {
    Own,
    Leader,
    Store,
}

impl Stats {
    /// Parses the part of a path after `/v2/stats/`.
    pub(super) fn of(name: &str) -> Option<Self> {
        match name {
            "self" => Some(Self::Own),
            "leader" => Some(Self::Leader),
            "store" => Some(Self::Store),
            _ => None,
        }
    }
}

/// Statistics of the raft append requests that a member has sent or received.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Appends {
    pub(crate) count: u64,
    pub(crate) rate: Option<Rate>,
}

impl From<&Flow> for Appends {
    fn from(flow: &Flow) -> Self {
        Self { count: flow.count(), rate: flow.rate() }
    }
}

/// A member's statistics about itself.
#[derive(Clone, Debug)]
pub(crate) struct OwnStats {
    pub(crate) name: String,
    pub(crate) id: NodeId,
    pub(crate) started: SystemTime,
    /// The last known leader; `None` if this member has never known one.
    pub(crate) leader: Option<NodeId>,
    pub(crate) leader_since: SystemTime,
    pub(crate) leader_uptime: Duration,
    pub(crate) received: Appends,
    pub(crate) sent: Appends,
}

/// A leader's statistics about one follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerStats {
    pub(crate) id: NodeId,
    pub(crate) latency: Latency,
    pub(crate) failed: u64,
    pub(crate) sent: u64,
}

pub(super) async fn respond(member: &impl Member, method: &Method, stats: Stats) -> Reply {
    if *method != Method::GET {
        return reply::method_not_allowed(Some("GET"));
    }

    let body = match stats {
        Stats::Own => own_body(&member.own_stats()),
        Stats::Leader if member.leader() != Some(member.local()) => {
            return reply::message(StatusCode::FORBIDDEN, "not current leader");
        }
        Stats::Leader => leader_body(member.local(), &member.follower_stats()),
        Stats::Store => {
            let (stats, watchers) = member.store_stats().await;
            json::stats_body(&stats, watchers)
        }
    };
    reply::json(StatusCode::OK, body)
}

fn own_body(stats: &OwnStats) -> String {
    let id = stats.id.to_string();
    // As in etcd, a candidate still reports the last known leader and the state that goes with it.
    let state = if stats.leader == Some(stats.id) { "StateLeader" } else { "StateFollower" };

    let mut body = String::new();
    let mut object = Object::open(&mut body);
    object.string("name", &stats.name);
    object.string("id", &id);
    object.string("state", state);
    object.string("startTime", &timestamp(stats.started));

    let mut leader = Object::open(object.key("leaderInfo"));
    let leader_id = stats.leader.map(|id| id.to_string()).unwrap_or_default();
    leader.string("leader", &leader_id);
    leader.string("uptime", &go_duration(stats.leader_uptime));
    leader.string("startTime", &timestamp(stats.leader_since));
    leader.finish();

    let received = ["recvAppendRequestCnt", "recvPkgRate", "recvBandwidthRate"];
    push_appends(&mut object, received, &stats.received);
    let sent = ["sendAppendRequestCnt", "sendPkgRate", "sendBandwidthRate"];
    push_appends(&mut object, sent, &stats.sent);

    object.finish();
    body
}

fn push_appends(object: &mut Object<'_>, names: [&'static str; 3], appends: &Appends) {
    let [count, message_rate, byte_rate] = names;
    object.number(count, appends.count);
    if let Some(Rate { messages, bytes }) = appends.rate {
        object.float(message_rate, messages);
        object.float(byte_rate, bytes);
    }
}

fn leader_body(leader: NodeId, followers: &[FollowerStats]) -> String {
    let mut body = String::new();
    let mut object = Object::open(&mut body);
    object.string("leader", &leader.to_string());

    // Go's JSON encoder sorts the followers by their IDs as strings.
    let mut named: Vec<_> = followers.iter().map(|stats| (stats.id.to_string(), stats)).collect();
    named.sort_by(|(one, _), (other, _)| one.cmp(other));
    let mut list = Object::open(object.key("followers"));
    for (id, stats) in named {
        push_follower(list.entry(&id), stats);
    }
    list.finish();

    object.finish();
    body
}

fn push_follower(out: &mut String, stats: &FollowerStats) {
    let mut object = Object::open(out);

    let mut latency = Object::open(object.key("latency"));
    latency.float("current", stats.latency.current);
    latency.float("average", stats.latency.average);
    latency.float("standardDeviation", stats.latency.standard_deviation);
    latency.float("minimum", stats.latency.minimum);
    latency.float("maximum", stats.latency.maximum);
    latency.finish();

    let mut counts = Object::open(object.key("counts"));
    counts.number("fail", stats.failed);
    counts.number("success", stats.sent);
    counts.finish();

    object.finish();
}

fn timestamp(at: SystemTime) -> String {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    time::format(i64::try_from(since.as_nanos()).unwrap_or(i64::MAX))
}

/// Formats a duration like Go: `1h2m3.5s`, or for less than a second a number with the largest unit
/// that fits.
fn go_duration(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let small = |unit: u32, digits, name| format!("{}{name}", decimal(nanos, unit, digits));
    match nanos {
        0 => return "0s".to_owned(),
        1..1_000 => return format!("{nanos}ns"),
        1_000..1_000_000 => return small(1_000, 3, "µs"),
        1_000_000..1_000_000_000 => return small(1_000_000, 6, "ms"),
        _ => {}
    }

    // Leading units are omitted while they are 0.
    let hours = duration.as_secs() / 3600;
    let minutes = duration.as_secs() / 60 % 60;
    let seconds = decimal(nanos % 60_000_000_000, 1_000_000_000, 9);
    match (hours, minutes) {
        (0, 0) => format!("{seconds}s"),
        (0, _) => format!("{minutes}m{seconds}s"),
        _ => format!("{hours}h{minutes}m{seconds}s"),
    }
}

/// Converts nanoseconds to another unit, and formats the number without trailing zeros in the
/// fraction.
fn decimal(nanos: u128, unit: u32, digits: usize) -> String {
    let whole = nanos / u128::from(unit);
    let fraction = nanos % u128::from(unit);
    let text = format!("{whole}.{fraction:0digits$}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_written_as_go_does() {
        let cases = [
            (0, "0s"),
            (7, "7ns"),
            (1_500, "1.5µs"),
            (204_000_000, "204ms"),
            (204_416_408, "204.416408ms"),
            (10_000_000_000, "10s"),
            (35_194_471_076, "35.194471076s"),
            (60_000_000_000, "1m0s"),
            (3_723_500_000_000, "1h2m3.5s"),
            (360_000_000_000_000, "100h0m0s"),
        ];
        for (nanos, expected) in cases {
            assert_eq!(go_duration(Duration::from_nanos(nanos)), expected);
        }
    }

    #[test]
    fn stats_have_etcds_format() {
        let at = |nanos| UNIX_EPOCH + Duration::from_nanos(nanos);
        let stats = OwnStats {
            name: "a".to_owned(),
            id: NodeId(0x9356_6952_76ee_29cf),
            started: at(1_797_488_278_917_545_331),
            leader: Some(NodeId(1)),
            leader_since: at(1_797_488_279_000_000_000),
            leader_uptime: Duration::from_millis(1500),
            received: Appends { count: 7, rate: Some(Rate { messages: 2.5, bytes: 300.0 }) },
            sent: Appends::default(),
        };
        let expected = r#"{"name":"a","id":"9356695276ee29cf","state":"StateFollower","startTime":"2026-12-17T06:17:58.917545331Z","leaderInfo":{"leader":"1","uptime":"1.5s","startTime":"2026-12-17T06:17:59Z"},"recvAppendRequestCnt":7,"recvPkgRate":2.5,"recvBandwidthRate":300,"sendAppendRequestCnt":0}"#;
        assert_eq!(own_body(&stats), expected);
        assert_eq!(leader_body(NodeId(10), &[]), r#"{"leader":"a","followers":{}}"#);
        let latency = Latency { current: 0.5, average: 0.25, minimum: 0.125, ..Latency::default() };
        let follower = |id| FollowerStats { id: NodeId(id), latency, failed: 1, sent: 5 };
        let one = r#"{"latency":{"current":0.5,"average":0.25,"standardDeviation":0,"minimum":0.125,"maximum":0},"counts":{"fail":1,"success":5}}"#;
        let expected = format!(r#"{{"leader":"a","followers":{{"10":{one},"2":{one}}}}}"#);
        assert_eq!(leader_body(NodeId(10), &[follower(2), follower(16)]), expected);
    }
}
