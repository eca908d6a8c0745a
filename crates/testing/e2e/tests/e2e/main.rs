//! End-to-end tests with real server processes and clients. Each module tests one subject.
//!
//! Owns:       nothing that outlives a single test.
//! Uses:       the test harness of this crate.
//! Invariants: without the feature `real`, the tests use only our server.

mod auth;
#[cfg(feature = "real")]
mod bbolt_files;
mod browse;
mod busy_consumers;
mod changed_history;
mod checklist_v2;
mod checklist_v3;
#[cfg(feature = "real")]
mod clients;
#[cfg(feature = "real")]
mod compared;
mod compatibility;
mod containers;
#[cfg(feature = "real")]
mod differential;
mod dns;
mod doctor;
mod etcdctl_choice;
mod etcdctl_client;
mod etcdctl_v3;
mod etcdutl;
mod examples;
#[cfg(feature = "slow")]
mod failover;
#[cfg(feature = "real")]
mod faults;
mod first_start;
mod gateway;
#[cfg(feature = "real")]
mod go_libraries;
mod hand_over;
mod kubernetes;
mod large_responses;
mod leader_needed;
mod leases;
mod locks;
mod log_lines;
mod log_output;
mod logins;
mod lost_log;
mod maintenance;
#[cfg(feature = "slow")]
mod many_streams;
mod observability;
mod past;
mod port_zero;
mod proxies;
mod quickstart;
mod quota_compaction;
mod raw_requests;
mod readable_output;
mod reference;
#[cfg(feature = "real")]
mod releases;
mod rust_client;
mod safe_output;
mod scripts;
mod services;
mod settings;
#[cfg(feature = "real")]
mod shells;
mod snapshot_save;
mod templates;
#[cfg(feature = "real")]
mod timed;
mod tls;
#[cfg(feature = "slow")]
mod trouble;
mod tutorial;
mod upstream;
#[cfg(feature = "slow")]
mod v2;
mod v2_members;
mod v2_to_v3;
mod versions;
