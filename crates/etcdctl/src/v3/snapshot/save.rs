//! `snapshot save`: saves the database of a member to a file.
//!
//! Invariants: the file gets its final name only when it is complete, checked and durable.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use aws_lc_rs::digest::{self, SHA256};
use cli::{Call, Command, ProgressBar, Stop, io_text, note, print};
use etch_client::{Client, Error, Snapshot};
use platform::{Advice, WriteBack};

use crate::v3::session::{self, BAD_ARGUMENTS, INTERRUPTED, Session};

pub(super) const COMMAND: Command =
    Command::new("save", "<file>", "save the database of a member", &[], run).with_details(
        "The snapshot comes from the first endpoint that responds. If authentication is enabled\n\
         in the v2 API, this needs a user with the role root, because the database also contains\n\
         the v2 keys.",
    );

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "snapshot save expects one argument"));
    }
    session::run(call, async |session: Session| {
        let path = Path::new(&session.call.arguments[0]);
        let client = session.client_without_timeout();
        let fetch = save(&client, path);
        // Saving a large database may take long, so there is no timeout unless the user has set
        // one.
        let limit = session.call.globals.time("command-timeout");
        let limit = limit.filter(|_| session.call.globals.is_given("command-timeout"));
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
