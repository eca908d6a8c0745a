//! `service containers`: registers the containers of a Docker or Podman engine.
//!
//! Source:     discovery.md; texts and exit codes of registrator for its own flags.

mod options;

use std::cell::Cell;
use std::io::ErrorKind;
use std::time::Duration;

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::RangeRequest;
use containers::{Backend, Engine, EngineError, Settings};
use discovery::{Registrar, Store};

use crate::v3::session::{self, BAD_CONNECTION, FAILED, Session};
use options::Options;

/// Time for taking the entries out at the end. Those that are left end with their TTL.
const CLOSE_TIME: Duration = Duration::from_secs(5);
/// Time limit of the first request to a cluster that is used through v2 alone.
const V2_TIME: Duration = Duration::from_secs(5);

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
     SERVICE_NAME; SERVICE_ID, SERVICE_TAGS, SERVICE_IGNORE and SERVICE_<port>_NAME work as in registrator,\n\
     and so do flags with one dash. Runs until Ctrl-C or SIGTERM, and then takes its entries out.\n\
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
    let call = with_endpoint(call, &options.settings.backend)?;
    let mut retries = options.retries;
    loop {
        let is_connected = Cell::new(false);
        let outcome = session::run(&call, async |session: Session| {
            check_engine(&options.settings.engine).await?;
            check_cluster(&session, &options.settings.backend).await?;
            is_connected.set(true);
            register(&session, &options).await
        });
        match outcome {
            Err(stop) if !is_connected.get() && retries != Some(0) && is_passing(&stop) => {
                let text = stop.text().lines().next().unwrap_or_default();
                let text = text.trim_start_matches("Error: ");
                say(&format!("{text}; trying again in {:?}", options.retry_pause));
                retries = retries.map(|left| left - 1);
                std::thread::sleep(options.retry_pause);
            }
            outcome => return outcome,
        }
    }
}

/// Other exit codes stand for wrong flags.
fn is_passing(stop: &Stop) -> bool {
    matches!(stop.code(), FAILED | BAD_CONNECTION)
}

async fn register(session: &Session, options: &Options) -> Result<(), Stop> {
    let mut ended = session::interrupted()?;
    let Settings { engine, backend, .. } = &options.settings;
    say(&format!(
        "following the containers at {}; entries go below {}/",
        engine.socket, backend.root
    ));
    let registrar = Registrar::start(&session.client, options.timing, say);
    tokio::select! {
        never = containers::follow(&options.settings, &session.client, &registrar) => match never {},
        _ = ended.wait() => {}
    }
    if !registrar.close(CLOSE_TIME).await {
        say("the cluster has not taken the entries out; they end with their TTL");
    }
    Ok(())
}

fn say(line: &str) {
    cli::note(&cli::escape(line.as_bytes()));
}

/// Makes the host of the URI the value of `--endpoints`.
fn with_endpoint(call: &Call, backend: &Backend) -> Result<Call, Stop> {
    const VARIABLE: &str = "ETCDCTL_ENDPOINTS";
    let mut call = call.clone();
    let Some(endpoint) = &backend.endpoint else { return Ok(call) };
    let has_variable = std::env::var_os(VARIABLE).is_some_and(|value| !value.is_empty());
    if has_variable || call.globals.is_given("endpoints") {
        let other = if has_variable { VARIABLE } else { "--endpoints" };
        let stop = Stop::error(FAILED, format!("both the URI and {other} name the cluster"));
        return Err(stop.with_hint("leave the host out of the URI, as in etcd:///services"));
    }
    call.read_environment("ETCDCTL_", [(VARIABLE.into(), endpoint.into())]);
    Ok(call)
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

async fn check_cluster(session: &Session, backend: &Backend) -> Result<(), Stop> {
    let key = format!("{}/", backend.root);
    if backend.store == Store::V2 {
        let read =
            async { session.client.v2_as_user()?.keys().get(&key, Default::default()).await };
        return match client::within(V2_TIME, read).await {
            Ok(_) | Err(client::Error::Key(_)) => Ok(()),
            Err(error) => Err(Stop::error(FAILED, format!("cannot use the v2 API: {error}"))
                .with_hint("etcd-legacy:// needs members with --enable-v2; etcd:// does not")),
        };
    }
    match session.client.range(RangeRequest { key: key.into(), ..Default::default() }).await {
        // The user may be limited to some services.
        Err(error) if !error.is_text("etcdserver: permission denied") => {
            Err(session::failed(error))
        }
        _ => Ok(()),
    }
}
