//! The test harness of the end-to-end tests: runs real processes on loopback addresses.
//!
//! Owns:       the processes that it starts, with their addresses, directories and logs.
//! Uses:       the standard library, signals and a gRPC client. It starts the tested binaries and
//!             talks to them, but does not call their code.
//! Never:      has an asynchronous interface; uses fixed addresses or the host's 127.0.0.1; uses
//!             code of the server other than its messages and its table of methods.
//! Invariants: a process is killed when the value that represents it is dropped. The log of a
//!             process is printed if the test fails. Every wait has a timeout.
//! Source:     CONTRIBUTING.md.

pub mod acknowledged;
pub mod address;
pub mod certificates;
pub mod cluster;
pub mod etcd;
pub mod etcdctl;
mod front;
pub mod h2;
pub mod http;
pub mod http_connection;
pub mod http_stream;
pub mod logs;
pub mod machine;
pub mod mask;
pub mod membership;
pub mod metrics;
pub mod mount;
pub mod namespace;
pub mod nginx;
pub mod operator;
pub mod process;
pub mod program;
pub mod proxy;
mod rebuild;
pub mod sandbox;
pub mod scripts;
pub mod setup;
pub mod shared;
pub mod shell;
pub mod slow_syncs;
pub mod tempdir;
pub mod transcripts;
pub mod v2;
pub mod v3;
pub mod wait;

pub use acknowledged::Acknowledged;
pub use address::Addresses;
pub use certificates::{Authority, Identity};
pub use cluster::Cluster;
pub use etcd::{Etcd, Spec, StartStyle};
pub use etcdctl::{Api, Etcdctl, Finished};
pub use http_connection::HttpConnection;
pub use http_stream::HttpStream;
pub use operator::Operator;
pub use process::{Exit, Process};
pub use program::Program;
pub use proxy::Proxy;
pub use sandbox::Sandbox;
pub use setup::Setup;
pub use shared::Shared;
pub use shell::Shell;
pub use tempdir::TempDir;
pub use v3::Client;
pub use wait::{SetAtEnd, TIMEOUT, eventually, poll_every, simulate_latency, time_for, until};
