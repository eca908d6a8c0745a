//! Flags, configuration files, listeners, and what a member reports when it starts.

#[cfg(feature = "slow")]
mod check_config;
#[cfg(feature = "slow")]
mod config_file;
pub(crate) mod first_start;
#[cfg(feature = "slow")]
mod kubernetes_distributions;
#[cfg(feature = "real")]
mod listeners;
mod port_zero;
#[cfg(feature = "slow")]
pub(crate) mod startup_errors;
mod unsupported_flags;
