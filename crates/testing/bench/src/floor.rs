//! A minimal cluster of three, which shows the cost of gets and updates that no server can avoid.

mod log;
pub mod member;
mod protocol;
pub(crate) mod wire;
