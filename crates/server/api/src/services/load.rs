//! The service `etch.Load`: counts requests by user, address, method and prefix during a `Top`
//! call.
//!
//! Owns:       the tallies of the calls of `Top` that are under way.
//! Never:      counts requests while there is none.
//! Source:     docs/guides/observability.md.

mod tally;

use std::net::IpAddr;
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use proto::etch::{
    ClusterTopResponse, HeldBackClient, HeldBackResponse, MemberTop, TopRequest, TopResponse,
};
use runtime::{Handle, LoadCounter};
use types::EtcdError;
use types::error::GrpcCode;

use crate::call::Call;
use crate::dispatch::Api;
use crate::error::{Error, Result};
use crate::messages::Output;
use crate::method::Method;
use crate::subjects::Subjects;
use tally::Tally;

/// Maximum number of concurrent `Top` calls; further ones are refused.
const TALLIES_MAX: usize = 4;

/// Some traffic, and who has caused it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic<'a> {
    /// The user or the name in the certificate; empty if there is neither.
    pub user: &'a str,
    /// The client's address.
    pub address: Option<IpAddr>,
    /// The name of the method.
    pub method: &'a str,
    /// The first key in the request; empty if there is none.
    pub key: &'a [u8],
    /// The number of requests, which is 0 for later responses of a stream.
    pub requests: u64,
    /// The size of the request.
    pub received_bytes: u64,
    /// The size of the response.
    pub sent_bytes: u64,
}

/// Counts traffic for the running `Top` calls.
#[derive(Default)]
pub struct Load {
    /// Whether any tally is running. Each request reads this flag, and locks `tallies` only if the
    /// flag is set.
    is_on: AtomicBool,
    tallies: Mutex<[Option<Tally>; TALLIES_MAX]>,
}

impl Load {
    /// Whether somebody wants traffic to be counted.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Counts traffic.
    pub fn count(&self, traffic: &Traffic<'_>) {
        self.lock().iter_mut().flatten().for_each(|tally| tally.add(traffic));
    }

    fn lock(&self) -> MutexGuard<'_, [Option<Tally>; TALLIES_MAX]> {
        self.tallies.lock()
    }

    /// Starts a tally in a free slot.
    fn start(&self, depth: usize) -> Result<Counting<'_>> {
        let mut tallies = self.lock();
        let slot =
            tallies.iter().position(Option::is_none).ok_or(EtcdError::RequestTooManyRequests)?;
        tallies[slot] = Some(Tally::new(depth));
        self.is_on.store(true, Ordering::Relaxed);
        Ok(Counting { load: self, slot: Some(slot) })
    }

    fn take(&self, slot: usize) -> Option<Tally> {
        let mut tallies = self.lock();
        let taken = tallies[slot].take();
        self.is_on.store(tallies.iter().any(Option::is_some), Ordering::Relaxed);
        taken
    }
}

/// A running tally. Dropping this ends the tally, so that a cancelled call frees its slot.
struct Counting<'a> {
    load: &'a Load,
    /// `None` once the tally has ended; another call may have the slot by then.
    slot: Option<usize>,
}

impl Counting<'_> {
    /// Ends the tally and returns it, unless it has already ended.
    fn end(&mut self) -> Option<Tally> {
        let slot = self.slot.take()?;
        self.load.take(slot)
    }
}

impl Drop for Counting<'_> {
    fn drop(&mut self) {
        drop(self.end());
    }
}

/// Returns the duration and the depth of a request.
fn parse(request: TopRequest) -> Result<(Duration, usize)> {
    let (Ok(millis @ 100..=60_000), Ok(depth)) =
        (request.duration_ms.try_into(), request.depth.try_into())
    else {
        let text = "etch: the duration must be from 100 ms to 60 s, and the depth at least 0";
        return Err(Error::new(GrpcCode::InvalidArgument, text));
    };
    Ok((Duration::from_millis(millis), depth))
}

/// Waits for `duration`. Fails early if the member is ending its streams.
async fn wait(handle: &Handle, duration: Duration) -> Result<()> {
    match tokio::time::timeout(duration, handle.streams_closing()).await {
        Ok(()) => Err(EtcdError::Stopped.into()),
        Err(_elapsed) => Ok(()),
    }
}

/// Lists the clients that were held back during the request's duration. Without a duration, lists
/// those that were held back recently.
pub(crate) async fn held_back(call: &mut Call, request: TopRequest) -> Result<HeldBackResponse> {
    let counts = if request.duration_ms == 0 {
        call.handle().shares().recently_held_back()
    } else {
        let recording = call.handle().shares().record();
        let (duration, _) = parse(request)?;
        wait(call.handle(), duration).await?;
        recording.finish()
    };

    let clients = counts.into_iter().map(|(case, count)| HeldBackClient {
        address: case.address,
        user: case.user,
        resource: case.resource.name().to_owned(),
        outcome: case.outcome.name().to_owned(),
        count,
    });
    Ok(HeldBackResponse { clients: clients.collect() })
}

pub(crate) async fn top(call: &mut Call, request: TopRequest) -> Result<TopResponse> {
    count_for(&call.api, request).await
}

pub(crate) async fn cluster_top(
    call: &mut Call,
    request: TopRequest,
) -> Result<ClusterTopResponse> {
    // An invalid request fails here as a whole, and not once for each member.
    parse(request)?;

    // A member without a name has never started.
    let handle = call.handle();
    let mut members = handle.membership().members.clone();
    members.retain(|_, member| !member.name.is_empty());

    let tops = join_all(members.values().map(|member| handle.top_of(member, request))).await;
    let members = members.into_values().zip(tops).map(|(member, top)| MemberTop {
        name: member.name,
        error: top.as_ref().err().cloned().unwrap_or_default(),
        top: top.ok(),
    });
    Ok(ClusterTopResponse { members: members.collect() })
}

/// Returns the callback that measures this member's traffic for a peer.
pub(crate) fn load_counter(api: Weak<Api>) -> LoadCounter {
    Box::new(move |request| {
        let api = api.upgrade();
        Box::pin(async move {
            let api = api.ok_or(EtcdError::Stopped.text())?;
            count_for(&api, request).await.map_err(|error| error.to_string())
        })
    })
}

/// Counts this member's traffic for the duration of the request.
async fn count_for(api: &Api, request: TopRequest) -> Result<TopResponse> {
    let (duration, depth) = parse(request)?;

    let began = Instant::now();
    let mut counting = api.load.start(depth)?;
    wait(&api.handle, duration).await?;

    let tally = counting.end();
    Ok(tally.map(|tally| tally.finish(began.elapsed())).unwrap_or_default())
}

/// Counts a single-request call when it ends or starts to stream responses.
#[cold]
pub(crate) fn count_call(call: &Call, method: &Method, request: &Bytes, response: Option<&Output>) {
    let sent_bytes = match response {
        Some(Output::One(batch)) => batch.encoded_len(),
        Some(Output::Large(large)) => large.encoded_len,
        Some(Output::Many(_)) | None => 0,
    };

    let author = call.author();
    call.api.load.count(&Traffic {
        user: author.name,
        address: author.address,
        method: method.name,
        key: Subjects::of(method.subjects, request).keys.first().map_or(&[], |(key, _)| key),
        requests: 1,
        received_bytes: request.len() as u64,
        sent_bytes: sent_bytes as u64,
    });
}

/// Counts messages of a streaming call. They have no prefix: one stream serves many watchers.
#[inline]
pub(crate) fn count_messages(
    call: &Call,
    method: &Method,
    requests: u64,
    received_bytes: usize,
    sent_bytes: usize,
) {
    if call.api.load.is_on() {
        let author = call.author();
        call.api.load.count(&Traffic {
            user: author.name,
            address: author.address,
            method: method.name,
            key: &[],
            requests,
            received_bytes: received_bytes as u64,
            sent_bytes: sent_bytes as u64,
        });
    }
}
