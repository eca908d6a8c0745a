//! The commands that read or write keys and directories, and the code that they share.
//!
//! Source:     etcdctl 3.4.

use std::io::Read as _;
use std::os::unix::ffi::OsStrExt as _;

use cli::{Command, Flag, Kind, Stop, print};
use etch_client::v2::{Delete, Error, Get, PrevExist, Put, Response};

use super::format;
use super::session::{self, Call};
use super::stop::{SERVER, argument, failed};

/// Maximum size of a value from standard input. Servers accept less than a sixth of it.
const VALUE_MAX_BYTES: u64 = 64 * 1024 * 1024;

const TTL: Flag =
    Flag::number(&["ttl"], "time to live in seconds; 0 means that it does not expire");
const SORT: Flag = Flag::new(&["sort"], Kind::Switch, "sort by key");
const QUORUM: Flag = Flag::new(
    &["quorum", "q"],
    Kind::Switch,
    "read with a quorum instead of from one member, whose data may be stale",
);
const RECURSIVE: Flag =
    Flag::new(&["recursive", "r"], Kind::Switch, "include everything in the directory");

pub(super) const MK: Command = Command::new(
    "mk",
    "<key> [value]",
    "create a key that does not exist",
    &[
        Flag::new(
            &["in-order"],
            Kind::Switch,
            "create a key in the directory <key>, with the next number as its name",
        ),
        TTL,
    ],
    |call| session::run(call, mk),
);

async fn mk(call: &Call) -> Result<(), Stop> {
    let how = Put { prev_exist: PrevExist::No, ..value(call)? };
    if !call.flags.is("in-order") {
        return put(call, how).await;
    }
    let keys = call.connect().await?.keys();
    let created = keys.create_in_order(call.key()?, &how.value, how.ttl);
    show(call, call.in_time(created).await)
}

pub(super) const MKDIR: Command =
    Command::new("mkdir", "<key>", "create a directory that does not exist", &[TTL], |call| {
        session::run(call, mkdir)
    });

async fn mkdir(call: &Call) -> Result<(), Stop> {
    put_dir(call, PrevExist::No).await
}

pub(super) const RM: Command = Command::new(
    "rm",
    "<key>",
    "remove a key or a directory",
    &[
        Flag::new(&["dir"], Kind::Switch, "also remove an empty directory"),
        RECURSIVE,
        Flag::new(&["with-value"], Kind::Text, "only if the key has this value"),
        Flag::number(&["with-index"], "only if the key was last changed at this index"),
    ],
    |call| session::run(call, rm),
);

async fn rm(call: &Call) -> Result<(), Stop> {
    let how = Delete {
        dir: call.flags.is("dir"),
        recursive: call.flags.is("recursive"),
        prev_value: condition(call, "with-value")?,
        prev_index: call.flags.number("with-index").cast_unsigned(),
    };
    delete(call, how).await
}

pub(super) const RMDIR: Command =
    Command::new("rmdir", "<key>", "remove an empty directory or a key", &[], |call| {
        session::run(call, rmdir)
    });

async fn rmdir(call: &Call) -> Result<(), Stop> {
    delete(call, Delete { dir: true, ..Delete::default() }).await
}

pub(super) const GET: Command = Command::new(
    "get",
    "<key>",
    "print the value of a key",
    &[
        SORT,
        QUORUM,
        Flag::new(&["consistent"], Kind::Switch, "has no effect; accepted for old scripts"),
    ],
    |call| session::run(call, get),
);

async fn get(call: &Call) -> Result<(), Stop> {
    let response = read(call, call.key()?, false).await?;
    if response.node.dir {
        return Err(Stop::plain(format_args!("{}: is a directory", response.node.key)));
    }
    show(call, Ok(response))
}

pub(super) const LS: Command = Command::new(
    "ls",
    "[key]",
    "list the keys of a directory",
    &[SORT, RECURSIVE, Flag::new(&["p"], Kind::Switch, "mark directories with a slash"), QUORUM],
    |call| session::run(call, ls),
);

async fn ls(call: &Call) -> Result<(), Stop> {
    let key = call.key().unwrap_or(b"/");
    let response = read(call, key, call.flags.is("recursive")).await?;
    if call.format() == "simple" {
        return print(&format::listing(&response.node, call.flags.is("p")));
    }
    show(call, Ok(response))
}

pub(super) const SET: Command = Command::new(
    "set",
    "<key> [value]",
    "write the value of a key",
    &[
        TTL,
        Flag::new(&["swap-with-value"], Kind::Text, "only if the key has this value"),
        Flag::number(&["swap-with-index"], "only if the key was last changed at this index"),
    ],
    |call| session::run(call, set),
)
.with_details(
    "Without <value>, the value is read from standard input.\n\
     A value may begin with a dash; arguments after `--` are never options.",
);

async fn set(call: &Call) -> Result<(), Stop> {
    let how = Put {
        prev_value: condition(call, "swap-with-value")?,
        prev_index: call.flags.number("swap-with-index").cast_unsigned(),
        ..value(call)?
    };
    put(call, how).await
}

pub(super) const SETDIR: Command = Command::new(
    "setdir",
    "<key>",
    "create a directory; replaces a key of the same name",
    &[TTL],
    |call| session::run(call, setdir),
);

async fn setdir(call: &Call) -> Result<(), Stop> {
    put_dir(call, PrevExist::Any).await
}

pub(super) const UPDATE: Command = Command::new(
    "update",
    "<key> [value]",
    "change the value of an existing key",
    &[TTL],
    |call| session::run(call, update),
);

async fn update(call: &Call) -> Result<(), Stop> {
    let how = Put { prev_exist: PrevExist::Yes, ..value(call)? };
    put(call, how).await
}

pub(super) const UPDATEDIR: Command =
    Command::new("updatedir", "<key>", "change the time to live of a directory", &[TTL], |call| {
        session::run(call, updatedir)
    });

async fn updatedir(call: &Call) -> Result<(), Stop> {
    put_dir(call, PrevExist::Yes).await
}

async fn put(call: &Call, how: Put) -> Result<(), Stop> {
    let keys = call.connect().await?.keys();
    show(call, call.in_time(keys.put(call.key()?, how)).await)
}

/// Creates a directory, or changes its time to live.
async fn put_dir(call: &Call, prev_exist: PrevExist) -> Result<(), Stop> {
    let key = call.key()?;
    check_text("key", key)?;
    let keys = call.connect().await?.keys();
    let how = Put { dir: true, ttl: ttl(call), prev_exist, ..Put::default() };
    show_unless_dir(call, call.in_time(keys.put(key, how)).await)
}

async fn delete(call: &Call, how: Delete) -> Result<(), Stop> {
    let key = call.key()?;
    let keys = call.connect().await?.keys();
    show_unless_dir(call, call.in_time(keys.delete(key, how)).await)
}

async fn read(call: &Call, key: &[u8], recursive: bool) -> Result<Response, Stop> {
    let keys = call.connect().await?.keys();
    let how = Get { recursive, sorted: call.flags.is("sort"), quorum: call.flags.is("quorum") };
    let response = call.in_time(keys.get(key, how)).await;
    response.map_err(|error| failed(SERVER, &error))
}

/// Returns the value and its time to live. The value is the second argument, or everything on standard input.
fn value(call: &Call) -> Result<Put, Stop> {
    check_text("key", call.key()?)?;
    let value = match call.arguments.get(1) {
        Some(value) => value.as_bytes().to_vec(),
        None => {
            // If both the password and the value come from standard input, the password is the first line, so it has to
            // be read first.
            call.user()?;
            input()?
        }
    };
    check_text("value", &value)?;
    Ok(Put { value, ttl: ttl(call), ..Put::default() })
}

/// Returns the value that a flag requires the key to have.
fn condition(call: &Call, flag: &str) -> Result<Vec<u8>, Stop> {
    let value = call.flags.bytes(flag);
    check_text(flag, &value)?;
    Ok(value)
}

/// Refuses text that is not UTF-8. A server would accept it and silently replace the invalid bytes.
fn check_text(name: &str, bytes: &[u8]) -> Result<(), Stop> {
    std::str::from_utf8(bytes).map(drop).map_err(|error| {
        let at = error.valid_up_to();
        argument(&format!(
            "{name} is not UTF-8 at byte {at}; the v2 API stores only text, so encode it (base64, for example)"
        ))
    })
}

fn input() -> Result<Vec<u8>, Stop> {
    let mut value = Vec::new();
    let read = std::io::stdin().lock().take(VALUE_MAX_BYTES + 1).read_to_end(&mut value);
    if read.is_err() || value.is_empty() {
        return Err(super::stop::missing("value"));
    }
    if value.len() as u64 > VALUE_MAX_BYTES {
        return Err(argument(&format!("value is larger than {VALUE_MAX_BYTES} bytes")));
    }
    Ok(value)
}

/// Returns the time to live. Zero and negative values mean that the key does not expire.
fn ttl(call: &Call) -> u64 {
    u64::try_from(call.flags.number("ttl")).unwrap_or(0)
}

/// Prints a response. In the `simple` format, prints nothing for a directory.
fn show_unless_dir(call: &Call, response: Result<Response, Error>) -> Result<(), Stop> {
    match response {
        Ok(response) if response.node.dir && call.format() == "simple" => Ok(()),
        response => show(call, response),
    }
}

/// Prints a response in the requested format.
pub(super) fn show(call: &Call, response: Result<Response, Error>) -> Result<(), Stop> {
    let response = response.map_err(|error| failed(SERVER, &error))?;
    print(&format::response(&response, &call.format()))
}
