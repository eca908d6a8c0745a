//! Puts, ranges, deletes and transactions of the v3 API.

#[cfg(feature = "slow")]
mod binary_keys;
#[cfg(feature = "slow")]
mod large_data;
mod large_responses;
#[cfg(feature = "real")]
mod timed;
