//! Limits of the server, each with its unit, its reason and what happens when it is reached.
//!
//! In a process with less than 4 GiB of memory, `member::MemoryBudget` lowers the limits in bytes
//! of the log, the overlay and the watch queues.

/// Default of `--max-request-bytes`, the maximum size of a proposal in bytes. Larger proposals are
/// refused with `etcdserver: request is too large`.
pub const REQUEST_SIZE_MAX_BYTES: u64 = 1_572_864;
/// Bytes added to `--max-request-bytes` to get the maximum size of a received gRPC message.
pub const GRPC_OVERHEAD_BYTES: u64 = 512 * 1024;
/// Default of `--max-txn-ops`, the maximum number of operations in a transaction.
pub const TXN_OPS_MAX: u64 = 128;
/// Maximum depth of nested transactions, including the outermost one. Deeper transactions are
/// refused with `etcdserver: too many operations in txn request`. The limit exists because decoders
/// of the log stop at 100 nested messages, and each transaction needs two.
pub const TXN_DEPTH_MAX: usize = 40;
/// The database quota when `--quota-backend-bytes` is 0: 2 GiB.
pub const QUOTA_BACKEND_DEFAULT_BYTES: i64 = 2 * 1024 * 1024 * 1024;
/// Maximum number of entries that are committed by raft but not applied yet. Above it, new
/// proposals wait, and get `etcdserver: too many requests` after the request timeout.
pub const APPLIED_LAG_MAX: u64 = 5_000;
/// Maximum size of an HTTP form in a v2 request, in bytes. Larger forms are refused, as by Go's
/// form parser.
pub const V2_FORM_MAX_BYTES: usize = 10 * 1024 * 1024;
/// Maximum size of the entries in one raft message, in bytes (as in etcd 3.6 and later).
pub const RAFT_MESSAGE_SIZE_MAX_BYTES: u64 = 1024 * 1024;
/// Maximum number of append messages that one follower has not acknowledged yet.
pub const RAFT_INFLIGHT_MAX: usize = 512;
/// Maximum size in bytes of the unacknowledged entries sent to one follower. At this limit, the
/// leader waits for acknowledgements. It allows 2.5 Gbit/s at a round-trip time of 100 ms.
pub const RAFT_INFLIGHT_MAX_BYTES: u64 = 32 * 1024 * 1024;
/// Maximum size in bytes of the unapplied log entries, and also of the proposals waiting to be
/// appended. Above it, proposals are refused with `too many requests`. A follower with this much
/// committed but unapplied data drops appends, and the leader resends them.
pub const RAFT_BACKLOG_MAX_BYTES: u64 = 512 * 1024 * 1024;
/// Maximum size of the committed log entries that raft passes to apply at once, in
/// bytes.
pub const RAFT_COMMITTED_PER_READY_MAX_BYTES: u64 = 16 * 1024 * 1024;
/// Maximum number of messages queued on one stream to a peer. Above it, messages are dropped, and
/// raft is told that the peer is unreachable.
pub const PEER_STREAM_QUEUE_MAX: usize = 4096;
/// Number of changes in the overlay (applied changes that are not in the database file yet) at
/// which the flusher writes them to the file without waiting. Above twice this number, no entries
/// are applied until it has done so.
pub const OVERLAY_OPS_MAX: usize = 10_000;
/// Size in bytes of the overlay (applied changes that are not in the database file yet) at which
/// the flusher writes them to the file without waiting. Above twice this size, no entries are
/// applied until it has done so.
pub const OVERLAY_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum number of client requests waiting for raft; further requests are refused. The limit is
/// high because raft yields to all ready clients first, and each may queue many requests.
pub const INBOX_CLIENT_MAX: usize = 16_384;
/// Maximum size in bytes of the entries received from peers and queued for raft. At this limit,
/// further messages with entries are dropped.
pub const INBOX_PEER_MAX_BYTES: usize = 256 * 1024 * 1024;
/// Size in bytes at which raft stops taking client requests from its queue. It processes
/// the requests taken so far before it takes more.
pub const INBOX_BATCH_MAX_BYTES: usize = 512 * 1024;
/// Maximum number of entries applied before the write lock on the state is released.
pub const APPLY_CHUNK_ENTRIES: usize = 64;
/// Size in bytes of the applied entries that stay in memory, or up to eight times as much while a
/// follower is slow. Older entries that a follower needs are read from the WAL in chunks of this
/// size.
pub const RAFT_LOG_TAIL_BYTES: u64 = 1024 * 1024;
/// Size in bytes of the raft log from which followers can catch up without a snapshot. A larger log
/// is cut to half this size at the next snapshot. Once the log has grown by an eighth of this size,
/// a snapshot is taken regardless of `--snapshot-count`, to keep the replay at startup short.
pub const RAFT_LOG_MAX_BYTES: u64 = 256 * 1024 * 1024;
/// Maximum size in bytes of the raft log while a follower catches up with a snapshot. Up to this
/// size, the log is not truncated. Above it, the log is truncated, and the follower may need
/// another snapshot.
pub const RAFT_LOG_KEPT_MAX_BYTES: u64 = 1024 * 1024 * 1024;
/// Maximum size in bytes of a `.snap` file that is written after every `--snapshot-count` entries.
/// Larger files are written less often.
pub const SNAP_LIGHT_BYTES: u64 = 1024 * 1024;
/// A `.snap` file larger than [`SNAP_LIGHT_BYTES`] may be postponed, but by no more than this many
/// `--snapshot-count` intervals since the previous file.
pub const SNAP_DELAY_MAX: u64 = 10;
/// Maximum number of database snapshots being sent to clients at the same time; further requests
/// are refused with `etcdserver: too many requests`. Each reads 128 KiB ahead.
pub const SNAPSHOT_STREAMS_MAX: usize = 256;
/// Seconds for which a client may read nothing while it receives a database snapshot. After that,
/// the stream ends without the checksum, so that the database can reuse its old pages.
pub const SNAPSHOT_STALL_SECONDS: u64 = 3600;
/// Maximum number of keys that a long range request reads before it releases the lock on the state.
pub const RANGE_CHUNK_KEYS: usize = 1000;
/// Maximum memory in bytes for the pairs that one request reads from the database. Above it, the
/// client gets `response is too large`. It fits Go etcd's largest message, which is 2 GiB, with the
/// allocator's overhead.
pub const REPLY_READ_BYTES_MAX: usize = 5 << 29;
/// A plain delete of more than this many keys runs in steps of this size, so that other writes can
/// proceed in between.
pub const DELETE_AT_ONCE_KEYS: usize = 1000;
/// Number of threads per processor core for long reads; if all are busy, further reads wait. With
/// more threads, raft could get too little processor time, and the member could lose its
/// leadership.
pub const READ_THREADS_PER_CORE: usize = 2;
/// Requests up to this size in bytes (one HTTP/2 frame) are not charged to the request memory
/// budget.
pub const REQUEST_SMALL_BYTES: usize = 16 * 1024;
/// Responses up to this size in bytes are not charged to the response memory budget.
pub const RESPONSE_SMALL_BYTES: usize = 32 * 1024;
/// A large response is encoded in chunks of this many bytes while the client reads it.
pub const RESPONSE_CHUNK_BYTES: usize = 128 * 1024;
/// Bytes charged to the watch memory budget for each v3 watch stream or v2 watcher.
pub const WATCH_STREAM_COST_BYTES: usize = 2048;
/// Maximum number of responses queued on one watch stream. While the queue is full, watchers with
/// new events fall behind. They get these events from the stored history after half of the queue
/// has been sent.
pub const WATCH_STREAM_RESPONSES: usize = 1024;
/// Maximum size of a watch stream's queue of 128 or more responses, in bytes, apart from the largest
/// response. Half of the free memory limits every queue. Above these limits, watchers fall behind as
/// described for [`WATCH_STREAM_RESPONSES`].
pub const WATCH_STREAM_BYTES: usize = 128 * 1024 * 1024;
/// Bytes that a watch stream may queue even if no memory is free.
pub const WATCH_STREAM_MIN_BYTES: usize = 64 * 1024;
/// Maximum number of revisions in one response to a watcher that is behind (as in etcd). The
/// response also ends with the revision that reaches this many events.
pub const WATCH_CATCH_UP_REVISIONS: usize = 1000;
/// Size in bytes of the events in one response to a watcher that is behind. When it is
/// reached, the response ends.
pub const WATCH_CATCH_UP_BYTES: usize = 1024 * 1024;
/// Maximum number of events delivered to watchers that are behind before the lock on the watcher
/// table is released.
pub const WATCH_CATCH_UP_EVENTS: usize = 65_536;
/// Maximum number of responses queued before the lock on the watcher table is released. The
/// responses of one revision are always queued together.
pub const WATCH_PUBLISH_DELIVERIES: u64 = 4096;
/// Maximum number of watchers that are served with one chunk of history. Other watchers that are
/// behind wait for their turn. Choosing this many locks the watcher table for about a millisecond.
pub const WATCH_CATCH_UP_WATCHERS: usize = 8192;
/// Number of the latest revisions that are kept in memory for watchers that are slightly behind.
/// Older revisions are read from the database.
pub const WATCH_RECENT_REVISIONS: usize = 4096;
/// Maximum size in bytes of the latest revisions that are kept in memory while a watcher is behind.
/// Otherwise far fewer are kept.
pub const WATCH_RECENT_BYTES: usize = 16 * 1024 * 1024;
/// Maximum number of applied revisions that wait to be sent to watchers. Above it, all watchers get
/// their events from the stored history instead.
pub const WATCH_PUBLISH_REVISIONS: usize = 8192;
/// Maximum size in bytes of the applied revisions that wait to be sent to watchers. Above it, all
/// watchers get their events from the stored history instead.
pub const WATCH_PUBLISH_BYTES: usize = 64 * 1024 * 1024;
/// Maximum number of events queued for one v2 watcher; etcd's limit is 100. Above it, the stream is
/// closed, and the client watches again from the last index that it has seen.
pub const V2_WATCHER_EVENTS_MAX: usize = 1000;
/// Bytes of keys and values that may wait in memory for one v2 watcher, even if other watchers have
/// used up the memory for unread events. The watcher reads further events from the database.
pub const V2_WATCHER_BYTES_SURE: usize = 32 * 1024;
/// Number of v2 events that may be queued for a watcher above its limit, if they come from
/// one log entry or one received snapshot. They are allowed because the client cannot read while
/// they are queued. A stream with more events is closed.
pub const V2_WATCHER_BURST_MAX: usize = 1024;
/// Maximum number of v2 events that watchers still receive after this member skipped them by
/// installing a snapshot from the leader. Sending them delays apply by some tenths of a
/// second at most. If more events were skipped, the watchers are disconnected and must watch again.
pub const V2_MISSED_EVENTS_MAX: u64 = 100_000;
/// Maximum number of events of the v2 history that are read from one view of the database. Reading
/// them takes some milliseconds, during which the database cannot reuse the pages of the view.
pub const V2_HISTORY_CHUNK_EVENTS: u64 = 4096;
/// Maximum number of v2 nodes that the first SYNC entry removes. (The leader proposes SYNC entries
/// to remove v2 nodes whose TTL has expired.) If more nodes are due, another SYNC entry with twice
/// this limit follows after a few milliseconds.
pub const V2_EXPIRE_MIN: usize = 64;
/// Maximum number of v2 nodes that any SYNC entry removes. (The leader proposes SYNC entries to
/// remove v2 nodes whose TTL has expired.) The number is limited because the entry is applied while
/// holding the write lock, and watchers receive all its events at once.
pub const V2_EXPIRE_MAX: usize = V2_WATCHER_BURST_MAX;
/// Seconds for which a read prevents a compaction from deleting the rows that the read still needs.
/// After that, the read fails with `etcdserver: mvcc: required revision has been compacted`.
pub const READ_PROTECTED_MAX_SECONDS: u64 = 60;
/// Maximum number of long reads that protect a revision from compaction at the same time; further
/// long reads are refused with `etcdserver: too many requests`.
pub const READS_PROTECTED_MAX: usize = 10_000;
/// Maximum number of seconds without new data while the body of a v2 request is received. After
/// that, the request fails with code 210 and the cause `i/o timeout`. etcd waits forever, so an
/// incomplete body of the maximum size could occupy memory for an unlimited time.
pub const V2_BODY_IDLE_SECONDS: u64 = 60;
/// Seconds within which a v2 request body larger than [`REQUEST_SMALL_BYTES`] must arrive
/// completely. Otherwise the request fails with code 210 and the cause `i/o timeout`.
pub const V2_BODY_SECONDS: u64 = 300;
/// Maximum size in bytes of the JSON body of a v2 request about users or roles. Larger requests are
/// refused with HTTP status 413. etcd has no limit.
pub const V2_JSON_MAX_BYTES: usize = 1024 * 1024;
/// Maximum number of verified credentials that a member remembers, as salted hashes. Above it,
/// the least recently used ones are forgotten. Verifying a forgotten one again takes about 60 ms of
/// processor time for bcrypt.
pub const CREDENTIALS_REMEMBERED_MAX: usize = 8192;
/// Maximum number of different credentials from one client address that wait to be verified.
/// Further requests are refused with `etcdserver: too many requests`. Client addresses take turns,
/// so many wrong passwords from one address do not delay clients at other addresses.
pub const CREDENTIALS_WAITING_MAX: usize = 1024;
