//! One connection, and how it asks for a share. Each resource has a *pool*, which grants amounts of
//! the resource and queues the requests that must wait.

use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};
use types::EtcdError;

use crate::pool::{self, Pool};
use crate::queue::{Position, Waiter};
use crate::{Demand, Grant, Outcome, RESOURCES, Resource, Shares, stalls};

/// A request counts as delayed once it has waited this long.
const DELAY_REPORTED: Duration = Duration::from_millis(100);
/// A waiting request checks its pool every 250 ms. After this many checks (10 s), its delay is
/// reported again, so that [`Shares::recently_held_back`] still lists the client.
const REPORT_CHECKS: u32 = 40;

tokio::task_local! {
    static CURRENT: Client;
}

/// Why a request gets nothing of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The known size of the request cannot fit into the memory limit, even if all other requests
    /// finished. A retry fails too, unless the limit rises or the member's own memory use falls.
    TooLarge,
    /// The queue is full of requests that are ahead of this request, or the timeout has passed.
    Busy,
}

/// One connection. Clones refer to the same connection.
#[derive(Clone)]
pub struct Client(pub(crate) Arc<Connection>);

pub(crate) struct Connection {
    shares: Arc<Shares>,
    pub(crate) id: u64,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) user: Mutex<String>,
    /// The amount held of each resource. It changes only under the lock of that resource's pool.
    held: [AtomicUsize; RESOURCES.len()],
    disconnect: Notify,
    /// Bytes that the client has sent as part of large requests.
    pub(crate) received: AtomicU64,
    sent: Arc<AtomicU64>,
    /// Returns the bytes of `sent` that are still in the kernel.
    unsent: OnceLock<Box<dyn Fn() -> Option<u64> + Send + Sync>>,
    window_bytes: AtomicUsize,
}

impl Client {
    pub(crate) fn new(shares: Arc<Shares>, id: u64, address: Option<SocketAddr>) -> Self {
        Self(Arc::new(Connection {
            shares,
            id,
            address,
            user: Mutex::default(),
            held: Default::default(),
            disconnect: Notify::default(),
            received: AtomicU64::default(),
            sent: Arc::default(),
            unsent: OnceLock::new(),
            window_bytes: AtomicUsize::default(),
        }))
    }

    /// Runs `connection` with this client as [`Client::current`]. Returns early if the client stops
    /// sending or reading while it holds memory that other requests wait for. The caller must then
    /// close the connection.
    pub async fn serve(&self, mut connection: Pin<&mut impl Future<Output = ()>>) {
        let mut disconnect = pin!(self.0.disconnect.notified());
        let served = poll_fn(|context| match disconnect.as_mut().poll(context) {
            Poll::Pending => connection.as_mut().poll(context),
            ended => ended,
        });
        CURRENT.scope(self.clone(), served).await;
    }

    /// Returns the connection that the running task serves, if any.
    #[inline]
    #[must_use]
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Returns the counter to which the connection must add all bytes that it writes.
    #[must_use]
    pub fn sent_bytes(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.0.sent)
    }

    /// Sets the function that tells how many written bytes are still in the kernel's send buffer. A
    /// slow reader may take many seconds to drain that buffer. The server writes nothing in that
    /// time, so without this function the reader would look stalled. Only the first call has an
    /// effect.
    pub fn track_unsent(&self, unsent: impl Fn() -> Option<u64> + Send + Sync + 'static) {
        drop(self.0.unsent.set(Box::new(unsent)));
    }

    /// The flow control window: how many bytes of a request the client can send while that request
    /// waits for memory.
    #[must_use]
    pub fn window_bytes(&self) -> usize {
        self.0.window_bytes.load(Ordering::Relaxed)
    }

    /// Sets [`Client::window_bytes`] and returns true. While requests of this client wait for
    /// [`Resource::RequestMemory`], this method changes nothing and returns false. The queue has
    /// accounted for each of those requests with the old window, and a larger window would let them
    /// buffer more bytes than the queue has counted.
    pub fn try_set_window(&self, bytes: usize) -> bool {
        let is_free = !self.pool(Resource::RequestMemory).queue.has(self);
        if is_free {
            self.0.window_bytes.store(bytes, Ordering::Relaxed);
        }
        is_free
    }

    /// Records the user who has last used this connection, so that reports of throttling can name
    /// that user.
    pub fn set_user(&self, name: &str) {
        name.clone_into(&mut self.0.user.lock());
    }

    /// Calls [`Client::set_user`] for the current connection, if there is one.
    pub fn set_current_user(name: &str) {
        let _ = CURRENT.try_with(|client| client.set_user(name));
    }

    /// Takes the amount if that needs no waiting.
    #[must_use]
    pub fn try_acquire(&self, resource: Resource, demand: impl Into<Demand>) -> Option<Grant> {
        self.pool(resource).try_take(self, demand.into())
    }

    /// Takes `amount` or fails at once. Meant for long-lived memory, such as that of watchers: the
    /// other holders will not release theirs soon, so waiting is pointless. The memory counts as
    /// allocated immediately.
    ///
    /// # Errors
    /// `RequestTooManyRequests` if the amount cannot be granted without waiting, because this
    /// client has used up its share or too little memory is free.
    pub fn acquire_now(&self, resource: Resource, amount: usize) -> Result<Grant, EtcdError> {
        let grant = self.try_acquire(resource, amount).inspect(Grant::allocated);
        grant.ok_or_else(|| self.reject(resource))
    }

    /// Takes the amount even if the pool is full, for memory that is already in use.
    #[must_use]
    pub fn overdraw(&self, resource: Resource, demand: Demand) -> Grant {
        self.pool(resource).grant(self, demand)
    }

    /// Takes the amount. If it is not available, waits for it in the pool's fair queue.
    ///
    /// # Errors
    /// `RequestTooManyRequests` for any [`Rejection`].
    pub async fn acquire(
        &self,
        resource: Resource,
        demand: impl Into<Demand>,
    ) -> Result<Grant, EtcdError> {
        let demand = demand.into();
        match self.try_acquire(resource, demand) {
            Some(grant) => Ok(grant),
            None => Box::pin(self.wait(resource, demand)).await.map_err(|_| self.reject(resource)),
        }
    }

    /// Like [`Client::acquire`], for a caller that needs the reason of a rejection.
    ///
    /// # Errors
    /// The [`Rejection`].
    pub async fn acquire_or_explain(
        &self,
        resource: Resource,
        demand: Demand,
    ) -> Result<Grant, Rejection> {
        if let Some(grant) = self.try_acquire(resource, demand) {
            return Ok(grant);
        }
        self.wait(resource, demand).await.inspect_err(|_| self.report(resource, Outcome::Rejected))
    }

    async fn wait(&self, resource: Resource, demand: Demand) -> Result<Grant, Rejection> {
        let deadline = Instant::now() + demand.timeout;

        // Whether a request can ever fit is judged from the memory in use, which changes. If the
        // request turns out to be too large while it is queued, it leaves the queue and starts
        // over.
        loop {
            self.wait_until_possible(resource, demand).await?;
            if let Some(outcome) = self.wait_in_queue(resource, demand, deadline).await {
                return outcome;
            }
        }
    }

    /// Waits outside the queue while the demand is too large to be granted. To make room for a
    /// queued request, the member drops unread watch events and disconnects stalled clients, which
    /// is pointless if the request cannot fit anyway. The wait lasts up to 3 s, in case the member
    /// itself uses the missing memory only briefly. That wait is not cut short by the demand's
    /// timeout.
    async fn wait_until_possible(
        &self,
        resource: Resource,
        demand: Demand,
    ) -> Result<(), Rejection> {
        let mut checks = 0..stalls::STALL_CHECKS;
        while self.pool(resource).is_too_large(demand) {
            let has_waited_enough = checks.next().is_none();
            // Waiting cannot help a request that exceeds the limit even in an empty process.
            if has_waited_enough || self.pool(resource).exceeds_limit(demand) {
                return Err(Rejection::TooLarge);
            }
            tokio::time::sleep(stalls::CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits in the fair queue until the demand is granted or rejected. Returns `None` if the
    /// demand turns out to be too large for now.
    async fn wait_in_queue(
        &self,
        resource: Resource,
        demand: Demand,
        deadline: Instant,
    ) -> Option<Result<Grant, Rejection>> {
        let demand = self.pool(resource).fit(demand);
        let (sender, mut granted) = oneshot::channel();
        let waiter = Waiter { client: self.clone(), demand, sender };
        let position = pool::change(self.pool(resource), |pool| pool.enqueue(waiter));
        let _queued = Queued { client: self, resource, position };

        // Ask the member to free memory for this request, by dropping the queued events that
        // watchers have not read. The watchers read them from the history later (decision 0071).
        if resource.is_memory() {
            (self.0.shares.reclaim)();
        }

        // A new request that overtakes the queue must meet a stricter memory limit (see
        // `Pool::take`). This request has waited, so its retries below count as next in line.
        let is_next = true;
        for check in 0.. {
            let interval = if check == 0 { DELAY_REPORTED } else { stalls::CHECK_INTERVAL };
            match timeout_at(deadline.min(Instant::now() + interval), &mut granted).await {
                // A full queue rejects a request by dropping its sender.
                Ok(grant) => return Some(grant.map_err(|_| Rejection::Busy)),
                Err(_) if Instant::now() >= deadline => break,
                Err(_) if check % REPORT_CHECKS == 0 => self.report(resource, Outcome::Delayed),
                // Only the interval has passed, and no report is due.
                Err(_) => {}
            }

            // The queue is served whenever the pool is changed, for example when a grant is
            // released. But memory can also become free without that, so an empty change is made.
            pool::change(self.pool(resource), |_| {});

            // The pool stops serving at the first request that does not fit. This request may be
            // further back in the queue and still fit, so it also tries on its own.
            let retry = || {
                let mut pool = self.pool(resource);
                let demand = pool.fit(demand);
                pool.take(self, demand, is_next)
            };
            if let Some(grant) = granted.try_recv().ok().or_else(retry) {
                return Some(Ok(grant));
            }

            if self.pool(resource).is_too_large(demand) {
                return None;
            }

            // The pool has no task of its own, so the waiting requests drive its periodic checks.
            pool::relieve(self.pool(resource));
        }

        // The timeout has passed. An estimate must not get the request rejected, so the request
        // asks only for what it is known to need, which may be nothing.
        let is_only_estimate = demand.at_least == 0 && demand.amount > 0;
        if is_only_estimate {
            return Some(Ok(self.overdraw(resource, 0.into())));
        }

        let grant = self.pool(resource).take(self, demand.without_estimate(), is_next);
        Some(grant.ok_or(Rejection::Busy))
    }

    pub(crate) fn pool(&self, resource: Resource) -> MutexGuard<'_, Pool> {
        self.0.shares.pool(resource)
    }

    pub(crate) fn host(&self) -> Option<IpAddr> {
        self.0.address.map(|address| address.ip().to_canonical())
    }

    pub(crate) fn disconnect(&self) {
        self.0.disconnect.notify_one();
    }

    /// Returns the written bytes that are still in the kernel's send buffer. Returns `None` if
    /// [`Client::track_unsent`] was not called, or if the platform cannot tell.
    pub(crate) fn unsent(&self) -> Option<u64> {
        self.0.unsent.get()?()
    }

    /// Returns a byte count that shows whether the client makes progress. For request memory, it
    /// counts the bytes received from the client, and otherwise the bytes delivered to the client.
    pub(crate) fn transferred(&self, resource: Resource, unsent: Option<u64>) -> u64 {
        if resource == Resource::RequestMemory {
            return self.0.received.load(Ordering::Relaxed);
        }

        // Bytes that are still in the kernel's buffer have not reached the client.
        self.0.sent.load(Ordering::Relaxed).wrapping_sub(unsent.unwrap_or(0))
    }

    pub(crate) fn held(&self, resource: Resource) -> usize {
        self.0.held[resource as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn set_held(&self, resource: Resource, amount: usize) {
        self.0.held[resource as usize].store(amount, Ordering::Relaxed);
    }

    /// Reports a rejection, and returns its error.
    #[must_use]
    pub fn reject(&self, resource: Resource) -> EtcdError {
        self.report(resource, Outcome::Rejected);
        EtcdError::RequestTooManyRequests
    }

    /// Records that this client was throttled, for the log and the metrics.
    pub fn report(&self, resource: Resource, outcome: Outcome) {
        self.0.shares.reports.lock().add(self, resource, outcome);
    }
}

/// Removes a request from its queue, no matter how its wait ends.
struct Queued<'a> {
    client: &'a Client,
    resource: Resource,
    position: Position,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        pool::change(self.client.pool(self.resource), |pool| pool.queue.remove(self.position));
    }
}
