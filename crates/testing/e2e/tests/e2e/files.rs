//! Tests that our server and Go's can use each other's data directories.
//!
//! Owns:       the directories of each test.
//! Uses:       `site` (servers on copies of directories), `load` (all kinds of data), `client_view`
//!             (the state that clients see).
//! Never:      reads the files itself. Instead, it starts the other server with the files, and this
//!             server must give the same replies.
//! Invariants: only one server at a time uses a directory, except in the tests of `locks`.
//! Source:     disk-formats.md 1, 4, 11; peer-protocol.md 18.

mod client_view;
mod forced;
mod from_go;
mod load;
mod locks;
mod members;
mod saved;
mod site;
mod to_go;
mod versions;
