//! What templates read from the machine: its name, the environment, files and DNS.

use std::ffi::OsStr;
use std::fs::OpenOptions;
use std::io::{self, Read as _};
use std::net::IpAddr;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::pin::Pin;
use std::time::Duration;

use gonet::{Address, LookupError};

use crate::limits::TEXT_MAX_BYTES;
use crate::value::{Outcome, Shape, Type, Value, shown};

const TARGET: Shape = Shape { name: "*net.SRV", fields: &["Target", "Port", "Priority", "Weight"] };
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(5);

pub(super) fn name() -> Outcome {
    Value::text(nix::unistd::gethostname().map_err(|error| error.to_string())?.into_vec())
}

pub(super) fn variable(name: &[u8]) -> Option<Vec<u8>> {
    std::env::var_os(OsStr::from_bytes(name)).map(|value| value.into_vec())
}

/// As in confd, a file exists unless the system says that it does not.
pub(super) fn file_exists(path: &[u8]) -> bool {
    !std::fs::metadata(OsStr::from_bytes(path))
        .is_err_and(|it| it.kind() == io::ErrorKind::NotFound)
}

pub(super) fn file(path: &[u8]) -> Outcome {
    let read = || -> io::Result<Vec<u8>> {
        // To open a pipe would block until somebody writes to it.
        let flags = nix::fcntl::OFlag::O_NONBLOCK.bits();
        let file =
            OpenOptions::new().read(true).custom_flags(flags).open(OsStr::from_bytes(path))?;
        if !file.metadata()?.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        let mut text = Vec::new();
        file.take(TEXT_MAX_BYTES as u64 + 1).read_to_end(&mut text).map(|_| text)
    };
    let text = if path.is_empty() { Ok(Vec::new()) } else { read() };
    Value::text(text.map_err(|error| format!("{}: {error}", shown(path)))?)
}

/// The addresses of a host, sorted as text.
pub(super) fn addresses(host: &[u8], is_wanted: fn(&IpAddr) -> bool) -> Outcome {
    let address = Address::new(&shown(host), 0);
    let found = if host.is_empty() { Vec::new() } else { look_up(Box::pin(address.resolve()))? };
    let found = found.iter().map(|it| it.ip().to_canonical()).filter(is_wanted);
    let mut found: Vec<String> = found.map(|it| it.to_string()).collect();
    found.sort_unstable();
    found.dedup();
    Value::list(Type::Text, found.iter().map(|it| Value::copy(it)))
}

/// The first address of a network interface. It is empty if there is none.
pub(super) fn interface_address(name: &[u8], is_wanted: fn(&IpAddr) -> bool) -> Outcome {
    let all = nix::ifaddrs::getifaddrs().map_err(|error| error.to_string())?;
    let mut own = all.filter(|it| it.interface_name.as_bytes() == name).filter_map(|it| {
        let address = it.address?;
        let v4 = address.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|it| IpAddr::V6(it.ip())))
    });
    Value::text(own.find(is_wanted).map(|it| it.to_string()).unwrap_or_default())
}

/// The SRV records of `_service._protocol.name`, or of `name` if the others are empty.
pub(super) fn targets(service: &[u8], protocol: &[u8], name: &[u8]) -> Outcome {
    let name = match (service, protocol) {
        ([], []) => shown(name),
        _ => format!("_{}._{}.{}", shown(service), shown(protocol), shown(name)),
    };
    let mut found = look_up(gonet::services(&name))?;
    // confd compares the fields as one text.
    found.sort_by_cached_key(|it| {
        format!("{}{}{}{}", it.address.host, it.address.port, it.priority, it.weight)
    });
    let target = |it: &gonet::Service| {
        let numbers = [it.address.port, it.priority, it.weight].map(|it| Value::Int(it.into()));
        Value::of_shape(&TARGET, [&[Value::copy(&it.address.host)][..], &numbers].concat())
    };
    Value::list(Type::Struct(&TARGET), found.iter().map(target))
}

type Lookup<'a, T> = Pin<Box<dyn Future<Output = Result<Vec<T>, LookupError>> + Send + 'a>>;

/// Waits for a lookup. As in confd, one that fails finds nothing.
fn look_up<T: Send>(lookup: Lookup<T>) -> Result<Vec<T>, String> {
    let wait = || -> io::Result<Vec<T>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let found = runtime.block_on(async { tokio::time::timeout(LOOKUP_TIME_MAX, lookup).await });
        Ok(found.ok().and_then(Result::ok).unwrap_or_default())
    };
    // The caller's thread may belong to a runtime, in which no other can run.
    let found = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, wait)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    found.map_err(|error| format!("cannot start the lookup: {error}"))
}
