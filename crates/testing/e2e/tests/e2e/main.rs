//! End-to-end tests with real server processes and clients. Each module tests one subject.
//!
//! Owns:       nothing that outlives a single test.
//! Uses:       the test harness of this crate.
//! Invariants: without the feature `real`, the tests use only our server.

mod auth;
mod browse;
mod busy_consumers;
mod calls;
mod changed_history;
mod checklist_v2;
mod checklist_v3;
mod compatibility;
mod containers;
mod dns;
mod doctor;
mod etcdctl_choice;
mod etcdctl_client;
mod etcdctl_v3;
mod etcdutl;
mod examples;
mod first_start;
mod gateway;
#[cfg_attr(not(feature = "slow"), expect(dead_code, reason = "mostly for the slow tests"))]
mod h2;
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
mod observability;
mod past;
mod port_zero;
mod proxies;
mod quickstart;
mod quota_compaction;
mod raw_requests;
mod readable_output;
mod reference;
mod rust_client;
mod safe_output;
mod scripts;
mod services;
mod settings;
mod snapshot_save;
mod templates;
mod tls;
mod transcripts;
mod tutorial;
mod upstream;
mod v2_members;
mod v2_to_v3;
mod versions;

#[cfg(feature = "slow")]
mod failover;
#[cfg(feature = "slow")]
mod many_streams;
#[cfg(feature = "slow")]
mod trouble;
#[cfg(feature = "slow")]
mod v2;

#[cfg(feature = "real")]
mod bbolt_files;
#[cfg(feature = "real")]
mod clients;
#[cfg(feature = "real")]
mod differential;
#[cfg(feature = "real")]
mod faults;
#[cfg(feature = "real")]
mod go_libraries;
#[cfg(feature = "real")]
mod releases;
#[cfg(feature = "real")]
mod shells;
#[cfg(feature = "real")]
mod timed;
