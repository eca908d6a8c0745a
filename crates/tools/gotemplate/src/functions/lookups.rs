//! DNS lookups. A name without records gives an empty list; a failure of the name servers never does.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use gonet::{Address, LookupError};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

use super::Context;
use crate::value::{Outcome, Shape, Type, Value, shown};

const TARGET: Shape = Shape { name: "*net.SRV", fields: &["Target", "Port", "Priority", "Weight"] };
/// Long enough for the system resolver to skip two unresponsive name servers.
const TIMEOUT: Duration = Duration::from_secs(25);
/// A shorter timeout for host names with a cached result, so that an unresponsive name server does
/// not delay the removal of other instances.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);
const CONCURRENT_MAX: usize = 64;
/// The cache of instances' host names is cleared when it exceeds this size.
const REMEMBERED_MAX: usize = 100_000;

/// The last result for the host name of each instance; see [`of_instances`].
static REMEMBERED: Mutex<BTreeMap<String, Resolved>> = Mutex::new(BTreeMap::new());

/// What is known about a host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resolved {
    Address(IpAddr),
    NotFound,
    /// No name server has responded yet.
    Unknown,
}

/// The addresses of a host, sorted as text.
pub(super) fn addresses(
    context: &mut Context,
    host: &[u8],
    is_wanted: fn(&IpAddr) -> bool,
) -> Outcome {
    let address = Address::new(&shown(host), 0);
    let found = if host.is_empty() {
        Vec::new()
    } else {
        look_up(context, &address.host, Box::pin(address.resolve()))?
    };
    let found = found.iter().map(|it| it.ip().to_canonical()).filter(is_wanted);
    let mut found: Vec<String> = found.map(|it| it.to_string()).collect();
    found.sort_unstable();
    found.dedup();
    Value::list(Type::Text, found.iter().map(|it| Value::copy(it)))
}

/// The SRV records of `_service._protocol.name`, or of `name` if the others are empty.
pub(super) fn targets(
    context: &mut Context,
    service: &[u8],
    protocol: &[u8],
    name: &[u8],
) -> Outcome {
    let name = match (service, protocol) {
        ([], []) => shown(name),
        _ => format!("_{}._{}.{}", shown(service), shown(protocol), shown(name)),
    };
    let mut found = look_up(context, &name, gonet::services(&name))?;
    // confd sorts by the concatenated fields.
    found.sort_by_cached_key(|it| {
        format!("{}{}{}{}", it.address.host, it.address.port, it.priority, it.weight)
    });
    let target = |it: &gonet::Service| {
        let numbers = [it.address.port, it.priority, it.weight].map(|it| Value::Int(it.into()));
        Value::of_shape(&TARGET, [&[Value::copy(&it.address.host)][..], &numbers].concat())
    };
    Value::list(Type::Struct(&TARGET), found.iter().map(target))
}

/// Resolves the instances' hosts concurrently. Uses the cached result if the name servers fail.
pub(super) fn of_instances(hosts: Vec<String>) -> Result<Vec<Resolved>, String> {
    let began = Instant::now();
    let lookups = futures_util::stream::iter(hosts).map(move |host| of_instance(host, began));
    block_on(Box::pin(lookups.buffered(CONCURRENT_MAX).collect()))
}

async fn of_instance(host: String, began: Instant) -> Resolved {
    if let Ok(address) = host.parse() {
        return Resolved::Address(address);
    }
    let remembered = || REMEMBERED.lock();
    let last = remembered().get(&host).copied();
    let deadline = began + if last.is_some() { REFRESH_TIMEOUT } else { TIMEOUT };
    let resolved = match timeout_at(deadline, Address::new(&host, 0).resolve()).await {
        // The lowest address, so that a name server which rotates them causes no reloads.
        Ok(Ok(found)) => {
            found.iter().map(SocketAddr::ip).min().map_or(Resolved::NotFound, Resolved::Address)
        }
        Ok(Err(error)) if error.is_not_found() => Resolved::NotFound,
        Ok(Err(_)) | Err(_) => last.unwrap_or(Resolved::Unknown),
    };
    let mut all = remembered();
    if all.len() >= REMEMBERED_MAX {
        all.clear();
    }
    all.insert(host, resolved);
    resolved
}

fn look_up<T: Send>(
    context: &mut Context,
    name: &str,
    lookup: BoxFuture<'_, Result<Vec<T>, LookupError>>,
) -> Result<Vec<T>, String> {
    match block_on(Box::pin(async { timeout(TIMEOUT, lookup).await }))? {
        Ok(Ok(found)) => Ok(found),
        Ok(Err(error)) if error.is_not_found() => Ok(Vec::new()),
        Ok(Err(_)) | Err(_) => Err(failure(context, name)),
    }
}

/// Marks the render as retryable, and returns the error message.
pub(super) fn failure(context: &mut Context, name: &str) -> String {
    context.has_lookup_failed = true;
    format!("the name servers failed to resolve {name:?}; see /etc/resolv.conf")
}

fn block_on<T: Send>(work: BoxFuture<'_, T>) -> Result<T, String> {
    let wait = || -> io::Result<T> {
        Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work))
    };
    // The calling thread may belong to a runtime, and runtimes cannot be nested.
    let found = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, wait)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    found.map_err(|error| format!("cannot start the lookup: {error}"))
}
