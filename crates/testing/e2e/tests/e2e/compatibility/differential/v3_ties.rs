//! Sorts the parts of a reply whose order is undefined: key-value pairs with equal sort keys, and
//! sets. After that, equal replies have the same bytes.

use bytes::Bytes;
use prost::Message;
use proto::StoredKeyValue;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::{
    LeaseLeasesResponse, LeaseTimeToLiveResponse, RangeRequest, RangeResponse,
};
use proto::mvccpb::KeyValue;

/// Lease IDs above this value were chosen by the server. The tests request only lower IDs.
const PICKED_FROM: i64 = 1 << 40;

/// Sorts the parts of a reply whose order is undefined. Malformed replies stay unchanged.
pub(super) fn settle(path: &str, request: &Bytes, reply: Bytes) -> Bytes {
    let settled = match path {
        "/etcdserverpb.KV/Range" => range(request, &reply),
        "/etcdserverpb.Lease/LeaseTimeToLive" => attached(&reply),
        "/etcdserverpb.Lease/LeaseLeases" => leases(&reply),
        _ => None,
    };
    settled.unwrap_or(reply)
}

/// Sorts groups of key-value pairs with equal sort keys by key, because their order within the
/// group is undefined. If the limit of the request has cut off the last group, the server may
/// choose which of its pairs it returns. So only the number of these pairs is kept. If the groups
/// themselves are in the wrong order, the reply is not changed.
fn range(request: &Bytes, reply: &Bytes) -> Option<Bytes> {
    let request = RangeRequest::decode(request.clone()).ok()?;
    let target = SortTarget::try_from(request.sort_target).ok()?;
    if target == SortTarget::Key {
        return None;
    }
    let mut reply = RangeResponse::decode(reply.clone()).ok()?;
    let pair = |kv: &StoredKeyValue| KeyValue::decode(&kv.0[..]).ok();
    let pairs: Option<Vec<KeyValue>> = reply.kvs.iter().map(pair).collect();
    let mut groups: Vec<(Rank, Vec<(Bytes, StoredKeyValue)>)> = Vec::new();
    for (kv, stored) in pairs?.into_iter().zip(std::mem::take(&mut reply.kvs)) {
        // The server has sorted the pairs by value, but left out the values. So this function
        // cannot know which pairs have equal values.
        let rank = if request.keys_only && target == SortTarget::Value {
            Rank::Unseen
        } else {
            rank(target, &kv)
        };
        match groups.last_mut() {
            Some((last, group)) if *last == rank => group.push((kv.key, stored)),
            _ => groups.push((rank, vec![(kv.key, stored)])),
        }
    }
    let is_in_order = groups.is_sorted_by(|(one, _), (other, _)| {
        if request.sort_order == i32::from(SortOrder::Descend) { one > other } else { one < other }
    });
    if !is_in_order {
        return None;
    }
    let cut = if reply.more { groups.len().saturating_sub(1) } else { groups.len() };
    for (number, (_, mut group)) in groups.into_iter().enumerate() {
        group.sort_by(|(one, _), (other, _)| one.cmp(other));
        let unknown = StoredKeyValue::default();
        reply.kvs.extend(
            group.into_iter().map(
                |(_, stored)| {
                    if number < cut { stored } else { unknown.clone() }
                },
            ),
        );
    }
    Some(reply.encode_to_vec().into())
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Number(i64),
    Value(Bytes),
    Unseen,
}

fn rank(target: SortTarget, kv: &KeyValue) -> Rank {
    match target {
        SortTarget::Key => Rank::Value(kv.key.clone()),
        SortTarget::Version => Rank::Number(kv.version),
        SortTarget::Create => Rank::Number(kv.create_revision),
        SortTarget::Mod => Rank::Number(kv.mod_revision),
        SortTarget::Value => Rank::Value(kv.value.clone()),
    }
}

fn attached(reply: &Bytes) -> Option<Bytes> {
    let mut reply = LeaseTimeToLiveResponse::decode(reply.clone()).ok()?;
    reply.keys.sort();
    Some(reply.encode_to_vec().into())
}

/// Sorts leases by ID, because servers sort them by their exact expiration time, which differs
/// slightly. IDs that the server has chosen are replaced by a fixed value.
fn leases(reply: &Bytes) -> Option<Bytes> {
    let mut reply = LeaseLeasesResponse::decode(reply.clone()).ok()?;
    for lease in &mut reply.leases {
        lease.id = lease.id.min(PICKED_FROM);
    }
    reply.leases.sort_by_key(|lease| lease.id);
    Some(reply.encode_to_vec().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(names: &[(&str, i64)]) -> Vec<StoredKeyValue> {
        let pair = |(key, version): &(&str, i64)| {
            let kv =
                KeyValue { key: key.to_string().into(), version: *version, ..KeyValue::default() };
            StoredKeyValue(kv.encode_to_vec().into())
        };
        names.iter().map(pair).collect()
    }

    #[test]
    fn only_pairs_with_equal_sort_keys_are_reordered() {
        let request =
            RangeRequest { sort_target: SortTarget::Version.into(), ..Default::default() };
        let settled = |names: &[(&str, i64)], more| {
            let reply = RangeResponse { kvs: pairs(names), more, ..Default::default() };
            let (request, reply) = (request.encode_to_vec().into(), reply.encode_to_vec().into());
            RangeResponse::decode(settle("/etcdserverpb.KV/Range", &request, reply))
                .expect("a reply")
                .kvs
        };
        let tidy = [("b", 1), ("a", 2), ("c", 2)];
        assert_eq!(settled(&[("b", 1), ("c", 2), ("a", 2)], false), pairs(&tidy));
        assert_eq!(
            settled(&[("c", 2), ("a", 2), ("b", 1)], false),
            pairs(&[("c", 2), ("a", 2), ("b", 1)])
        );
        let cut = settled(&[("b", 1), ("c", 2), ("a", 2)], true);
        assert_eq!(cut[..1], pairs(&[("b", 1)]));
        assert_eq!(cut[1..], [StoredKeyValue::default(), StoredKeyValue::default()]);
    }
}
