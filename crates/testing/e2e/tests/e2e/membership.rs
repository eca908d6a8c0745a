//! Bootstrapping a cluster, and adding, replacing and removing members.

#[cfg(feature = "slow")]
mod automatic;
mod bootstrap;
#[cfg(feature = "slow")]
mod bootstrap_errors;
#[cfg(feature = "slow")]
pub(crate) mod commands;
#[cfg(feature = "slow")]
mod discovery_service;
#[cfg(feature = "slow")]
mod foreign_directories;
#[cfg(feature = "slow")]
mod joining;
#[cfg(feature = "slow")]
mod member_names;
#[cfg(feature = "slow")]
mod moves;
#[cfg(feature = "slow")]
mod procedures;
mod promotion;
#[cfg(feature = "slow")]
mod recoveries;
#[cfg(feature = "slow")]
mod resize;
mod socket_paths;
#[cfg(feature = "real")]
mod srv_discovery;
#[cfg(feature = "slow")]
mod standbys;
#[cfg(feature = "slow")]
mod two_sites;
mod v2_api;
#[cfg(feature = "slow")]
mod volumes;

e2e::scripts!(V3: invalid_changes, learner_requests);
