//! A member under overload, or short of memory, connections or file descriptors; and the limits of prefixes.

#[cfg(feature = "real")]
mod file_descriptors;
#[cfg(feature = "real")]
mod freed_memory;
#[cfg(feature = "slow")]
mod idle_clients;
#[cfg(feature = "real")]
mod large_store;
#[cfg(feature = "real")]
mod many_keys;
#[cfg(feature = "slow")]
mod many_streams;
#[cfg(feature = "real")]
pub(crate) mod memory;
#[cfg(feature = "real")]
mod memory_limit;
#[cfg(feature = "slow")]
mod overload;
#[cfg(feature = "real")]
mod prefixes;
#[cfg(feature = "slow")]
mod stalled_connections;
#[cfg(feature = "slow")]
mod unread_streams;
#[cfg(feature = "real")]
mod v2_tree;
#[cfg(feature = "real")]
mod v2_watchers;
