//! The DNS port of a member: answers queries over UDP and TCP from the keys in its zones.
//!
//! Owns:       the sockets, one thread, and on it the only copy of the parsed records.
//! Uses:       `zones` for the answers; `hickory-proto` for packets; `runtime` for changed keys.
//! Never:      forwards a query; proposes or waits for an entry; holds a lock of the member for
//!             more than a chunk of keys.
//! Invariants: an answer has every write that the member had applied when the query arrived.
//! Source:     discovery.md; RFC 1035, 6891 (EDNS), 7766 (TCP).

mod request;
mod response;

mod freshness;
mod records;
mod responder;
mod stats;

mod server;
mod tcp;
mod udp;

pub use request::Protocol;
pub use responder::{Limits, Responder};
pub use server::{Port, Server};
pub use stats::Stats;
pub use tcp::TcpLimits;
pub use zones::{Name, Settings};

#[cfg(test)]
mod tests;
