//! Watches of the v3 API.

#[cfg(feature = "slow")]
mod compaction;
mod fragments;
#[cfg(feature = "slow")]
mod idle_watchers;
mod progress_notify;
mod progress_order;

e2e::scripts!(V3: creation, events, lost_leader);
