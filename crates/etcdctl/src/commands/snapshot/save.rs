//! `snapshot save`: saves the database of a member to a file.
//!
//! Invariants: the file gets its final name only when it is complete, checked and durable.

use std::cmp::Reverse;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use aws_lc_rs::digest::{self, SHA256};
use cli::{Call, Command, ProgressBar, Stop, io_text, note, print};
use etch_client::etcdserverpb::{RangeRequest, StatusRequest};
use etch_client::{Client, Error, Snapshot};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use platform::{Advice, WriteBack};

use crate::shared::session::{self, BAD_ARGUMENTS, INTERRUPTED, Session};

pub(super) const COMMAND: Command =
    Command::new("save", "<file>", "save the database of a member", &[], run).with_details(
        "Of several endpoints, the snapshot comes from one that has all acknowledged writes, or\n\
         without a quorum from the one with the newest data. If authentication is enabled in the\n\
         v2 API, this needs a user with the role root, because the database also contains the v2\n\
         keys.",
    );

/// How long the members get to confirm that they are current. It covers an election.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);
/// Each endpoint is asked up to this much later than the one before it, so that the first is preferred.
const HEAD_START: Duration = Duration::from_millis(250);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "snapshot save expects one argument"));
    }
    session::run(call, async |session: Session| {
        let path = Path::new(&session.call.arguments[0]);
        let client = session.client_without_timeout();

        // Saving a large database may take long, so there is no timeout unless the user has set
        // one.
        let limit = session.call.globals.time("command-timeout");
        let limit = limit.filter(|_| session.call.globals.is_given("command-timeout"));

        // The two rounds of the choice must leave time for the download.
        let round = limit.map_or(CONFIRM_TIMEOUT, |limit| CONFIRM_TIMEOUT.min(limit / 4));
        let fetch = async { save(&choose_member(&client, round).await, path).await };
        let saved = match limit {
            None => fetch.await,
            Some(limit) => tokio::time::timeout(limit, fetch)
                .await
                .unwrap_or_else(|_| Err(refused(Error::DeadlineExceeded { last: None }))),
        };
        let endpoint = saved?;
        if session.client.endpoints().len() > 1 {
            note(&format!("the snapshot is from {endpoint}"));
        }
        print(&format!("Snapshot saved at {}\n", path.display()))
    })
}

/// Returns a client for the member whose data is the newest. A member that is cut off from the
/// others still sends snapshots, but they lack the later writes.
async fn choose_member(client: &Client, timeout: Duration) -> Client {
    if client.endpoints().len() == 1 {
        return client.clone();
    }
    if let Some(endpoint) = current_member(client, timeout).await {
        return client.only(&endpoint);
    }

    // A cluster without a quorum is recovered from a snapshot, so saving must still work.
    let Some(endpoint) = newest_member(client, timeout.min(client.dial_timeout())).await else {
        // The attempt to download reports why nobody responds.
        return client.clone();
    };
    note(
        "warning: no endpoint confirms that it has all writes; using the one with the newest data",
    );
    client.only(&endpoint)
}

/// Returns an endpoint that has served a linearizable read, and so has applied every write that was
/// acknowledged before this call.
async fn current_member(client: &Client, timeout: Duration) -> Option<String> {
    let confirm = async |(position, endpoint): (u32, String)| {
        tokio::time::sleep(HEAD_START.min(timeout / 20) * position).await;
        let request = RangeRequest { key: "\0".into(), count_only: true, ..Default::default() };
        client.only(&endpoint).range(request).await.ok().map(|_| endpoint)
    };
    let reads: FuturesUnordered<_> = (0..).zip(client.endpoints()).map(confirm).collect();
    let mut confirmed = reads.filter_map(std::future::ready);
    tokio::time::timeout(timeout, confirmed.next()).await.ok()?
}

/// Returns the endpoint that has applied the most entries; of equal ones, the first.
async fn newest_member(client: &Client, timeout: Duration) -> Option<String> {
    let client = client.with_time_limit(Some(timeout));
    let ask = async |endpoint: String| {
        let status = client.only(&endpoint).status(StatusRequest::default()).await.ok()?;

        // A learner of etcd 3.4 refuses to send a snapshot.
        let refuses = status.is_learner && status.version.starts_with("3.4.");
        (!refuses).then_some((status.raft_applied_index, endpoint))
    };
    let responses = join_all(client.endpoints().into_iter().map(ask)).await;
    let newest = responses.into_iter().flatten().min_by_key(|(applied, _)| Reverse(*applied));
    newest.map(|(_, endpoint)| endpoint)
}

/// Saves a snapshot. Returns the endpoint of the member that sent it.
async fn save(client: &Client, path: &Path) -> Result<String, Stop> {
    let part = Part::create(path).map_err(unsaved)?;
    let mut snapshot = client.snapshot().await.map_err(|error| {
        let Some(failure) = error.connection_failure() else { return refused(error) };
        unsaved(format!("connect to {}: {failure}", client.endpoints().join(", "))).caused_by(error)
    })?;
    receive(&mut snapshot, &part.file).await?;
    part.finish(path).map_err(unsaved)?;
    Ok(snapshot.endpoint)
}

fn unsaved(text: String) -> Stop {
    Stop::error(INTERRUPTED, text)
}

fn refused(error: Error) -> Stop {
    unsaved(error.to_string()).caused_by(error)
}

/// The file under its temporary name. Dropping it deletes the file, unless it was renamed.
struct Part {
    path: PathBuf,
    file: File,
}

impl Part {
    fn create(path: &Path) -> Result<Self, String> {
        let mut part = path.as_os_str().to_owned();
        part.push(".part");
        let path = PathBuf::from(part);
        let opened =
            OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
        let file = opened.map_err(|error| {
            let (path, reason) = (path.display(), io_text(&error));
            format!("could not open {path} (open {path}: {reason})")
        })?;
        Ok(Self { path, file })
    }

    fn finish(&self, path: &Path) -> Result<(), String> {
        let done = || -> io::Result<()> {
            self.file.sync_all()?;
            std::fs::rename(&self.path, path)?;
            let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
            File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
        };
        done().map_err(|error| {
            format!("could not rename {} to {} ({error})", self.path.display(), path.display())
        })
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        // If the file was renamed, deleting its temporary name fails, which does no harm.
        let _ = std::fs::remove_file(&self.path);
    }
}

async fn receive(snapshot: &mut Snapshot, mut file: &File) -> Result<(), Stop> {
    let mut bar = ProgressBar::new("saved");
    // The last 32 bytes of a snapshot are the checksum of all bytes before them. These 32 bytes may be spread over
    // several messages.
    let (mut digest, mut tail) = (digest::Context::new(&SHA256), Vec::new());
    let mut received = 0;
    let failed = |error| unsaved(format!("could not write the snapshot: {}", io_text(&error)));
    let synced = file.try_clone().map_err(failed)?;
    let mut write_back = WriteBack::new(move || {
        // On a member's machine, the snapshot would push the database out of the page cache.
        synced.sync_data().map(|()| platform::advise(&synced, 0, 0, Advice::DontNeed))
    });
    while let Some(message) = snapshot.next().await.map_err(refused)? {
        file.write_all(&message.blob).map_err(failed)?;
        write_back.wrote(message.blob.len()).map_err(failed)?;
        received += message.blob.len() as u64;
        bar.show(received, received + message.remaining_bytes);
        tail.extend_from_slice(&message.blob);
        let keep = tail.len().saturating_sub(SHA256.output_len());
        digest.update(&tail[..keep]);
        tail.drain(..keep);
    }
    write_back.wait().map_err(failed)?;
    bar.end();
    if tail != digest.finish().as_ref() {
        return Err(unsaved(
            "the snapshot is incomplete or corrupt: its SHA-256 does not match".to_owned(),
        ));
    }
    Ok(())
}
