//! Requests while the leader stops, crashes, hangs or hands over.

#[cfg(feature = "slow")]
mod killed_leader;
mod leader_transfer;
#[cfg(feature = "real")]
mod lost_host;
mod require_leader;
#[cfg(feature = "slow")]
mod signals;
#[cfg(feature = "slow")]
mod successors;
#[cfg(feature = "real")]
pub(crate) mod timed;
