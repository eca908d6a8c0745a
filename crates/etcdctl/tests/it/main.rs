//! Tests of the binary that need no server.

mod command_line;
mod password;
