//! Reads v2 keys through the v2 API, which Go's etcd has too, or from a backup.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use cli::{ElapsedTime, Stop, TlsFlags, connection_hint, escape};
use datadir::Saved;
use etch_client::v2::{Error, Get, Keys, Node, within};
use etch_client::{HiddenNames, Reason};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::{ancestors, is_directory};
use crate::commands::files::compare::{Comparison, Extras, Report};
use crate::commands::files::source::Wanted;
use crate::commands::files::store::Stored;
use crate::shared::advice;
use crate::shared::session::{self, FAILED, Session};

/// v2's error codes for a missing key, for a key under one that is not a directory, and for a user
/// without permission.
const NOT_FOUND: u16 = 100;
const NOT_A_DIRECTORY: u16 = 104;
const UNAUTHORIZED: u16 = 110;

/// Maximum number of hidden nodes that are read at once. Each needs its own quorum read, so
/// reading them one by one would be slow.
const CONCURRENT_READS: usize = 32;

/// The v2 keys of the cluster.
pub(in crate::commands::files) struct Tree {
    pub(super) keys: Keys,
    timeout: Duration,
}

impl Tree {
    pub(in crate::commands::files) fn new(session: &Session) -> Result<Self, Stop> {
        let client = session.client.v2_as_user().map_err(failed)?;
        let timeout = session.call.globals.time("command-timeout").unwrap_or(Duration::MAX);
        Ok(Self { keys: client.keys(), timeout })
    }

    /// Compares a source with the store. Returns the stored nodes, and how many were ignored.
    pub(in crate::commands::files) async fn compare(
        &self,
        wanted: &Wanted,
        extras: Extras<'_>,
        report: &mut dyn Report,
    ) -> Result<(Vec<Stored>, usize), Stop> {
        let earlier =
            if let Extras::ReportedIfIn(earlier) = extras { &earlier.entries[..] } else { &[] };
        let keys = wanted.entries.iter().chain(earlier).map(|entry| &entry.key[..]);
        let hidden: Vec<&[u8]> = keys.filter(|key| is_hidden(key)).collect();
        let nodes = self.read(&wanted.prefix, &hidden).await?;

        let mut comparison = Comparison::new(wanted, extras, report);
        comparison.add_page(&nodes)?;
        let ignored = comparison.finish()?;
        Ok((nodes, ignored))
    }

    /// Returns the nodes under a directory, sorted. A listing omits hidden nodes, so those that matter
    /// must be named.
    pub(in crate::commands::files) async fn read(
        &self,
        prefix: &[u8],
        hidden: &[&[u8]],
    ) -> Result<Vec<Stored>, Stop> {
        let _elapsed = ElapsedTime::show("reading");
        let mut pending = match self.get(prefix, true).await.map_err(failed)? {
            Some(node) if !node.dir => return Err(not_a_directory(&node.key)),
            Some(directory) => directory.nodes.unwrap_or_default(),
            None => return Ok(Vec::new()),
        };
        let mut reads =
            stream::iter(hidden).map(|key| self.get(key, true)).buffered(CONCURRENT_READS);
        while let Some(node) = reads.try_next().await.map_err(failed)? {
            pending.extend(node);
        }

        let mut nodes = Vec::new();
        while let Some(mut node) = pending.pop() {
            pending.extend(node.nodes.take().unwrap_or_default());
            nodes.push(stored(node));
        }
        Ok(arrange(prefix, nodes))
    }

    /// Reads a node, as confirmed by a quorum; `None` if it does not exist.
    pub(super) async fn get(&self, key: &[u8], recursive: bool) -> Result<Option<Node>, Error> {
        let how = Get { recursive, sorted: false, quorum: true };
        match self.in_time(self.keys.get(key, how)).await {
            Ok(response) => Ok(Some(response.node)),
            Err(error) if error.is_code(NOT_FOUND) || error.is_code(NOT_A_DIRECTORY) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn in_time<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        within(self.timeout, request).await
    }
}

/// Returns the nodes under a directory in the cluster, sorted and with the hidden ones. Fails if
/// those cannot be listed, unless the user wants them left out.
pub(in crate::commands::files) async fn read_whole(
    session: &Session,
    prefix: &[u8],
) -> Result<Vec<Stored>, Stop> {
    let directory = String::from_utf8_lossy(prefix);
    let tree = Tree::new(session)?;
    if session.call.flags.is("skip-hidden") {
        return tree.read(prefix, &[]).await;
    }

    let (cause, remedy) =
        match session.client.v2_hidden_names(&directory).await.map_err(session::failed)? {
            HiddenNames::Listed(names) => {
                return tree
                    .read(prefix, &Vec::from_iter(names.iter().map(String::as_bytes)))
                    .await;
            }
            HiddenNames::Withheld => {
                ("has names that begin with _, which only root may list", "pass --user root")
            }
            HiddenNames::Unknown => {
                // An endpoint that is down cannot tell either, and needs another remedy.
                tree.get(prefix, false).await.map_err(failed)?;
                (
                    "may have names that begin with _, which this endpoint cannot list",
                    "use a member that runs etch",
                )
            }
        };
    let stop = Stop::error(FAILED, format!("{} {cause}", escape(prefix)));
    Err(stop.with_hint(&format!("{remedy}, or pass --skip-hidden to leave them out")))
}

/// Returns the nodes under a directory in a snapshot, sorted and with the hidden ones.
pub(in crate::commands::files) fn read_file(
    saved: &Saved,
    prefix: &[u8],
) -> Result<Vec<Stored>, Stop> {
    let directory = String::from_utf8_lossy(prefix);
    let Some(views) = saved.v2_nodes(&directory).map_err(|error| Stop::error(FAILED, error))?
    else {
        let stop = Stop::error(FAILED, "the file has no v2 keys");
        return Err(stop.with_hint("Go's etcd leaves them out of its snapshots"));
    };

    // The first node is the one that the prefix names.
    if let Some(first) = views.first().filter(|first| !first.dir) {
        return Err(not_a_directory(&first.key));
    }
    let nodes = views.into_iter().skip(1).map(|view| Stored {
        key: full_key(view.key.to_string(), view.dir),
        value: view.value.as_deref().unwrap_or_default().to_owned().into(),
        revision: view.modified_index.cast_signed(),
        is_leased: view.expiration.is_some(),
        expires: view.expiration.is_some(),
    });
    Ok(arrange(prefix, nodes.collect()))
}

pub(super) fn stored(node: Node) -> Stored {
    Stored {
        key: full_key(node.key, node.dir),
        value: node.value.into(),
        revision: node.modified_index.cast_signed(),
        is_leased: node.expiration.is_some(),
        expires: node.expiration.is_some(),
    }
}

fn full_key(path: String, is_directory: bool) -> Bytes {
    if is_directory { path + "/" } else { path }.into()
}

/// Sorts the nodes, and marks all that a TTL affects.
fn arrange(prefix: &[u8], mut nodes: Vec<Stored>) -> Vec<Stored> {
    nodes.sort_unstable_by(|left, right| left.key.cmp(&right.key));
    // A hidden node is read once for each time that it is named.
    nodes.dedup_by(|left, right| left.key == right.key);

    // A node expires with any directory above it.
    let expiring = nodes.iter().filter(|node| node.expires);
    let expiring: BTreeSet<Bytes> = expiring.map(|node| node.key.clone()).collect();
    // A directory cannot be deleted while it holds a node that is left alone.
    let holders: BTreeSet<Bytes> = expiring.iter().flat_map(|key| ancestors(prefix, key)).collect();

    for node in &mut nodes {
        node.is_leased |= (is_directory(&node.key) && holders.contains(&node.key))
            || ancestors(prefix, &node.key).any(|directory| expiring.contains(&directory));
    }
    nodes
}

/// Whether the last element of a path begins with an underscore.
fn is_hidden(key: &[u8]) -> bool {
    let path = key.strip_suffix(b"/").unwrap_or(key);
    path.rsplit(|byte| *byte == b'/').next().is_some_and(|name| name.starts_with(b"_"))
}

fn not_a_directory(key: &str) -> Stop {
    let stop = Stop::error(FAILED, format!("{} is a key, not a directory", escape(key.as_bytes())));
    stop.with_hint("with --v2, the prefix names a directory")
}

pub(super) fn failed(error: Error) -> Stop {
    let remedy = match &error {
        _ if error.is_code(UNAUTHORIZED) => {
            Some("log in with --user as a v2 user whose roles allow this".to_owned())
        }
        _ if error.reason() == Some(Reason::TooLargeForProxy) => proxy_hint(&error),
        Error::InvalidJson | Error::Status(_) => {
            Some("the endpoint does not serve the v2 API; see --enable-v2".to_owned())
        }
        Error::DeadlineExceeded => {
            Some("check the cluster with `etcdctl doctor`, or raise --command-timeout".to_owned())
        }
        _ => connection_hint(error.fault(), TlsFlags::V3),
    };
    Stop::error(FAILED, error.to_string().trim_end()).with_hints(remedy).caused_by(error)
}

/// Returns the remedy if a proxy has refused a request for its size.
pub(super) fn proxy_hint(error: &Error) -> Option<String> {
    error.reason().filter(|it| *it == Reason::TooLargeForProxy).and_then(advice::of_reason)
}
