//! The command line of the tools. Each program has one table of commands; the parser, the help, shell completion and
//! man pages all use it.
//!
//! Owns:       the settings of the terminal while a password is typed.
//! Uses:       `goflag` to parse durations and switches; the terminal and signals of the operating system.
//! Never:      sends requests, works on files, or knows what a command does.
//! Invariants: help, completion and man pages show exactly the flags that the parser accepts.
//! Source:     Go's etcdctl; etcdctl 3.4.
//!
//! Reading order: `grammar` (the types of the tables), `program` (finds the command), `parse`,
//! `call` (the parsed flags and arguments), `environment`, `stop` (errors and exit codes),
//! `output`; then `help`, `completion`, `man`, `table`, `progress`; `suggest` and `advice` (hints
//! after an error), `escape`, `io_text`, `time`.

mod advice;
mod call;
mod completion;
mod environment;
mod escape;
mod grammar;
mod help;
mod io_text;
mod man;
mod output;
mod parse;
mod password;
mod program;
mod progress;
mod size;
mod stop;
mod suggest;
mod table;
mod time;

pub use advice::{TlsFlags, connection_hint};
pub use call::{Call, Flags};
pub use completion::{SHELLS, script};
pub use environment::Leftovers;
pub use escape::{escape, escape_json, escape_lines, quote};
pub use grammar::{Action, Command, Flag, Kind};
pub use io_text::{io_text, start_text, status_text};
pub use man::pages;
pub use output::{Data, caveat, declare_data, hint, note, print, print_bytes};
pub use parse::Mistake;
pub use password::{ask as ask_password, leave_signals, read as read_password};
pub use program::{Program, Request, Style};
pub use progress::{ElapsedTime, ProgressBar};
pub use size::human_size;
pub use stop::Stop;
pub use table::{columns, table};
pub use time::{Clock, TIME_FORMS};
