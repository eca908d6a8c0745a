//! `put`: writes a key.
//!
//! Source:     Go's etcdctl.

mod conditional;

use std::io::Read as _;

use cli::{Call, Command, Flag, Kind, Stop};
use etch_client::etcdserverpb::PutRequest;

use crate::shared::session::{self, BAD_ARGUMENTS, Session};
use conditional::{IF_ABSENT, IF_REVISION, IF_VALUE, Options, TTL};

const FLAGS: &[Flag] = &[
    Flag::new(&["lease"], Kind::Text, "ID of the lease for the key, in hexadecimal").or("0"),
    Flag::new(&["prev-kv"], Kind::Switch, "print the previous key and value"),
    Flag::new(&["ignore-value"], Kind::Switch, "keep the current value, to change only the lease"),
    Flag::new(&["ignore-lease"], Kind::Switch, "keep the current lease"),
    IF_ABSENT,
    IF_VALUE,
    IF_REVISION,
    TTL,
];

pub(crate) const COMMAND: Command = Command::new("put", "<key> [value]", "write a key", FLAGS, run)
    .with_details(
        "Without <value>, the value is read from standard input: put key < file.\n\
         A value that begins with a dash needs `--` before it: put key -- -1.\n\
         If a condition does not hold, nothing is written, and the exit code is 75.",
    );

/// Maximum size of a value on standard input, which may be endless. Members take 1.5 MiB by
/// default.
const INPUT_MAX_BYTES: usize = 256 << 20;

const ARGUMENTS: &str = "put command needs 1 argument and input from stdin or 2 arguments";

fn run(call: &Call) -> Result<(), Stop> {
    let options = Options::of(call)?;
    let request = request(call, input)?;
    session::run(call, async |session: Session| {
        let response = options.put(&session.client, request).await?;
        session.show(&response)
    })
}

/// Creates the request from the flags and arguments. If there is no argument for the value, the function `input`
/// returns it.
pub(super) fn request(
    call: &Call,
    input: impl FnOnce() -> Result<Vec<u8>, Stop>,
) -> Result<PutRequest, Stop> {
    let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
    let flags = &call.flags;
    let ignore_value = flags.is("ignore-value");
    let value = match call.arguments.len() {
        0 => return fail(ARGUMENTS),
        1 if ignore_value => Vec::new(),
        1 => input()?,
        _ if ignore_value => {
            return fail("put command needs only 1 argument when 'ignore-value' is set");
        }
        _ => call.bytes(1).to_vec(),
    };
    let lease = super::lease::parse_id(&flags.string("lease")).map_err(|error| {
        Stop::error(BAD_ARGUMENTS, format!("bad lease ID ({error}), expecting ID in Hex"))
    })?;
    Ok(PutRequest {
        key: call.bytes(0).to_vec().into(),
        value: value.into(),
        lease,
        prev_kv: flags.is("prev-kv"),
        ignore_value,
        ignore_lease: flags.is("ignore-lease"),
    })
}

/// Reads a value from standard input. It must not be empty.
fn input() -> Result<Vec<u8>, Stop> {
    let mut value = Vec::new();
    match std::io::stdin().lock().take(INPUT_MAX_BYTES as u64 + 1).read_to_end(&mut value) {
        Ok(bytes) if bytes > INPUT_MAX_BYTES => {
            Err(Stop::error(BAD_ARGUMENTS, format!("value is larger than {INPUT_MAX_BYTES} bytes")))
        }
        Ok(1..) => Ok(value),
        Ok(0) | Err(_) => no_input(),
    }
}

/// Used instead of the function `input` in a transaction. There a put needs its value as an argument, because standard
/// input contains the operations.
pub(super) fn no_input() -> Result<Vec<u8>, Stop> {
    Err(Stop::error(BAD_ARGUMENTS, ARGUMENTS))
}
