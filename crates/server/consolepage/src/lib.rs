//! The console's page, which both a member and `etcdctl console` serve.
//!
//! Owns:       the page's files, and the headers that confine the page.
//! Uses:       `httpserver` for replies.
//! Never:      handles an API request; decides what a user may do.
//! Invariants: a request that a browser sends for another site's page is refused before its body is
//!             read.
//! Source:     docs/reference/console-api.md; docs/decisions/0049-console.md.

mod bundle;
mod files;
mod isolation;
mod reads;

pub use isolation::{API, confine, screen};
pub use reads::is_read;
