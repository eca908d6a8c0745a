//! Reads the v2 keys from a running cluster or from the files of a member.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use datadir::{Past, V2State};
use etch_client::v2::{Client, Config, Credentials, Endpoint, Get};
use osdisk::OsDisk;

use super::arguments::Arguments;
use super::plan::Node;

/// Timeout for a member to start responding.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Error code of the v2 API for a key that does not exist.
const NOT_FOUND: u16 = 100;
/// Error code of the v2 API for a key that the user may not read.
const UNAUTHORIZED: u16 = 110;

/// The v2 nodes at one index.
pub(crate) struct Source {
    pub(crate) name: String,
    pub(crate) index: u64,
    pub(crate) nodes: Vec<Node>,
    /// The state of the member whose files were read; `None` for a running cluster.
    pub(crate) member: Option<V2State>,
}

pub(crate) async fn read(arguments: &Arguments) -> Result<Source> {
    let source = match &arguments.data_dir {
        Some(_) => read_files(arguments)?,
        None => read_cluster(arguments).await?,
    };
    let root = arguments.root();
    if !root.is_empty() && !source.nodes.iter().any(|node| node.path == root) {
        bail!("{} has no v2 key {}", source.name, arguments.path);
    }
    Ok(source)
}

fn read_files(arguments: &Arguments) -> Result<Source> {
    let dir = arguments.data_dir.as_deref().unwrap_or(std::path::Path::new("."));
    let past = Past::read(Arc::new(OsDisk), dir, arguments.wal_dir.as_deref())?;
    let state = V2State::of(&past)?;
    Ok(Source {
        name: dir.display().to_string(),
        index: state.tree.index(),
        nodes: Node::all_of(&state.tree),
        member: Some(state),
    })
}

async fn read_cluster(arguments: &Arguments) -> Result<Source> {
    let urls = arguments.source_endpoints();
    let endpoints: Result<Vec<Endpoint>, _> = urls.iter().map(|url| Endpoint::parse(url)).collect();
    let mut config = Config::new(endpoints?);
    config.header_timeout = Some(RESPONSE_TIMEOUT);
    config.tls = arguments.tls.clone();
    if let Some(user) = &arguments.user {
        let (user, password) = user.split_once(':').context("--user must be NAME:PASSWORD")?;
        config.credentials = Some(Credentials { user: user.into(), password: password.into() });
    }
    let client = Client::new(config)?;
    // A recursive read shows the whole tree at one index. With `quorum`, that index is not older
    // than the request.
    let how = Get { recursive: true, sorted: false, quorum: true };
    let mut source = Source { name: urls.join(","), index: 0, nodes: Vec::new(), member: None };
    for path in std::iter::once(&arguments.path).chain(&arguments.hidden) {
        let response = match client.keys().get(path, how).await {
            Err(error) if error.is_code(NOT_FOUND) => {
                bail!("{} has no v2 key {path}", source.name)
            }
            response => response.with_context(|| format!("read v2 keys from {}", source.name))?,
        };
        source.index = source.index.max(response.index);
        add(&mut source.nodes, response.node)?;
        for above in directories_above(path) {
            let response = match client.keys().get(above, Get { recursive: false, ..how }).await {
                Err(error) if error.is_code(UNAUTHORIZED) => {
                    eprintln!("no permission to read {above}: if it expires, the copies will not");
                    continue;
                }
                response => response.with_context(|| format!("read v2 directory {above}"))?,
            };
            if source.nodes.iter().all(|known| known.path != response.node.key) {
                add(&mut source.nodes, etch_client::v2::Node { nodes: None, ..response.node })?;
            }
        }
    }
    Ok(source)
}

/// The directories above a path, without the root. If one of them expires, everything in it
/// expires, too.
fn directories_above(path: &str) -> impl Iterator<Item = &str> {
    let path = path.trim_end_matches('/');
    path.match_indices('/').map(|(at, _)| &path[..at]).filter(|above| !above.is_empty())
}

/// Adds a node and everything under it. The recursion is limited, because a tree has at most 256
/// levels.
fn add(nodes: &mut Vec<Node>, node: etch_client::v2::Node) -> Result<()> {
    if !matches!(node.key.as_str(), "" | "/") {
        let value = (!node.dir).then_some(node.value);
        let listed = Node::listed(node.key.clone(), value, node.expiration.as_deref());
        nodes
            .push(listed.with_context(|| format!("{}: expiration is not a valid time", node.key))?);
    }
    node.nodes.into_iter().flatten().try_for_each(|child| add(nodes, child))
}
