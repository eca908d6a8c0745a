//! Exchanges data about each request between the code that reads from the connection and the code
//! that gets the parsed request from hyper or h2.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use http::uri::PathAndQuery;
use http::{Request, Uri, Version};
use http_body::Body;
use parking_lot::{Mutex, MutexGuard};

use crate::target;

/// Stored in place of a body size while hyper has not reported one.
const UNKNOWN: u64 = u64::MAX;
/// Stored in place of the size of a chunked body.
const CHUNKED: u64 = u64::MAX - 1;
/// Memory for the original targets of HTTP/2 requests that are not handled yet. It has room for all
/// targets that can be read ahead, and for those in HPACK's table, to which later requests may
/// refer. When the memory is full, the oldest target is dropped, and a request that refers to the
/// dropped target counts as malformed.
const TARGETS_MAX_BYTES: usize = 256 * 1024;
/// Memory that each remembered target is assumed to take in addition to its bytes.
const TARGET_EXTRA_BYTES: usize = 32;
/// The first bytes of every placeholder. A placeholder is a path that h2 gets in place of a
/// request target that it would misread. If a client sends a target that begins like this, that
/// target gets a placeholder too.
pub(crate) const PLACEHOLDER: &[u8] = "/\u{80}".as_bytes();
/// Number of decimal digits after [`PLACEHOLDER`]: the number of the replaced target. After the
/// highest number, counting starts again at 0.
const DIGITS: usize = 5;
const NUMBERS: usize = 10_usize.pow(5);
/// A path that the server refuses as malformed. It replaces a target that cannot be restored.
const MALFORMED: &str = "/%";

/// The length of a request body, as the headers of the request give it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodySize {
    Bytes(u64),
    Chunked,
}

/// The caller must pass every request of a connection to [`RequestHook::receive`] before it handles
/// the request. Cloning the hook is cheap.
#[derive(Clone, Debug, Default)]
pub struct RequestHook(Arc<Observed>);

#[derive(Debug)]
struct Observed {
    body_size: AtomicU64,
    targets: Mutex<Targets>,
}

impl Default for Observed {
    fn default() -> Self {
        Self { body_size: AtomicU64::new(UNKNOWN), targets: Mutex::default() }
    }
}

/// The request targets that were replaced by placeholders, in the order of their numbers.
#[derive(Debug, Default)]
struct Targets {
    known: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The number of the oldest target in `known`.
    first: usize,
}

impl RequestHook {
    /// Records the body length of an HTTP/1 request, or restores the original target of an HTTP/2
    /// request.
    pub fn receive<B: Body>(&self, request: &mut Request<B>) {
        if request.version() == Version::HTTP_2 {
            if request.uri().path().as_bytes().starts_with(PLACEHOLDER) {
                let uri = self.restored(request.uri());
                *request.uri_mut() = uri;
            }
            return;
        }

        // A request body without an exact length is chunked; there is no third kind.
        let size = request.body().size_hint().exact().unwrap_or(CHUNKED).min(CHUNKED);
        self.0.body_size.store(size, Ordering::Relaxed);
    }

    /// Returns the body size that hyper has reported for the last request, and forgets it.
    pub(crate) fn take_body_size(&self) -> Option<BodySize> {
        match self.0.body_size.swap(UNKNOWN, Ordering::Relaxed) {
            UNKNOWN => None,
            CHUNKED => Some(BodySize::Chunked),
            size => Some(BodySize::Bytes(size)),
        }
    }

    /// Returns a placeholder for a request target that h2 would refuse or truncate. The
    /// placeholder has the length of the target.
    pub(crate) fn placeholder(&self, target: &[u8]) -> Vec<u8> {
        if target.len() < PLACEHOLDER.len() + DIGITS {
            // The target is too short for a placeholder. No path that this server serves is so
            // short and contains a byte that h2 refuses, so the original target is not needed.
            let mark = |byte: &u8| if target::is_plain(*byte) { *byte } else { b'!' };
            return target.iter().map(mark).collect();
        }

        let number = self.targets().add(target);
        let mut placeholder = [PLACEHOLDER, format!("{number:0DIGITS$}").as_bytes()].concat();
        placeholder.resize(target.len(), b'x');
        placeholder
    }

    /// Returns `uri` with the original target in place of its placeholder, or else with
    /// [`MALFORMED`].
    fn restored(&self, uri: &Uri) -> Uri {
        let target = self.original_target(uri.path());

        let mut parts = uri.clone().into_parts();
        parts.path_and_query = Some(target.unwrap_or(PathAndQuery::from_static(MALFORMED)));
        Uri::from_parts(parts).unwrap_or(Uri::from_static(MALFORMED))
    }

    /// Returns the escaped target for which a placeholder stands. Returns `None` if that target was
    /// evicted or is invalid.
    fn original_target(&self, placeholder: &str) -> Option<PathAndQuery> {
        let digits = placeholder.get(PLACEHOLDER.len()..PLACEHOLDER.len() + DIGITS)?;
        let number = digits.parse().ok()?;
        let target = self.targets().find(number)?;

        // Spaces and control characters are refused, as in a target without a placeholder.
        if target.iter().any(|byte| *byte == b' ' || byte.is_ascii_control()) {
            return None;
        }
        let escaped = target::escape(&target).unwrap_or(target);
        PathAndQuery::try_from(escaped).ok()
    }

    fn targets(&self) -> MutexGuard<'_, Targets> {
        self.0.targets.lock()
    }
}

impl Targets {
    /// Remembers a target, and returns its number.
    fn add(&mut self, target: &[u8]) -> usize {
        self.bytes += target.len() + TARGET_EXTRA_BYTES;
        self.known.push_back(target.to_vec());

        while self.bytes > TARGETS_MAX_BYTES {
            let Some(oldest) = self.known.pop_front() else { break };
            self.bytes -= oldest.len() + TARGET_EXTRA_BYTES;
            self.first = (self.first + 1) % NUMBERS;
        }

        (self.first + self.known.len() - 1) % NUMBERS
    }

    /// Returns a copy of a target. The target stays known, because later requests may refer to its
    /// placeholder in HPACK's table.
    fn find(&self, number: usize) -> Option<Vec<u8>> {
        self.known.get((NUMBERS + number - self.first) % NUMBERS).cloned()
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::Empty;

    use super::*;

    fn restore(request_hook: &RequestHook, placeholder: &[u8]) -> String {
        let mut request = Request::new(Empty::<bytes::Bytes>::new());
        *request.version_mut() = Version::HTTP_2;
        *request.uri_mut() = Uri::try_from(placeholder).unwrap();
        request_hook.receive(&mut request);
        request.uri().to_string()
    }

    #[test]
    fn a_placeholder_maps_back_to_its_request_target_until_evicted() {
        let request_hook = RequestHook::default();
        // Starts just below the highest number, so that the numbers of the placeholders wrap around
        // to 0.
        request_hook.targets().first = NUMBERS - 5;
        let target = |number: usize| format!("/v2/keys/{number:023}#");
        let kept = TARGETS_MAX_BYTES / (target(0).len() + TARGET_EXTRA_BYTES);
        let forgotten = 9;
        let stand_ins: Vec<_> = (0..forgotten + kept)
            .map(|number| request_hook.placeholder(target(number).as_bytes()))
            .collect();
        for (number, placeholder) in stand_ins.iter().enumerate() {
            assert_eq!(placeholder.len(), target(number).len());
            let is_known = number >= forgotten;
            let expected = if is_known { target(number).replace('#', "%23") } else { "/%".into() };
            assert_eq!(restore(&request_hook, placeholder), expected);
        }
    }
}
