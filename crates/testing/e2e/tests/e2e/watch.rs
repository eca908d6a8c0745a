//! Watches of the v3 API.

#[cfg(feature = "slow")]
mod compaction;
#[cfg(feature = "slow")]
mod idle_watchers;
mod progress_order;
