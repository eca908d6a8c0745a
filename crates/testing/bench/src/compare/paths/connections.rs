//! Measures what costs more with each open connection.

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use proto::etcdserverpb::{PutRequest, PutResponse, WatchCreateRequest};

use super::{connect, cpu_ms, sample_of};
use crate::compare::cluster::{Cluster, Settings};
use crate::compare::run::{Run, Samples};
use crate::load::channel::Channel;
use crate::numbers::{float, per};
use crate::probe;
use crate::sample::Sample;

const CONNECTIONS: u64 = 3000;
const EVENT_BYTES: usize = 100_000;
/// The window with which gRPC's libraries begin.
const WINDOW_BYTES: u32 = 65_535;
const SCRAPES: u64 = 100;
const KEY: &str = "watched";

/// Measures `/metrics`, and one large event for a watcher on each connection.
pub(in crate::compare) fn measure(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let cluster = run.start(server, &Settings::new(1))?;
        run.generate(async || round(run, &cluster).await)
    }))
}

async fn round(run: &Run, cluster: &Cluster) -> Result<Sample> {
    let address = cluster.addresses()[0].to_string();
    let mut streams = Vec::new();
    for _ in 0..CONNECTIONS.min(run.options.keys) {
        let create = WatchCreateRequest { key: KEY.into(), ..WatchCreateRequest::default() };
        let mut channel = Channel::with_window(&address, WINDOW_BYTES).await?;
        let (mut responses, requests) = channel.watch(create, 1).await?;
        ensure!(responses.watch_response().await?.created, "a watcher was not created");
        streams.push((responses, requests));
    }

    let scrape =
        async { (0..SCRAPES).try_for_each(|_| cluster.metric("process_open_fds").map(drop)) };
    let scrapes_ms = cpu_ms(run, cluster, scrape).await?;

    let writer = connect(cluster).await?;
    let value = vec![b'v'; EVENT_BYTES].into();
    let put = PutRequest { key: KEY.into(), value, ..PutRequest::default() };
    let event = async {
        writer.call::<PutResponse>("/etcdserverpb.KV/Put", &put).await?;
        let events = streams.iter_mut().map(|(responses, _)| responses.count_events());
        try_join_all(events).await.map(drop)
    };
    let event_ms = cpu_ms(run, cluster, event).await?;

    let peak_kib = probe::total(&cluster.pids(), "status", "VmHWM:")?;
    Ok(sample_of([
        ("MetricsCpuUs", per(scrapes_ms * 1e3, SCRAPES)),
        ("EventCpuMs", event_ms),
        ("PeakMib", float(peak_kib) / 1024.0),
    ]))
}
