//! Short forms of the most common calls.

use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use tonic::Status;

use super::etcdserverpb::range_request::SortOrder;
use super::etcdserverpb::{RangeRequest, WatchCreateRequest};
use super::failover::Failover;
use super::mvccpb::KeyValue;
use super::{Client, Config, Error, Event, RangeResponse, error, op};

const TIME_LIMIT: Duration = Duration::from_secs(10);
const PAGE_KEYS: i64 = 1000;

impl Client {
    /// Connects with the default settings and a timeout of 10 s for each call. For a user or a
    /// private CA, use [`Client::new`].
    ///
    /// # Errors
    /// Fails if an endpoint is invalid, or if none responds within a few seconds.
    pub async fn connect(
        endpoints: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Self, Error> {
        let client = Self::new(Config::new(endpoints.into_iter().map(Into::into).collect()))?;
        client.check_connection().await?;
        Ok(client.with_time_limit(Some(TIME_LIMIT)))
    }

    /// Waits until a member responds, and retries for [`Config::dial_timeout`]. It does not log in.
    ///
    /// # Errors
    /// The last failure, such as a refused connection or an untrusted certificate.
    pub async fn check_connection(&self) -> Result<(), Error> {
        let mut failover = Failover::for_time(self.dial_timeout());
        failover.run(self, |member| Box::pin(async move { member.check_is_etcd().await })).await
    }

    /// Reads one key.
    ///
    /// # Errors
    /// As [`Client::range`].
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>, Error> {
        Ok(self.range(op::get(key)).await?.kvs.pop())
    }

    /// Writes one key, and returns the revision of the write.
    ///
    /// # Errors
    /// As [`Client::put`].
    pub async fn put_value(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<i64, Error> {
        Ok(self.put(op::put(key, value)).await?.header.unwrap_or_default().revision)
    }

    /// Deletes one key, and returns whether it existed.
    ///
    /// # Errors
    /// As [`Client::delete_range`].
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        Ok(self.delete_range(op::delete(key)).await?.deleted > 0)
    }

    /// Reads a range in key order, in pages of `request.limit` keys, or 1,000 if that is 0. All
    /// pages show one revision, which is in their headers.
    ///
    /// The stream ends with an error if that revision is compacted meanwhile
    /// ([`Error::is_compacted`]), or if the request asks for another order.
    pub fn pages(&self, request: RangeRequest) -> BoxStream<'static, Result<RangeResponse, Error>> {
        let limit = if request.limit > 0 { request.limit } else { PAGE_KEYS };
        let first = Some((self.clone(), RangeRequest { limit, ..request }));
        let pages = stream::try_unfold(first, async |next| {
            let Some((client, mut request)) = next else { return Ok(None) };
            if request.sort_target != 0 || request.sort_order() == SortOrder::Descend {
                return Err(Status::invalid_argument("pages must be in ascending key order").into());
            }
            let mut page = client.range(request.clone()).await?;
            let header = page.header.get_or_insert_default();
            if request.revision <= 0 {
                request.revision = header.revision;
            }
            header.revision = request.revision;
            // The next page may come from a member that has to catch up with this revision.
            request.serializable = false;
            let last = page.kvs.last().filter(|_| page.more);
            let key = last.map(|last| [&last.key[..], &[0]].concat().into());
            Ok(Some((page, key.map(|key| (client, RangeRequest { key, ..request })))))
        });
        pages.boxed()
    }

    /// Returns each event of a watch once and in order, also across failures of members.
    ///
    /// The stream ends only with an error: [`Error::is_compacted`] if events are no longer
    /// available, [`Error::is_history_changed`] after a restore, or the reason why the cluster
    /// has cancelled the watch.
    pub fn events(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<Event, Error>> {
        let events = self.watch(request).into_stream().and_then(async |response| {
            error::check_cancelled(&response)?;
            Ok(stream::iter(response.events).map(Ok))
        });
        events.try_flatten().boxed()
    }
}
