//! A client of the v3 API. It connects to all members, renews auth tokens, resumes watches on other members, and keeps
//! leases alive.
//!
//! Owns:       the connections to each member, and the auth token of the user.
//! Uses:       `tonic` for gRPC; `connect` for TLS and proxies.
//! Never:      prints; interprets the command line.
//! Invariants: a request that a member may have carried out is sent again only if carrying it out twice has the same
//!             result as once.
//! Source:     etcd's v3 API.
//!
//! Reading order: `config`, `client` (calls), `failover` (retries), `balance` and `health` (choose the
//! member), `login`, `stream`, then one file for each service; finally `renewer`, `session`, `queue` and `contender`,
//! from which `lock`, `lock_guard` and `election` are built.

mod auth;
mod balance;
pub mod browse;
mod client;
mod cluster;
pub mod compare;
mod config;
mod contender;
mod deadline;
mod election;
mod error;
mod error_kind;
mod failover;
mod health;
mod hidden_names;
pub mod history;
mod keep_alive;
mod kv;
mod lease;
mod lock;
mod lock_guard;
mod login;
mod maintenance;
mod messages;
mod mirror;
pub mod op;
mod outage;
mod pages;
mod queue;
mod reach;
mod relay;
mod renewer;
mod search;
mod session;
mod shortcuts;
mod stream;
mod txn;
mod v2_keys;
mod watch;

pub use balance::{Member, StreamSlot};
pub use client::Client;
pub use config::{Config, User};
pub use election::Election;
pub use error::Error;
pub use error_kind::ErrorKind;
pub use hidden_names::HiddenNames;
pub use keep_alive::KeepAlive;
pub use lock::Lock;
pub use lock_guard::LockGuard;
pub use maintenance::Snapshot;
pub use messages::{
    DeleteRangeResponse, Event, PutResponse, RangeResponse, ResponseOp, TxnResponse, WatchResponse,
    response_op,
};
pub use mirror::{Mirror, MirrorState};
pub use outage::Condition;
pub use rpc::{authpb, etcdserverpb, mvccpb};
pub use search::{Search, SearchRequest, SearchResponse};
pub use session::Session;
pub use tonic::{Code, Status};
pub use txn::{Operation, Txn};
pub use watch::{Listing, Watcher};

/// Returns the `range_end` for all keys with this prefix: the prefix, with its last byte increased by one. Trailing
/// 0xff bytes are removed first. If nothing is left, the result is `\0`, which means that the range has no end.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let Some(last) = prefix.iter().rposition(|byte| *byte != 0xff) else { return vec![0] };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_end_is_the_first_key_after_the_prefix() {
        for (prefix, end) in [
            (&b"foo"[..], &b"fop"[..]),
            (b"a\xff\xff", b"b"),
            (b"\xff", b"\0"),
            (b"", b"\0"),
            (b"a\0", b"a\x01"),
        ] {
            assert_eq!(prefix_end(prefix), end);
        }
    }
}
