//! Tests settings for monitoring that our server does not support. They must cause a warning, but
//! must not prevent a start.

use e2e::Sandbox;
use e2e::etcd::START_TIMEOUT;
use serde_json::Value;

/// Environment variables that are common in unit files and manifests for etcd 3.3 to 3.7. Each
/// variable is listed with the replacement that the warning must recommend.
const VARIABLES: &[(&str, &str, &str)] = &[
    ("ETCD_DEBUG", "true", "--log-level=debug"),
    ("ETCD_LOG_PACKAGE_LEVELS", "etcdmain=CRITICAL,etcdserver=DEBUG", "--log-level"),
    ("ETCD_ENABLE_PPROF", "true", "/metrics"),
    ("ETCD_LOGGER", "capnslog", "--log-format=console"),
    ("ETCD_LOG_OUTPUTS", "systemd/journal", "stderr"),
];

#[test]
fn unsupported_settings_log_a_warning_that_names_a_replacement() {
    let sandbox = Sandbox::new("watching");
    let spec = sandbox.single("w");
    let spec = VARIABLES.iter().fold(spec, |spec, (name, value, _)| spec.env(name, *value));
    let etcd = spec.start();
    etcd.wait_log("ready to serve client requests", START_TIMEOUT);
    let lines: Vec<Value> =
        etcd.log().lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    for (name, value, instead) in VARIABLES {
        let setting = format!("environment variable {name}={value}");
        let line = lines.iter().find(|line| line["setting"] == setting.as_str());
        let line = line.unwrap_or_else(|| panic!("nothing about {setting} in {}", etcd.log()));
        assert_eq!(line["level"], "warn", "{line}");
        assert!(line["use-instead"].as_str().is_some_and(|it| it.contains(instead)), "{line}");
    }
}
