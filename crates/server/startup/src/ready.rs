//! Tells people and supervisors that the server is ready.

use std::ffi::OsStr;
use std::io;
use std::net::IpAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use config::Config;
use runtime::Handle;

/// How long a starting server waits until the version of a new cluster is known.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);
const VERSION_INTERVAL: Duration = Duration::from_millis(2);
/// Delay before the last startup line, so that the cluster version is logged first.
const LAST_LINE_DELAY: Duration = Duration::from_millis(20);

/// Waits briefly for a new cluster's version to be set. Setting it uses up a v2 index, which would
/// otherwise leave a gap between the first client writes.
pub(crate) async fn wait_for_cluster_version(handle: &Handle) {
    let deadline = tokio::time::Instant::now() + VERSION_TIMEOUT;
    let is_missing = || handle.membership().version.is_none();
    while is_missing() && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(VERSION_INTERVAL).await;
    }
}

/// Logs that the server is ready, and notifies the service manager (for example systemd).
pub(crate) fn announce(config: &Config) {
    log_ready(config);
    tokio::spawn(log_endpoints(config::url::join(&config.flags.advertise_client_urls)));
    notify_ready();
}

/// Logs that the start is complete.
fn log_ready(config: &Config) {
    tracing::info!("ready to serve client requests");
    tracing::info!(service = "", status = "SERVING", "grpc service status changed");
    for url in &config.flags.listen_client_urls {
        let address = url.address();
        if url.scheme().is_tls() {
            tracing::info!(address, "serving client traffic securely");
        } else if is_local(url) {
            tracing::info!(address, "serving client traffic from this machine");
        } else {
            tracing::info!(
                address,
                "serving client traffic insecurely; this is strongly discouraged!"
            );
        }
    }

    // Name the first URL of the most specific flag. A browser cannot open a unix socket.
    let urls = [&config.flags.listen_console_urls, &config.flags.listen_client_http_urls];
    let mut urls = urls.into_iter().flatten().chain(&config.flags.advertise_client_urls);
    if config.flags.enable_console
        && let Some(url) = urls.next()
        && !url.scheme().is_unix()
    {
        tracing::info!("the console is at {url}/console");
    }
}

/// Ends the startup log with a line that can be copied into a shell.
async fn log_endpoints(endpoints: String) {
    tokio::time::sleep(LAST_LINE_DELAY).await;
    tracing::info!("clients can connect: etcdctl --endpoints={endpoints}");
}

/// Returns whether `url` accepts connections only from processes on this machine.
fn is_local(url: &config::EndpointUrl) -> bool {
    let ip = url.host().parse::<IpAddr>();
    url.scheme().is_unix() || url.host() == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

/// Tells the process supervisor (for example systemd) that the server is ready, if `$NOTIFY_SOCKET`
/// is set.
pub fn notify_ready() {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return };
    let sent = notify(&path, b"READY=1");
    if let Err(error) = sent {
        tracing::warn!(%error, "failed to notify the supervisor");
    }
}

/// Sends `message` to the unix socket of the supervisor. An `address` that begins with `@` is an
/// abstract socket address and not the path of a file.
fn notify(address: &OsStr, message: &[u8]) -> io::Result<usize> {
    let socket = UnixDatagram::unbound()?;
    match address.as_bytes().strip_prefix(b"@") {
        Some(name) => socket.send_to_addr(message, &platform::abstract_address(name)?),
        None => socket.send_to(message, address),
    }
}
