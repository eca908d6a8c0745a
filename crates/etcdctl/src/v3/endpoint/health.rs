//! `endpoint health`: checks whether members are healthy.

use std::time::{Duration, Instant};

use cli::{Call, Command, Stop};
use etch_client::etcdserverpb::alarm_request::AlarmAction;
use etch_client::etcdserverpb::{AlarmRequest, RangeRequest};
use etch_client::{Client, Error};
use tokio::task::JoinSet;

use super::{CLUSTER, targets};
use crate::v3::session::{self, FAILED, Session};
use crate::v3::show::{Health, Healths, alarm_name};

/// The key that is read to check whether the cluster responds. It does not have to exist.
const KEY: &[u8] = b"health";

pub(super) const COMMAND: Command =
    Command::new("health", "", "check whether members are healthy", &[CLUSTER], run)
        .with_details("A member is healthy if it can read a key with a quorum and has no alarm.");

fn run(call: &Call) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let mut asked = JoinSet::new();
        for (endpoint, client) in targets(&session).await? {
            asked.spawn(async move { ask(client, endpoint).await });
        }
        let mut found = Vec::new();
        while let Some(Ok(health)) = asked.join_next().await {
            found.push(health);
        }
        let sick = found.iter().filter(|health| !health.error.is_empty());
        let failures: Vec<_> = sick.map(|it| (it.endpoint.clone(), it.error.clone())).collect();
        session.show(&Healths(found))?;
        if failures.is_empty() {
            return Ok(());
        }
        Err(session.explain(Stop::error(FAILED, "unhealthy cluster"), failures).await)
    })
}

async fn ask(client: Result<Client, Error>, endpoint: String) -> Health {
    let began = Instant::now();
    let error = match client {
        Ok(client) => complaint(&client).await,
        Err(error) => error.to_string(),
    };
    Health { endpoint, took: format_duration(began.elapsed()), error }
}

/// Returns what is wrong with a member; empty if it is healthy.
async fn complaint(client: &Client) -> String {
    let read = client.range(RangeRequest { key: KEY.into(), ..RangeRequest::default() }).await;
    match read {
        Ok(_) => {}
        // `permission denied` also counts as healthy, because the permission check needs a quorum.
        Err(error) if error.is_text("etcdserver: permission denied") => {}
        Err(error) => return error.to_string(),
    }
    let request = AlarmRequest { action: AlarmAction::Get.into(), ..AlarmRequest::default() };
    let Ok(found) = client.alarm(request).await else {
        return "Unable to fetch the alarm list".to_owned();
    };
    if found.alarms.is_empty() {
        return String::new();
    }
    let names = found.alarms.iter().map(|alarm| alarm_name(alarm.alarm()).to_owned() + " ");
    format!("Active Alarm(s): {}", names.collect::<String>())
}

/// Formats a duration like Go, for example `2.96928ms` or `1.5s`.
fn format_duration(time: Duration) -> String {
    let nanos = time.as_nanos();
    let (unit, unit_nanos) = match nanos {
        0..1_000 => return format!("{nanos}ns"),
        1_000..1_000_000 => ("\u{b5}s", 1_000),
        1_000_000..1_000_000_000 => ("ms", 1_000_000),
        _ => ("s", 1_000_000_000),
    };
    let digits = unit_nanos.to_string().len() - 1;
    let fraction = format!("{:0digits$}", nanos % unit_nanos);
    let fraction = fraction.trim_end_matches('0');
    let point = if fraction.is_empty() { "" } else { "." };
    format!("{}{point}{fraction}{unit}", nanos / unit_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_like_go() {
        for (nanos, expected) in
            [(7, "7ns"), (1_500, "1.5\u{b5}s"), (2_969_280, "2.96928ms"), (5_000_000_000, "5s")]
        {
            assert_eq!(format_duration(Duration::from_nanos(nanos)), expected);
        }
    }
}
