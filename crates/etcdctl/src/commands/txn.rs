//! `txn`: compares keys and executes one of two lists of operations, depending on the result.
//!
//! Source:     messages of etcdctl 3.5.

mod compare;

use std::io::{BufRead, IsTerminal as _};
use std::sync::mpsc;
use std::time::Duration;

use cli::{Call, Command, Flag, Kind, Stop, print};
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{RequestOp, TxnRequest};

use super::{del, get, put};
use crate::shared::session::{self, BAD_ARGUMENTS, BAD_INPUT, Session, UNMET, failed};
use crate::shared::words;

const FLAGS: &[Flag] = &[
    Flag::new(&["interactive", "i"], Kind::Switch, "print a prompt for each list"),
    Flag::new(&["fail"], Kind::Switch, "exit with 75 if a comparison fails"),
];

/// Flags of `get` and `put` that need requests or an exit code of their own, which an operation of
/// a transaction does not have.
const NOT_IN_TXN: [&str; 9] =
    ["from", "at", "search", "v2", "fail", "if-absent", "if-value", "if-revision", "ttl"];

/// How long a pipe that stays open after the third list is watched for further lines.
const REST_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) const COMMAND: Command = Command::new(
    "txn",
    "",
    "compare keys, and run several operations in one transaction",
    FLAGS,
    run,
)
.with_details(
    "Reads three lists from standard input, each followed by an empty line: comparisons, operations if all\n\
     comparisons succeed, and operations if not. For example:\n\n\
     mod(\"key1\") > \"0\"\n\nput key1 \"overwritten\"\n\nput key1 \"created\"\nput key2 'a \"second\" one'\n\n\
     Comparisons: value, version, create, mod or lease of a key, then =, !=, < or >. Operations: get, put, del\n\
     with their flags.",
);

fn run(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "txn command does not accept argument"));
    }
    session::run(call, async |session: Session| {
        let is_interactive = session.call.flags.is("interactive");
        let prompt = |text: &str| if is_interactive { print(text) } else { Ok(()) };
        let mut input = std::io::stdin().lock();
        prompt("compares:\n")?;
        let compare = read_list(&mut input, compare::parse)?;
        prompt("success requests (get, put, del):\n")?;
        let success = read_list(&mut input, operation)?;
        prompt("failure requests (get, put, del):\n")?;
        let failure = read_list(&mut input, operation)?;
        drop(input);
        refuse_further_lines()?;

        let request = TxnRequest { compare, success, failure };
        let response = session.client_without_timeout().txn(request).await.map_err(failed)?;
        session.show(&response)?;
        if !response.succeeded && session.call.flags.is("fail") {
            return Err(Stop::silent(UNMET));
        }
        Ok(())
    })
}

/// Reads lines up to the next empty line.
fn read_list<T>(
    input: &mut impl BufRead,
    parse: impl Fn(&str) -> Result<T, Stop>,
) -> Result<Vec<T>, Stop> {
    let mut list = Vec::new();
    loop {
        let mut line = String::new();
        let read = input.read_line(&mut line);
        let read = read.map_err(|error| Stop::error(BAD_INPUT, error))?;
        if read == 0 || !line.ends_with('\n') {
            return Err(Stop::error(BAD_INPUT, "EOF"));
        }
        if line.trim().is_empty() {
            return Ok(list);
        }
        list.push(parse(line.trim())?);
    }
}

/// Refuses text after the third list. One empty line too many would push operations there.
fn refuse_further_lines() -> Result<(), Stop> {
    // What is typed next at a terminal is meant for the shell.
    if std::io::stdin().is_terminal() {
        return Ok(());
    }

    // Go's etcdctl stops reading here, so a program may leave its pipe open while it waits for the
    // result. The read cannot be cancelled, and needs a thread of its own.
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut lines = std::io::stdin().lock().split(b'\n').map_while(Result::ok);
        let _ = sender.send(lines.any(|line| !line.trim_ascii().is_empty()));
    });
    if receiver.recv_timeout(REST_TIMEOUT) == Ok(true) {
        let stop = Stop::error(BAD_INPUT, "the input goes on after the third list");
        return Err(stop.with_hint("each empty line ends a list, and txn runs one transaction"));
    }
    Ok(())
}

/// Parses an operation, which is written like a command with its flags.
fn operation(line: &str) -> Result<RequestOp, Stop> {
    let invalid = |what: &str| Stop::error(BAD_INPUT, format!("invalid txn {what}: {line}"));
    let words = words::split(line).ok_or_else(|| invalid("request"))?;
    let Some((name, rest)) = words.split_first().filter(|(_, rest)| !rest.is_empty()) else {
        return Err(invalid("compare request"));
    };
    let parse = |command: &'static Command| match command.parse(rest) {
        Ok(call) if !NOT_IN_TXN.iter().any(|flag| call.flags.is_given(flag)) => {
            call.check_argument_count().map_err(|text| Stop::error(BAD_INPUT, text))?;
            Ok(call)
        }
        _ => Err(invalid("request")),
    };
    let request = match name.to_str() {
        Some("get") => Request::RequestRange(get::request(&parse(&get::COMMAND)?)?),
        Some("put") => Request::RequestPut(put::request(&parse(&put::COMMAND)?, put::no_input)?),
        Some("del") => Request::RequestDeleteRange(del::request(&parse(&del::COMMAND)?)?),
        _ => return Err(invalid("request")),
    };
    Ok(RequestOp { request: Some(request) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_input_list_must_end_with_an_empty_line() {
        let parse = |line: &str| Ok(line.to_owned());
        let mut input = &b"a\n b \n\nc\n"[..];
        assert_eq!(read_list(&mut input, parse).unwrap(), ["a", "b"]);
        assert_eq!(read_list(&mut input, parse).unwrap_err(), Stop::error(BAD_INPUT, "EOF"));
    }

    #[test]
    fn valid_txn_operations_parse_and_invalid_ones_are_refused() {
        for line in ["get a --prefix", "put 'a b' \"c\\n\"", "del a b --range"] {
            assert!(operation(line).is_ok(), "{line}");
        }
        for (line, expected) in [
            ("frob foo bar", "invalid txn request: frob foo bar"),
            ("get", "invalid txn compare request: get"),
            ("put a b --if-absent", "invalid txn request: put a b --if-absent"),
            ("get a --bogus", "invalid txn request: get a --bogus"),
        ] {
            assert_eq!(operation(line).unwrap_err(), Stop::error(BAD_INPUT, expected));
        }
        // In a transaction, a put needs its value as an argument, because standard input contains
        // the operations.
        assert_eq!(operation("put a").unwrap_err(), put::no_input().unwrap_err());
    }
}
