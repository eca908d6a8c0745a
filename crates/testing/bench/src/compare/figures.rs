//! The measured figures, with their names and units.

use serde::Serialize;

/// The figures that can be measured. Smaller values are better, except for
/// [`Figure::RequestsPerSecond`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Figure {
    /// CPU time of all members together per request (or delivered event), in µs.
    ServerCpuUs,
    /// CPU time of all members together in ms per second; 1000 is a whole core.
    CpuMsPerSecond,
    /// How often per second a thread of a member went to sleep, and so had to be woken.
    WakeUpsPerSecond,
    /// The same per request.
    WakeUps,
    /// TCP segments with data per request, those of the clients included.
    Messages,
    /// Bytes that the device of the data directories received per request.
    DeviceBytes,
    /// Flushes of that device's cache per request.
    DeviceSyncs,
    /// Requests (or events) per second.
    RequestsPerSecond,
    /// Median latency in ms.
    P50Ms,
    /// 99th percentile of latency in ms.
    P99Ms,
    /// 99.9th percentile of latency in ms.
    P999Ms,
    /// Longest latency in ms. It is measured from the time when the request should have been sent.
    MaxMs,
    /// 99th percentile of the latency, divided by the median latency.
    P99OverP50,
    /// CPU time of the load generator per request, in µs.
    ClientCpuUs,
    /// Anonymous memory of all members in MiB.
    RssAnonMib,
    /// File pages mapped by all members, in MiB.
    RssFileMib,
    /// Anonymous and file memory together, in MiB.
    RssMib,
    /// Bytes written to the block layer per request.
    WrittenBytes,
    /// Log syncs and database commits of all members together, per write.
    Syncs,
    /// Time from the start of the process to the first linearizable response, in s.
    StartS,
    /// Time from the last deadline of many leases until all are revoked, in s.
    LateS,
    /// Number of leases that expired although they were renewed.
    LostLeases,
    /// Time from the kill of the leader to the first acknowledged write, or the longest time
    /// between two confirmed lease renewals, in ms.
    GapMs,
    /// Time from the kill of the leader until each surviving member has acknowledged a write, in
    /// ms.
    GapAllMs,
    /// CPU time per read of a key with many old revisions, divided by the CPU time per read of a
    /// new key.
    OldOverFresh,
    /// CPU time per v2 set, divided by the CPU time per v3 put. Both loads have the same number of
    /// connections and concurrent requests.
    V2OverV3,
    /// CPU time of a request with auth, divided by that of the same request without auth.
    AuthOverOpen,
    /// CPU time of a request with a feature, divided by that without it.
    CpuWithOverWithout,
    /// The same for the bytes of the database per revision.
    SizeWithOverWithout,
    /// Time for a restore from the archive, in s.
    ReplayS,
    /// Peak memory of that restore, divided by that of one with half as many entries.
    RssAllOverHalf,
    /// Percentage of serializable gets on an idle follower that miss the latest put.
    StaleIdlePercent,
    /// The same under sustained load.
    StaleLoadedPercent,
    /// Percentage points that the load adds; 0 if it adds none.
    StaleIncreasePoints,
}

impl Figure {
    /// Returns the heading of the table column that shows this figure.
    pub(super) fn heading(self) -> &'static str {
        match self {
            Self::ServerCpuUs => "server µs/req",
            Self::CpuMsPerSecond => "CPU ms/s",
            Self::WakeUpsPerSecond => "wake-ups/s",
            Self::WakeUps => "wake-ups/req",
            Self::Messages => "messages/req",
            Self::DeviceBytes => "disk B/req",
            Self::DeviceSyncs => "flushes/req",
            Self::RequestsPerSecond => "req/s",
            Self::P50Ms => "p50 ms",
            Self::P99Ms => "p99 ms",
            Self::P999Ms => "p99.9 ms",
            Self::MaxMs => "max ms",
            Self::P99OverP50 => "p99/p50",
            Self::ClientCpuUs => "client µs/req",
            Self::RssAnonMib => "anon MiB",
            Self::RssFileMib => "file MiB",
            Self::RssMib => "RSS MiB",
            Self::WrittenBytes => "written B/req",
            Self::Syncs => "fsync/write",
            Self::StartS => "start s",
            Self::LateS => "late s",
            Self::LostLeases => "leases lost",
            Self::GapMs => "gap ms",
            Self::GapAllMs => "gap all ms",
            Self::OldOverFresh => "old/fresh",
            Self::V2OverV3 => "v2/v3",
            Self::AuthOverOpen => "auth/open",
            Self::CpuWithOverWithout => "CPU with/without",
            Self::SizeWithOverWithout => "size with/without",
            Self::ReplayS => "replay s",
            Self::RssAllOverHalf => "RSS all/half",
            Self::StaleIdlePercent => "stale % idle",
            Self::StaleLoadedPercent => "stale % loaded",
            Self::StaleIncreasePoints => "stale % added",
        }
    }

    /// Formats a value with about three significant digits.
    pub(super) fn show(self, value: f64) -> String {
        let decimals = match value.abs() {
            _ if self == Self::LostLeases => 0,
            size if size >= 1000.0 => 0,
            size if size >= 100.0 => 1,
            size if size >= 1.0 => 2,
            _ => 4,
        };
        format!("{value:.decimals$}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_about_three_digits() {
        let cases = [(12345.6, "12346"), (123.45, "123.5"), (12.345, "12.35"), (0.01234, "0.0123")];
        for (value, text) in cases {
            assert_eq!(Figure::ServerCpuUs.show(value), text);
        }
    }
}
