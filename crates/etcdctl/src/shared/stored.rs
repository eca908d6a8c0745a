//! Shows stored values in a readable form: `-w yaml` and `-w table` of `get`, and `get --search`.
//!
//! Source:     stored.md 1 and 3.

mod search;
mod table;
mod yaml;

pub(crate) use search::{SEARCH, search, search_v2};
pub(crate) use table::{difference, glimpse, table};
pub(crate) use yaml::yaml;
