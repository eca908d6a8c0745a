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
    /// The client's `tracestate`, which is passed on unchanged.
    pub(super) state: String,
}

impl Context {
    /// Follows the sampling decision in a valid `traceparent`. Otherwise samples `rate` calls per
    /// million.
    pub(super) fn sample(headers: &HeaderMap, rate: u32) -> Option<Self> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let Some((trace_id, parent_id, is_sampled)) = text("traceparent").and_then(parse) else {
            return Self::sample_new_trace(rate);
        };
        if !is_sampled {
            return None;
        }

        let state = text("tracestate").filter(|state| state.len() <= STATE_MAX_BYTES);
        let state = state.unwrap_or_default().to_owned();
        Some(Self { trace_id, parent_id: Some(parent_id), state })
    }

    fn sample_new_trace(rate: u32) -> Option<Self> {
        RANDOM.with_borrow_mut(|random| {
            let draw = random.random_range(0..SAMPLING_RATE_MAX);
            if draw >= rate {
                return None;
            }

            // An ID of 0 is invalid.
            let trace_id = random.random::<u128>().max(1);
            Some(Self { trace_id, parent_id: None, state: String::new() })
        })
    }
}

pub(super) fn new_span_id() -> u64 {
    RANDOM.with_borrow_mut(|random| random.random::<u64>().max(1))
}

/// Returns the trace, the parent, and whether the parent is sampled.
fn parse(traceparent: &str) -> Option<(u128, u64, bool)> {
    let mut fields = traceparent.split('-');
    let version = parse_hex(fields.next()?, 2)?;
    let trace_id = parse_hex(fields.next()?, 32)?;
    let parent_id = parse_hex(fields.next()?, 16)?;
    let flags = parse_hex(fields.next()?, 2)?;
    let has_more_fields = fields.next().is_some();

    // The specification forbids version `ff` and IDs of 0. Only later versions may append fields.
    if version == 0xff || trace_id == 0 || parent_id == 0 || (version == 0 && has_more_fields) {
        return None;
    }

    let is_sampled = flags & 1 == 1;
    Some((trace_id, u64::try_from(parent_id).ok()?, is_sampled))
}

/// Parses exactly this many lower-case hex digits. `from_str_radix` alone would also accept upper
/// case and a sign.
fn parse_hex(field: &str, digits: usize) -> Option<u128> {
    let is_hex = field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if field.len() != digits || !is_hex {
        return None;
    }
    u128::from_str_radix(field, 16).ok()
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
