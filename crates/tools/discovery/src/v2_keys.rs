//! Reads and watches the instances that registrator keeps in v2.

use std::time::Duration;

use etch_client::Client;
use etch_client::v2::{Error, Get, Keys, Node, Watch, within};
use registry::Layout;
use tokio::time::{sleep, timeout};

use crate::outage::PAUSE;
use crate::which_api::UnreadV2;

const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The keys are read again after this long without an event, because a v2 watch does not notice a
/// dead connection or a restore. A v2 API that could not be read is tried at the same interval.
const SILENCE_MAX: Duration = Duration::from_secs(15);

const KEY_NOT_FOUND: u16 = 100;
const NOT_A_DIRECTORY: u16 = 104;

/// One directory of v2.
pub(crate) struct V2Keys {
    keys: Result<Keys, Error>,
    /// Without a trailing slash, so empty for the root.
    path: String,
    /// The index of the last read, or `None` if that read has failed.
    index: Option<u64>,
    /// Whether the last successful read found keys.
    has_keys: bool,
}

/// The result of a read.
#[derive(Default)]
pub(crate) struct V2Pairs {
    pub(crate) values: Vec<(String, String)>,
    /// Why v2 was not read, if it may have keys.
    pub(crate) unread: Option<String>,
}

impl V2Keys {
    /// Returns `None` for a layout that is only in v3. No request is sent yet.
    pub(crate) fn new(client: &Client, layout: &Layout, service: &str) -> Option<Self> {
        layout.is_also_in_v2().then(|| Self {
            keys: client.v2_as_user().map(|v2| v2.keys()),
            path: layout.key_of(service).trim_end_matches('/').to_owned(),
            index: None,
            has_keys: false,
        })
    }

    /// Reads all keys in the directory. Users of v3 alone need no access to v2, so a failure is an
    /// error only if instances that were seen before would vanish.
    pub(crate) async fn read(&mut self, v3: &Client) -> Result<V2Pairs, etch_client::Error> {
        self.index = None;
        let error = match self.get().await {
            Ok((index, values)) => {
                self.index = Some(index);
                self.has_keys = !values.is_empty();
                return Ok(V2Pairs { values, unread: None });
            }
            Err(error) => error,
        };

        let cause = match &error {
            Error::InvalidJson => "the endpoint does not serve v2".to_owned(),
            _ => error.to_string().trim_end().to_owned(),
        };
        if self.has_keys {
            let message = format!("cannot read the instances in v2: {cause}");
            return Err(match error {
                Error::Key(_) | Error::InvalidJson => tonic::Status::failed_precondition(message),
                _ => tonic::Status::unavailable(message),
            }
            .into());
        }

        let is_empty = UnreadV2::under(v3, &self.path, &error).await.ok() == Some(UnreadV2::Empty);
        Ok(V2Pairs { values: Vec::new(), unread: (!is_empty).then_some(cause) })
    }

    /// Waits until the keys may differ from the last read. This method is cancel-safe.
    pub(crate) async fn wait_for_change(&self) {
        let (Ok(keys), Some(after_index)) = (&self.keys, self.index) else {
            return sleep(SILENCE_MAX).await;
        };

        let mut watcher =
            keys.watch(format!("{}/", self.path), Watch { after_index, recursive: true });
        if let Ok(Err(_)) = timeout(SILENCE_MAX, watcher.next()).await {
            // The next read finds the cause. The pause keeps a lasting one from causing a busy loop.
            sleep(PAUSE).await;
        }
    }

    /// Returns the index of the read, and the keys with their values.
    async fn get(&self) -> Result<(u64, Vec<(String, String)>), Error> {
        let keys = self.keys.as_ref().map_err(Error::clone)?;
        let how = Get { recursive: true, sorted: false, quorum: true };
        match within(READ_TIMEOUT, keys.get(format!("{}/", self.path), how)).await {
            Ok(response) => Ok((response.index, leaves(response.node))),
            Err(Error::Key(error)) if matches!(error.code, KEY_NOT_FOUND | NOT_A_DIRECTORY) => {
                Ok((error.index, Vec::new()))
            }
            Err(error) => Err(error),
        }
    }
}

fn leaves(directory: Node) -> Vec<(String, String)> {
    let mut leaves = Vec::new();
    let mut nodes = directory.nodes.unwrap_or_default();
    while let Some(node) = nodes.pop() {
        if node.dir {
            nodes.extend(node.nodes.into_iter().flatten());
        } else {
            leaves.push((node.key, node.value));
        }
    }
    leaves
}
