//! `service list` and `service watch`: print the instances of services.

use cli::{Call, Command, Flag, Stop, escape, print};
use discovery::{Change, Follower, Instance, Listing, Zone};
use serde::Serialize;

use super::settings::{self, PREFIX, ZONE, bad};
use crate::v3::session::{self, BAD_FEATURE, Session, failed};
use crate::v3::show::Kind;

const FLAGS: &[Flag] = &[ZONE, PREFIX];

pub(super) const LIST: Command =
    Command::new("list", "[name]", "print the instances of one service, or of all", FLAGS, list)
        .with_details(
            "Prints ADDRESS:PORT for each instance; without a name, the service before it.\n\
             -w json and -w table also show ID, priority, weight and tags.",
        );

pub(super) const WATCH: Command =
    Command::new("watch", "[name]", "print instances as they come and go", FLAGS, watch)
        .with_details(
            "Prints + ADDRESS:PORT for each instance that is there or comes, and - ADDRESS:PORT when it goes;\n\
             without a name, the service before the address. -w json prints one object for each change.",
        );

/// An instance as JSON, with the defaults that DNS uses.
#[derive(Serialize)]
struct Shown<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    event: Option<&'a str>,
    service: &'a str,
    id: &'a str,
    address: &'a str,
    port: i64,
    priority: i64,
    weight: i64,
    tags: &'a [String],
}

impl<'a> Shown<'a> {
    fn of(Instance { service, id, record }: &'a Instance) -> Self {
        let priority = if record.priority == 0 { 10 } else { record.priority };
        let weight = if record.weight == 0 { 100 } else { record.weight };
        let (address, port, tags) = (&record.host, record.port, &record.tags);
        Self { event: None, service, id, address, port, priority, weight, tags }
    }
}

fn list(call: &Call) -> Result<(), Stop> {
    let (zone, service) = wanted(call)?;
    session::run(call, async |session: Session| {
        check_format(&session, &[Kind::Simple, Kind::Json, Kind::Table])?;
        let listing = Listing::read(&session.client, &zone, &service).await.map_err(failed)?;
        let instances = listing.instances.iter();
        print(&match session.format.kind {
            Kind::Json => json(&instances.map(Shown::of).collect::<Vec<_>>()),
            Kind::Table => {
                let heads = ["service", "id", "address", "priority", "weight", "tags"];
                cli::table(&heads, &instances.map(row).collect::<Vec<_>>())
            }
            _ => instances.map(|instance| line(instance, &service)).collect(),
        })
    })
}

fn watch(call: &Call) -> Result<(), Stop> {
    let (zone, service) = wanted(call)?;
    session::run(call, async |session: Session| {
        check_format(&session, &[Kind::Simple, Kind::Json])?;
        let mut follower = Follower::new(&session.client, zone, service.clone());
        loop {
            let changes = Box::pin(follower.next()).await.map_err(failed)?;
            let lines = changes.iter().map(|change| {
                let (event, sign, instance) = match change {
                    Change::Added(instance) => ("add", Some('+'), instance),
                    Change::Updated(instance) => ("update", None, instance),
                    Change::Removed(instance) => ("remove", Some('-'), instance),
                };
                match (session.format.kind, sign) {
                    (Kind::Json, _) => json(&Shown { event: Some(event), ..Shown::of(instance) }),
                    (_, Some(sign)) => format!("{sign} {}", line(instance, &service)),
                    (_, None) => String::new(),
                }
            });
            print(&lines.collect::<String>())?;
        }
    })
}

/// Reads the zone and the name of the service, which is empty for all services.
fn wanted(call: &Call) -> Result<(Zone, String), Stop> {
    let service = match call.arguments.len() {
        0 => String::new(),
        1 => settings::service(call)?,
        _ => return Err(bad(&format!("{} takes at most one name", call.name()))),
    };
    Ok((settings::zone(call)?, service))
}

fn check_format(session: &Session, formats: &[Kind]) -> Result<(), Stop> {
    if formats.contains(&session.format.kind) {
        return Ok(());
    }
    let text = format!("{} does not support this output format", session.call.name());
    Err(Stop::error(BAD_FEATURE, text).with_hint("use -w simple or -w json"))
}

fn line(instance: &Instance, wanted: &str) -> String {
    let endpoint = instance.endpoint();
    let text =
        if wanted.is_empty() { format!("{} {endpoint}", instance.service) } else { endpoint };
    escape(text.as_bytes()) + "\n"
}

fn row(instance: &Instance) -> Vec<String> {
    let Shown { service, id, priority, weight, tags, .. } = Shown::of(instance);
    let (priority, weight) = (priority.to_string(), weight.to_string());
    vec![service.into(), id.into(), instance.endpoint(), priority, weight, tags.join(",")]
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("texts and numbers can be written as JSON") + "\n"
}
