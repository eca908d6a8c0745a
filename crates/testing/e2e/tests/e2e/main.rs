//! End-to-end tests with real server processes and clients. Each module tests one subject.
//!
//! Owns:       nothing that outlives a single test.
//! Uses:       the test harness of this crate.
//! Invariants: without the feature `real`, the tests use only our server.
//!
//! CI selects tests by name. Modules named `timed` demand speed, and run one test at a time. Tests
//! with `on_go` in their name check the tests themselves against Go's etcd, in `.ci/run --full`.

mod auth;
mod backup;
mod cli;
mod compatibility;
mod configuration;
mod failover;
#[cfg(feature = "real")]
mod faults;
mod history;
mod kv;
mod leases;
mod limits;
mod locks;
mod maintenance;
mod manual;
mod membership;
mod observability;
mod protocols;
mod proxies;
mod rust_client;
mod script_runner;
mod services;
mod settings;
#[cfg(feature = "real")]
mod setups;
mod storage;
mod templates;
mod tls;
mod v2;
mod watch;
