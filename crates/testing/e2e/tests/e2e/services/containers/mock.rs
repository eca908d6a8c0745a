//! A mock engine that serves Docker's API on a Unix socket, and runs nothing.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::ops::RangeInclusive;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::Arc;

use e2e::TempDir;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};

/// The engine's clock is fixed at a time far from the machine's.
const DATE: &str = "Sun, 09 Sep 2001 01:46:40 GMT";
const EVENTS_SINCE_DATE: &str = "/events?since=1000000000";

pub(super) struct Mock {
    pub(super) socket: PathBuf,
    state: Arc<Mutex<State>>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Up,
    /// New streams get no events yet, as happens for a moment in real engines.
    SlowToSubscribe,
    /// Requests are left without a response.
    Hanging,
    /// Connections are closed, and past events are forgotten.
    Down,
}

#[derive(Default)]
struct State {
    mode: Mode,
    /// The 1.x API versions that requests must specify; `None` if the engine reports no version.
    versions: Option<RangeInclusive<u32>>,
    containers: BTreeMap<String, Value>,
    history: String,
    streams: Vec<UnixStream>,
    /// Streams that are not subscribed yet, and whether they have asked for past events.
    waiting: Vec<(UnixStream, bool)>,
    outstanding: Vec<UnixStream>,
}

/// A running container of the image `shop:1`. The arguments are `HOST:CONTAINER` for a published port,
/// a number for an exposed one, `NAME=VALUE` for a variable, and `label:NAME=VALUE`.
pub(super) fn container(name: &str, arguments: &str) -> Value {
    let (mut variables, mut labels, mut ports) = (Vec::new(), json!({}), json!({}));
    for word in arguments.split(' ').filter(|word| !word.is_empty()) {
        if let Some((name, value)) = word.strip_prefix("label:").and_then(|it| it.split_once('=')) {
            labels[name] = value.into();
        } else if word.contains('=') {
            variables.push(word);
        } else if let Some((host, port)) = word.split_once(':') {
            let port = if port.contains('/') { port.to_owned() } else { format!("{port}/tcp") };
            ports[port] =
                ["0.0.0.0", "::"].map(|ip| json!({"HostIp": ip, "HostPort": host})).into();
        } else {
            ports[format!("{word}/tcp")] = Value::Null;
        }
    }
    json!({
        "Id": name,
        "Name": format!("/{name}"),
        "State": {"Status": "running", "Running": true, "ExitCode": 0},
        "Config": {"Image": "shop:1", "Env": variables, "Labels": labels},
        "HostConfig": {"NetworkMode": "default"},
        "NetworkSettings": {"IPAddress": "172.17.0.2", "Ports": ports},
    })
}

impl Mock {
    pub(super) fn start(directory: &TempDir) -> Self {
        let socket = directory.join("engine.sock");
        let listener = UnixListener::bind(&socket).expect("listen");
        let state = Arc::<Mutex<State>>::default();
        let weak = Arc::downgrade(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let head = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: Vec<String> = head.take_while(|line| !line.is_empty()).collect();
                let Some(state) = weak.upgrade() else { return };
                if let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) {
                    state.lock().response(path, stream);
                }
            }
        });
        Self { socket, state }
    }

    pub(super) fn run(&self, name: &str, arguments: &str) {
        self.change(name, "start", json!({}), |it| *it = container(name, arguments));
    }

    pub(super) fn exit(&self, name: &str, code: i32) {
        self.change(name, "die", json!({"exitCode": code.to_string()}), |it| {
            it["State"] = json!({"Status": "exited", "Running": false, "ExitCode": code});
        });
    }

    pub(super) fn kill(&self, name: &str, signal: i32) {
        self.change(name, "kill", json!({"signal": signal.to_string()}), |_| {});
    }

    pub(super) fn set_health(&self, name: &str, status: &str) {
        self.change(name, &format!("health_status: {status}"), json!({}), |it| {
            it["State"]["Health"] = json!({"Status": status});
        });
    }

    /// Changes the description of a container, and sends an event.
    pub(super) fn change(
        &self,
        name: &str,
        action: &str,
        attributes: Value,
        edit: impl FnOnce(&mut Value),
    ) {
        let actor = json!({"ID": name, "Attributes": attributes});
        let event = format!("{}\n", json!({"Type": "container", "Action": action, "Actor": actor}));
        let streams: Vec<UnixStream> = {
            let mut state = self.state();
            edit(state.containers.entry(name.to_owned()).or_default());
            state.history.push_str(&event);
            state.streams.iter().map(|stream| stream.try_clone().expect("copy a stream")).collect()
        };
        // Requests are answered while a stream is full.
        streams.iter().for_each(|stream| send_chunk(stream, &event));
    }

    pub(super) fn change_silently(&self, name: &str, description: Value) {
        self.state().containers.insert(name.to_owned(), description);
    }

    pub(super) fn require_version(&self, minors: RangeInclusive<u32>) {
        self.state().versions = Some(minors);
    }

    pub(super) fn set_mode(&self, mode: Mode) {
        let mut state = self.state();
        state.mode = mode;
        state.outstanding.clear();
        if mode == Mode::Down {
            state.streams.clear();
            state.history.clear();
        }
        state.subscribe();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        // The thread ends when a connection finds the state gone.
        self.state = Arc::default();
        let _ = UnixStream::connect(&self.socket);
    }
}

impl State {
    fn response(&mut self, path: &str, mut stream: UnixStream) {
        let versioned = self
            .versions
            .clone()
            .map(|mut all| all.find_map(|it| path.strip_prefix(&format!("/v1.{it}"))));
        let is_rejected = versioned == Some(None) && path != "/_ping";
        let path = versioned.flatten().unwrap_or(path);
        let name = path.strip_prefix("/containers/").and_then(|it| it.strip_suffix("/json"));
        let (status, body) = match (self.mode, path, name.and_then(|it| self.containers.get(it))) {
            (Mode::Down, _, _) => return,
            (Mode::Hanging, _, _) => return self.outstanding.push(stream),
            _ if is_rejected => (400, "unsupported API version".to_owned()),
            (_, "/_ping", _) => (200, "OK".to_owned()),
            (_, "/containers/json", _) => {
                let running =
                    self.containers.iter().filter(|(_, it)| it["State"]["Running"] == true);
                (200, running.map(|(id, _)| json!({"Id": id})).collect::<Value>().to_string())
            }
            (_, _, Some(container)) => (200, container.to_string()),
            _ if path.starts_with("/events") => {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
                self.waiting.push((stream, path == EVENTS_SINCE_DATE));
                return self.subscribe();
            }
            _ => (404, r#"{"message":"No such container"}"#.to_owned()),
        };
        let head = format!("HTTP/1.1 {status} \r\nDate: {DATE}\r\nContent-Length: {}", body.len());
        let version = self
            .versions
            .as_ref()
            .map(|it| format!("\r\nApi-Version: 1.{}", it.end()))
            .unwrap_or_default();
        let _ = stream.write_all(format!("{head}{version}\r\n\r\n{body}").as_bytes());
    }

    fn subscribe(&mut self) {
        if self.mode != Mode::Up {
            return;
        }
        for (stream, wants_history) in self.waiting.drain(..) {
            if wants_history && !self.history.is_empty() {
                send_chunk(&stream, &self.history);
            }
            self.streams.push(stream);
        }
    }
}

fn send_chunk(mut stream: &UnixStream, text: &str) {
    // The program may have ended.
    let _ = stream.write_all(format!("{:x}\r\n{text}\r\n", text.len()).as_bytes());
}
