//! Client requests, with their timeouts, retries and forwarding.

pub(crate) mod changes;
mod key_memory;
pub(crate) mod leases;
pub(crate) mod maintenance;
pub(crate) mod member_changes;
pub(crate) mod prefix_limits;
pub(crate) mod promotion;
pub(crate) mod proposal_timeout;
pub(crate) mod proposals;
pub(crate) mod quota;
pub(crate) mod range_stream;
pub(crate) mod reads;
pub(crate) mod renewal_batch;
pub(crate) mod response_budget;
pub(crate) mod rows;
mod space;
pub(crate) mod trail;
pub(crate) mod unread;
mod v2_events;
mod v2_reads;
