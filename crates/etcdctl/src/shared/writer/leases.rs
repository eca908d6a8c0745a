//! Finds out which leases still exist.

use std::collections::BTreeMap;

use cli::Stop;
use etch_client::Client;
use etch_client::etcdserverpb::LeaseTimeToLiveRequest;

use crate::shared::session::failed;

/// Maximum number of cached lease lookups.
const LEASES_MAX: usize = 100_000;

/// Tracks which leases exist in the cluster.
pub(crate) struct Leases {
    client: Client,
    gone: BTreeMap<i64, bool>,
}

impl Leases {
    pub(crate) fn new(client: &Client) -> Self {
        Self { client: client.clone(), gone: BTreeMap::new() }
    }

    /// Whether a key with this lease cannot be written. 0 stands for no lease.
    pub(crate) async fn is_gone(&mut self, id: i64) -> Result<bool, Stop> {
        if id == 0 || self.gone.contains_key(&id) {
            return Ok(self.gone.get(&id) == Some(&true));
        }
        let response =
            self.client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await;
        let is_gone = response.map_err(failed)?.ttl < 0;
        if self.gone.len() >= LEASES_MAX {
            self.gone.clear();
        }
        self.gone.insert(id, is_gone);
        Ok(is_gone)
    }
}
