//! Decides whether a call is traced, and to which trace it belongs.

use std::cell::RefCell;
use std::hash::{BuildHasher as _, RandomState};

use ::http::HeaderMap;
use config::observability::SAMPLING_RATE_MAX;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

/// A longer `tracestate` is not passed on.
const STATE_MAX_BYTES: usize = 512;

thread_local! {
    static RANDOM: RefCell<SmallRng> =
        RefCell::new(SmallRng::seed_from_u64(RandomState::new().hash_one(0)));
}

/// The position of a sampled call in its trace.
pub(crate) struct Context {
    pub(super) trace_id: u128,
    /// The client's span.
    pub(super) parent_id: Option<u64>,
    pub(super) state: String,
}

impl Context {
    /// Follows the sampling decision in a valid `traceparent`. Otherwise samples `rate` calls per
    /// million.
    pub(super) fn sample(headers: &HeaderMap, rate: u32) -> Option<Self> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let Some((trace_id, parent_id, is_sampled)) = text("traceparent").and_then(parse) else {
            return RANDOM.with_borrow_mut(|random| {
                let is_sampled = random.random_range(0..SAMPLING_RATE_MAX) < rate;
                is_sampled.then(|| Self {
                    trace_id: random.random::<u128>().max(1),
                    parent_id: None,
                    state: String::new(),
                })
            });
        };
        let state = text("tracestate").filter(|state| state.len() <= STATE_MAX_BYTES);
        is_sampled.then(|| Self {
            trace_id,
            parent_id: Some(parent_id),
            state: state.unwrap_or_default().to_owned(),
        })
    }
}

pub(super) fn new_span_id() -> u64 {
    RANDOM.with_borrow_mut(|random| random.random::<u64>().max(1))
}

/// Returns the trace, the parent, and whether the parent is sampled.
fn parse(traceparent: &str) -> Option<(u128, u64, bool)> {
    let mut fields = traceparent.split('-');
    let mut hex = |digits: usize| {
        let field = fields.next().filter(|field| field.len() == digits)?;
        let is_hex = field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        u128::from_str_radix(field, 16).ok().filter(|_| is_hex)
    };
    let (version, trace, parent, flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
    // Later versions may append fields.
    let has_valid_form = version != 0xff && (version > 0 || fields.next().is_none());
    (has_valid_form && trace != 0 && parent != 0).then_some((
        trace,
        u64::try_from(parent).ok()?,
        flags & 1 == 1,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_well_formed_traceparent_headers_are_accepted() {
        let ids = format!("{:032x}-{:016x}", 0xa, 0xb);
        for (text, expected) in [
            (format!("00-{ids}-01"), Some((0xa, 0xb, true))),
            (format!("00-{ids}-02"), Some((0xa, 0xb, false))),
            (format!("01-{ids}-01-more"), Some((0xa, 0xb, true))),
            (format!("00-{ids}-01-more"), None),
            (format!("ff-{ids}-01"), None),
            (format!("00-{ids}-+1"), None),
            (format!("00-{ids}-é"), None),
            (format!("00-{ids}"), None),
            (format!("00-{}-01", ids.to_uppercase()), None),
            (format!("00-{}-01", ids.replace('a', "0")), None),
            (format!("00-{}-01", ids.replace('b', "0")), None),
        ] {
            assert_eq!(parse(&text), expected, "{text}");
        }
    }

    #[test]
    fn the_sampling_rate_sets_the_traced_calls_per_million() {
        let sampled =
            |rate| (0..10_000).filter_map(|_| Context::sample(&HeaderMap::new(), rate)).count();
        assert_eq!((sampled(0), sampled(1_000_000)), (0, 10_000));
        assert!((2000..3000).contains(&sampled(250_000)));
    }
}
