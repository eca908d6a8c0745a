//! The HTTP paths of a client port.

/// Lists registered services as targets for Prometheus.
pub const TARGETS_PATH: &str = "/etch/services/prometheus";

/// The beginnings of all HTTP paths that a client port serves. Any other path is not found, so tests
/// of credentials can rely on this list.
pub const ROUTES: &[&str] = &[
    "/v2",
    "/v3",
    "/console",
    TARGETS_PATH,
    "/metrics",
    "/debug/vars",
    "/health",
    "/livez",
    "/readyz",
    "/version",
];
