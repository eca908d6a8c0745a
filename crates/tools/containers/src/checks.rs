//! registrator's `SERVICE_CHECK_*` variables.
//!
//! Never:      runs a command supplied by a container, or connects to any address but the
//!             container's.

use std::collections::BTreeMap;
use std::time::Duration;

use discovery::{Check, CheckSettings, Checks, Thresholds};

const INTERVAL_DEFAULT: Duration = Duration::from_secs(1);
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(2);
const TIME_MIN: Duration = Duration::from_millis(100);
const TIME_MAX: Duration = Duration::from_secs(3600);
const THRESHOLDS: Thresholds = Thresholds { rise: 1, fall: 3 };

/// Parses the variables, which are keyed by lower-case name without `SERVICE_CHECK_`. Adds a note
/// for each variable that has no effect.
pub(crate) fn read(
    mut variables: BTreeMap<String, String>,
    notes: &mut Vec<String>,
) -> Option<Checks> {
    let mut ignore = |name: &str, why: &str| {
        notes.push(format!("ignoring SERVICE_CHECK_{:.64}: {why}", name.to_ascii_uppercase()))
    };
    let [interval, timeout] =
        [("interval", INTERVAL_DEFAULT), ("timeout", TIMEOUT_DEFAULT)].map(|(name, default)| {
            let Some(text) = variables.remove(name) else { return default };
            let nanos = goflag::duration::parse_nanos(&text).and_then(|it| u64::try_from(it).ok());
            nanos
                .map(Duration::from_nanos)
                .filter(|it| (TIME_MIN..=TIME_MAX).contains(it))
                .unwrap_or_else(|| {
                    ignore(name, "expected a duration from 100ms to 1h");
                    default
                })
        });
    let [skip_verify, has_tls] = ["tls_skip_verify", "grpc_use_tls"]
        .map(|name| variables.remove(name).is_some_and(|it| it != "false"));
    let settings =
        CheckSettings { timeout, tls: tls::ClientSettings { skip_verify, ..Default::default() } };
    let mut all = Vec::new();
    for (name, value) in &variables {
        let text = match name.as_str() {
            "tcp" | "grpc" if value == "false" => continue,
            "grpc" if has_tls => "grpcs".to_owned(),
            "tcp" | "grpc" => name.clone(),
            "http" | "https" => format!("{name}:///{}", value.trim_start_matches('/')),
            _ => {
                ignore(name, "use HTTP, HTTPS, TCP, GRPC or the container's own health check");
                continue;
            }
        };
        match Check::parse(&text, &settings) {
            Ok(check) => all.extend(check),
            Err(error) => ignore(name, &error.to_string()),
        }
    }
    (!all.is_empty()).then_some(Checks { all, interval, thresholds: THRESHOLDS })
}
