//! Calls any method of the v3 API with JSON, over gRPC or through the gateway.
//!
//! A method is named by its gateway path, such as `kv/put`, or by its gRPC name if it has no path.
//! In the JSON, a text in backquotes stands for its bytes, and `\0` in it for a zero byte. An error
//! is an object with `code` and `message`.

use std::io::Write as _;
use std::net::TcpStream;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use methods::{METHODS, Method, Shape};
use prost_reflect::{DynamicMessage, MethodDescriptor, SerializeOptions};
use serde_json::{Value, json};

use crate::http_stream::Next;
use crate::v3::{Received, Stream};
use crate::{Client, HttpStream, TIMEOUT, http};

/// The gRPC code after which a client tries again.
pub const UNAVAILABLE: u8 = 14;

impl Client {
    /// Returns a client whose JSON calls use the gateway, or gRPC.
    pub fn through_gateway(&self, uses_gateway: bool) -> Self {
        Self { uses_gateway, ..self.clone() }
    }

    /// Returns a client that sends this token with each call, on the same connection.
    pub fn with_token(&self, token: Option<&str>) -> Self {
        Self { token: token.map(str::to_owned), ..self.clone() }
    }

    /// Logs in as a user whose password is `NAME-password`.
    #[track_caller]
    pub fn login(&self, name: &str) -> Self {
        let login = self.with_token(None).ok("auth/authenticate", credentials(name));
        self.with_token(login["token"].as_str())
    }

    /// Adds a user with a role of the same name, which may read and write the keys under `NAME/`.
    #[track_caller]
    pub fn add_user(&self, name: &str) {
        self.ok("auth/user/add", credentials(name));
        self.ok("auth/role/add", json!({ "name": name }));
        self.ok("auth/user/grant", json!({"user": name, "role": name}));
        let perm = format!(r#"{{"permType":"READWRITE","key":`{name}/`,"range_end":`{name}0`}}"#);
        self.ok("auth/role/grant", format!(r#"{{"name":"{name}","perm":{perm}}}"#));
    }

    /// Adds the user `root`, enables auth, and logs in.
    #[track_caller]
    pub fn enable_auth(&self) -> Self {
        self.add_user("root");
        self.ok("auth/enable", "{}");
        self.login("root")
    }

    /// Returns the member's status.
    #[track_caller]
    pub fn status(&self) -> Value {
        self.ok("maintenance/status", "{}")
    }

    /// Returns the first response of a call that must succeed.
    #[track_caller]
    pub fn ok(&self, name: &str, request: impl ToString) -> Value {
        let response = self.call(name, request.to_string());
        assert!(response["code"].is_null(), "{name} {:.300}: {response}", request.to_string());
        response
    }

    /// Returns the first response of a call.
    #[track_caller]
    pub fn call(&self, name: &str, request: impl ToString) -> Value {
        self.open(name, request).next()
    }

    /// Starts a call without waiting for a response.
    #[track_caller]
    pub fn open(&self, name: &str, request: impl ToString) -> Responses {
        let named = |method: &&Method| method.gateway_paths.contains(&name) || method.name == name;
        let method = METHODS.iter().find(named).unwrap_or_else(|| panic!("no method {name}"));
        let body = expand(&request.to_string());
        if self.uses_gateway && !method.gateway_paths.is_empty() {
            let token = self.token.iter().map(|token| format!("Authorization: {token}\r\n"));
            let (token, length) = (token.collect::<String>(), body.len());
            let request = format!(
                "POST /v3/{name} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{token}\
                 Content-Length: {length}\r\n\r\n{body}"
            );
            let mut socket = http::connect(self.server).expect("connect");
            socket.write_all(request.as_bytes()).expect("send the request");
            return Responses::Sent(socket, method.shape);
        }
        let declared = method.descriptor().expect("a declared method");
        let mut stream = self.stream(&format!("/{}/{}", method.service, method.name), &[]);
        for request in serde_json::Deserializer::from_str(&body).into_iter::<Value>() {
            let request = DynamicMessage::deserialize(declared.input(), request.expect("JSON"));
            stream.send(&request.expect("a request of this method"));
        }
        stream.half_close();
        Responses::Grpc(stream, declared)
    }
}

/// The responses of a call. Dropping them cancels it.
pub enum Responses {
    /// A gRPC call.
    Grpc(Stream, MethodDescriptor),
    /// A gateway call whose response headers have not been read.
    Sent(TcpStream, Shape),
    /// A gateway stream, with one response per line.
    Lines(HttpStream),
}

impl Responses {
    /// Returns the next response, or null at the end of the stream.
    #[track_caller]
    #[expect(clippy::should_implement_trait, reason = "an iterator would not return null")]
    pub fn next(&mut self) -> Value {
        let error = |code: &Value, message: &Value| json!({"code": code, "message": message});
        match self {
            Self::Grpc(stream, method) => match stream.receive(TIMEOUT) {
                Received::Message(bytes) => {
                    let message =
                        DynamicMessage::decode(method.output(), bytes).expect("a response");
                    let options = SerializeOptions::new().use_proto_field_name(true);
                    message
                        .serialize_with_options(serde_json::value::Serializer, &options)
                        .expect("JSON")
                }
                Received::End(Err(end)) => error(&json!(end.code as u8), &json!(end.message)),
                Received::End(Ok(())) => Value::Null,
                Received::Timeout => panic!("no response to {}", method.name()),
            },
            Self::Sent(socket, Shape::Unary) => {
                parse(&http::read_response(socket).expect("a response").body)
            }
            Self::Sent(socket, _) => {
                *self = Self::Lines(socket.try_clone().and_then(HttpStream::read).expect("a head"));
                self.next()
            }
            Self::Lines(lines) => match lines.next(TIMEOUT) {
                Next::Line(line) => match parse(&line) {
                    line if line["error"].is_null() => line["result"].clone(),
                    line => error(&line["error"]["grpc_code"], &line["error"]["message"]),
                },
                Next::End => Value::Null,
                other => panic!("no response: {other:?}"),
            },
        }
    }
}

/// Returns the name and password of a test user.
pub fn credentials(name: &str) -> Value {
    json!({"name": name, "password": format!("{name}-password")})
}

/// Replaces the texts in backquotes by JSON strings with their bytes.
pub fn expand(text: &str) -> String {
    let part = |(number, part): (usize, &str)| match number % 2 {
        0 => part.to_owned(),
        _ => format!("\"{}\"", STANDARD.encode(part.replace("\\0", "\0"))),
    };
    text.split('`').enumerate().map(part).collect()
}

/// Parses JSON that must be valid.
#[track_caller]
pub fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Returns a 64-bit field, which JSON encodes as a string.
pub fn number(field: &Value) -> u64 {
    field.as_str().map_or(0, |text| text.parse().expect("a number"))
}

/// Returns the text in a field of bytes.
pub fn text(field: &Value) -> String {
    let bytes = STANDARD.decode(field.as_str().unwrap_or_default()).expect("Base64");
    String::from_utf8(bytes).expect("UTF-8")
}
