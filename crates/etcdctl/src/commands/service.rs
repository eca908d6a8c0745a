//! `service`: registers and finds the instances of services.
//!
//! Reading order: `list`; then `settings` (the flags), `login`, `registration` (checks and registers),
//! `register` and `run`; `maintenance`.

mod containers;
mod list;
mod login;
mod maintenance;
mod register;
mod registration;
mod run;
mod settings;

use cli::Command;

pub(crate) const COMMAND: Command = Command::group(
    "service",
    "register and find the instances of services",
    &[
        run::COMMAND,
        register::COMMAND,
        containers::COMMAND,
        list::LIST,
        list::WATCH,
        maintenance::DISABLE,
        maintenance::ENABLE,
        maintenance::FORGET,
    ],
)
.with_full_name();
