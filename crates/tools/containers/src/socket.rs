//! Where the engine listens.

use std::fmt;
use std::path::{Path, PathBuf};

use gonet::Address;

/// The sockets of registrator's image, of Docker and of Podman.
const SYSTEM_SOCKETS: &[&str] =
    &["/tmp/docker.sock", "/var/run/docker.sock", "/run/podman/podman.sock"];
/// The sockets of rootless Docker and Podman, under `XDG_RUNTIME_DIR`.
const USER_SOCKETS: &[&str] = &["docker.sock", "podman/podman.sock"];

/// The address of an engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Socket {
    /// A Unix socket.
    Unix(PathBuf),
    /// A TCP port.
    Tcp(Address),
}

impl Socket {
    /// Reads `unix://PATH`, `tcp://HOST:PORT`, or a path. Returns `None` for anything else.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let url = gourl::Url::split(text);
        match (url.scheme().unwrap_or("unix"), url.rest) {
            (_, "") => None,
            ("unix", path) => Some(Self::Unix(path.into())),
            ("tcp", address) => {
                Address::parse_authority(address.trim_end_matches('/')).ok().map(Self::Tcp)
            }
            _ => None,
        }
    }

    /// The usual sockets, in the order in which they are tried. `runtime_dir` is the value of
    /// `XDG_RUNTIME_DIR`.
    #[must_use]
    pub fn usual(runtime_dir: Option<&Path>) -> Vec<PathBuf> {
        let of_user = USER_SOCKETS.iter().filter_map(|name| Some(runtime_dir?.join(name)));
        SYSTEM_SOCKETS.iter().map(PathBuf::from).chain(of_user).collect()
    }

    /// Returns the first default socket that exists. `owner` returns the user ID of a path's owner.
    /// Anyone can create a socket in `/tmp`, so one there must belong to root or this user.
    #[must_use]
    pub fn find(
        runtime_dir: Option<&Path>,
        user: u32,
        owner: impl Fn(&Path) -> Option<u32>,
    ) -> Option<Self> {
        let is_usable = |path: &PathBuf| {
            owner(path).is_some_and(|it| it == 0 || it == user || !path.starts_with("/tmp"))
        };
        Self::usual(runtime_dir).into_iter().find(is_usable).map(Self::Unix)
    }
}

impl fmt::Display for Socket {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(formatter, "unix://{}", path.display()),
            Self::Tcp(address) => write!(formatter, "tcp://{address}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_addresses_are_parsed_in_docker_host_syntax() {
        for (text, expected) in [
            ("unix:///run/a.sock", Some("unix:///run/a.sock")),
            ("/run/a.sock", Some("unix:///run/a.sock")),
            ("tcp://node1:2375/", Some("tcp://node1:2375")),
            ("tcp://[fd00::1]:2376", Some("tcp://[fd00::1]:2376")),
            ("tcp://node1", None),
            ("ssh://node1", None),
            ("unix://", None),
        ] {
            assert_eq!(Socket::parse(text).map(|it| it.to_string()).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn the_first_existing_default_socket_is_chosen() {
        let order = [
            "/tmp/docker.sock",
            "/var/run/docker.sock",
            "/run/podman/podman.sock",
            "/run/user/7/docker.sock",
            "/run/user/7/podman/podman.sock",
        ];
        for first in 0..=order.len() {
            let owner = |path: &Path| order[first..].contains(&path.to_str()?).then_some(0);
            let expected = order.get(first).map(|path| Socket::Unix(path.into()));
            assert_eq!(Socket::find(Some(Path::new("/run/user/7")), 7, owner), expected);
        }
        for (owner, expected) in [(7, order[0]), (8, order[1])] {
            assert_eq!(Socket::find(None, 7, |_| Some(owner)), Some(Socket::Unix(expected.into())));
        }
    }
}
