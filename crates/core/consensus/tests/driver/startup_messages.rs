//! The bytes of the log check's messages, which members of other releases must understand.

use bytes::Bytes;
use consensus::{Effect, Input};
use proto::raftpb::Message;
use types::LogIndex;

use crate::harness::Net;

const QUERY: &str = concat!(
    "0809100118022000",                     // heartbeat response, to 1, from 2, term 0
    "28023003",                             // the log ends in term 2, at entry 3
    "400050005802",                         // the sender's term is 2
    "621800000000000000006c6f6720656e643f", // context: zeros, `log end?`
    "d568b96f4a2b1a34",                     // run ID
    "6800",
);
const REPLY: &str = concat!(
    "0809100218012000",                     // heartbeat response, to 2, from 1, term 0
    "28023005",                             // the log ends in term 2, at entry 5
    "400450005802",                         // entry 4 was acknowledged; the sender's term is 2
    "623000000000000000006c6f6720656e643a", // context: zeros, `log end:`
    "d568b96f4a2b1a34",                     // run ID
    "0000000000000002",                     // the term of entry 4
    "00000000000000010000000000000002",     // voters
    "6800",
);

/// Returns members 1 and 2 in term 2. Member 2 has acknowledged entry 4, and has just restarted
/// with a log that ends at entry 3.
fn net_after_a_restart() -> Net {
    let mut net = Net::bootstrapped(&[1, 2], 1);
    net.elect(1);
    let copy = net.copy(2);
    net.propose(1, 1, "put a");
    net.settle();
    net.cut.insert(2);
    net.propose(1, 2, "put b");
    net.put_back(2, copy);
    net.settle();
    net
}

fn effects_of(id: u64, input: Input) -> Vec<Effect> {
    let mut net = net_after_a_restart();
    net.peer(id).driver.step(input);
    net.peer(id).driver.drain()
}

fn received(hex: &str) -> Input {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let bytes: Bytes = (0..hex.len()).step_by(2).map(byte).collect();
    Input::Message(Message::decode(bytes).unwrap())
}

fn sent(effects: &[Effect]) -> String {
    let [Effect::Send(messages)] = effects else { panic!("{effects:?}") };
    messages.iter().flat_map(Message::encode).map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn a_restarted_member_sends_its_log_query_in_the_released_wire_format() {
    assert_eq!(sent(&effects_of(2, Input::Tick)), QUERY);
}

#[test]
fn the_reply_to_a_log_query_keeps_the_released_wire_format() {
    assert_eq!(sent(&effects_of(1, received(QUERY))), REPLY);
}

#[test]
fn lost_entries_are_detected_from_a_reply_in_the_released_wire_format() {
    let lost = Effect::LostEntries { first: LogIndex(4), last: LogIndex(4) };
    assert_eq!(effects_of(2, received(REPLY)), [lost]);
}
