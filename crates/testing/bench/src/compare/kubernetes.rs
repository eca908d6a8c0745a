//! Measures three members with mutual TLS that back a real kube-apiserver.
//!
//! Owns:       one cluster and one kube-apiserver at a time. The latter shares the generator's core.
//! Invariants: of five writes, two renew a node's lease, two change a ConfigMap of 4 KB, and one
//!             creates an event. A watcher must see every change of a ConfigMap.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use http::{Method, Request};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::certificates::Certificates;
use super::child::Running;
use super::cluster::Cluster;
use super::pin::Affinity;
use super::run::{Run, Samples};
use super::typical::{self, Requests, Window};
use crate::floor::wire::VALUE_BYTES;
use crate::numbers::{count, size};

/// Writes per second. The lease renewals among them match a cluster of 200 nodes.
const RATE: u32 = 50;
/// Maximum time for the start of kube-apiserver, and the interval between two checks.
const START_TIMEOUT: Duration = Duration::from_secs(180);
const START_POLL_INTERVAL: Duration = Duration::from_millis(250);
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
const CONFIG_MAPS: &str = "/api/v1/namespaces/kube-public/configmaps";
const EVENTS: &str = "/api/v1/namespaces/kube-public/events";
/// The collections that the writes go to, in turn.
const TURNS: [&str; 5] = [LEASES, CONFIG_MAPS, EVENTS, LEASES, CONFIG_MAPS];

/// Measures all servers.
///
/// # Errors
/// If there is no kube-apiserver. Other failures are in the samples.
pub(super) fn measure(run: &Run) -> Result<Samples> {
    let binary = run.options.kube_apiserver.as_ref().context("--kube-apiserver is missing")?;
    Ok(run.rounds(|server| typical::on_cluster(run, server, |cluster| load(run, binary, cluster))))
}

fn load(run: &Run, binary: &Path, cluster: &Cluster) -> Result<Window> {
    let host = run.addresses.claim();
    let address = SocketAddr::from((host, 6443));
    let directory = run.directory.join(format!("kube-apiserver-{host}"));
    std::fs::create_dir_all(&directory).context("create a directory for kube-apiserver")?;
    let own = Certificates::write(&directory, &[host])?;
    let command = command(binary, address, &own, cluster);
    let (affinity, log) = (Affinity::Core(run.cores.generator), directory.join("log"));
    let mut server = Running::start(affinity, command, &log)?;
    let window = run.generate(async || {
        let deadline = Instant::now() + START_TIMEOUT;
        let client = loop {
            match Client::connect(&own, address, run.options.updated_keys()).await {
                Err(_) if Instant::now() < deadline && server.process.exit().is_none() => {
                    tokio::time::sleep(START_POLL_INTERVAL).await;
                }
                client => break client?,
            }
        };
        Window::measure(run, client, &cluster.pids(), RATE).await
    });
    window.with_context(|| format!("use kube-apiserver{}\n", server.tail()))
}

fn command(binary: &Path, at: SocketAddr, own: &Certificates, etcd: &Cluster) -> Command {
    let (mut command, theirs) = (Command::new(binary), etcd.certificates());
    for (flag, path) in [
        ("etcd-cafile", &theirs.ca),
        ("etcd-certfile", &theirs.cert),
        ("etcd-keyfile", &theirs.key),
        ("client-ca-file", &own.ca),
        ("tls-cert-file", &own.cert),
        ("tls-private-key-file", &own.key),
        ("service-account-key-file", &own.cert),
        ("service-account-signing-key-file", &own.key),
    ] {
        command.arg(format!("--{flag}={}", path.display()));
    }
    command.args([
        &format!("--etcd-servers={}", etcd.endpoints().join(",")),
        &format!("--bind-address={}", at.ip()),
        &format!("--advertise-address={}", at.ip()),
        // The reconciler refuses a loopback address.
        "--endpoint-reconciler-type=none",
        "--service-account-issuer=https://kubernetes.default.svc",
        "--service-cluster-ip-range=10.96.0.0/16",
    ]);
    command
}

/// A connection to kube-apiserver, with a watcher of the ConfigMaps.
#[derive(Clone)]
struct Client {
    send: SendRequest<Bytes>,
    address: SocketAddr,
    /// The number of requests that create the objects: a multiple of the length of [`TURNS`].
    keys: u64,
    /// The number of events that the watcher has received.
    events: watch::Receiver<u64>,
}

impl Client {
    /// Connects, and fails unless the server is ready.
    async fn connect(certificates: &Certificates, address: SocketAddr, keys: u64) -> Result<Self> {
        let (send, connection) =
            h2::client::handshake(certificates.connect(address).await?).await?;
        tokio::task::spawn_local(connection);
        let (seen, events) = watch::channel(0);
        let client = Self { send, address, keys, events };
        for path in
            ["/readyz", "/api/v1/namespaces/kube-node-lease", "/api/v1/namespaces/kube-public"]
        {
            whole(client.request(Method::GET, path, None).await?).await?;
        }
        // A watch from the latest version would need progress notifications, which kube-apiserver
        // does not ask of an old etcd.
        let body = client.watch("0").await?;
        // If the task fails, the events are missing at the end.
        tokio::task::spawn_local(client.clone().follow(body, seen));
        Ok(client)
    }

    async fn watch(&self, version: &str) -> Result<RecvStream> {
        let path =
            format!("{CONFIG_MAPS}?watch=true&labelSelector=bench&resourceVersion={version}");
        self.request(Method::GET, &path, None).await
    }

    /// Counts the events. kube-apiserver ends a watch that falls behind; like an informer, this one
    /// then goes on from its last event.
    async fn follow(self, mut body: RecvStream, seen: watch::Sender<u64>) -> Result<()> {
        let (mut bytes, mut version) = (Vec::new(), "0".to_owned());
        loop {
            let Some(data) = chunk(&mut body).await? else {
                bytes.clear();
                body = self.watch(&version).await?;
                continue;
            };
            bytes.extend_from_slice(&data);
            while let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
                let event: Value = serde_json::from_slice(bytes.drain(..=end).as_slice())?;
                let found = event["object"]["metadata"]["resourceVersion"].as_str();
                found.context("the watch has failed")?.clone_into(&mut version);
                seen.send_modify(|events| *events += 1);
            }
        }
    }

    /// Returns the body of a successful response.
    async fn request(&self, method: Method, path: &str, body: Option<Value>) -> Result<RecvStream> {
        let is_patch = method == Method::PATCH;
        let kind = if is_patch { "application/merge-patch+json" } else { "application/json" };
        let request = Request::builder().method(method).header("content-type", kind);
        let request = request.uri(format!("https://{}{path}", self.address)).body(())?;
        let mut send = self.send.clone().ready().await?;
        let (response, mut stream) = send.send_request(request, body.is_none())?;
        if let Some(body) = body {
            stream.send_data(body.to_string().into(), true)?;
        }
        let (head, body) = response.await?.into_parts();
        if !head.status.is_success() {
            bail!("{path}: {}: {}", head.status, String::from_utf8_lossy(&whole(body).await?));
        }
        Ok(body)
    }
}

impl Requests for Client {
    async fn make(self, number: u64) -> Result<Duration> {
        let collection = collection(number);
        let is_new = number < self.keys || collection == EVENTS;
        let name = format!("object-{}", if is_new { number } else { number % self.keys });
        let mut object = content(collection, number);
        object["metadata"] = json!({"name": name, "labels": {"bench": "yes"}});
        let (method, path) = if is_new {
            (Method::POST, collection.to_owned())
        } else {
            (Method::PATCH, format!("{collection}/{name}"))
        };
        let sent = Instant::now();
        whole(self.request(method, &path, Some(object)).await?).await?;
        Ok(sent.elapsed())
    }

    async fn finish(mut self, requests: u64) -> Result<()> {
        let changes = count((0..requests).filter(|at| collection(*at) == CONFIG_MAPS).count());
        let events = *self
            .events
            .wait_for(|events| *events >= changes)
            .await
            .context("the watch has failed")?;
        ensure!(events == changes, "{events} events for {changes} changes");
        Ok(())
    }
}

fn collection(number: u64) -> &'static str {
    TURNS[size(number) % TURNS.len()]
}

/// Returns fields that differ for each request, because kube-apiserver skips no-op writes.
fn content(collection: &str, number: u64) -> Value {
    match collection {
        LEASES => {
            let (second, micros) = (number / 1_000_000, number % 1_000_000);
            let time = format!("2030-01-01T00:00:{second:02}.{micros:06}Z");
            json!({"spec": {"holderIdentity": "node", "leaseDurationSeconds": 40, "renewTime": time}})
        }
        CONFIG_MAPS => json!({"data": {"value": format!("{number:0VALUE_BYTES$}")}}),
        _ => json!({
            "involvedObject": {"kind": "Pod", "namespace": "kube-public", "name": "pod"},
            "type": "Normal",
            "reason": "Started",
            "message": format!("Started container {number}"),
        }),
    }
}

async fn chunk(body: &mut RecvStream) -> Result<Option<Bytes>> {
    let data = body.data().await.transpose()?;
    body.flow_control().release_capacity(data.as_ref().map_or(0, Bytes::len))?;
    Ok(data)
}

async fn whole(mut body: RecvStream) -> Result<Vec<u8>> {
    let mut all = Vec::new();
    while let Some(data) = chunk(&mut body).await? {
        all.extend_from_slice(&data);
    }
    Ok(all)
}
