//! etcd's peer protocol (rafthttp) over HTTP/1.1: streams, pipeline, snapshots and probes.
//!
//! Owns:       the connections to and from other members, their queues and counters.
//! Uses:       `proto::raftpb` for the encoding, `executor`, `tokio` and `hyper`; the member through
//!             [`PeerApi`].
//! Never:      decisions about raft or membership; access to files, except through [`SnapshotSink`]
//!             and [`SnapshotBody`] on blocking threads; waiting in [`Transport::send`].
//! Invariants: every queue, body and connection has a limit (see `limits`). A message is either
//!             passed to one channel in order, or dropped and the peer reported as unreachable.
//! Source:     internals/peer-protocol.md.

pub mod api;
pub mod appends;
pub mod client;
pub mod limits;
pub mod message_codec;
pub mod msgapp_codec;
pub mod sink;
pub mod stats;

mod activity;
mod call_pool;
mod dial;
mod headers;
mod inbound;
mod lost_host;
mod peer;
mod pipeline;
mod probe;
mod recent_warnings;
mod rounds;
mod server;
mod shared_timer;
mod snapshot;
mod stream_reader;
mod stream_writer;
mod timed_io;
mod transport;
mod url_picker;

pub use api::{
    BoxFuture, Network, Options, PeerApi, PeerReply, PeerRequest, SnapshotBody, SnapshotSink,
    SnapshotWriter, Spool, StepError,
};
pub use call_pool::CallPool;
pub use dial::{BoxedIo, Connector, PeerUrl, PlainConnector, set_socket_options};
pub use gonet::Fault;
pub use gourl::Scheme;
pub use recent_warnings::RecentWarnings;
pub use server::{Handshake, PeerListener};
pub use timed_io::TimedIo;
pub use transport::Transport;
