//! A member, and network paths to it whose latency a test controls.

use std::time::Duration;

use e2e::{Cluster, Program};
use etch_client::{Client, Config, Error, op};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout, timeout_at};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
/// The latency of a dead path.
pub(crate) const NEVER: Duration = Duration::from_secs(3600);

pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    /// A client with a direct connection.
    pub(crate) etcd: Client,
}

/// A TCP relay. A new latency also applies to the bytes in transit.
pub(crate) struct Link {
    pub(crate) url: String,
    /// The number of earliest connections that carry nothing.
    dead: watch::Sender<usize>,
    requests: watch::Sender<Duration>,
    responses: watch::Sender<Duration>,
}

pub(crate) fn with_site(test: impl AsyncFnOnce(&Site) -> Result<(), Error>) {
    let options = [("enable-v2", "true"), ("unsafe-no-fsync", "true")];
    let cluster = Cluster::with_options("locks-client", &[Program::Ours], &options);
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let etcd = Client::connect(cluster.endpoints()).await.expect("connect");
        let site = Site { cluster, etcd };
        timeout(TIMEOUT * 2, test(&site)).await.expect("in time").expect("no error");
    });
}

impl Site {
    pub(crate) async fn link(&self) -> Link {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("listen");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let (requests, request_latency) = watch::channel(Duration::ZERO);
        let (responses, response_latency) = watch::channel(Duration::ZERO);
        let member = self.cluster.member(0).client();
        let (dead, dead_count) = watch::channel(0);
        tokio::spawn(async move {
            let mut number = 0;
            while let Ok((client, _)) = listener.accept().await
                && let Ok(server) = TcpStream::connect(member).await
            {
                let [client, server] = [client, server].map(TcpStream::into_split);
                number += 1;
                let mut requests = Box::pin(relay(client.0, server.1, request_latency.clone()));
                let mut dead_count = dead_count.clone();
                tokio::spawn(async move {
                    let is_dead = async { dead_count.wait_for(|it| *it >= number).await.is_ok() };
                    tokio::select! {
                        () = &mut requests => {}
                        true = is_dead => std::future::pending().await,
                    }
                });
                tokio::spawn(relay(server.0, client.1, response_latency.clone()));
            }
        });
        Link { url, dead, requests, responses }
    }

    /// Waits until a queue has this many keys.
    pub(crate) async fn queued(&self, name: &str, count: usize) -> Result<(), Error> {
        let queue = self.etcd.mirror(format!("{name}/")).await?;
        queue.wait_for(|state| state.keys.len() == count).await.map(drop)
    }

    /// Waits until a queue has had this many changes since the member started.
    pub(crate) async fn changed(&self, name: &str, count: usize) -> Result<(), Error> {
        let mut watcher = self.etcd.watch(op::watch_prefix(format!("{name}/"), 1));
        let mut seen = 0;
        while seen < count {
            seen += watcher.next().await?.events.len();
        }
        Ok(())
    }
}

impl Link {
    pub(crate) fn client(&self) -> Client {
        Client::new(Config::new(vec![self.url.clone()])).expect("a client")
    }

    /// Discards the requests of the first connections, as a NAT does that has forgotten them.
    pub(crate) fn forget_connections(&self, count: usize) {
        self.dead.send_replace(count);
    }

    pub(crate) fn delay_requests(&self, latency: Duration) {
        self.requests.send_replace(latency);
    }

    pub(crate) fn delay_responses(&self, latency: Duration) {
        self.responses.send_replace(latency);
    }
}

async fn relay(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut latency: watch::Receiver<Duration>,
) {
    let (sender, mut in_transit) = mpsc::channel(1024);
    tokio::spawn(async move {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let _ = sender.send((Instant::now(), buffer[..count].to_vec())).await;
        }
    });
    let _ = to.as_ref().set_nodelay(true);
    while let Some((sent, bytes)) = in_transit.recv().await {
        loop {
            let arrival = sent + *latency.borrow_and_update();
            if !matches!(timeout_at(arrival, latency.changed()).await, Ok(Ok(()))) {
                break;
            }
        }
        let _ = to.write_all(&bytes).await;
    }
}
