//! Measures what a well-behaved client sees while another client floods a member that has 256 MiB
//! of memory.
//!
//! Invariants: a round of our server fails if the well-behaved client gets an error, or if the
//!             member exceeds its memory.
//! Source:     docs/performance.md.

mod careless;

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use tokio::sync::oneshot;

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::run::{self, Run, Samples};
use super::typical::{self, Requests};
use crate::load::channel::Channel;
use crate::numbers::{float, whole};
use crate::probe;
use crate::sample::{Metric, Sample};

pub(super) use careless::Flood;

const MEMORY_MIB: u64 = 256;
/// Requests a second of the well-behaved client.
const RATE: f64 = 120.0;
const LEASE_TTL: Duration = Duration::from_secs(3);
const KEY: &str = "own";
/// A request of the well-behaved client fails after this time.
const TIMEOUT: Duration = Duration::from_secs(9);

pub(super) fn measure(run: &Run, flood: Flood) -> Samples {
    let cores = run.options.flood_cores;
    let settings = Settings { memory_mib: Some(MEMORY_MIB), cores, ..Settings::new(1) };
    run.rounds(|server| {
        let cluster = run.start(server, &settings)?;
        run::settle();
        let mut sample = sample(run, &cluster, flood)?;
        let mib = sample.metrics[&Metric::RssMib];
        if server == 0 && mib > float(MEMORY_MIB) {
            sample.fail(&format!("the member used {mib} MiB"));
        }
        Ok(sample)
    })
}

fn sample(run: &Run, cluster: &Cluster, flood: Flood) -> Result<Sample> {
    let (url, address) = (&cluster.endpoints()[0], cluster.addresses()[0]);
    let (begin, begun) = oneshot::channel();
    let (end, ended) = oneshot::channel::<()>();
    std::thread::scope(|scope| {
        let careless = scope.spawn(move || {
            begun.blocking_recv()?;
            flood.run(address, ended)
        });
        let sample = run.generate(async move || {
            let _end = end;
            let client = WellBehaved::prepare(url, &address.to_string()).await?;
            let _ = begin.send(());
            let length = run.options.window;
            let mut metrics = typical::pace(&client, 0..whole(RATE * length.as_secs_f64()), length)
                .await?
                .metrics();
            let peak_kib = probe::total(&cluster.pids(), "status", "VmHWM:")?;
            metrics.insert(Metric::RssMib, float(peak_kib) / 1024.0);
            Ok(Sample { failed: client.failed.get(), ..Sample::new(metrics) })
        });
        let flooded = careless.join().map_err(|_| anyhow!("the flood has panicked"));
        sample.and_then(|sample| flooded?.map(|()| sample))
    })
}

#[derive(Clone)]
struct WellBehaved {
    client: Client,
    channel: Channel,
    lease: i64,
    failed: Rc<Cell<u64>>,
}

impl WellBehaved {
    /// Also writes the 20 MB that the floods list.
    async fn prepare(url: &str, address: &str) -> Result<Self> {
        let client = Client::new(url)?;
        client.put(KEY.to_owned(), "old".into()).await?;
        for batch in 0..200 {
            let keys = (0..100).map(|number| format!("list/{number}/{batch}")).collect();
            client.put_all(keys, &vec![7; 1000].into()).await?;
        }
        let (channel, lease) =
            (Channel::connect(address, None).await?, client.grant(LEASE_TTL).await?);
        Ok(Self { client, channel, lease, failed: Rc::default() })
    }

    async fn request(&mut self, number: u64) -> Result<()> {
        let get = |revision| RangeRequest { key: KEY.into(), revision, ..RangeRequest::default() };
        match number % 6 {
            0 => self.client.put(KEY.to_owned(), vec![1; 1000].into()).await?,
            1 => self.channel.call(careless::RANGE, &get(0)).await?,
            2 => self.channel.call(careless::RANGE, &get(2)).await?,
            3 => self.channel.call("/grpc.health.v1.Health/Check", &()).await?,
            4 => ensure!(self.client.renew(self.lease).await? > 0, "the lease was lost"),
            _ => {
                let create =
                    WatchCreateRequest { key: KEY.into(), ..WatchCreateRequest::default() };
                self.channel.watch(create, 1).await?.0.watch_response().await?;
            }
        }
        Ok(())
    }
}

impl Requests for WellBehaved {
    async fn make(mut self, number: u64) -> Result<Duration> {
        let sent = Instant::now();
        let result = tokio::time::timeout(TIMEOUT, self.request(number)).await;
        if let Err(error) = result.unwrap_or_else(|elapsed| Err(elapsed.into()))
            && self.failed.replace(self.failed.get() + 1) == 0
        {
            eprintln!("request {number} of the well-behaved client: {error:#}");
        }
        Ok(sent.elapsed())
    }
}
