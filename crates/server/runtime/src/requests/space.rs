//! Reads which keys and writers take the space that the quota counts.

use member::shared::space::{Grouping, SpacePage, space_page};
use mvcc::HistoryError;
use types::{EtcdError, RevKey, Revision};

use crate::handle::Handle;

impl Handle {
    /// Waits until all applied writes are in the database, where [`Handle::space_page`] finds them.
    ///
    /// # Errors
    /// Fails if the database is not written within the request timeout, or if the member stops.
    pub async fn wait_committed(&self) -> Result<(), EtcdError> {
        self.commit_view().await.map(drop)
    }

    /// Adds up one page of the rows under a prefix. Blocks while it reads.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn space_page(
        &self,
        prefix: &[u8],
        from: RevKey,
        last: Revision,
        grouping: Grouping,
    ) -> Result<SpacePage, HistoryError> {
        space_page(&self.inner().shared.state, prefix, from, last, grouping)
    }
}
