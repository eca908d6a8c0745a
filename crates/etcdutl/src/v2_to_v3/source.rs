//! Reads the v2 keys from a running cluster or from the files of a member.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use datadir::{Past, V2State};
use etch_client::v2::{Client, Config, Credentials, Endpoint, Get};
use etch_client::{Config as V3Config, HiddenNames, User};
use futures_util::{StreamExt as _, stream};
use osdisk::OsDisk;

use super::arguments::Arguments;
use super::plan::Node;

/// Timeout for a member to start responding.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Error code of the v2 API for a key that does not exist.
const NOT_FOUND: u16 = 100;
/// Error code of the v2 API for a key that the user may not read.
const UNAUTHORIZED: u16 = 110;

/// Maximum number of hidden nodes that are read at once. Each needs its own quorum read, so
/// reading them one by one would be slow.
const CONCURRENT_READS: usize = 32;

/// The v2 nodes at one index. From a running cluster, hidden ones are read afterwards.
pub(crate) struct Source {
    pub(crate) name: String,
    pub(crate) index: u64,
    pub(crate) nodes: Vec<Node>,
    /// Whether all hidden nodes are among them.
    pub(crate) is_whole: bool,
    /// Whether auth guards them.
    pub(crate) is_protected: bool,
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
        is_whole: true,
        // v3 auth closes v2 to all but its root.
        is_protected: is_auth_on(&state) || datadir::is_v3_auth_on(dir)?,
        member: Some(state),
    })
}

fn is_auth_on(state: &V2State) -> bool {
    state
        .tree
        .files(v2auth::paths::ENABLED)
        .iter()
        .any(|(_, value)| v2auth::paths::is_enabled(value))
}

fn client(arguments: &Arguments, credentials: Option<Credentials>) -> Result<Client> {
    let urls = arguments.source_endpoints();
    let endpoints: Result<Vec<Endpoint>, _> = urls.iter().map(|url| Endpoint::parse(url)).collect();
    let mut config = Config::new(endpoints?);
    config.header_timeout = Some(RESPONSE_TIMEOUT);
    config.tls = arguments.tls.clone();
    config.credentials = credentials;
    Ok(Client::new(config)?)
}

async fn read_cluster(arguments: &Arguments) -> Result<Source> {
    let urls = arguments.source_endpoints();
    let mut credentials = None;
    if let Some(user) = &arguments.user {
        let (user, password) = user.split_once(':').context("--user must be NAME:PASSWORD")?;
        credentials = Some(Credentials { user: user.into(), password: password.into() });
    }
    let guest = client(arguments, None)?;
    let client = client(arguments, credentials.clone())?;

    // A recursive read shows the whole tree at one index. With `quorum`, that index is not older
    // than the request.
    let how = Get { recursive: true, sorted: false, quorum: true };
    let mut source = Source {
        name: urls.join(","),
        index: 0,
        nodes: Vec::new(),
        is_whole: false,
        is_protected: true,
        member: None,
    };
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

    source.is_protected = !is_open(&guest).await.context("ask whether v2 auth is on")?;
    let has_chosen = arguments.rules().skip_hidden || !arguments.hidden.is_empty();
    match hidden_names(arguments, credentials).await? {
        HiddenNames::Listed(names) => {
            add_hidden(&mut source, &client, &names, how).await.context("read hidden v2 keys")?;
            source.is_whole = true;
        }
        HiddenNames::Withheld | HiddenNames::Unknown if has_chosen => {}
        HiddenNames::Withheld => bail!(
            "v2 has names that begin with _, which only root may list; pass --user root, \
             name them with --hidden, or leave them out with --skip-hidden"
        ),
        HiddenNames::Unknown => bail!(
            "v2 may have names that begin with _, which only a member that runs etch can list; \
             copy from --data-dir, name them with --hidden, or leave them out with --skip-hidden"
        ),
    }
    Ok(source)
}

/// Whether v2 serves a client without a login, and has its auth off.
async fn is_open(guest: &Client) -> Result<bool> {
    let text = guest.document("/v2/auth/enable").await?.text;
    let status = serde_json::from_str::<serde_json::Value>(&text);
    Ok(status.is_ok_and(|status| status["enabled"] == false))
}

/// Returns the hidden nodes under `--path`.
async fn hidden_names(arguments: &Arguments, user: Option<Credentials>) -> Result<HiddenNames> {
    let mut config = V3Config::new(arguments.source_endpoints());
    config.tls = arguments.tls.clone();
    config.user =
        user.map(|Credentials { user, password }| User::Password { name: user, password });

    let client = etch_client::Client::new(config)?.with_time_limit(Some(RESPONSE_TIMEOUT));
    let names = client.v2_hidden_names(&format!("{}/", arguments.root())).await;
    names.context("list hidden v2 keys")
}

async fn add_hidden(
    source: &mut Source,
    client: &Client,
    names: &[String],
    how: Get,
) -> Result<()> {
    let keys = client.keys();
    let mut reads = stream::iter(names).map(|name| keys.get(name, how)).buffered(CONCURRENT_READS);
    while let Some(response) = reads.next().await {
        match response {
            Ok(response) => add(&mut source.nodes, response.node)?,
            // It has been deleted since it was listed.
            Err(error) if error.is_code(NOT_FOUND) => {}
            Err(error) => return Err(error.into()),
        }
    }

    // `--hidden` may have named some of them.
    source.nodes.sort_by(|left, right| left.path.cmp(&right.path));
    source.nodes.dedup_by(|left, right| left.path == right.path);
    Ok(())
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
