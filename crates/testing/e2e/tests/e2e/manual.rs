//! Runs the commands of the manual and the examples, and generates the reference pages.

mod backup_guide;
mod compatibility_page;
mod examples;
mod quickstart;
mod reference;
#[cfg(feature = "slow")]
mod share_guide;
#[cfg(feature = "real")]
mod tls_guide;
mod tutorial;
mod use_cases;
