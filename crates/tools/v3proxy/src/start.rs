//! Builds the gRPC proxy from its flags.

use std::sync::Arc;

use cli::Flags;
use etch_client::{Client, Config};

use crate::calls::Proxy;
use crate::flags::{TIME_MAX, limit, period};
use crate::kv::Kv;
use crate::namespace::Namespace;
use crate::registry::Registry;
use crate::serve::{Port, connection_limits};
use crate::upstream::Upstream;
use crate::watch::Hub;
use crate::{StartError, endpoints, listen, security};

/// The short calls of all clients share one connection to a member, and this window.
const UNREAD_MAX_BYTES: u32 = 1 << 30;

/// Runs the gRPC proxy until SIGINT or SIGTERM. Calls `ready` when clients can connect.
///
/// # Errors
/// Fails if the settings cannot be used. Members that are down are not an error.
pub fn run(flags: &Flags, ready: fn()) -> Result<(), StartError> {
    check_unsupported(flags)?;
    listen::run(serve(flags, ready))
}

async fn serve(flags: &Flags, ready: fn()) -> Result<(), StartError> {
    let registry = Registry::new(flags)?;
    let (tls, limits) = (security::for_clients(flags)?, connection_limits(flags)?);
    let mut config = client_settings(flags)?;
    let address = flags.string("listen-addr");
    let listener = listen::bind(&address).await?;
    let own = listener.local_addr().map_err(StartError::Process)?;
    tracing::info!(address, "listening for gRPC proxy client requests");
    config.endpoints =
        endpoints::find(flags, "cacert", &listener).await?.into_iter().map(|it| it.url).collect();
    let upstream = Arc::new(Upstream::new(Client::new(config.clone())?, config.response_max_bytes));
    let namespace = Namespace::new(flags.bytes("namespace"));
    let proxy = Arc::new(Proxy {
        kv: Kv::new(flags),
        hub: Arc::new(Hub::new(Arc::clone(&upstream), namespace.clone())),
        upstream: Arc::clone(&upstream),
        namespace,
        registry,
        request_max_bytes: config.request_max_bytes,
        logs_calls: flags.is("experimental-enable-grpc-logging"),
    });
    let port = Port { proxy: Arc::clone(&proxy), tls, limits, has_grpc: true };
    if flags.text("metrics-addr").is_some() {
        serve_metrics(&flags.string("metrics-addr"), port.clone()).await?;
    }
    if let Some(interval) = period(flags, "endpoints-auto-sync-interval") {
        tokio::spawn(upstream.follow_members(interval, own));
    }
    let stop = listen::stop_signal()?;
    port.spawn(listener);
    tracing::info!(address, "started gRPC proxy");
    ready();
    proxy.registry.stay_until(&proxy.upstream, stop).await;
    tracing::info!(address, "stop listening gRPC proxy client requests");
    Ok(())
}

async fn serve_metrics(url: &str, port: Port) -> Result<(), StartError> {
    let parts = gourl::Url::split(url);
    let tls = match parts.scheme() {
        None | Some("http") => None,
        Some("https") if port.tls.is_some() => port.tls,
        Some(_) => {
            let text =
                format!("invalid metrics-addr {url:?}: expected http, or https and --cert-file");
            return Err(StartError::Setting(text));
        }
    };
    Port { tls, has_grpc: false, ..port }.spawn(listen::bind(parts.host).await?);
    tracing::info!(address = url, "gRPC proxy listening for metrics");
    Ok(())
}

fn client_settings(flags: &Flags) -> Result<Config, StartError> {
    let usual = Config::new(Vec::new());
    Ok(Config {
        tls: security::for_members(flags)?,
        is_tls_default: flags.is("insecure-skip-tls-verify"),
        keep_alive_time: period(flags, "dial-keepalive-time").unwrap_or(TIME_MAX),
        keep_alive_timeout: period(flags, "dial-keepalive-timeout").unwrap_or(TIME_MAX),
        pings_while_idle: flags.is("permit-without-stream"),
        unread_max_bytes: UNREAD_MAX_BYTES,
        request_max_bytes: limit(flags, "max-send-bytes")?.unwrap_or(usual.request_max_bytes),
        response_max_bytes: limit(flags, "max-recv-bytes")?.unwrap_or(usual.response_max_bytes),
        ..usual
    })
}

fn check_unsupported(flags: &Flags) -> Result<(), StartError> {
    if flags.text("experimental-leasing-prefix").is_some() {
        let text = "--experimental-leasing-prefix is not supported: remove it from all proxies, \
                    because those that keep it would miss writes through this one";
        return Err(StartError::Setting(text.into()));
    }
    if flags.is("enable-pprof") {
        tracing::warn!("--enable-pprof has no effect: use perf to profile this process");
    }
    if flags.is_given("grpc-keepalive-min-time") {
        tracing::warn!("--grpc-keepalive-min-time has no effect: clients may ping at any rate");
    }
    Ok(())
}
