//! The commands of v3 scripts. Methods and JSON are those of [`crate::v3::json`].
//!
//! ```text
//! [USER:] METHOD JSON             a call; a user who has not logged in sends the name as the token
//! add USER, login USER            see `Client::add_user` and `Client::login`
//! put KEY=VALUE ..., delete KEY   writes, each with its own revision
//! keys                            lists all pairs, one per line
//! open NAME CALL                  starts a call without waiting for its response
//! stream NAME METHOD [KEY VALUE]  opens a gRPC stream, optionally with metadata
//! send NAME JSON                  sends a message, and reads a response if one is expected
//! watch NAME JSON                 creates a watcher, and opens the stream if it is new
//! next NAME                       reads a response, or `null` at the end of the stream
//! events NAME                     reads as many events as expected, sorted by watcher
//! silent NAME                     checks that nothing more has arrived
//! half-close NAME, close NAME     ends the requests; cancels the call
//! ```
//!
//! A call without an expected response must succeed. An error is a gRPC code and a message. JSON
//! lists the fields that must match; after `only`, the response has no others except its header.
//! `null` matches a missing field, `"MIN..MAX"` a number, and a string such as
//! `"PUT a=1 create=@1 mod=@2 version=2"` all fields of an event or, without `PUT`, of a pair.

use std::collections::BTreeMap;
use std::time::Duration;

use prost_reflect::DynamicMessage;
use serde_json::Value;

use super::placeholders::is_in_range;
use super::{Session, first_word};
use crate::transcripts::Output;
use crate::v3::json::{Responses, expand, number, parse, text};
use crate::v3::{Received, Stream};
use crate::{Client, Etcd};

const ALL_KEYS: &str = r#"{"key":`\0`,"range_end":`\0`}"#;

pub(super) struct Calls {
    client: Client,
    tokens: BTreeMap<String, String>,
    open: BTreeMap<String, Responses>,
}

impl Session for Calls {
    fn connect(&mut self, member: &Etcd) {
        self.client = member.connect().through_gateway(self.client.uses_gateway);
    }

    fn reset(&mut self) {
        self.open.clear();
        self.client.ok("kv/deleterange", ALL_KEYS);
    }

    fn position(&self) -> u64 {
        number(&self.client.status()["header"]["revision"])
    }

    fn execute(&mut self, command: &str, _: &str, expected: &str) -> Output {
        let (verb, arguments) = first_word(command);
        let (name, rest) = first_word(arguments);
        match verb {
            "add" => self.client.add_user(name),
            "login" => {
                self.tokens.extend(self.client.login(name).token.map(|it| (name.into(), it)))
            }
            "put" => {
                for pair in arguments.split(' ') {
                    let (key, value) = pair.split_once('=').expect("KEY=VALUE");
                    self.client.put(key, value);
                }
            }
            "delete" => {
                let response = self.client.ok("kv/deleterange", format!(r#"{{"key":`{name}`}}"#));
                assert_eq!(response["deleted"], "1");
            }
            "keys" => {
                let all = self.client.ok("kv/range", ALL_KEYS);
                let pairs = all["kvs"].as_array().into_iter().flatten();
                return Output::of(pairs.map(|pair| summary(pair) + "\n").collect());
            }
            "open" => drop(self.open.insert(name.to_owned(), self.start(rest))),
            "stream" => self.open_stream(name, rest),
            "send" => {
                self.send(name, rest);
                if !expected.is_empty() {
                    return Output::of(self.next(name).to_string());
                }
            }
            "watch" => return Output::of(self.watch(name, rest, expected).to_string()),
            "next" => return Output::of(self.next(name).to_string()),
            "events" => return Output::of(self.events(name, expected.lines().count())),
            "silent" => assert_eq!(self.stream(name).receive(Duration::ZERO), Received::Timeout),
            "half-close" => self.stream(name).half_close(),
            "close" => drop(self.open.remove(name)),
            _ => return Output::of(self.start(command).next().to_string()),
        }
        Output::default()
    }

    fn matches(found: &str, expected: &str) -> bool {
        let Ok(found) = serde_json::from_str::<Value>(found) else { return found == expected };
        if let (Some(code), Some(message)) = (found.get("code"), found["message"].as_str()) {
            return expected == format!("{code} {message}\n");
        }
        let listed = expected.strip_prefix("only ");
        let Ok(fields) = serde_json::from_str(&expand(listed.unwrap_or(expected))) else {
            return expected.is_empty();
        };
        let mut names = found.as_object().into_iter().flatten().map(|(name, _)| name);
        contains(&found, &fields)
            && (listed.is_none() || names.all(|it| it == "header" || fields.get(it).is_some()))
    }
}

impl Calls {
    pub(super) fn new(client: Client) -> Self {
        Self { client, tokens: BTreeMap::new(), open: BTreeMap::new() }
    }

    fn start(&self, call: &str) -> Responses {
        let (first, rest) = first_word(call);
        let Some(user) = first.strip_suffix(':') else { return self.client.open(first, rest) };
        let (method, request) = first_word(rest);
        let token = self.tokens.get(user).map_or(user, String::as_str);
        self.client.with_token(Some(token)).open(method, request)
    }

    fn open_stream(&mut self, name: &str, arguments: &str) {
        let (path, metadata) = first_word(arguments);
        let method = methods::METHODS.iter().find(|it| it.gateway_paths.contains(&path));
        let method = method.expect("a method");
        let service =
            methods::descriptors().get_service_by_name(method.service).expect("a service");
        let declared = service.methods().find(|it| it.name() == method.name).expect("a method");
        let path = format!("/{}/{}", method.service, method.name);
        let stream = self.client.stream(&path, metadata.split_once(' ').as_slice());
        self.open.insert(name.to_owned(), Responses::Grpc(stream, declared));
    }

    fn stream(&mut self, name: &str) -> &mut Stream {
        let Some(Responses::Grpc(stream, _)) = self.open.get_mut(name) else { panic!("no {name}") };
        stream
    }

    fn send(&self, name: &str, json: &str) {
        let Some(Responses::Grpc(stream, method)) = self.open.get(name) else {
            panic!("no {name}")
        };
        let request = DynamicMessage::deserialize(method.input(), parse(&expand(json)));
        stream.send(&request.expect("a request of this method"));
    }

    fn next(&mut self, name: &str) -> Value {
        self.open.get_mut(name).expect("an open call").next()
    }

    fn watch(&mut self, name: &str, request: &str, expected: &str) -> Value {
        if !self.open.contains_key(name) {
            self.open_stream(name, "watch");
        }
        self.send(name, &format!(r#"{{"create_request":{request}}}"#));
        let response = self.next(name);
        let created = parse(r#"{"created":true,"canceled":null,"events":null}"#);
        assert!(!expected.is_empty() || contains(&response, &created), "{response}");
        response
    }

    /// Reads `count` events, however the server groups them and interleaves the watchers.
    fn events(&mut self, name: &str, count: usize) -> String {
        let mut lines = Vec::new();
        while lines.len() < count.max(1) {
            let response = self.next(name);
            assert!(response["created"].is_null() && response["canceled"].is_null(), "{response}");
            let events = response["events"].as_array().unwrap_or_else(|| panic!("{response}"));
            let id = number(&response["watch_id"]);
            let watcher = if id == 0 { String::new() } else { format!("watcher {id}: ") };
            lines.extend(events.iter().map(|event| (id, format!("{watcher}{}\n", summary(event)))));
        }
        lines.sort_by_key(|(id, _)| *id);
        lines.into_iter().map(|(_, line)| line).collect()
    }
}

fn contains(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(name, value)| contains(&found[name], value))
        }
        (Value::Array(found), Value::Array(items)) => {
            found.len() == items.len() && found.iter().zip(items).all(|(a, b)| contains(a, b))
        }
        (Value::Object(_), Value::String(expected)) => summary(found) == *expected,
        (_, Value::String(range)) if range.contains("..") => {
            // JSON leaves out a number that is 0.
            is_in_range(found.as_str().unwrap_or("0"), range)
        }
        _ => found == expected,
    }
}

/// Formats an event or a key-value pair, without the numbers that are 0.
fn summary(item: &Value) -> String {
    if let Some(pair) = item.get("kv") {
        let kind = item["type"].as_str().unwrap_or("PUT");
        let previous = item.get("prev_kv").map(|pair| format!(", was {}", summary(pair)));
        return format!("{kind} {}{}", summary(pair), previous.unwrap_or_default());
    }
    let numbers =
        ["create_revision", "mod_revision", "version", "lease"].into_iter().filter_map(|name| {
            Some(format!(" {}={}", name.trim_end_matches("_revision"), item[name].as_str()?))
        });
    format!("{}={}{}", text(&item["key"]), text(&item["value"]), numbers.collect::<String>())
}
