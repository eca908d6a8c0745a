//! `endpoint health`: checks whether members are healthy.

use std::time::{Duration, Instant};

use cli::{Call, Command, Stop};
use etch_client::etcdserverpb::alarm_request::AlarmAction;
use etch_client::etcdserverpb::{AlarmRequest, AlarmType, RangeRequest};
use etch_client::{Client, Error, Reason};
use tokio::task::JoinSet;

use super::{CLUSTER, targets};
use crate::shared::advice;
use crate::shared::session::{self, FAILED, Session};
use crate::shared::show::{Health, Healths, alarm_name};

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
        let (mut found, mut failures, mut stop) =
            (Vec::new(), Vec::new(), Stop::error(FAILED, "unhealthy cluster"));
        while let Some(Ok((health, outcome))) = asked.join_next().await {
            match outcome {
                Ok(()) => {}
                Err(Complaint::Failed(error)) => failures.push((health.endpoint.clone(), error)),
                Err(Complaint::UnknownAlarms) => {}
                Err(Complaint::Alarms(alarms)) => {
                    stop = stop.with_hints(alarms.into_iter().filter_map(alarm_hint));
                }
            }
            found.push(health);
        }

        let is_healthy = found.iter().all(|health| health.error.is_empty());
        session.show(&Healths(found))?;
        if is_healthy {
            return Ok(());
        }
        Err(advice::explain_members(&session, stop, failures).await)
    })
}

/// What is wrong with a member.
enum Complaint {
    Failed(Error),
    UnknownAlarms,
    Alarms(Vec<AlarmType>),
}

async fn ask(client: Result<Client, Error>, endpoint: String) -> (Health, Result<(), Complaint>) {
    let began = Instant::now();
    let outcome = match client {
        Ok(client) => check(&client).await,
        Err(error) => Err(Complaint::Failed(error)),
    };

    let error = match &outcome {
        Ok(()) => String::new(),
        Err(Complaint::Failed(error)) => error.to_string(),
        Err(Complaint::UnknownAlarms) => "Unable to fetch the alarm list".to_owned(),
        Err(Complaint::Alarms(alarms)) => {
            let names = alarms.iter().map(|alarm| alarm_name(*alarm).to_owned() + " ");
            format!("Active Alarm(s): {}", names.collect::<String>())
        }
    };
    (Health { endpoint, took: format_duration(began.elapsed()), error }, outcome)
}

async fn check(client: &Client) -> Result<(), Complaint> {
    let read = client.range(RangeRequest { key: KEY.into(), ..RangeRequest::default() }).await;
    match read {
        Ok(_) => {}
        // `permission denied` also counts as healthy, because the permission check needs a quorum.
        Err(error) if error.is(Reason::PermissionDenied) => {}
        Err(error) => return Err(Complaint::Failed(error)),
    }

    let request = AlarmRequest { action: AlarmAction::Get.into(), ..AlarmRequest::default() };
    let found = client.alarm(request).await.map_err(|_| Complaint::UnknownAlarms)?;
    if found.alarms.is_empty() {
        return Ok(());
    }
    Err(Complaint::Alarms(found.alarms.iter().map(|alarm| alarm.alarm()).collect()))
}

fn alarm_hint(alarm: AlarmType) -> Option<String> {
    match alarm {
        AlarmType::Nospace => advice::of_reason(Reason::NoSpace),
        AlarmType::Corrupt => advice::of_reason(Reason::Corrupt),
        AlarmType::None => None,
    }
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
