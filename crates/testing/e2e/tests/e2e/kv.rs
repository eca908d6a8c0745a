//! Puts, ranges, deletes and transactions of the v3 API.

#[cfg(feature = "slow")]
mod binary_keys;
#[cfg(feature = "slow")]
mod large_data;
mod large_responses;
mod range_stream;
#[cfg(feature = "real")]
mod timed;
mod transaction_size;
#[cfg(feature = "real")]
mod work_on_disk;

e2e::scripts!(V3: ranges, range_options, puts_and_deletes, request_size);
e2e::scripts!(V3: transactions, compares, lost_quorum);
