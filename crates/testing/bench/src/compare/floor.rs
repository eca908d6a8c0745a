//! Runs the load of [`super::updates`] on three members of the floor, a minimal server that does
//! only the unavoidable work.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::{Mutex, oneshot, watch};

use super::certificates::{Certificates, Stream};
use super::child::Running;
use super::run::Run;
use super::typical::{AFFINITY, MEMBERS, Requests, TIMEOUT, Window};
use crate::floor::wire::{Kind, Message};
use crate::numbers::size;

/// Interval between two attempts to connect to a member that starts.
const CONNECT_BACKOFF: Duration = Duration::from_millis(20);
/// Size of one read from a member.
const READ_BYTES: usize = 64 << 10;

/// Measures the floor with `rate` gets and updates per second.
///
/// # Errors
/// If a member does not start or respond.
pub(super) fn measure(run: &Run, rate: u32) -> Result<Window> {
    let (hosts, directory) = (run.addresses.claim_many(MEMBERS), run.directory.join("floor"));
    std::fs::create_dir_all(&directory).context("create a directory for the floor")?;
    let certificates = Certificates::write(&directory, &hosts)?;
    let start = |host: &Ipv4Addr| {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["floor-member", &host.to_string(), &hosts[0].to_string()]).arg(&directory);
        Running::start(AFFINITY, command, &directory.join("log"))
    };
    let members = hosts.iter().map(start).collect::<Result<Vec<_>>>()?;
    let pids: Vec<u32> = members.iter().map(Running::id).collect();
    let window = run.generate(async || {
        let mut client = Vec::new();
        for host in &hosts {
            client.push(Member::connect(&certificates, (*host, 2379).into()).await?);
        }
        Window::measure(run, Rc::<[Member]>::from(client), &pids, rate).await
    });
    window.with_context(|| members[0].tail())
}

/// The requests that wait for a response, by their numbers.
type Waiting = Rc<RefCell<BTreeMap<u64, oneshot::Sender<()>>>>;

/// The connection to a member.
struct Member {
    requests: Mutex<WriteHalf<Stream>>,
    waiting: Waiting,
    /// The number of events so far.
    events: watch::Receiver<u64>,
}

impl Member {
    async fn connect(certificates: &Certificates, address: SocketAddr) -> Result<Self> {
        let deadline = Instant::now() + TIMEOUT;
        let stream = loop {
            match certificates.connect(address).await {
                Err(_) if Instant::now() < deadline => tokio::time::sleep(CONNECT_BACKOFF).await,
                stream => break stream?,
            }
        };
        let (responses, requests) = tokio::io::split(stream);
        let (waiting, (seen, events)) = (Waiting::default(), watch::channel(0));
        // If the task fails, so does the next request.
        tokio::task::spawn_local(receive(responses, Rc::clone(&waiting), seen));
        Ok(Self { requests: Mutex::new(requests), waiting, events })
    }

    async fn call(&self, kind: Kind, number: u64) -> Result<()> {
        let ((response, responded), mut bytes) = (oneshot::channel(), Vec::new());
        self.waiting.borrow_mut().insert(number, response);
        Message { kind, number, commit: 0 }.write(&mut bytes);
        let mut requests = self.requests.lock().await;
        requests.write_all(&bytes).await?;
        requests.flush().await?;
        drop(requests);
        Ok(responded.await?)
    }
}

async fn receive(
    mut responses: ReadHalf<Stream>,
    waiting: Waiting,
    events: watch::Sender<u64>,
) -> Result<()> {
    let mut bytes = Vec::with_capacity(READ_BYTES);
    while responses.read_buf(&mut bytes).await? > 0 {
        while let Some(message) = Message::take(&mut bytes)? {
            if message.kind == Kind::Event {
                events.send_modify(|count| *count += 1);
            } else if let Some(response) = waiting.borrow_mut().remove(&message.number) {
                let _ = response.send(());
            }
        }
    }
    Ok(())
}

impl Requests for Rc<[Member]> {
    async fn make(self, number: u64) -> Result<Duration> {
        let member = &self[size(number) % self.len()];
        member.call(Kind::Get, number).await?;
        let sent = Instant::now();
        member.call(Kind::Update, number).await?;
        Ok(sent.elapsed())
    }

    async fn finish(self, count: u64) -> Result<()> {
        for member in self.iter() {
            member.events.clone().wait_for(|events| *events == count).await?;
        }
        Ok(())
    }
}
