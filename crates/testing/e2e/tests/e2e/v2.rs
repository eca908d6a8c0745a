//! The v2 API, its proxy, and the migration of its keys to v3.
//!
//! Source:     etcd 3.4's v2 API; docs/decisions/0014, 0015, 0032.

#[cfg(feature = "slow")]
mod binary_keys;
#[cfg(feature = "slow")]
mod expiry;
#[cfg(feature = "slow")]
mod form_bodies;
#[cfg(feature = "slow")]
mod history;
#[cfg(feature = "slow")]
mod kept_connection;
#[cfg(feature = "slow")]
mod large_directory;
mod migration_to_v3;
#[cfg(feature = "slow")]
mod poll;
#[cfg(feature = "slow")]
mod proxy_failover;
#[cfg(feature = "real")]
mod timed;
#[cfg(feature = "slow")]
mod watches;
