//! The v2 API, its proxy, and the migration of its keys to v3.
//!
//! Source:     etcd 3.4's v2 API; docs/decisions/0032.

mod auth_replication;
#[cfg(feature = "slow")]
mod binary_keys;
#[cfg(feature = "slow")]
mod bulk_writes;
mod cluster_status;
#[cfg(feature = "slow")]
mod expiry;
#[cfg(feature = "slow")]
mod form_bodies;
mod head;
#[cfg(feature = "slow")]
mod history;
#[cfg(feature = "slow")]
mod large_directory;
mod migration_to_v3;
#[cfg(feature = "slow")]
pub(crate) mod poll;
mod proxy_and_discovery;
#[cfg(feature = "slow")]
mod proxy_failover;
#[cfg(feature = "real")]
mod timed;
#[cfg(feature = "slow")]
mod watches;
mod whole_exports;

e2e::scripts!(V2: keys, directories, conditions, invalid_fields, ttl, watch_events, watch_history);
e2e::scripts!(V2: auth_requests, permissions, members_api, lost_quorum);
e2e::scripts!(V2: etcdctl, etcdctl_cluster_health);
