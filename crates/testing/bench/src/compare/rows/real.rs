//! The rows for the load that people have: few requests, over TLS, on three members.

use super::{Bar, Figure, Row, Work};

/// Rows for gets and updates at a fixed rate.
pub(super) static UPDATES: &[Row] = &[
    row(
        "cpu-idle",
        "3 members with mutual TLS and a watcher each, no requests: CPU of all",
        (Figure::CpuMsPerSecond, 0.25),
        Work::Updates(0),
    ),
    row(
        "cpu-30",
        "3 members with mutual TLS and a watcher each, 30 x (get, update of 4 KB) a second: CPU",
        (Figure::ServerCpuUs, 1.0 / 3.0),
        Work::Updates(30),
    ),
    row(
        "cpu-300",
        "3 members with mutual TLS and a watcher each, 300 x (get, update of 4 KB) a second: CPU",
        (Figure::ServerCpuUs, 1.0 / 3.0),
        Work::Updates(300),
    ),
    row("latency-30", "median of the update, 30 a second", (Figure::P50Ms, 0.6), Work::Updates(30)),
    row(
        "latency-300",
        "median of the update, 300 a second",
        (Figure::P50Ms, 0.6),
        Work::Updates(300),
    ),
    row("memory-idle", "RSS of the 3 idle members", (Figure::RssMib, 0.6), Work::Updates(0)),
    row(
        "memory-300",
        "RSS of the 3 members at the end of 300 updates a second",
        (Figure::RssMib, 0.45),
        Work::Updates(300),
    ),
    row(
        "disk-30",
        "bytes to the device per update, 30 a second",
        (Figure::DeviceBytes, 0.7),
        Work::Updates(30),
    ),
    row(
        "disk-300",
        "bytes to the device per update, 300 a second",
        (Figure::DeviceBytes, 0.7),
        Work::Updates(300),
    ),
];

const fn row(
    name: &'static str,
    title: &'static str,
    (measure, ratio): (Figure, f64),
    work: Work,
) -> Row {
    Row { name, title, measure, bar: Some(Bar::Ratio(ratio)), goal: "", work }
}
