//! Limits of the peer protocol, each with its unit, its reason and what happens above it.

use std::time::Duration;

/// Messages queued on one stream; further ones are dropped and the peer is reported as unreachable.
pub const STREAM_QUEUE_MAX: usize = types::limits::PEER_STREAM_QUEUE_MAX;
/// Size in bytes of the entries queued on one stream; further messages with entries are dropped in
/// the same way. The entries share their memory with the log or with requests, which have smaller
/// limits where memory is short.
pub const STREAM_QUEUE_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Messages in one write of a stream (etcd flushes after the same number).
pub const STREAM_BATCH_MESSAGES_MAX: usize = 2048;
/// Size in bytes after which a batch is written even if more messages wait; limits the write
/// buffer.
pub const STREAM_BATCH_BYTES: usize = 1024 * 1024;
/// Size in bytes up to which a buffer of a stream is kept while there is little traffic. An update of
/// a typical size fits.
pub const STREAM_BUFFER_KEPT_BYTES: usize = 8 * 1024;
/// Size in bytes of one read from a stream. After this many bytes, other tasks get their turn.
pub const STREAM_READ_BYTES_MAX: usize = 256 * 1024;
/// Messages queued for the pipeline of one peer; further ones are dropped and the peer is reported
/// as unreachable.
pub const PIPELINE_QUEUE_MAX: usize = 64;
/// Size in bytes of the entries queued for the pipeline of one peer; further messages with entries
/// are dropped in the same way.
pub const PIPELINE_QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Concurrent `POST /raft` requests to one peer.
pub const PIPELINE_WORKERS: usize = 4;
/// Concurrent outgoing snapshots to all peers; further ones fail at once.
pub const SNAPSHOTS_OUT_MAX: usize = 16;
/// Concurrent incoming snapshots; further ones are refused with status 500.
pub const SNAPSHOTS_IN_MAX: usize = 4;
/// Size in bytes of a message on a `message` stream, a record on a `msgapp` stream, or the body of
/// `POST /raft`; the connection is closed if it is larger.
pub const MESSAGE_BYTES_MAX: usize = 512 * 1024 * 1024;
/// Entries in one record of a `msgapp` stream. Messages of a Go leader have at most 1 MiB, and
/// therefore far fewer entries.
pub const RECORD_ENTRIES_MAX: u64 = 1024 * 1024;
/// Size in bytes of the message that precedes a database. The message contains the v2 tree as JSON,
/// which may be large. Larger messages are refused with status 400.
pub const SNAPSHOT_MESSAGE_BYTES_MAX: usize = 512 * 1024 * 1024;
/// Size in bytes of the chunks in which a database is read, sent and written.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 * 1024;
/// Chunks of an outgoing database that wait for the socket.
pub const SNAPSHOT_CHUNKS_QUEUED: usize = 2;
/// Size in bytes of the body of a request for [`crate::PeerApi::extra`] (as in etcd 3.7); larger
/// ones are refused with status 413.
pub const EXTRA_BODY_BYTES_MAX: usize = 64 * 1024;
/// Size in bytes of a peer's error response; a longer body is treated as empty.
pub const ERROR_BODY_BYTES_MAX: usize = 4096;
/// Size in bytes of a response to [`crate::client`]; the call fails if it is larger.
pub const CLIENT_BODY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Concurrent calls of one [`crate::CallPool`]; further ones wait, within their own timeout.
pub const POOL_CALLS_MAX: usize = 256;
/// Idle connections of a [`crate::CallPool`]; further ones are closed after their call.
pub const POOL_KEPT_MAX: usize = 64;
/// Size in bytes of the response to a forwarded call, which may contain all keys of a lease (the
/// limit is etcd's). The call fails if it is larger.
pub const FORWARD_RESPONSE_BYTES_MAX: usize = 100 * 1024 * 1024;
/// Connections of a peer listener, if the process may open enough files.
pub const CONNECTIONS_MAX: usize = 2048;
/// Senders known only from their own requests; further ones are not stored.
pub const REMOTES_MAX: usize = 64;
/// Peer URLs stored for one member.
pub const PEER_URLS_MAX: usize = 32;

/// Time without data after which a stream is closed; also the time limit for one read or write on
/// the listener.
pub const IO_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval of the rounds in which silent streams get a link heartbeat.
pub const LINK_ROUND_INTERVAL: Duration = Duration::from_secs(2);
/// How long a round waits for a message to piggyback on. Raft's heartbeats come more often.
pub const LINK_ROUND_WAIT_MAX: Duration = Duration::from_millis(200);
/// A stream that has carried data within this time needs no link heartbeat. So a stream is silent for
/// at most half of [`IO_TIMEOUT`].
pub const LINK_HEARTBEAT_SILENCE_MIN: Duration = Duration::from_millis(300);
/// How long after the end of a stream a refused connection counts as a sign that the peer's process
/// has exited. Later refusals contain no new information.
pub const EXIT_DETECTION_MAX: Duration = Duration::from_secs(1);
/// Shortest time between two attempts to open the same stream.
pub const REDIAL_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two attempts to open the same stream, after the peer has reported that this member
/// was removed.
pub const REDIAL_INTERVAL_REMOVED: Duration = Duration::from_secs(5);
/// Added to the election timeout to get the timeout for connecting.
pub const DIAL_TIMEOUT_EXTRA: Duration = Duration::from_secs(1);
/// Timeout for one `POST /raft`, from the first byte to the response.
pub const PIPELINE_POST_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle time after which a connection for requests is not reused. It must be shorter than
/// [`IO_TIMEOUT`], after which the other side closes the connection.
pub const PIPELINE_IDLE_MAX: Duration = Duration::from_secs(3);
/// Timeout for reading the body of a small request.
pub const REQUEST_READ_TIMEOUT: Duration = Duration::from_secs(300);
/// An outgoing snapshot fails when no data was sent for this time.
pub const SNAPSHOT_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the receiver to store a snapshot durably and respond.
pub const SNAPSHOT_RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);
/// Number of rounds between two round-trip probes. Together they must be shorter than
/// [`IO_TIMEOUT`], or the peer closes the idle probe connection.
pub const ROUNDS_PER_PROBE: u64 = 2;
/// TCP keep-alive interval of peer connections.
pub const TCP_KEEPALIVE: Duration = Duration::from_secs(30);
/// Backoff after accepting a connection failed (for example without free file descriptors).
pub const ACCEPT_RETRY: Duration = Duration::from_millis(50);
