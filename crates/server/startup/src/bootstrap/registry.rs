//! The directory of one cluster in the discovery service.
//!
//! Uses:       `etch-client`, with the path exactly as in the URL: `discovery.etcd.io` has no
//!             `/v2/keys`.
//! Invariants: every request except a watch has the timeout [`REQUEST_TIMEOUT`].

use std::time::Duration;

use config::V2Bootstrap;
use etch_client::v2::{
    Client, Endpoint, Get, HttpProxy, Keys, Node, Watch, Watcher, unescape, within,
};
use types::NodeId;

use super::error::ServiceError;

/// Timeout for one request to the discovery service, as in etcd.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Highest accepted cluster size. A larger number must be an error, and would make the member wait
/// forever for others to register.
const SIZE_MAX: usize = 1000;
/// Name of the subdirectory that holds the settings of the new cluster, next to the entries of its
/// members.
const CONFIG: &str = "_config";
/// The v2 API's error code for a key that already exists.
const KEY_EXISTS: u16 = 105;

pub(super) struct Registry {
    endpoint: String,
    keys: Keys,
}

/// The cluster size and the registered members, in no particular order.
pub(super) struct Listing {
    pub(super) size: usize,
    pub(super) nodes: Vec<Node>,
    pub(super) index: u64,
}

impl Registry {
    pub(super) fn new(service: &V2Bootstrap) -> Result<Self, ServiceError> {
        let (endpoint, path) = split(&service.url).ok_or(ServiceError::InvalidUrl)?;
        let parsed = Endpoint::parse(endpoint).map_err(|_| ServiceError::InvalidUrl)?;
        let mut settings = etch_client::v2::Config::new(vec![parsed]);
        if let Some(url) = &service.proxy {
            settings.http_proxy = HttpProxy::always(url).map_err(ServiceError::BadProxy)?;
            tracing::info!("using proxy {:?}", config::without_password(url));
        }
        let keys = Client::new(settings)?.keys_below(&path);
        Ok(Self { endpoint: endpoint.to_owned(), keys })
    }

    /// Returns the discovery URL without its path.
    pub(super) fn endpoint(&self) -> &str {
        &self.endpoint
    }

    pub(super) async fn list(&self) -> Result<Listing, ServiceError> {
        let size = self.get(&format!("/{CONFIG}/size")).await?.node.value;
        // `parse` alone would also accept a leading `+`.
        let is_number = size.bytes().all(|byte| byte.is_ascii_digit());
        let size = match size.parse() {
            Ok(size @ 1..=SIZE_MAX) if is_number => size,
            _ => return Err(ServiceError::BadSize),
        };

        let directory = self.get("").await?;
        let mut nodes = directory.node.nodes.unwrap_or_default();
        nodes.retain(|node| super::v2::name_of(node) != CONFIG);
        Ok(Listing { size, nodes, index: directory.index })
    }

    /// Registers a member with the discovery service. Returns the v2 index of the registration.
    pub(super) async fn create(&self, id: NodeId, value: &str) -> Result<u64, ServiceError> {
        let created = within(REQUEST_TIMEOUT, self.keys.create(format!("/{id}"), value)).await;
        match created {
            Ok(response) => Ok(response.node.created_index),
            Err(error) if error.is_code(KEY_EXISTS) => Err(ServiceError::DuplicateId),
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until the contacted server of the discovery service has applied the registration at
    /// `index`. Errors are ignored, because the next read notices a missing registration.
    pub(super) async fn wait_visible(&self, id: NodeId, index: u64) {
        let how = Watch { after_index: index.saturating_sub(1), recursive: false };
        let mut watcher = self.keys.watch(format!("/{id}"), how);
        drop(within(REQUEST_TIMEOUT, watcher.next()).await);
    }

    pub(super) async fn value_of(&self, id: NodeId) -> Result<String, ServiceError> {
        Ok(self.get(&format!("/{id}")).await?.node.value)
    }

    /// Watches the discovery directory for events after `after_index`.
    pub(super) fn watch(&self, after_index: u64) -> Watcher {
        self.keys.watch("", Watch { after_index, recursive: true })
    }

    async fn get(&self, key: &str) -> Result<etch_client::v2::Response, ServiceError> {
        Ok(within(REQUEST_TIMEOUT, self.keys.get(key, Get::default())).await?)
    }
}

/// Splits a discovery URL into the address of the service and the unescaped path of the cluster's
/// directory.
fn split(text: &str) -> Option<(&str, String)> {
    let url = gourl::Url::split(text);
    if !matches!(url.scheme(), Some("http" | "https")) || url.has_extras() || url.host.is_empty() {
        return None;
    }
    Some((text.strip_suffix(url.path)?, unescape(url.path)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_discovery_url_is_split_into_endpoint_and_decoded_path() {
        for (url, expected) in [
            ("http://h:1/v2/keys/t", Some(("http://h:1", "/v2/keys/t"))),
            ("https://discovery.etcd.io/abc", Some(("https://discovery.etcd.io", "/abc"))),
            ("http://h/a%20b%2Fc", Some(("http://h", "/a b/c"))),
            ("http://h", Some(("http://h", ""))),
            ("http://h/%zz", None),
            ("http://h/%+1", None),
            ("http://h/a?b", None),
            ("http:///a", None),
            ("h:1/a", None),
            ("", None),
        ] {
            let found = split(url);
            let found = found.as_ref().map(|(endpoint, path)| (*endpoint, path.as_str()));
            assert_eq!(found, expected, "{url}");
        }
    }
}
