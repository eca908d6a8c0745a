//! `service disable`, `enable` and `forget`.
//!
//! The process that has registered an instance removes its entries itself, because only it knows
//! all their layouts.

use std::time::Duration;

use cli::{Call, Clock, Command, Flag, Kind, Stop, print};
use discovery::{Entry, Overview};
use etch_client::{Client, Error};
use registry::{DISABLED_PREFIX, Instance, State, Status, Zone};
use tokio::time::{Instant, sleep};

use super::settings::{self, PREFIX, ZONE, bad};
use crate::shared::session::{self, FAILED, Session, failed};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) const DISABLE: Command = Command::new(
    "disable",
    "<name> <instance>",
    "take an instance out of service, until it is enabled again",
    &[Flag::new(&["reason"], Kind::Text, "shown by `service list --all` and the console").or("maintenance"), ZONE, PREFIX],
    |call| session::run(call, disable),
)
.with_details(
    "The instance is an ID or ADDRESS:PORT. Its process keeps running, and it stays disabled across restarts.\n\
     Example: etcdctl service disable web 10.0.0.5:8000 --reason 'kernel upgrade'",
);

pub(super) const ENABLE: Command = Command::new(
    "enable",
    "<name> <instance>",
    "let a disabled instance register again",
    &[ZONE, PREFIX],
    |call| session::run(call, enable),
);

pub(super) const FORGET: Command = Command::new(
    "forget",
    "<name>",
    "stop reporting a retired service as down",
    &[ZONE, PREFIX],
    |call| session::run(call, forget),
);

async fn disable(Session { client, call, .. }: Session) -> Result<(), Stop> {
    let reason = settings::plain("reason", call.flags.string("reason"))?;
    let (key, instance, state) = find(&client, &call).await?;
    let status = Status { since_ms: Clock::local().now_ms(), reason };
    let disabled_key = [DISABLED_PREFIX.as_bytes(), &key].concat();
    client.put_value(&disabled_key, status.to_json(&instance.record)).await.map_err(failed)?;
    let timeout = call.globals.time("command-timeout").unwrap_or_default();
    let owned_key = [state.prefix().as_bytes(), &key].concat();
    if state != State::Disabled
        && !is_removed_within(&client, &owned_key, timeout).await.map_err(failed)?
    {
        client.delete(&disabled_key).await.map_err(failed)?;
        let message = format!(
            "{} is still registered after {timeout:?}, so it was not disabled",
            instance.endpoint()
        );
        return Err(Stop::error(FAILED, message).with_hint(&format!(
            "it must be registered by a running `etcdctl service`, whose user may read {DISABLED_PREFIX}/"
        )));
    }
    print(&format!("Disabled {} of {}\n", instance.endpoint(), instance.service))
}

async fn is_removed_within(client: &Client, key: &[u8], timeout: Duration) -> Result<bool, Error> {
    let began = Instant::now();
    while client.get(key).await?.is_some() {
        if began.elapsed() > timeout {
            return Ok(false);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(true)
}

async fn enable(Session { client, call, .. }: Session) -> Result<(), Stop> {
    let (key, instance, _) = find(&client, &call).await?;
    let name = format!("{} of {}", instance.endpoint(), instance.service);
    if client.delete([DISABLED_PREFIX.as_bytes(), &key].concat()).await.map_err(failed)? {
        print(&format!("Enabled {name}; it is registered while it runs and passes its checks\n"))
    } else {
        print(&format!("{name} is not disabled\n"))
    }
}

async fn forget(Session { client, call, .. }: Session) -> Result<(), Stop> {
    let (zone, service, overview) = read(&client, &call, "the name of a service", 1).await?;
    if let Some((instance, state, _)) =
        overview.instances.values().find(|it| it.0.service.eq_ignore_ascii_case(&service))
    {
        let message =
            format!("{service} still has the {} instance {}", state.name(), instance.endpoint());
        return Err(Stop::error(FAILED, message)
            .with_hint("stop its instances, and enable the disabled ones"));
    }
    if !client.delete(Entry::of_service(&zone, &service).key).await.map_err(failed)? {
        let stop = Stop::error(FAILED, format!("there is no service {service}"));
        return Err(stop.with_hint("`etcdctl service list --all` shows the services"));
    }
    print(&format!("Forgot {service}\n"))
}

/// Returns the instance that the arguments name, with its key and state.
async fn find(client: &Client, call: &Call) -> Result<(Vec<u8>, Instance, State), Stop> {
    let (_, service, mut overview) =
        read(client, call, "the name of a service, and an ID or ADDRESS:PORT", 2).await?;
    let name = call.arg(1);
    overview.instances.retain(|_, (it, ..)| it.id_among(&service) == name || it.endpoint() == name);
    let problem = match overview.instances.pop_first() {
        Some((key, (instance, state, _))) if overview.instances.is_empty() => {
            return Ok((key, instance, state));
        }
        Some(_) => format!("{service} has several instances at {name:?}: name one by its ID"),
        None => format!("{service} has no instance {name:?}"),
    };
    Err(Stop::error(FAILED, problem)
        .with_hint(&format!("`etcdctl service list {service} --all -w table` shows them")))
}

async fn read(
    client: &Client,
    call: &Call,
    usage: &str,
    arguments: usize,
) -> Result<(Zone, String, Overview), Stop> {
    if call.arguments.len() != arguments {
        return Err(bad(&format!("{} takes {usage}", call.name())));
    }
    let zone = settings::zone(call)?;
    let service = settings::service(call)?;
    let overview = Overview::read(client, &zone, &service).await.map_err(failed)?;
    Ok((zone, service, overview))
}
