//! Reads keys of v2.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use etch_client::v2::{Client, Config, Credentials, Error, Get, Keys, Node};
use etch_client::{Reason, User};
use futures_util::{StreamExt as _, stream};
use tokio::sync::watch;

use super::{Budget, ReadError, Seen, outage};
use crate::span::Subtree;

/// Maximum number of concurrent requests of one reading. Each needs a connection.
const REQUESTS_MAX: usize = 8;

const NOT_FOUND: u16 = 100;
const NOT_A_DIRECTORY: u16 = 104;
const UNAUTHORIZED: u16 = 110;

/// The v2 API of the cluster.
pub(crate) struct V2 {
    pub(crate) keys: Keys,
    endpoints: String,
    /// The newest index that a watch has seen; 0 without watches.
    index: AtomicU64,
    /// Whether v2 has ever returned a key.
    is_used: watch::Sender<bool>,
    pub(crate) seen: Seen,
}

/// The response for one span.
pub(super) struct SpanResponse {
    pub(super) index: u64,
    /// The keys; or the error message if the span is absent. An empty root has no message.
    pub(super) leaves: Result<Vec<Node>, Option<String>>,
}

/// The response for one key.
struct KeyResponse {
    index: u64,
    /// The error if the key is absent.
    node: Result<Node, String>,
}

impl V2 {
    pub(super) fn new(
        v3: &etch_client::Client,
        of_v3: etch_client::Config,
        password: Option<etch_client::PasswordSource>,
        limit: Option<Duration>,
    ) -> Result<Self, Error> {
        let mut config = Config::new(v3.v2()?.endpoints());
        (config.tls, config.http_proxy) = (of_v3.tls, of_v3.http_proxy);
        (config.dial_timeout, config.header_timeout) = (of_v3.dial_timeout, limit);
        if let Some(User::Password { name, password }) = of_v3.user {
            config.credentials = Some(Credentials { user: name, password });
        }
        Ok(Self {
            keys: Client::new(config)?.with_password_source(password).keys(),
            endpoints: of_v3.endpoints.join(", "),
            index: AtomicU64::new(0),
            is_used: watch::Sender::new(false),
            seen: Seen::default(),
        })
    }

    /// Reads each span at index `least` or later, or at the current index if `least` is 0.
    pub(super) async fn read(
        &self,
        spans: Vec<Subtree>,
        least: u64,
        budget: &Budget,
    ) -> Result<Vec<(Subtree, Result<SpanResponse, Error>)>, ReadError> {
        // Trees come last, because they often list the single keys. An entry that is removed in
        // between is then missing from the list, instead of being listed without its key.
        let (mut trees, mut keys): (Vec<_>, Vec<_>) = spans.into_iter().partition(|it| it.is_tree);
        let first = Vec::from_iter(keys.pop().or_else(|| trees.pop()));

        // The first response sets the index for all others, or shows that v2 cannot be read at all.
        let mut least = least.max(self.index.load(Relaxed));
        let mut common_failure: Option<Error> = None;
        let mut all = Vec::new();
        for batch in [first, keys, trees] {
            if let Some(error) = &common_failure {
                all.extend(batch.into_iter().map(|span| (span, Err(error.clone()))));
                continue;
            }

            let reads = stream::iter(batch).map(move |span| async move {
                let response = self.read_span(&span, least).await;
                (span, response)
            });
            let mut responses = reads.buffered(REQUESTS_MAX);
            while let Some((span, response)) = responses.next().await {
                match &response {
                    Ok(response) => {
                        least = least.max(response.index);
                        let leaves = response.leaves.iter().flatten();
                        budget.spend(leaves.map(|it| it.key.len() + it.value.len()).sum())?;
                    }
                    // Each further request would wait for its own timeout.
                    Err(error @ Error::Unavailable(_)) if !all.is_empty() => {
                        return Err(self.failure(error));
                    }
                    Err(error @ Error::Unavailable(_)) => common_failure = Some(error.clone()),
                    Err(error) if Self::is_closed(error) => common_failure = Some(error.clone()),
                    Err(_) => {}
                }
                all.push((span, response));
            }
        }
        Ok(all)
    }

    /// Whether v2 has ever had a key that a template needs.
    pub(crate) fn is_used(&self) -> bool {
        *self.is_used.borrow()
    }

    /// Waits until [`Self::is_used`] is true.
    pub(crate) async fn wait_until_used(&self) {
        // The sender is part of `self`, so it outlives the wait.
        let _ = self.is_used.subscribe().wait_for(|is_used| *is_used).await;
    }

    /// Whether v2 shows this user any key.
    pub(super) async fn has_keys(&self) -> Result<bool, ReadError> {
        match self.get("/", Get::default()).await {
            Ok(root) => Ok(root.node.is_ok_and(|root| !is_empty(&root))),
            Err(error) if Self::is_denial(&error) => Ok(false),
            Err(error) => Err(self.failure(&error)),
        }
    }

    /// Gets the current index with a quorum read. The user must be allowed to read `span`.
    pub(crate) async fn present_index(&self, span: &Subtree) -> Result<u64, Error> {
        let before = self.index.load(Relaxed);
        let index = self.get(&span.key, Get { quorum: true, ..Get::default() }).await?.index;
        if index < before {
            // The cluster was restored from a backup.
            self.index.store(index, Relaxed);
        }
        self.advance(index);
        Ok(index)
    }

    /// Makes later reads see at least this index.
    pub(crate) fn advance(&self, index: u64) {
        self.index.fetch_max(index, Relaxed);
    }

    /// Whether the error means that v2 is not served, at least not to v3 users.
    pub(crate) fn is_closed(error: &Error) -> bool {
        *error == Error::InvalidJson || error.reason() == Some(Reason::V2Closed)
    }

    /// Whether the user may not read the key.
    pub(crate) fn is_denial(error: &Error) -> bool {
        error.is_code(UNAUTHORIZED) && !Self::is_closed(error)
    }

    async fn read_span(&self, span: &Subtree, least: u64) -> Result<SpanResponse, Error> {
        let KeyResponse { index, node } = self.get_span(span, least).await?;
        let leaves = match node {
            Err(message) => Err(Some(message)),
            Ok(root) if span.key.is_empty() && is_empty(&root) => Err(None),
            Ok(node) => {
                self.is_used.send_if_modified(|is_used| !std::mem::replace(is_used, true));
                self.seen.insert(span);
                Ok(leaves(node, span))
            }
        };
        Ok(SpanResponse { index, leaves })
    }

    /// Reads a span. A v2 quorum read writes to the log, so a local read is used if the member has
    /// reached index `least`. That index comes from a watch or an earlier read, and is 0 if
    /// unknown.
    async fn get_span(&self, span: &Subtree, least: u64) -> Result<KeyResponse, Error> {
        let how = Get { recursive: span.is_tree, sorted: true, quorum: false };
        if least > 0 {
            let response = self.get(&span.key, how).await?;
            if response.index >= least {
                return Ok(response);
            }
        }
        self.get(&span.key, Get { quorum: true, ..how }).await
    }

    async fn get(&self, key: &str, how: Get) -> Result<KeyResponse, Error> {
        match self.keys.get(if key.is_empty() { "/" } else { key }, how).await {
            Ok(response) => Ok(KeyResponse { index: response.index, node: Ok(response.node) }),
            Err(Error::Key(error)) if matches!(error.code, NOT_FOUND | NOT_A_DIRECTORY) => {
                Ok(KeyResponse { index: error.index, node: Err(error.to_string()) })
            }
            Err(error) => Err(error),
        }
    }

    pub(super) fn failure(&self, error: &Error) -> ReadError {
        let cause = Self::cause(error);
        if let Error::Unavailable(all) = error
            && let Some(first) = all.0.first()
        {
            return outage(&self.endpoints, &first.fault().saying(cause));
        }
        ReadError::Refused(format!("Cannot read from v2: {cause}; -backend etcdv3 reads only v3"))
    }

    /// Describes an error in one line.
    pub(crate) fn cause(error: &Error) -> String {
        match error {
            Error::Unavailable(all) if !all.0.is_empty() => all.0[0].to_string(),
            Error::InvalidJson => "the endpoint does not serve v2".to_owned(),
            _ => error.to_string(),
        }
    }
}

fn is_empty(directory: &Node) -> bool {
    directory.nodes.as_ref().is_none_or(Vec::is_empty)
}

fn leaves(root: Node, span: &Subtree) -> Vec<Node> {
    let mut leaves = Vec::new();
    let mut nodes = vec![root];
    while let Some(mut node) = nodes.pop() {
        nodes.extend(node.nodes.take().into_iter().flatten());
        if !node.dir && span.has(node.key.as_bytes()) {
            leaves.push(node);
        }
    }
    leaves
}
