//! The list of benchmark cases.
//!
//! Owns:       the names and sizes of the cases.
//! Uses:       one module per measured part.
//! Never:      contains measured code.
//! Invariants: a name never changes its meaning, so that results of different days can be compared.

mod engine;
mod log;
mod put;
mod range;
mod served;
mod v2;
mod watch;
mod wire;

use crate::case::Case;

/// All benchmark cases. The modules define the sizes.
pub const CASES: &[Case] = &[
    // A put, from the bytes of the request to those of the response: check, encoding, raft, log,
    // apply.
    Case::of("put", 500, put::one_by_one),
    Case::of("put/batch", 10, put::batch).per(put::BATCH, "request"),
    Case::of("put/new-key", 500, put::new_key),
    Case::of("txn/compare-and-put", 500, put::txn),
    // A get, from the bytes of the request to those of the response. `get/fresh` and
    // `get/old-revisions` should give almost equal results.
    Case::of("get/linearizable", 1_000, range::linearizable),
    Case::of("get/fresh", 1_000, range::fresh),
    Case::of("get/old-revisions", 1_000, range::old_revisions),
    Case::of("range/1000", 10, range::thousand).per(1_000, "key"),
    Case::of("range/keys-only", 10, range::keys_only).per(1_000, "key"),
    Case::of("range/page", 10, range::page),
    Case::of("range/count", 10, range::count),
    // The cases `frontend/...` count only the work of the connection's thread. Here, this thread runs
    // the client as well.
    Case::of("frontend/put", 200, served::put),
    Case::of("frontend/get-linearizable", 200, served::get_linearizable),
    Case::of("frontend/get-serializable", 200, served::get_serializable),
    Case::of("frontend/v2-set", 200, served::v2_set),
    Case::of("frontend/v2-get", 200, served::v2_get),
    Case::of("index/put", 1_000, put::index_put),
    Case::of("index/insert", 1_000, put::index_insert),
    Case::of("watch/one-key", 20, watch::one_key).per(watch::WATCHERS, "event"),
    Case::of("watch/ranges", 200, watch::ranges),
    Case::of("v2/set", 500, v2::set),
    Case::of("v2/get", 500, v2::get),
    Case::of("wire/put-request", 1_000, wire::put_request),
    Case::of("wire/log-entry", 1_000, wire::log_entry),
    Case::of("wire/range-reply", 20, wire::range_reply).per(1_000, "key"),
    Case::of("log/append", 500, log::append),
    Case::of("log/append-batch", 20, log::append_batch).per(log::BATCH, "entry"),
    Case::of("log/append-sync", 20, log::append_sync),
    Case::of("engine/commit", 2, engine::commit).per(engine::ROWS, "row"),
    Case::of("engine/restart", 1, engine::restart).per(engine::RESTART_ROWS, "row"),
];
