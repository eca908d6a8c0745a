//! Which APIs and paths a listener serves.

use crate::console;

/// What a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All APIs.
    All,
    /// Only gRPC, because `--listen-client-http-urls` serves the rest.
    Grpc,
    /// All but gRPC.
    Http,
    /// Only metrics and health.
    Metrics,
    /// Only the console.
    Console,
    /// Only the console, and only for authenticated users, because this listener is more widely
    /// reachable than the client ports.
    ConsoleForUsers,
}

impl Scope {
    pub(super) fn has_grpc(self) -> bool {
        matches!(self, Self::All | Self::Grpc)
    }

    /// Whether the listener is one of `--listen-console-urls`.
    #[must_use]
    pub fn is_console(self) -> bool {
        matches!(self, Self::Console | Self::ConsoleForUsers)
    }

    /// Whether the listener serves this path for requests other than gRPC.
    pub(crate) fn has_path(self, path: &str) -> bool {
        match self {
            Self::All | Self::Http => true,
            Self::Grpc => false,
            Self::Console | Self::ConsoleForUsers => path == "/" || console::has_path(path),
            Self::Metrics => {
                matches!(path.split('/').nth(1), Some("metrics" | "health" | "livez" | "readyz"))
            }
        }
    }
}
