//! The commands, output and error messages of `etcdctl` and `etcdutl`.

mod api_selection;
#[cfg(feature = "real")]
mod completion_and_man_pages;
mod conditions;
mod cut_input;
mod data_on_terminal;
mod edge_cases;
#[cfg(feature = "slow")]
mod endpoint_failover;
mod error_hints;
mod etcdutl;
mod json_fields;
mod local_cluster;
mod member_identity;
mod readable_output;
mod safe_output;
mod v3_commands;
