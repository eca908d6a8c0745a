//! Reads keys of v2.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use etch_client::User;
use etch_client::v2::{Client, Config, Credentials, Error, Get, Keys, Node};
use parking_lot::Mutex;

use super::{Backend, CLOSED_MEMORY, Expiry, Found, ReadError, outage};
use crate::span::Subtree;

/// Maximum number of attempts to read several keys at one index. If they keep changing, the last
/// read is used, and the watch triggers another.
const ATTEMPTS_MAX: usize = 4;

const NOT_FOUND: u16 = 100;
const NOT_A_DIRECTORY: u16 = 104;
const UNAUTHORIZED: u16 = 110;

/// The v2 API of the cluster.
pub(crate) struct V2 {
    pub(crate) keys: Keys,
    endpoints: String,
    /// The newest index that a watch has seen; 0 without watches.
    index: AtomicU64,
    /// Whether v2 has ever returned a key. Once it has, a missing v2 API is an error; otherwise a
    /// proxy's error page would empty the files.
    is_used: AtomicBool,
    closed_at: Mutex<Option<Instant>>,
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
            is_used: AtomicBool::new(false),
            closed_at: Mutex::default(),
        })
    }

    /// Adds the keys in `spans` to `found`. Returns the missing spans, each with its error (an
    /// empty root has none), or `None` if the cluster does not serve v2.
    pub(super) async fn read(
        &self,
        spans: &[Subtree],
        backend: Backend,
        found: &mut Found,
    ) -> Result<Option<BTreeMap<Subtree, Option<String>>>, ReadError> {
        let may_close = backend == Backend::Either && !self.is_used();
        let closed_at = || self.closed_at.lock();
        if may_close && closed_at().is_some_and(|at| at.elapsed() < CLOSED_MEMORY) {
            return Ok(None);
        }
        let responses = match self.read_at_one_index(spans).await {
            Err(error) if may_close && Self::is_closed(&error) => {
                *closed_at() = Some(Instant::now());
                return Ok(None);
            }
            responses => responses.map_err(|error| self.failure(&error))?,
        };
        let mut absent = BTreeMap::new();
        for (span, response) in spans.iter().zip(responses) {
            match response.node {
                Err(error) => drop(absent.insert(span.clone(), Some(error))),
                Ok(node) if span.key.is_empty() && is_empty(&node) => {
                    drop(absent.insert(span.clone(), None))
                }
                Ok(node) => {
                    self.is_used.store(true, Relaxed);
                    add(node, span, found)?;
                }
            }
        }
        Ok(Some(absent))
    }

    /// Whether v2 has ever had a key that a template needs.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Relaxed)
    }

    /// Whether v2 has any key.
    pub(super) async fn has_keys(&self) -> Result<bool, ReadError> {
        let root = self.get("/", Get::default()).await.map_err(|error| self.failure(&error))?;
        Ok(root.node.is_ok_and(|root| !is_empty(&root)))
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
        *self.closed_at.lock() = None;
    }

    /// Whether the error means that v2 is not served, at least not to v3 users.
    pub(crate) fn is_closed(error: &Error) -> bool {
        match error {
            Error::Key(error) => {
                error.code == UNAUTHORIZED && error.cause.starts_with("v3 auth is on")
            }
            _ => *error == Error::InvalidJson,
        }
    }

    /// Whether the user may not read the key.
    pub(crate) fn is_denial(error: &Error) -> bool {
        error.is_code(UNAUTHORIZED) && !Self::is_closed(error)
    }

    /// v2 has no reads at a past index. Two rounds with equal responses show that nothing has
    /// changed between them.
    async fn read_at_one_index(&self, spans: &[Subtree]) -> Result<Vec<KeyResponse>, Error> {
        let (mut responses, mut least) = (Vec::<KeyResponse>::new(), self.index.load(Relaxed));
        for _ in 0..ATTEMPTS_MAX {
            let before = std::mem::take(&mut responses);
            for span in spans {
                let response = self.read_span(span, least).await?;
                least = response.index;
                responses.push(response);
            }
            let is_equal = |(one, other): (&KeyResponse, &KeyResponse)| {
                one.node.as_ref().ok() == other.node.as_ref().ok()
            };
            if responses.iter().all(|response| response.index == responses[0].index)
                || (!before.is_empty() && before.iter().zip(&responses).all(is_equal))
            {
                break;
            }
        }
        Ok(responses)
    }

    /// Reads a span. A v2 quorum read writes to the log, so a local read is used if the member has
    /// reached index `least`. That index comes from a watch or an earlier read, and is 0 if
    /// unknown.
    async fn read_span(&self, span: &Subtree, least: u64) -> Result<KeyResponse, Error> {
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

    fn failure(&self, error: &Error) -> ReadError {
        let cause = match error {
            Error::Unavailable(all) if !all.0.is_empty() => {
                return outage(&self.endpoints, &all.0[0].to_string());
            }
            Error::InvalidJson => "the endpoint does not serve v2".to_owned(),
            _ => error.to_string(),
        };
        ReadError::Refused(format!("Cannot read from v2: {cause}; -backend etcdv3 reads only v3"))
    }
}

fn is_empty(directory: &Node) -> bool {
    directory.nodes.as_ref().is_none_or(Vec::is_empty)
}

fn add(root: Node, span: &Subtree, found: &mut Found) -> Result<(), ReadError> {
    let mut nodes = vec![root];
    while let Some(node) = nodes.pop() {
        nodes.extend(node.nodes.into_iter().flatten());
        if !node.dir && span.has(node.key.as_bytes()) {
            let expiry = node.expiration.map(|_| Expiry::Ttl(node.modified_index));
            found.add(node.key.into(), node.value.into(), node.modified_index, expiry)?;
        }
    }
    Ok(())
}
