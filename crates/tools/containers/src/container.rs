//! A container as the engine describes it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer};

/// Maximum ID length. Real IDs have 64 hex digits.
const ID_MAX_BYTES: usize = 128;

/// The ID of a container. It has only letters and digits, so it can be part of a URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id(String);

impl Id {
    pub(crate) fn new(text: &str) -> Option<Self> {
        let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric());
        (is_plain && (1..=ID_MAX_BYTES).contains(&text.len())).then(|| Self(text.to_owned()))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&self.0)
    }
}

/// Whether a container can serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// It runs, and its health check, if any, has given a verdict.
    Ready,
    /// It is paused, is being stopped, or is not healthy yet; with a message for the user.
    NotReady(&'static str),
    /// It exited with this code.
    Exited(i64),
}

/// The response to `GET /containers/ID/json`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Container {
    name: String,
    state: State,
    pub(crate) config: Config,
    #[serde(default, deserialize_with = "or_default")]
    host_config: HostConfig,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) network_settings: NetworkSettings,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct State {
    status: String,
    running: bool,
    paused: bool,
    restarting: bool,
    exit_code: i64,
    started_at: String,
    #[serde(deserialize_with = "or_default")]
    health: Health,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Health {
    status: String,
    #[serde(deserialize_with = "or_default")]
    log: Vec<HealthResult>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct HealthResult {
    exit_code: i64,
    output: String,
}

/// What was set when the container was created.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Config {
    pub(crate) image: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) env: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) exposed_ports: BTreeMap<String, serde::de::IgnoredAny>,
    stop_signal: String,
    stop_timeout: Option<i64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct HostConfig {
    network_mode: String,
}

/// The ports and addresses of a running container.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct NetworkSettings {
    /// By `PORT/PROTOCOL`. A port that is not published has no binding.
    #[serde(deserialize_with = "or_default")]
    pub(crate) ports: BTreeMap<String, Option<Vec<Binding>>>,
    #[serde(rename = "IPAddress")]
    address: String,
    #[serde(deserialize_with = "or_default")]
    networks: BTreeMap<String, Network>,
}

/// A host port that is mapped to a container port.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Binding {
    pub(crate) host_ip: String,
    pub(crate) host_port: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Network {
    #[serde(rename = "IPAddress")]
    ipv4: String,
    #[serde(rename = "GlobalIPv6Address")]
    ipv6: String,
}

impl Container {
    pub(crate) fn name(&self) -> &str {
        self.name.trim_start_matches('/')
    }

    pub(crate) fn condition(&self) -> Condition {
        let State { status, running, paused, restarting, exit_code, health, .. } = &self.state;
        if *paused {
            Condition::NotReady("it is paused")
        } else if status == "stopping" {
            Condition::NotReady("it is being stopped")
        } else if *restarting || !running {
            Condition::Exited(*exit_code)
        } else if matches!(health.status.as_str(), "" | "none" | "healthy" | "unhealthy") {
            Condition::Ready
        } else {
            Condition::NotReady("it is not healthy")
        }
    }

    /// The last output of the container's own health check, if it is unhealthy.
    pub(crate) fn failure(&self) -> Option<String> {
        let Health { status, log } = &self.state.health;
        let result =
            log.last().map(|it| format!(": exit status {}: {:.300}", it.exit_code, it.output));
        (status == "unhealthy").then(|| format!("it is not healthy{}", result.unwrap_or_default()))
    }

    /// When the container was last started. A change reveals a restart.
    pub(crate) fn started_at(&self) -> &str {
        &self.state.started_at
    }

    /// `host`, `bridge`, `container:ID`, the name of a network, and so on.
    pub(crate) fn network_mode(&self) -> &str {
        &self.host_config.network_mode
    }

    /// The container whose network this one shares.
    pub(crate) fn network_owner(&self) -> Option<Id> {
        Id::new(self.network_mode().strip_prefix("container:")?)
    }

    /// The container's address in its first network, preferring IPv4. Skips Swarm's `ingress`
    /// network, which carries only the routing mesh.
    pub(crate) fn address(&self) -> Option<&str> {
        let NetworkSettings { address, networks, .. } = &self.network_settings;
        let networks = || {
            let all = networks.get_key_value(self.network_mode()).into_iter().chain(networks);
            all.filter(|(name, _)| *name != "ingress").map(|(_, network)| network)
        };
        let others = networks().map(|it| &it.ipv4).chain(networks().map(|it| &it.ipv6));
        [address].into_iter().chain(others).map(String::as_str).find(|it| !it.is_empty())
    }

    /// The container's custom stop signal, if any.
    pub(crate) fn stop_signal(&self) -> Option<i32> {
        signal_number(&self.config.stop_signal)
    }

    /// The grace period after the stop signal; zero if none is set.
    pub(crate) fn stop_timeout(&self) -> Duration {
        // A negative number means that the engine waits forever.
        let seconds = u32::try_from(self.config.stop_timeout.unwrap_or(0)).unwrap_or(u32::MAX);
        Duration::from_secs(seconds.into())
    }
}

/// Reads `15`, `TERM`, `SIGTERM` or `SIGRTMIN+3`.
pub(crate) fn signal_number(text: &str) -> Option<i32> {
    const SIGRTMIN: i32 = 34;
    let text = text.to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    if let Some(offset) = name.strip_prefix("RTMIN+") {
        return offset.parse::<u8>().ok().map(|offset| SIGRTMIN + i32::from(offset));
    }
    let named = || format!("SIG{name}").parse::<nix::sys::signal::Signal>().ok();
    name.parse().ok().or_else(|| named().map(|signal| signal as i32))
}

/// Go writes an empty list or map as `null`.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    json: D,
) -> Result<T, D::Error> {
    Option::deserialize(json).map(Option::unwrap_or_default)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_state_and_health_status_map_to_readiness_and_failure() {
        let sick = Condition::NotReady("it is not healthy");
        for (state, expected) in [
            (r#""Running":true,"Health":null"#, Condition::Ready),
            (r#""Running":true,"Health":{"Status":""}"#, Condition::Ready),
            (r#""Running":true,"Health":{"Status":"healthy"}"#, Condition::Ready),
            (r#""Running":true,"Health":{"Status":"starting"}"#, sick),
            (r#""Running":true,"Health":{"Status":"unhealthy"}"#, Condition::Ready),
            (r#""Running":true,"Paused":true"#, Condition::NotReady("it is paused")),
            (r#""Running":false,"Status":"stopping""#, Condition::NotReady("it is being stopped")),
            (r#""Running":true,"Restarting":true,"ExitCode":1"#, Condition::Exited(1)),
            (r#""Running":false,"Health":{"Status":"healthy"}"#, Condition::Exited(0)),
        ] {
            let json = format!(r#"{{"Name":"/a","Config":{{"Env":null}},"State":{{{state}}}}}"#);
            let container: Container = serde_json::from_str(&json).unwrap();
            assert_eq!(container.condition(), expected, "{state}");
            assert_eq!(container.failure().is_some(), state.contains("unhealthy"), "{state}");
        }
    }

    #[test]
    fn signals_are_parsed_from_names_or_numbers() {
        for (text, expected) in [
            ("15", Some(15)),
            ("SIGQUIT", Some(3)),
            ("winch", Some(28)),
            ("SIGRTMIN+3", Some(37)),
            ("", None),
        ] {
            assert_eq!(signal_number(text), expected, "{text}");
        }
    }

    #[test]
    fn empty_overlong_or_url_unsafe_container_ids_are_refused() {
        for text in ["", "../info", "a?b", "a b", &"a".repeat(129)] {
            assert_eq!(Id::new(text), None, "{text}");
        }
    }
}
