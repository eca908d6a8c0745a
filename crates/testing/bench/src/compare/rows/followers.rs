//! The rows for the clients of followers.

use std::time::Duration;

use super::Figure::{P50Ms, P99Ms};
use super::{Bar, Figure, FollowerLoad, Row, Work};

/// The emulated round trip between members.
const RTT: Option<Duration> = Some(Duration::from_millis(1));

/// Rows for the latency of watch events.
pub(super) static EVENTS: &[Row] = &[
    events("event-p50-30", "put to follower's event, 30/s", P50Ms, 30, None),
    events("event-p99-30", "put to follower's event, 30/s", P99Ms, 30, None),
    events("event-p50-100", "put to follower's event, 100/s", P50Ms, 100, None),
    events("event-p99-100", "put to follower's event, 100/s", P99Ms, 100, None),
    events("event-p50-300", "put to follower's event, 300/s", P50Ms, 300, None),
    events("event-p99-300", "put to follower's event, 300/s", P99Ms, 300, None),
    events("event-p50-30-rtt", "put to follower's event, 30/s, 1 ms RTT", P50Ms, 30, RTT),
    events("event-p99-30-rtt", "put to follower's event, 30/s, 1 ms RTT", P99Ms, 30, RTT),
    events("event-p50-100-rtt", "put to follower's event, 100/s, 1 ms RTT", P50Ms, 100, RTT),
    events("event-p99-100-rtt", "put to follower's event, 100/s, 1 ms RTT", P99Ms, 100, RTT),
    events("event-p50-300-rtt", "put to follower's event, 300/s, 1 ms RTT", P50Ms, 300, RTT),
    events("event-p99-300-rtt", "put to follower's event, 300/s, 1 ms RTT", P99Ms, 300, RTT),
];

/// Rows for serializable gets that miss a put.
pub(super) static STALE: &[Row] = &[
    stale(
        "stale-idle",
        "serializable gets on a follower that miss a put after 1 ms",
        Figure::StaleIdlePercent,
    ),
    stale("stale-300", "such misses under 300 put/s", Figure::StaleLoadedPercent),
    Row {
        bar: Some(Bar::Own(0.0)),
        ..stale("stale-increase", "increase of such misses under load", Figure::StaleIncreasePoints)
    },
];

/// Rows for lease renewals while the leader's disk is slow.
pub(super) static RENEWALS: &[Row] = &[
    renewals("renewal-1200", "longest renewal gap on a follower, leader's syncs take 1.2 s", 1200),
    renewals("renewal-2000", "longest renewal gap on a follower, leader's syncs take 2 s", 2000),
];

const fn events(
    name: &'static str,
    title: &'static str,
    measure: Figure,
    rate: u32,
    peer_round_trip: Option<Duration>,
) -> Row {
    let work = Work::Followers(FollowerLoad::Events { rate, peer_round_trip });
    Row { name, title, measure, bar: Some(Bar::Ratio(1.0)), goal: "", work }
}

const fn stale(name: &'static str, title: &'static str, measure: Figure) -> Row {
    let work = Work::Followers(FollowerLoad::StaleReads);
    Row { name, title, measure, bar: None, goal: "", work }
}

const fn renewals(name: &'static str, title: &'static str, sync_delay_ms: u64) -> Row {
    let sync_delay = Duration::from_millis(sync_delay_ms);
    let work = Work::Followers(FollowerLoad::Renewals { sync_delay });
    Row { name, title, measure: Figure::GapMs, bar: Some(Bar::Ratio(1.0)), goal: "", work }
}
