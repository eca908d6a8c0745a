//! Builds a member's client APIs, and opens their ports when it is ready.

use std::sync::Arc;
use std::time::Duration;

use api::Api;
use api::audit::Audit;
use config::Config;
use diagnosis::Waiting;
use frontend::grpc::Grpc;
use frontend::http::{Access, HttpContext};
use frontend::traces::Exporter;
use frontend::{Router, Scope, Startup};
use joining::StartCheck;
use membership::Member;
use runtime::Handle;
use runtime::boot::Found;
use tokio::sync::watch;

use crate::automatic::Automatic;
use crate::clients::Clients;
use crate::error::StartError;
use crate::member_options::{console_options, grpc_options, listed_origins, web_pages};
use crate::ports::ClientPort;
use crate::{dns_port, ready, renewal, waiting};

/// Interval between attempts to enable auth or to reset root's password.
const AUTH_BACKOFF: Duration = Duration::from_secs(1);

/// The settings that decide whether the v2 API is served.
#[derive(Clone, Copy, Debug)]
pub(crate) struct V2Default {
    pub(crate) flag: Option<bool>,
    pub(crate) found: Found,
}

impl V2Default {
    /// Decides whether the v2 API is served: as `--enable-v2` says, if it is set. Otherwise v2 is
    /// on if this implementation created the data directory, or if the directory holds v2 keys.
    /// Call this only after the log has been replayed.
    async fn decide(self, handle: &Handle) -> bool {
        let has_keys = handle.with_machine(|machine| machine.v2().has_children("/1")).await;
        self.flag.unwrap_or(!self.found.is_adopted() || has_keys)
    }
}

/// What serves a member's clients.
pub(crate) struct Serving<'a> {
    pub(crate) config: &'a Config,
    pub(crate) api: Arc<Api>,
    pub(crate) router: Router,
    pub(crate) v2_default: V2Default,
    pub(crate) root_password: Option<String>,
    /// The members of a new cluster.
    pub(crate) initial_members: Vec<Member>,
}

impl Serving<'_> {
    /// Serves metrics, health and the reason for waiting at once, and all else when the member is
    /// ready. Returns false if it stops instead.
    pub(crate) async fn open(
        self,
        clients: &Clients,
        mut ports: Vec<ClientPort>,
        dns: Option<&dns::Server>,
        automatic: Option<&Automatic>,
    ) -> Result<bool, StartError> {
        let config = self.config;
        let handle = self.api.handle();
        let system = |source| StartError::System { operation: "serve clients", source };
        let accept = |port: ClientPort, router| {
            clients.accept(port.bound, port.protocol, router).map_err(system)
        };

        handle.set_starting(automatic.is_some());
        if config.flags.enable_v2 == Some(true) {
            handle.exempt_v2_from_auth();
        }
        for port in ports.extract_if(.., |port| port.scope == Scope::Metrics) {
            accept(port, self.router.for_listener(Scope::Metrics, false))?;
        }

        // The other listeners learn from these channels why the member waits, and when it is ready.
        let starting = Waiting { reason: StartCheck::STARTING.to_owned(), members: Vec::new() };
        let waiting = watch::Sender::new(starting);
        let opened = watch::Sender::new(None);
        let startup = Startup { waiting: waiting.subscribe(), opened: opened.subscribe() };
        let accept_all = |ports: &mut Vec<ClientPort>| {
            ports.drain(..).try_for_each(|port| {
                let router = self.router.for_early_listener(port.scope, startup.clone());
                accept(port, router)
            })
        };

        // With `auto`, clients are turned away instead of held, so that they choose another member.
        let probes = match automatic {
            Some(automatic) => Some(automatic.serve_probes_while(&ports, waiting.subscribe())?),
            None => {
                accept_all(&mut ports)?;
                None
            }
        };

        let is_ready = tokio::select! {
            is_ready = self.prepare() => is_ready,
            () = waiting::follow(handle, &self.initial_members, &waiting) => false,
        };
        if !is_ready {
            return Ok(false);
        }

        // Release the held connections. With `auto`, no connection was held, and the listeners only
        // now begin to accept connections for the member.
        drop(probes);
        if let Some(dns) = dns {
            dns.answer_from(handle);
        }
        opened.send_replace(Some(self.v2_default.decide(handle).await));
        accept_all(&mut ports)?;
        if config.flags.enable_console {
            tokio::spawn(self.router.sampler());
        }

        handle.set_starting(false);
        ready::announce(config);
        Ok(true)
    }

    /// Does all that must precede the first client. Returns false if the member stops instead.
    async fn prepare(&self) -> bool {
        let handle = self.api.handle();
        if !become_ready(self.config, handle).await {
            return false;
        }

        if let Some(password) = &self.root_password {
            self.enable_auth(password).await;
            self.check_root_password(password).await;
        }
        if handle.has_open_v2().await {
            tracing::warn!(
                "v3 auth is on, but --enable-v2=true opens the v2 keys to everybody; remove that \
                 flag, or set up v2 auth"
            );
        }
        true
    }

    /// Enables auth with this password for root, unless auth is on. Retries until auth is on.
    async fn enable_auth(&self, password: &str) {
        let is_off = || self.api.handle().auth_revision().is_none();
        while is_off() {
            // A failure does not matter if another member has enabled auth meanwhile.
            let enabled = self.api.enable_auth(password).await;
            if let Err(error) = enabled
                && is_off()
            {
                tracing::warn!(%error, "failed to enable auth with --root-password-file; retrying");
                tokio::time::sleep(AUTH_BACKOFF).await;
            }
        }
    }

    /// Warns if root's stored password differs from `password`, or resets the stored password if
    /// `--root-password-reset` is set. The member has just published itself through the log, so its
    /// stored hash is current.
    async fn check_root_password(&self, password: &str) {
        loop {
            match self.api.is_root_password(password).await {
                Ok(true) => return,
                Ok(false) if self.config.flags.root_password_reset => {}
                Ok(false) => {
                    tracing::warn!(
                        "--root-password-file does not match root's stored password; correct the \
                         file, or restart a member with --root-password-reset to store the file's"
                    );
                    return;
                }
                Err(error) => {
                    tracing::warn!(%error, "root cannot log in with --root-password-file");
                    return;
                }
            }

            let Err(error) = self.api.reset_root_password(password).await else {
                tracing::warn!("reset root's password from --root-password-file");
                return;
            };
            tracing::warn!(%error, "failed to reset root's password; retrying");
            tokio::time::sleep(AUTH_BACKOFF).await;
        }
    }
}

/// Builds the base router, from which each client listener derives its own router.
pub(crate) fn router_of(
    config: &Config,
    api: &Arc<Api>,
    audit: Option<Arc<dyn Audit>>,
    exporter: Option<&Exporter>,
    dns: Option<&dns::Server>,
) -> Router {
    let handle = api.handle();
    let grpc = Grpc::new(Arc::clone(api), &grpc_options(config))
        .with_gateway_calls_max(config.streams_max());

    let mut context = HttpContext::new(handle, true);
    context.v2_needs_v3_root = config.flags.enable_v2.is_none();
    context.gateway_enabled = config.flags.enable_grpc_gateway;
    context.gateway_cert_auth = config.flags.gateway_cert_auth;
    context.console = config.flags.enable_console.then(|| console_options(config));
    context.access = Access {
        hosts: config.flags.host_whitelist.0.clone(),
        origins: listed_origins(config),
        pages: web_pages(config),
    };
    context.client_cert_auth =
        config.security.clients.as_ref().is_some_and(|tls| tls.client_cert_auth);
    context.are_service_names_open = config.flags.auth_open_service_names;
    add_metric_sources(&mut context, config, audit, dns);

    let grpc = grpc.with_tracer(exporter.map(|exporter| exporter.tracer(&context.metrics)));
    Router::new(handle.clone(), grpc, context)
}

/// Adds the metrics that do not come from the member: TLS, the audit log, DNS and feature gates.
fn add_metric_sources(
    context: &mut HttpContext,
    config: &Config,
    audit: Option<Arc<dyn Audit>>,
    dns: Option<&dns::Server>,
) {
    context.metrics.add_source(renewal::add_metrics);
    context.metrics.add_source(crate::client_certificates::add_metrics);
    if let Some(audit) = audit {
        context.metrics.add_source(move |families| {
            let help = "Audit log records dropped because the disk was full or slow.";
            families.counter("etcd_audit_missed_records_total", help, &[], audit.missed() as f64);
        });
    }
    if let Some(stats) = dns.map(dns::Server::stats) {
        context.metrics.add_source(move |families| dns_port::add_metrics(&stats, families));
    }

    let gates = config.gates;
    context.metrics.add_source(move |families| {
        for gate in gates.0 {
            let labels = [("name", gate.name), ("stage", gate.stage)];
            families.labelled_gauge(
                "etcd_server_feature_enabled",
                "1 if the feature gate is on.",
                &labels,
                f64::from(gate.is_on),
            );
        }
    });
}

/// Waits until the member has published itself and is checked. Returns false if it stops instead.
async fn become_ready(config: &Config, handle: &Handle) -> bool {
    handle.published().await;
    ready::wait_for_cluster_version(handle).await;

    // A threshold of 0 turns the defragmentation off.
    let status = handle.status().await;
    let threshold = config.defragment_from_bytes();
    let free = status.db_size.saturating_sub(status.db_size_in_use);
    if free < threshold {
        tracing::info!(free, threshold, "Skipping defragmentation");
    } else if threshold > 0 {
        let defragmented = handle.defragment().await;
        if defragmented.is_err() {
            return false;
        }
    }

    if config.gates.is_on("InitialCorruptCheck") {
        return handle.passes_initial_check().await;
    }
    true
}
