//! The amount of a resource that a client has been granted and holds.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::{Client, Resource, Transfer, pool};

/// An amount of one resource that a client holds. Dropping the grant returns the amount to the
/// resource's pool.
pub struct Grant {
    pub(crate) client: Client,
    pub(crate) resource: Resource,
    pub(crate) amount: usize,
    pub(crate) transfer: Option<Arc<Transfer>>,
    /// The granted bytes that the request has yet to allocate. A measurement of the process cannot
    /// see them, so they are subtracted from the free memory separately.
    pub(crate) promised: AtomicUsize,
    pub(crate) on_drop: Option<oneshot::Sender<()>>,
}

impl Grant {
    /// The amount that is held.
    #[must_use]
    pub fn amount(&self) -> usize {
        self.amount
    }

    /// Adds another grant to this grant.
    ///
    /// # Panics
    /// If `other` belongs to another client or resource.
    pub fn merge(&mut self, mut other: Self) {
        assert_eq!((self.client.0.id, self.resource), (other.client.0.id, other.resource));

        // `other` is left empty, so dropping it returns nothing to the pool.
        self.amount += std::mem::take(&mut other.amount);
        *self.promised.get_mut() += std::mem::take(other.promised.get_mut());
    }

    /// Records that the granted memory has been allocated. Until this call, the bytes are
    /// *promised*: they are subtracted from the free memory in addition to the measured size of the
    /// process. Once allocated, they are part of that size, and would be counted twice.
    pub fn allocated(&self) {
        self.allocated_except(0);
    }

    /// Like [`Grant::allocated`], but up to `later_bytes` are still to be allocated.
    pub fn allocated_except(&self, later_bytes: usize) {
        let settled =
            || self.promised.fetch_min(later_bytes, Ordering::Relaxed).saturating_sub(later_bytes);

        if self.promised.load(Ordering::Relaxed) > later_bytes {
            pool::change(self.client.pool(self.resource), |pool| {
                // If the size of the process cannot be measured, nothing else would count the
                // allocated bytes. So the bytes stay in the `promised` total until the grant is
                // released.
                if let Some(memory) = &pool.memory
                    && memory.is_measured
                {
                    memory.settle(settled());
                }
            });
        }
    }

    /// Returns a future that completes when this grant is dropped.
    pub fn dropped(&mut self) -> impl Future<Output = ()> + use<> {
        let (sender, receiver) = oneshot::channel();
        self.on_drop = Some(sender);
        async { receiver.await.unwrap_or_default() }
    }

    /// Gives at most `amount` back to the pool.
    pub fn release(&mut self, amount: usize) {
        let amount = amount.min(self.amount);
        self.amount -= amount;

        // The bytes that are still to be allocated (`promised`) cannot exceed the reduced amount.
        let unneeded = self.promised.get_mut().saturating_sub(self.amount);
        *self.promised.get_mut() -= unneeded;

        pool::change(self.client.pool(self.resource), |pool| {
            if let Some(memory) = &pool.memory {
                memory.settle(unneeded);
            }
            pool.set_held(&self.client, self.client.held(self.resource) - amount);
        });
    }

    /// Marks the grant as belonging to a [`Transfer`], that is, to data that the client is sending
    /// or reading. From here on, the client's speed determines how long the grant is held, so a
    /// client that stalls may be disconnected. Grants of [`Resource::RequestMemory`] are marked
    /// from the start.
    #[must_use]
    pub fn into_transfer(mut self) -> Arc<Self> {
        self.client.clone().pool(self.resource).begin_transfer(&mut self);
        Arc::new(self)
    }

    /// Returns the handle through which the transport reports progress and learns that it must
    /// reset the stream. `None` unless a transfer is in progress; see [`Grant::into_transfer`].
    #[must_use]
    pub fn transfer(&self) -> Option<Arc<Transfer>> {
        self.transfer.clone()
    }

    /// Records that the client has sent this many bytes.
    pub fn received(&self, bytes: usize) {
        self.client.0.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Ends the transfer, so that this grant no longer counts in stall detection.
    pub fn end_transfer(&mut self) {
        if let Some(transfer) = self.transfer.take() {
            self.client.pool(self.resource).stalls.end(&transfer);
        }
    }

    /// Like [`Grant::attach`], for response bytes that are ready to be sent. The client has
    /// something to read from here on, so a lack of progress starts to count as a stall.
    #[must_use]
    pub fn attach_encoded(self: &Arc<Self>, data: impl Into<Bytes>) -> Bytes {
        if let Some(transfer) = &self.transfer {
            transfer.is_clients_turn.store(true, Ordering::Relaxed);
        }
        self.attach(data)
    }

    /// Wraps `data` so that it keeps this grant alive.
    #[must_use]
    pub fn attach(self: &Arc<Self>, data: impl Into<Bytes>) -> Bytes {
        Bytes::from_owner(Attached { data: data.into(), _grant: Arc::clone(self) })
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.end_transfer();
        if self.amount() > 0 {
            self.release(usize::MAX);
        }
    }
}

impl fmt::Debug for Grant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} of {}", self.amount(), self.resource.name())
    }
}

struct Attached {
    data: Bytes,
    _grant: Arc<Grant>,
}

impl AsRef<[u8]> for Attached {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
