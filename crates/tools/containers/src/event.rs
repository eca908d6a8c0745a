//! The stream of an engine's events: one JSON object in each line.

use serde::Deserialize;

use crate::container::{Id, or_default, signal_number};

/// Maximum size of an event, which includes all container labels. A larger event is treated as
/// unreadable.
const EVENT_MAX_BYTES: usize = 1 << 20;

/// What happened to a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Started,
    /// It was sent this signal.
    Signalled(i32),
    /// Its process exited with this code.
    Exited(i64),
    /// Podman has run its health check. Podman 4.3 says so before it stores the result.
    Checked,
    /// Any other change. The container must be inspected for details.
    Other,
}

/// A relevant line of the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Of(Id, Change),
    /// An event could not be read, so any container may have changed.
    Unreadable,
}

/// Splits the stream into events.
#[derive(Debug, Default)]
pub(crate) struct Decoder {
    line: Vec<u8>,
    is_too_long: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Message {
    r#type: String,
    action: String,
    actor: Actor,
}

#[derive(Deserialize)]
struct Actor {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "Attributes", default, deserialize_with = "or_default")]
    attributes: Attributes,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Attributes {
    signal: String,
    exit_code: String,
    container: Option<String>,
}

impl Decoder {
    /// Returns the events whose lines end in this chunk.
    pub(crate) fn read(&mut self, chunk: &[u8]) -> Vec<Event> {
        let mut events = Vec::new();
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.is_too_long |= self.line.len() + part.len() > EVENT_MAX_BYTES;
            if !self.is_too_long {
                self.line.extend_from_slice(part);
            }
            if part.ends_with(b"\n") {
                let Self { line, is_too_long } = std::mem::take(self);
                events.extend(if is_too_long { Some(Event::Unreadable) } else { parse(&line) });
            }
        }
        events
    }
}

fn parse(line: &[u8]) -> Option<Event> {
    let Ok(Message { r#type, action, actor }) = serde_json::from_slice(line) else {
        return (!line.trim_ascii().is_empty()).then_some(Event::Unreadable);
    };
    let Attributes { signal, exit_code, container } = actor.attributes;
    let change = match (r#type.as_str(), action.as_str()) {
        // Docker names the network as the actor, Podman the container.
        ("network", "connect" | "disconnect") => {
            return Some(Event::Of(Id::new(&container.unwrap_or(actor.id))?, Change::Other));
        }
        ("container", "start" | "restore") => Change::Started,
        ("container", "die" | "died") => Change::Exited(exit_code.parse().unwrap_or(0)),
        // Podman does not report the signal, and sends this event for SIGHUP but not for a stop.
        ("container", "kill") => signal_number(&signal).map_or(Change::Other, Change::Signalled),
        ("container", "health_status") => Change::Checked,
        ("container", "pause" | "unpause" | "rename" | "checkpoint") => Change::Other,
        ("container", action) if action.starts_with("health_status:") => Change::Other,
        _ => return None,
    };
    Some(Event::Of(Id::new(&actor.id)?, change))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(kind: &str, action: &str, attributes: &str) -> String {
        let actor = format!(r#"{{"ID":"c1","Attributes":{attributes}}}"#);
        format!("{{\"Type\":\"{kind}\",\"Action\":\"{action}\",\"Actor\":{actor}}}\n")
    }

    fn of(id: &str, change: Change) -> Event {
        Event::Of(Id::new(id).unwrap(), change)
    }

    #[test]
    fn docker_and_podman_events_are_decoded_to_container_changes() {
        for (kind, action, attributes, expected) in [
            ("container", "start", "null", Some(("c1", Change::Started))),
            ("container", "die", r#"{"exitCode":"3"}"#, Some(("c1", Change::Exited(3)))),
            ("container", "kill", r#"{"signal":"15"}"#, Some(("c1", Change::Signalled(15)))),
            ("container", "kill", r#"{"containerExitCode":"0"}"#, Some(("c1", Change::Other))),
            ("container", "health_status: healthy", "{}", Some(("c1", Change::Other))),
            ("container", "health_status", "{}", Some(("c1", Change::Checked))),
            ("container", "pause", r#"{"container":"label"}"#, Some(("c1", Change::Other))),
            ("network", "connect", r#"{"container":"c2"}"#, Some(("c2", Change::Other))),
            ("network", "disconnect", "{}", Some(("c1", Change::Other))),
            ("container", "exec_start: sh", "{}", None),
            ("pod", "start", "{}", None),
        ] {
            let events = Decoder::default().read(line(kind, action, attributes).as_bytes());
            let expected = Vec::from_iter(expected.map(|(id, change)| of(id, change)));
            assert_eq!(events, expected, "{action}");
        }
    }

    #[test]
    fn events_around_a_malformed_line_are_decoded_at_any_chunk_size() {
        let start = line("container", "start", "{}");
        let long = line("container", "die", &format!(r#"{{"x":"{}"}}"#, "x".repeat(1 << 20)));
        let stream = [&start, "\r\n", "oops\n", &long, &start].concat();
        for size in [7, 4096, stream.len()] {
            let mut decoder = Decoder::default();
            let chunks = stream.as_bytes().chunks(size);
            let events: Vec<Event> = chunks.flat_map(|chunk| decoder.read(chunk)).collect();
            let started = || of("c1", Change::Started);
            assert_eq!(events, [started(), Event::Unreadable, Event::Unreadable, started()]);
        }
    }
}
