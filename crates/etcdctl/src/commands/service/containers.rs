//! `service containers`: registers the containers of a Docker or Podman engine.
//!
//! Source:     discovery.md; messages and exit codes of registrator for its own flags.

mod options;

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use cli::{Call, Command, Stop, TlsFlags};
use containers::{Backend, Engine, EngineError, Settings};
use discovery::{Registrar, Store};
use etch_client::Client;
use etch_client::Reason;
use etch_client::etcdserverpb::RangeRequest;

use crate::shared::advice;
use crate::shared::session::{self, FAILED};
use options::Options;

/// Timeout for removing the entries at shutdown. Any that remain expire after their TTL.
const CLOSE_TIME: Duration = Duration::from_secs(5);
/// Timeout for the first v2 request, and for diagnosing a failure.
const PROBE_TIME: Duration = Duration::from_secs(5);

pub(super) const COMMAND: Command = Command::new(
    "containers",
    "[URI]",
    "register the containers of Docker or Podman while they are healthy",
    options::FLAGS,
    run,
)
.with_go_flags()
.with_details(
    "Each published port is an instance. Its service is named after the image, or by the variable or label\n\
     SERVICE_NAME; SERVICE_ID, SERVICE_TAGS, SERVICE_IGNORE, SERVICE_CHECK_HTTP and SERVICE_<port>_NAME work as in\n\
     registrator, and so do flags with one dash. Runs until Ctrl-C or SIGTERM, and then removes its entries.\n\
     \n\
     Without a URI the instances appear in DNS and in `service list`. With one, the keys are registrator's:\n  \
     etcd://HOST:PORT/PREFIX                in v3, and in v2 if the cluster serves it\n  \
     skydns2://HOST:PORT/ZONE               likewise\n  \
     etcd2://HOST:PORT/PREFIX               in v3 only\n  \
     coredns://HOST:PORT/PREFIX?zone=ZONE   in v3 only\n  \
     etcd-legacy://HOST:PORT/PREFIX         in v2 only\n\
     Leave out HOST:PORT to use --endpoints.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let options = Options::of(call, say)?;
    let call = session::with_environment(call)?;
    session::note_flags(&call);
    crate::shared::runtime::run(async {
        let mut config = session::config(&call).await?;
        if let Some(endpoint) = &options.settings.backend.endpoint {
            config.endpoints = vec![endpoint.clone()];
        }
        let client = session::client(&call, config)
            .map_err(|error| session::unusable(FAILED, &error, TlsFlags::V3))?;
        let client = client.with_time_limit(call.globals.time("command-timeout"));
        connect(&client, &options).await?;
        register(&client, &options).await
    })
}

/// Waits until the engine and the cluster answer, as long as `-retry-attempts` allows.
async fn connect(client: &Client, options: &Options) -> Result<(), Stop> {
    let Settings { engine, backend, .. } = &options.settings;
    let mut retries = options.retries;
    loop {
        let checked = async {
            check_engine(engine).await?;
            check_cluster(client, backend).await
        };
        let Err(stop) = checked.await else { return Ok(()) };
        if retries == Some(0) && stop.has_hint() {
            return Err(stop);
        } else if retries == Some(0) {
            let hints = advice::hints(client, PROBE_TIME, &stop).await;
            return Err(stop.with_hints(hints));
        }
        let text = stop.text().lines().next().unwrap_or_default().trim_start_matches("Error: ");
        say(&format!("{text}; trying again in {:?}", options.retry_backoff));
        retries = retries.map(|left| left - 1);
        tokio::time::sleep(options.retry_backoff).await;
    }
}

async fn register(client: &Client, options: &Options) -> Result<(), Stop> {
    let mut ended = session::interrupted()?;
    let Settings { engine, backend, .. } = &options.settings;
    say(&format!(
        "following the containers at {}; entries go under {}/",
        engine.socket, backend.root
    ));
    let registrar = Arc::new(Registrar::start(client, options.timing, |text, _| say(text)));
    tokio::select! {
        never = containers::follow(&options.settings, client, &registrar) => match never {},
        _ = ended.wait() => {}
    }
    if !registrar.close(CLOSE_TIME).await {
        let text = "could not remove the entries; they expire after their TTL";
        return Err(Stop::error(FAILED, text));
    }
    Ok(())
}

fn say(line: &str) {
    cli::note(&cli::escape(line.as_bytes()));
}

async fn check_engine(engine: &Engine) -> Result<(), Stop> {
    engine.check().await.map_err(|error| {
        let hint = match &error {
            EngineError::Connect(error) if error.kind() == ErrorKind::PermissionDenied => {
                "run this as root, or as a member of the group that owns the socket"
            }
            _ => options::ENGINE_HINT,
        };
        let text = format!("cannot use the engine at {}: {error}", engine.socket);
        Stop::error(FAILED, text).with_hint(hint)
    })
}

async fn check_cluster(client: &Client, backend: &Backend) -> Result<(), Stop> {
    let key = format!("{}/", backend.root);
    if backend.store == Store::V2 {
        let read = async { client.v2_as_user()?.keys().get(&key, Default::default()).await };
        return match etch_client::v2::within(PROBE_TIME, read).await {
            Ok(_) | Err(etch_client::v2::Error::Key(_)) => Ok(()),
            Err(
                etch_client::v2::Error::InvalidJson
                | etch_client::v2::Error::EmptyBody
                | etch_client::v2::Error::Status(_),
            ) => Err(Stop::error(FAILED, "the cluster does not serve the v2 API")
                .with_hint("start its members with --enable-v2, or use etcd://")),
            Err(error) => Err(Stop::error(FAILED, error)),
        };
    }
    match client.range(RangeRequest { key: key.into(), ..Default::default() }).await {
        // `permission denied` is fine: the user may have access to only some services.
        Err(error) if !error.is(Reason::PermissionDenied) => Err(session::failed(error)),
        _ => Ok(()),
    }
}
