//! Short forms of the most common calls.

use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::etcdserverpb::WatchCreateRequest;
use super::failover::Failover;
use super::mvccpb::KeyValue;
use super::{Client, Config, Error, Event, op};

const TIME_LIMIT: Duration = Duration::from_secs(10);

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

    /// Returns each event of a watch once and in order, also across failures of members.
    ///
    /// The stream ends only with an error: [`Error::is_compacted`] if events are no longer
    /// available, [`Error::is_history_changed`] after a restore, or the reason why the cluster
    /// has cancelled the watch.
    pub fn events(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<Event, Error>> {
        let events = self.watch(request).into_stream().and_then(async |response| {
            if let Some(error) = response.error() {
                return Err(error);
            }
            Ok(stream::iter(response.events).map(Ok))
        });
        events.try_flatten().boxed()
    }
}
