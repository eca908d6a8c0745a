//! Calls any method of the v3 API with JSON, over gRPC or through the gateway.
//!
//! A method is named by its gateway path, such as `kv/put`, or by its gRPC name if it has no path.
//! In the JSON, a text in backquotes stands for its bytes, and `\0` in it for a zero byte. An error
//! is an object with `code` and `message`.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use api::{METHODS, Method, Shape};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::http_stream::Next;
use e2e::v3::{Client, Received, Stream};
use e2e::{Cluster, HttpStream, Program, http};
use prost_reflect::{DynamicMessage, MethodDescriptor, SerializeOptions};
use serde_json::{Value, json};

/// Maximum time for a response or a change of state, even on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// The gRPC code after which a client tries again.
pub(crate) const UNAVAILABLE: u8 = 14;

/// Starts a cluster with cheap password hashes and these further options.
pub(crate) fn start(label: &str, programs: &[Program], options: &[(&str, &str)]) -> Cluster {
    Cluster::start_with(label, programs, |_, spec| {
        let spec = spec.set("bcrypt-cost", "4");
        options.iter().fold(spec, |spec, (option, value)| spec.set(option, *value))
    })
}

/// A client of one member.
#[derive(Clone)]
pub(crate) struct Caller {
    server: SocketAddr,
    grpc: Client,
    pub(crate) uses_gateway: bool,
    pub(crate) token: Option<String>,
}

impl Caller {
    /// Returns an anonymous gRPC client.
    pub(crate) fn new(server: SocketAddr) -> Self {
        Self { server, grpc: Client::new(server), uses_gateway: false, token: None }
    }

    /// Returns a client for each member of a cluster.
    pub(crate) fn for_all(cluster: &Cluster) -> Vec<Self> {
        cluster.members().iter().map(|member| Self::new(member.client())).collect()
    }

    pub(crate) fn through_gateway(&self, uses_gateway: bool) -> Self {
        Self { uses_gateway, ..self.clone() }
    }

    pub(crate) fn with_token(&self, token: Option<&str>) -> Self {
        Self { token: token.map(str::to_owned), ..self.clone() }
    }

    /// Logs in as a user whose password is `NAME-password`.
    #[track_caller]
    pub(crate) fn login(&self, name: &str) -> Self {
        let login = self.with_token(None).ok("auth/authenticate", credentials(name));
        self.with_token(login["token"].as_str())
    }

    /// Adds a user with a role of the same name, which may read and write the keys under `NAME/`.
    #[track_caller]
    pub(crate) fn add_user(&self, name: &str) {
        self.ok("auth/user/add", credentials(name));
        self.ok("auth/role/add", json!({ "name": name }));
        self.ok("auth/user/grant", json!({"user": name, "role": name}));
        let perm = format!(r#"{{"permType":"READWRITE","key":`{name}/`,"range_end":`{name}0`}}"#);
        self.ok("auth/role/grant", format!(r#"{{"name":"{name}","perm":{perm}}}"#));
    }

    /// Adds the user `root`, enables auth, and logs in.
    #[track_caller]
    pub(crate) fn enable_auth(&self) -> Self {
        self.add_user("root");
        self.ok("auth/enable", "{}");
        self.login("root")
    }

    /// Returns the first response of a call that must succeed.
    #[track_caller]
    pub(crate) fn ok(&self, name: &str, request: impl ToString) -> Value {
        let response = self.call(name, request.to_string());
        assert!(response["code"].is_null(), "{name} {:.300}: {response}", request.to_string());
        response
    }

    /// Returns the first response of a call.
    #[track_caller]
    pub(crate) fn call(&self, name: &str, request: impl ToString) -> Value {
        self.open(name, request).next()
    }

    /// Starts a call without waiting for a response.
    #[track_caller]
    pub(crate) fn open(&self, name: &str, request: impl ToString) -> Responses {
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
            return Responses::Sent(socket, method.shape());
        }
        let service = api::descriptors().get_service_by_name(method.service).expect("a service");
        let declared = service.methods().find(|it| it.name() == method.name).expect("a method");
        let mut stream = self.stream(&format!("/{}/{}", method.service, method.name));
        for request in serde_json::Deserializer::from_str(&body).into_iter::<Value>() {
            let request = DynamicMessage::deserialize(declared.input(), request.expect("JSON"));
            stream.send(&request.expect("a request of this method"));
        }
        stream.half_close();
        Responses::Grpc(stream, declared)
    }

    /// Opens a gRPC stream with this client's connection and token.
    pub(crate) fn stream(&self, path: &str) -> Stream {
        let metadata: Vec<_> = self.token.iter().map(|token| ("token", token.as_str())).collect();
        self.grpc.stream(path, &metadata)
    }
}

/// The responses of a call. Dropping them cancels it.
pub(crate) enum Responses {
    Grpc(Stream, MethodDescriptor),
    Sent(TcpStream, Shape),
    Lines(HttpStream),
}

impl Responses {
    /// Returns the next response, or null at the end of the stream.
    #[track_caller]
    pub(crate) fn next(&mut self) -> Value {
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

pub(crate) fn credentials(name: &str) -> Value {
    json!({"name": name, "password": format!("{name}-password")})
}

/// Replaces the texts in backquotes by JSON strings with their bytes.
pub(crate) fn expand(text: &str) -> String {
    let part = |(number, part): (usize, &str)| match number % 2 {
        0 => part.to_owned(),
        _ => format!("\"{}\"", STANDARD.encode(part.replace("\\0", "\0"))),
    };
    text.split('`').enumerate().map(part).collect()
}

#[track_caller]
pub(crate) fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Returns a 64-bit field, which JSON encodes as a string.
pub(crate) fn number(field: &Value) -> u64 {
    field.as_str().map_or(0, |text| text.parse().expect("a number"))
}

/// Returns the text in a field of bytes.
pub(crate) fn text(field: &Value) -> String {
    let bytes = STANDARD.decode(field.as_str().unwrap_or_default()).expect("Base64");
    String::from_utf8(bytes).expect("UTF-8")
}
