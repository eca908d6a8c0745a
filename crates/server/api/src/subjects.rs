//! Finds what an encoded request is about, for the audit log, slow requests and `top`.
//!
//! Never:      returns a value or a password.

use bytes::Bytes;
use prost::Message as _;
use prost::encoding::{self, DecodeContext, WireType};
use proto::etcdserverpb::TxnRequest;
use proto::etcdserverpb::request_op::Request;
use runtime::{Sample, Trail};
use types::{LeaseId, NodeId, limits};

use crate::method::Method;
use crate::transaction::Transaction;

/// The number of keys that the warning about a slow request names, and the bytes of each.
const LOGGED_KEYS_MAX: usize = 4;
const LOGGED_KEY_BYTES_MAX: usize = 256;

/// A key and its range end. The range end is empty for a single key or a name.
pub type KeySubject = (Bytes, Bytes);

/// What a request is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subjects {
    /// Its keys. A request about a user or a role has that name first.
    pub keys: Vec<KeySubject>,
    /// The user that it concerns, who need not be the caller.
    pub user: Option<Bytes>,
    /// Its role.
    pub role: Option<Bytes>,
    /// Its lease; in a transaction, the first one.
    pub lease: Option<LeaseId>,
    /// Its member.
    pub member: Option<NodeId>,
    /// The peer URLs that it gives that member.
    pub peer_urls: Vec<Bytes>,
    /// The revision that it compacts.
    pub revision: Option<i64>,
    /// The names and values of the fields that choose what it does, such as a permission's type.
    pub choices: Vec<(&'static str, &'static str)>,
    /// What it does if it is a transaction.
    pub transaction: Option<Transaction>,
}

/// Where a method's request has a subject. Each number is that of a protobuf field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// The method concerns the whole cluster, or lists all of something.
    Cluster,
    /// The member that serves the call.
    Local,
    /// The calling user.
    Caller,
    Key(u32),
    /// A key, with its range end in the next field.
    Range(u32),
    Prefix(u32),
    /// A key, which is a prefix if the next field is true.
    KeyOrPrefix(u32),
    Txn,
    User(u32),
    Role(u32),
    Lease(u32),
    Member(u32),
    PeerUrls(u32),
    Revision(u32),
    /// An enum, with its name in the audit log and the names of its values.
    Choice(u32, &'static str, &'static [&'static str]),
    /// Subjects within a nested message.
    In(u32, &'static [Self]),
}

/// The enums of the method table.
pub(crate) const PERMISSION: Subject =
    Subject::Choice(1, "permission", &["read", "write", "readwrite"]);
pub(crate) const ALARM_ACTION: Subject =
    Subject::Choice(1, "action", &["get", "activate", "deactivate"]);
pub(crate) const ALARM_TYPE: Subject = Subject::Choice(3, "alarm", &["none", "nospace", "corrupt"]);
pub(crate) const DOWNGRADE_ACTION: Subject =
    Subject::Choice(1, "action", &["validate", "enable", "cancel"]);

impl Subjects {
    /// Reads a request, up to its first malformed field.
    pub(crate) fn of(column: &[Subject], request: &Bytes) -> Self {
        let mut subjects = Self::default();
        subjects.add(column, request);
        subjects.keys.dedup();
        subjects
    }

    fn add(&mut self, column: &[Subject], request: &Bytes) {
        // As in the decoder, the last of several values counts, and nested messages are merged.
        // Protobuf cannot tell a zero from a missing number, so both are `None`.
        let strings = |tag| values(request, tag, encoding::bytes::merge);
        let string = |tag| -> Bytes { strings(tag).last().unwrap_or_default() };
        let number =
            |tag| values(request, tag, encoding::uint64::merge).last().filter(|value| *value != 0);

        for &subject in column {
            match subject {
                // These subjects are not in the request.
                Subject::Cluster | Subject::Local | Subject::Caller => {}
                Subject::KeyOrPrefix(tag) if number(tag + 1).is_some() => {
                    self.keys.push(prefix_range(string(tag)));
                }
                Subject::Key(tag) | Subject::KeyOrPrefix(tag) => {
                    self.keys.push((string(tag), Bytes::new()));
                }
                Subject::Range(tag) => self.keys.push((string(tag), string(tag + 1))),
                Subject::Prefix(tag) => self.keys.push(prefix_range(string(tag))),
                Subject::Txn => {
                    let txn = TxnRequest::decode(request.clone()).unwrap_or_default();
                    self.transaction = Some(Transaction::of(&txn));
                    self.add_txn(txn);
                }
                Subject::User(tag) => self.user = Some(string(tag)),
                Subject::Role(tag) => self.role = Some(string(tag)),
                Subject::Lease(tag) => self.lease = number(tag).map(|id| LeaseId(id.cast_signed())),
                Subject::Member(tag) => self.member = number(tag).map(NodeId),
                Subject::PeerUrls(tag) => self.peer_urls = strings(tag).collect(),
                Subject::Revision(tag) => self.revision = number(tag).map(u64::cast_signed),
                Subject::Choice(tag, name, values) => {
                    let position = usize::try_from(number(tag).unwrap_or(0)).unwrap_or(usize::MAX);
                    self.choices.push((name, values.get(position).unwrap_or(&"unknown")));
                }
                Subject::In(tag, inner) if strings(tag).next().is_some() => {
                    self.add(inner, &strings(tag).flatten().collect());
                }
                Subject::In(..) => {}
            }

            // A request about a user or a role has that name as its first key.
            if let Subject::User(tag) | Subject::Role(tag) = subject
                && self.keys.is_empty()
            {
                self.keys.push((string(tag), Bytes::new()));
            }
        }
    }

    /// Adds the keys of the comparisons and of both branches. The recursion is bounded, because the
    /// decoder limits the nesting depth.
    fn add_txn(&mut self, txn: TxnRequest) {
        self.keys.extend(txn.compare.into_iter().map(|compare| (compare.key, compare.range_end)));

        for request in txn.success.into_iter().chain(txn.failure).filter_map(|op| op.request) {
            match request {
                Request::RequestRange(range) => self.keys.push((range.key, range.range_end)),
                Request::RequestPut(put) => {
                    self.keys.push((put.key, Bytes::new()));
                    if self.lease.is_none() && put.lease != 0 {
                        self.lease = Some(LeaseId(put.lease));
                    }
                }
                Request::RequestDeleteRange(delete) => {
                    self.keys.push((delete.key, delete.range_end))
                }
                Request::RequestTxn(inner) => self.add_txn(inner),
            }
        }
    }
}

/// Keeps what [`keys_in`] needs in the trail of the running request.
#[inline]
pub(crate) fn note_in_trail(method: &Method, request: &Bytes) {
    if request.len() <= limits::REQUEST_SMALL_BYTES {
        return Trail::note_request(request.len(), Sample::Request(request.clone()));
    }

    // The trail lasts until the response is sent, and must not keep a large request's memory that long.
    Trail::note_request(request.len(), Sample::Keys(first_keys(method, request)));
}

/// Returns the first keys of a request, shortened for a log.
#[must_use]
pub fn keys_in(method: &Method, trail: &Trail) -> Vec<KeySubject> {
    match trail.sample() {
        Sample::Request(request) => first_keys(method, &request),
        Sample::Keys(keys) => keys,
    }
}

fn first_keys(method: &Method, request: &Bytes) -> Vec<KeySubject> {
    // What is sent as the name in a login may be a password.
    if method.service == "etcdserverpb.Auth" {
        return Vec::new();
    }

    let copy = |key: &Bytes| Bytes::copy_from_slice(&key[..key.len().min(LOGGED_KEY_BYTES_MAX)]);
    let keys = Subjects::of(method.subjects, request).keys;
    keys.iter().take(LOGGED_KEYS_MAX).map(|(key, end)| (copy(key), copy(end))).collect()
}

type Merge<T> = fn(WireType, &mut T, &mut Bytes, DecodeContext) -> Result<(), prost::DecodeError>;

/// Returns the values of one field of a message, up to the first malformed field.
fn values<T: Default>(message: &Bytes, wanted: u32, merge: Merge<T>) -> impl Iterator<Item = T> {
    let mut rest = message.clone();
    std::iter::from_fn(move || {
        while !rest.is_empty() {
            let (tag, wire_type) = encoding::decode_key(&mut rest).ok()?;
            if tag == wanted {
                let mut value = T::default();
                merge(wire_type, &mut value, &mut rest, DecodeContext::default()).ok()?;
                return Some(value);
            }
            encoding::skip_field(wire_type, tag, &mut rest, DecodeContext::default()).ok()?;
        }
        None
    })
}

/// Returns the range of all keys with a prefix. In etcd, the range end `\0` means "no end".
fn prefix_range(prefix: Bytes) -> KeySubject {
    let end = browse::Span::below(&prefix).until.unwrap_or_else(|| vec![0]);
    (prefix, end.into())
}

#[cfg(test)]
mod tests {
    use prost_reflect::MessageDescriptor;

    use super::Subject::{self, *};
    use crate::METHODS;

    /// Checks each field of a message against the column. A `LeaderKey`'s name is part of its key.
    fn check(message: &MessageDescriptor, column: &[Subject]) {
        let mut unused: Vec<_> =
            column.iter().filter(|it| !matches!(it, Cluster | Local | Caller | Txn)).collect();
        for field in message.fields() {
            let tag = field.number();
            let allowed = match field.name() {
                "key" => vec![Key(tag), Range(tag), KeyOrPrefix(tag)],
                "range_end" => vec![Range(tag - 1)],
                "is_prefix" => vec![KeyOrPrefix(tag - 1)],
                "prefix" => vec![Prefix(tag)],
                "name" if message.name() != "LeaderKey" => vec![Key(tag), User(tag), Role(tag)],
                "user" => vec![User(tag)],
                "role" => vec![Role(tag)],
                "lease" => vec![Lease(tag)],
                "ID" | "id" | "targetID" | "memberID" => vec![Lease(tag), Member(tag)],
                "peerURLs" => vec![PeerUrls(tag)],
                "revision" if message.name() == "CompactionRequest" => vec![Revision(tag)],
                "permType" => vec![super::PERMISSION],
                "action" => vec![super::ALARM_ACTION, super::DOWNGRADE_ACTION],
                "alarm" => vec![super::ALARM_TYPE],
                "leader" | "perm" | "create_request" => {
                    let Some(&In(_, inner)) = column.last() else {
                        panic!("{}", field.full_name())
                    };
                    check(field.kind().as_message().unwrap(), inner);
                    vec![In(tag, inner)]
                }
                _ => continue,
            };
            assert!(column.iter().any(|it| allowed.contains(it)), "{}", field.full_name());
            unused.retain(|it| !allowed.contains(it));
        }
        assert!(unused.is_empty(), "{}: {unused:?}", message.name());
    }

    #[test]
    fn the_method_table_lists_the_audited_fields_of_each_request() {
        for row in METHODS {
            let Some(service) = methods::descriptors().get_service_by_name(row.service) else {
                continue;
            };
            check(
                &service.methods().find(|it| it.name() == row.name).unwrap().input(),
                row.subjects,
            );
        }
    }
}
