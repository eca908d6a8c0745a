//! The format in which a follower forwards many renewals at once.
//!
//! Both bodies are lists of big-endian 64-bit integers. The request has lease IDs. The response has
//! a result for each: the TTL in seconds, 0 for a missing lease, or -1 for "ask again".

use bytes::Bytes;
use lease::{RENEWALS_MAX, Renewal};
use types::LeaseId;

/// The path on the peer port.
pub(crate) const PATH: &str = "/etch/leases";

pub(crate) fn encode_request(ids: &[LeaseId]) -> Bytes {
    ids.iter().flat_map(|id| id.0.to_be_bytes()).collect()
}

pub(crate) fn decode_request(body: &[u8]) -> Option<Vec<LeaseId>> {
    Some(integers(body)?.map(LeaseId).collect())
}

pub(crate) fn encode_response(results: &[Renewal]) -> Bytes {
    let integer = |result: &Renewal| match result {
        Renewal::Renewed(ttl_seconds) => *ttl_seconds,
        Renewal::NotFound => 0,
        Renewal::Undecided => -1,
    };
    results.iter().map(integer).flat_map(i64::to_be_bytes).collect()
}

pub(crate) fn decode_response(body: &[u8]) -> Option<Vec<Renewal>> {
    let result = |integer| match integer {
        1.. => Renewal::Renewed(integer),
        0 => Renewal::NotFound,
        ..0 => Renewal::Undecided,
    };
    Some(integers(body)?.map(result).collect())
}

/// Returns `None` if the body ends within an integer, or has more than `RENEWALS_MAX` integers.
fn integers(body: &[u8]) -> Option<impl Iterator<Item = i64>> {
    let (integers, rest) = body.as_chunks();
    if !rest.is_empty() || integers.len() > RENEWALS_MAX {
        return None;
    }
    Some(integers.iter().copied().map(i64::from_be_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_round_trip_and_bad_lengths_are_rejected() {
        let ids = [i64::MIN, 0, 258].map(LeaseId);
        assert_eq!(encode_request(&ids)[16..], [0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(decode_request(&encode_request(&ids)).unwrap(), ids);
        let results = [Renewal::Renewed(1), Renewal::NotFound, Renewal::Undecided];
        assert_eq!(decode_response(&encode_response(&results)).unwrap(), results);
        for length in [1, 7, 9, 8 * (RENEWALS_MAX + 1)] {
            assert_eq!(decode_request(&vec![0; length]), None, "{length}");
        }
    }
}
