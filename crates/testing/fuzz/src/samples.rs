//! Builds valid protobuf messages from their descriptors, so that new fields are fuzzed too.

use prost_reflect::{Kind, MessageDescriptor};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::fields::{part, uint};

/// Messages at this depth are empty. Transactions can nest without end.
const DEPTH_MAX: usize = 5;

/// Returns encoded messages of a type, more of them if it has more fields. The values come from a
/// small set, so that messages refer to the same keys, leases and users.
pub(crate) fn messages(descriptor: &MessageDescriptor) -> Vec<Vec<u8>> {
    let mut rng = SmallRng::seed_from_u64(0);
    (0..=2 * descriptor.fields().len()).map(|_| message(&mut rng, descriptor, 0)).collect()
}

/// Returns the descriptor of a message in the package `etcdserverpb`.
pub(crate) fn descriptor(name: &str) -> MessageDescriptor {
    let found = methods::descriptors().get_message_by_name(&format!("etcdserverpb.{name}"));
    found.expect("the message is in a .proto file")
}

fn message(rng: &mut SmallRng, descriptor: &MessageDescriptor, depth: usize) -> Vec<u8> {
    let mut out = Vec::new();
    for field in descriptor.fields() {
        let number = field.number();
        // Most requests without a key are rejected, and without a password hash bcrypt dominates
        // the run time.
        let is_optional = !matches!(field.name(), "key" | "hashedPassword");
        if depth == DEPTH_MAX || (is_optional && rng.random_ratio(1, 3)) {
            continue;
        }
        out.extend(match field.kind() {
            Kind::Message(inner) => part(number, &message(rng, &inner, depth + 1)),
            Kind::Bytes => part(number, pick(rng, &["a", "b", "c", "\0"]).as_bytes()),
            Kind::String if field.name() == "ver" => part(number, b"3.5.0"),
            Kind::String => part(number, pick(rng, &["root", "u"]).as_bytes()),
            Kind::Bool => uint(number, rng.random_ratio(1, 3).into()),
            Kind::Enum(values) => uint(number, rng.random_range(0..values.values().len() as u64)),
            _ => uint(number, rng.random_range(0..4)),
        });
    }
    out
}

/// Returns a random element of a slice that is not empty.
fn pick<'a, T>(rng: &mut SmallRng, items: &'a [T]) -> &'a T {
    &items[rng.random_range(0..items.len())]
}
