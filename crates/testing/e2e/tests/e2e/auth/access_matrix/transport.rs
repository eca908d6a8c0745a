//! Calls a v3 method through any transport.

use std::io::{self, ErrorKind, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use e2e::http_stream::Next;
use e2e::v3::json::{expand, parse};
use e2e::v3::{Received, Stream};
use e2e::{Etcdctl, HttpStream, Identity, Process, TIMEOUT, eventually, http};
use methods::{Method, Shape};
use prost_reflect::{DynamicMessage, MessageDescriptor};
use tls::Alpn;
use tokio_tungstenite::tungstenite::{self, ClientRequestBuilder, Message, WebSocket};

use super::rules::Outcome;
use super::site::{Proxies, Site, tunnel};
use crate::tls::tunnel::Tunnel;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Grpc,
    Json,
    WebSocket,
    Console,
    EtcdctlConsole,
    TcpProxy,
    GrpcProxy,
    HttpProxy,
}

impl Transport {
    /// Those through which the client's certificate reaches the member.
    pub(super) const DIRECT: [Self; 6] = [
        Self::EtcdctlConsole,
        Self::Grpc,
        Self::Json,
        Self::WebSocket,
        Self::Console,
        Self::TcpProxy,
    ];

    pub(super) fn is_grpc(self) -> bool {
        matches!(self, Self::Grpc | Self::TcpProxy | Self::GrpcProxy)
    }

    /// Whether a call of this method uses the connection that is already open.
    pub(super) fn keeps_connection(self, name: &str) -> bool {
        self.is_grpc() || (self == Self::EtcdctlConsole && name != "Snapshot")
    }

    pub(super) fn offers(self, method: &Method) -> bool {
        let is_stream = method.shape != Shape::Unary && method.name != "Snapshot";
        let is_left_out = self == Self::EtcdctlConsole && is_stream;
        self.is_grpc() || !(method.gateway_paths.is_empty() || is_left_out)
    }
}

/// A client of one transport, with a token, a certificate, both or neither.
pub(super) struct Client {
    pub(super) transport: Transport,
    pub(super) address: SocketAddr,
    pub(super) caller: e2e::Client,
    prefix: String,
    _tunnel: Option<Tunnel>,
    _console: Option<Process>,
}

impl Client {
    pub(super) fn new(
        (site, proxies): (&Site, &Proxies),
        transport: Transport,
        token: Option<&str>,
        identity: Option<&Identity>,
    ) -> Self {
        let mut address = match transport {
            Transport::TcpProxy => proxies.tcp.address,
            Transport::GrpcProxy => proxies.grpc.address,
            Transport::HttpProxy => proxies.http.client(),
            _ => site.member(),
        };
        let mut prefix =
            if transport == Transport::Console { "/console/api" } else { "" }.to_owned();
        let mut console = None;
        let mut secured = None;
        if transport == Transport::EtcdctlConsole {
            let process = console.insert(start_console(site, token, identity));
            (address, prefix) = eventually("the console's URL", TIMEOUT, || {
                let log = process.log();
                let (url, _) = log.rsplit_once("http://")?.1.split_once('\n')?;
                let (address, path) = url.split_once('/')?;
                Some((address.parse().ok()?, format!("/{path}api")))
            });
        } else if let Some(identity) = identity {
            let alpn = if transport.is_grpc() { Alpn::Http2 } else { Alpn::Http1 };
            address = secured.insert(tunnel(address, identity, alpn)).entry;
        }
        let caller = e2e::Client::new(address).with_token(token);
        Self { transport, address, caller, prefix, _tunnel: secured, _console: console }
    }

    pub(super) fn call(&self, method: &Method, request: &str) -> Outcome {
        let response = self.open(method, request).and_then(|mut call| call.next(TIMEOUT));
        response.map_or_else(|failure| failure, |it| Outcome::of(&it))
    }

    /// Sends the first request of a call.
    pub(super) fn open(&self, method: &Method, request: &str) -> Result<Call, Outcome> {
        let mut call = self.connect(method)?;
        call.send(request);
        // `etcd --proxy` forwards only complete requests.
        if method.shape != Shape::BidiStream || self.transport == Transport::HttpProxy {
            match &mut call {
                Call::Grpc(stream, _) => stream.half_close(),
                Call::Http(..) => call.send(""),
                Call::WebSocket(_) => {}
            }
        }
        Ok(call)
    }

    fn connect(&self, method: &Method) -> Result<Call, Outcome> {
        let Self { address, prefix, caller, .. } = self;
        if self.transport.is_grpc() {
            let service = methods::descriptors().get_service_by_name(method.service);
            let declared = service.and_then(|it| it.methods().find(|it| it.name() == method.name));
            let stream = caller.stream(&format!("/{}/{}", method.service, method.name), &[]);
            return Ok(Call::Grpc(stream, declared.map(|it| it.input())));
        }
        let path = format!("{prefix}/v3/{}", method.gateway_paths[0]);
        let mut socket = http::connect(*address).expect("connect");
        socket.set_nodelay(true).expect("set an option");
        if self.transport == Transport::WebSocket {
            let url = format!("ws://{address}{path}").parse().expect("a URL");
            let mut request = ClientRequestBuilder::new(url);
            if let Some(token) = &caller.token {
                request = request.with_sub_protocol("Bearer").with_sub_protocol(token);
            }
            let connected = tungstenite::client(request, socket).or(Err(Outcome::Disconnected))?;
            return Ok(Call::WebSocket(Box::new(connected.0)));
        }
        let token = caller.token.as_ref().map(|it| format!("Authorization: {it}\r\n"));
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{}\
             Transfer-Encoding: chunked\r\n\r\n",
            token.unwrap_or_default()
        );
        socket.write_all(head.as_bytes()).map_err(failure)?;
        let is_unary = method.shape == Shape::Unary || self.transport == Transport::EtcdctlConsole;
        Ok(Call::Http(socket, if is_unary { Body::Whole } else { Body::Lines(None) }))
    }
}

fn start_console(site: &Site, token: Option<&str>, identity: Option<&Identity>) -> Process {
    let scheme = if identity.is_some() { "https" } else { "http" };
    let endpoints = vec![format!("{scheme}://{}", site.member())];
    let etcdctl = Etcdctl::ours(endpoints);
    let mut command = etcdctl.command(&["console", "--command-timeout=60s"]);
    command.args(token.map(|it| format!("--auth-jwt-token={it}")));
    if let Some(Identity { cert, key }) = identity {
        command.arg("--cacert").arg(&site.authority.ca);
        command.arg("--cert").arg(cert).arg("--key").arg(key);
    }
    let log = site.cluster.directory().join("console.log");
    std::fs::write(&log, "").expect("empty the log");
    Process::spawn("console", command, &log)
}

pub(super) enum Call {
    /// A method without a descriptor gets empty requests.
    Grpc(Stream, Option<MessageDescriptor>),
    Http(TcpStream, Body),
    WebSocket(Box<WebSocket<TcpStream>>),
}

pub(super) enum Body {
    Whole,
    Lines(Option<HttpStream>),
}

impl Call {
    /// A failure to send shows in the next response.
    pub(super) fn send(&mut self, request: &str) {
        let json = expand(request);
        match self {
            Self::Grpc(stream, None) => stream.send(&()),
            Self::Grpc(stream, Some(input)) => {
                let message = DynamicMessage::deserialize(input.clone(), parse(&json));
                stream.send(&message.expect("a request of this method"));
            }
            Self::Http(socket, _) => {
                drop(socket.write_all(format!("{:x}\r\n{json}\r\n", json.len()).as_bytes()));
            }
            Self::WebSocket(socket) => drop(socket.send(Message::text(json))),
        }
    }

    /// Returns the next response as a string. An error contains `code":` and its gRPC code.
    pub(super) fn next(&mut self, timeout: Duration) -> Result<String, Outcome> {
        match self {
            Self::Grpc(stream, _) => match stream.receive(timeout) {
                Received::Message(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
                Received::End(Ok(())) => Ok(r#""code":0"#.to_owned()),
                Received::End(Err(end)) => {
                    let signs = ["transport error", "h2 protocol", "connection", "was canceled"];
                    if signs.iter().any(|it| end.message.contains(it)) {
                        return Err(Outcome::Disconnected);
                    }
                    Ok(format!(r#""code":{}, {}"#, end.code as u8, end.message))
                }
                Received::Timeout => Err(Outcome::Timeout),
            },
            Self::Http(socket, Body::Whole) => {
                socket.set_read_timeout(Some(timeout)).map_err(failure)?;
                let response = http::read_response(socket).map_err(failure)?;
                // Anything but JSON means that the request did not reach its method.
                let is_reached = response.status != 502 && response.body.starts_with('{');
                is_reached.then_some(response.body).ok_or(Outcome::Disconnected)
            }
            Self::Http(socket, Body::Lines(lines @ None)) => {
                *lines = Some(socket.try_clone().and_then(HttpStream::read).map_err(failure)?);
                self.next(timeout)
            }
            Self::Http(_, Body::Lines(Some(lines))) => match lines.next(timeout) {
                Next::Line(line) if line.starts_with('{') => Ok(line),
                Next::Line(_) | Next::End | Next::CutOff => Err(Outcome::Disconnected),
                Next::Timeout => Err(Outcome::Timeout),
            },
            Self::WebSocket(socket) => {
                socket.get_ref().set_read_timeout(Some(timeout)).map_err(failure)?;
                match socket.read() {
                    Ok(Message::Text(text)) => Ok(text.to_string()),
                    Err(tungstenite::Error::Io(error)) => Err(failure(error)),
                    _ => Err(Outcome::Disconnected),
                }
            }
        }
    }
}

fn failure(error: io::Error) -> Outcome {
    if error.kind() == ErrorKind::WouldBlock { Outcome::Timeout } else { Outcome::Disconnected }
}
