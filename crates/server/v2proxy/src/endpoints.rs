//! The client URLs of the members, in the order in which they are tried.
//!
//! Owns:       which endpoints are skipped after a failure; the idle connections.
//! Invariants: an endpoint that is still in the list after a refresh keeps its connections and, if
//!             it is being skipped, the remaining time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use peers::PeerUrl;
use rand::seq::SliceRandom as _;

use crate::limits::{KEPT_CONNECTIONS_MAX, KEPT_IDLE_MAX};
use crate::upstream::Connection;

pub(crate) struct Endpoints {
    list: Mutex<Vec<Arc<Endpoint>>>,
    failure_wait: Duration,
}

impl Endpoints {
    pub(crate) fn new(failure_wait: Duration) -> Self {
        Self { list: Mutex::default(), failure_wait }
    }

    /// Returns the endpoints that are not being skipped.
    pub(crate) fn available(&self) -> Vec<Arc<Endpoint>> {
        self.available_at(Instant::now())
    }

    fn available_at(&self, now: Instant) -> Vec<Arc<Endpoint>> {
        let list = self.list.lock();
        list.iter().filter(|endpoint| !endpoint.is_skipped(now)).cloned().collect()
    }

    /// Returns the URLs of the endpoints that are not being skipped.
    pub(crate) fn texts(&self) -> Vec<String> {
        self.available().iter().map(|endpoint| endpoint.url.to_string()).collect()
    }

    /// Replaces the list, in random order, so that several proxies do not all prefer the same
    /// member.
    pub(crate) fn replace(&self, urls: &[String]) {
        let mut list = self.list.lock();
        let mut fresh = Vec::with_capacity(urls.len());
        for text in urls {
            let Some(url) = PeerUrl::parse(text) else {
                tracing::warn!(url = text, "upstream URL invalid");
                continue;
            };
            let known = list.iter().find(|endpoint| endpoint.url == url).cloned();
            fresh.push(known.unwrap_or_else(|| Arc::new(Endpoint::new(url))));
        }
        fresh.shuffle(&mut rand::rng());
        fresh.iter().for_each(|endpoint| endpoint.close_old());
        *list = fresh;
    }

    /// Skips an endpoint for a while.
    pub(crate) fn failed(&self, endpoint: &Endpoint) {
        self.failed_at(endpoint, Instant::now());
    }

    fn failed_at(&self, endpoint: &Endpoint, now: Instant) {
        if endpoint.is_skipped(now) {
            return;
        }
        *endpoint.left_out_until.lock() = Some(now + self.failure_wait);
        endpoint.kept.lock().clear();
        tracing::warn!(endpoint = %endpoint.url, wait = ?self.failure_wait, "marked endpoint unavailable");
    }
}

pub(crate) struct Endpoint {
    url: PeerUrl,
    left_out_until: Mutex<Option<Instant>>,
    kept: Mutex<Vec<Kept>>,
}

/// An idle connection.
struct Kept {
    connection: Connection,
    since: Instant,
}

impl Endpoint {
    fn new(url: PeerUrl) -> Self {
        Self { url, left_out_until: Mutex::default(), kept: Mutex::default() }
    }

    pub(crate) fn url(&self) -> &PeerUrl {
        &self.url
    }

    fn is_skipped(&self, now: Instant) -> bool {
        self.left_out_until.lock().is_some_and(|until| now < until)
    }

    /// Returns the most recently used idle connection, so that the other idle connections time out.
    pub(crate) fn take_connection(&self) -> Option<Connection> {
        let mut kept = self.kept.lock();
        let newest = kept.pop()?;
        if newest.since.elapsed() < KEPT_IDLE_MAX {
            return Some(newest.connection);
        }
        kept.clear();
        None
    }

    pub(crate) fn keep_connection(&self, connection: Connection) {
        let mut kept = self.kept.lock();
        if kept.len() < KEPT_CONNECTIONS_MAX {
            kept.push(Kept { connection, since: Instant::now() });
        }
    }

    fn close_old(&self) {
        self.kept.lock().retain(|kept| kept.since.elapsed() < KEPT_IDLE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(list: &[&str]) -> Vec<String> {
        list.iter().map(|url| (*url).to_owned()).collect()
    }

    fn sorted(endpoints: &Endpoints, now: Instant) -> Vec<String> {
        let available = endpoints.available_at(now);
        let mut texts: Vec<String> = available.iter().map(|one| one.url.to_string()).collect();
        texts.sort();
        texts
    }

    #[test]
    fn a_failed_endpoint_is_temporarily_skipped_even_after_a_list_refresh() {
        let endpoints = Endpoints::new(Duration::from_secs(5));
        let begin = Instant::now();
        let after = |seconds: u64| begin + Duration::from_secs(seconds);
        endpoints.replace(&urls(&["http://a:1", "http://b:1", "nonsense"]));
        assert_eq!(sorted(&endpoints, begin), ["http://a:1", "http://b:1"]);
        let failed = Arc::clone(&endpoints.available_at(begin)[0]);
        endpoints.failed_at(&failed, begin);
        endpoints.replace(&urls(&["http://a:1", "http://b:1", "http://c:1"]));
        let left = sorted(&endpoints, begin);
        assert!(left.len() == 2 && !left.contains(&failed.url.to_string()), "{left:?}");
        // A second failure does not extend the time for which the endpoint is skipped.
        endpoints.failed_at(&failed, after(4));
        assert_eq!(sorted(&endpoints, after(4)).len(), 2);
        assert_eq!(sorted(&endpoints, after(5)).len(), 3);
        endpoints.replace(&urls(&["http://c:1"]));
        assert_eq!(sorted(&endpoints, after(5)), ["http://c:1"]);
    }
}
