//! `etch-client` under its former name and paths: v2 here, v3 in [`v3`].
//!
//! Owns:       nothing.
//! Uses:       `etch-client`, with all features.
//! Never:      adds anything.
//! Invariants: programs written against earlier releases compile.
//! Source:     docs/guides/rust-client.md.

pub use etch_client::v2::*;
pub use etch_client::{
    ClientSettings, SrvError, bytes, discover, discover_service, futures_util, http, prost, proto,
    tls, tonic,
};

/// The v3 API, which is the root of `etch-client`.
pub mod v3 {
    pub use etch_client::{
        Client, Code, Condition, Config, DeleteRangeResponse, Election, Error, ErrorKind, Event,
        KeepAlive, Lock, LockGuard, Member, Mirror, MirrorState, Operation, PutResponse,
        RangeResponse, ResponseOp, Search, SearchRequest, SearchResponse, Session, Snapshot,
        SrvRecord, Status, Txn, TxnResponse, User, WatchResponse, Watcher, authpb, compare,
        discover_records, etcdserverpb, history, mvccpb, op, prefix_end, response_op,
    };
}
