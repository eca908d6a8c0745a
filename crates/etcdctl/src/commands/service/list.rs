//! `service list` and `service watch`: print the instances of services.

use std::collections::BTreeMap;

use cli::{Call, Clock, Command, Flag, Stop, escape, print};
use discovery::{Change, Follower, Listing, Overview};
use registry::{Instance, Layout, State};
use serde::Serialize;

use super::settings::{self, PREFIX, ZONE, bad};
use crate::shared::session::{self, BAD_FEATURE, Session, failed};
use crate::shared::show::Kind;

const ALL: Flag = Flag::new(
    &["all"],
    cli::Kind::Switch,
    "also show failing and disabled instances, and services that are down",
);
const TAG: Flag =
    Flag::new(&["tag"], cli::Kind::Texts, "only instances with this tag; may be repeated");
const LAYOUT: Flag = Flag::new(
    &["layout"],
    cli::Kind::Text,
    "read the keys of registrator, grpc, go-zero, kratos or traefik; takes =PREFIX",
)
.or("skydns");
const HEADS: [&str; 6] = ["service", "id", "address", "priority", "weight", "tags"];

pub(super) const LIST: Command = Command::new(
    "list",
    "[name]",
    "print the instances of one service, or of all",
    &[ALL, TAG, LAYOUT, ZONE, PREFIX],
    list,
)
.with_details(
    "Prints ADDRESS:PORT for each instance; without a name, each line starts with the service.\n\
             -w json and -w table also show ID, priority, weight and tags.",
);

pub(super) const WATCH: Command =
    Command::new("watch", "[name]", "print instances as they come and go", &[TAG, LAYOUT, ZONE, PREFIX], watch)
        .with_details(
            "Prints + ADDRESS:PORT for each instance that exists or appears, and - ADDRESS:PORT when it leaves;\n\
             without a name, the service precedes the address. -w json prints one object for each change.",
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
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    meta: &'a BTreeMap<String, String>,
}

/// A row of `list --all`: an instance, or a service that is down.
#[derive(Serialize)]
#[serde(untagged)]
enum Row<'a> {
    Instance {
        #[serde(flatten)]
        shown: Shown<'a>,
        #[serde(skip)]
        instance: &'a Instance,
        state: &'a str,
        #[serde(skip_serializing_if = "String::is_empty")]
        since: String,
        #[serde(skip_serializing_if = "str::is_empty")]
        reason: &'a str,
    },
    Service {
        service: &'a str,
        state: &'a str,
    },
}

/// What the arguments select.
struct Selection {
    layout: Layout,
    /// Empty for all services.
    service: String,
    tags: Vec<String>,
}

impl<'a> Shown<'a> {
    fn of(Instance { service, id, record }: &'a Instance) -> Self {
        let priority = if record.priority == 0 { 10 } else { record.priority };
        let weight = if record.weight == 0 { 100 } else { record.weight };
        let (address, port, tags) = (&record.host, record.port, &record.tags);
        Self { event: None, service, id, address, port, priority, weight, tags, meta: &record.meta }
    }
}

fn list(call: &Call) -> Result<(), Stop> {
    let Selection { layout, service, tags } = selection(call)?;
    session::run(call, async |session: Session| {
        check_format(&session, &[Kind::Simple, Kind::Json, Kind::Table])?;
        if call.flags.is("all") {
            let Layout::SkyDns(zone) = &layout else {
                return Err(bad(
                    "--all cannot be used with --layout: other registries store only healthy instances",
                ));
            };
            let mut overview =
                Overview::read(&session.client, zone, &service).await.map_err(failed)?;
            if overview.instances.is_empty() {
                note_records_in_v2(&session, &layout, &service).await;
            }
            overview.instances.retain(|_, (instance, ..)| instance.has_tags(&tags));
            return print(&all(&overview, session.format.kind, &service));
        }
        let listing = Listing::read(&session.client, &layout, &service).await.map_err(failed)?;
        if let Some(cause) = &listing.unread_v2 {
            note_unread_v2(cause);
        } else if listing.instances.is_empty() {
            note_records_in_v2(&session, &layout, &service).await;
        }

        let instances = listing.instances.iter().filter(|it| it.has_tags(&tags));
        print(&match session.format.kind {
            Kind::Json => json(&instances.map(Shown::of).collect::<Vec<_>>()),
            Kind::Table => cli::table(&HEADS, &instances.map(row).collect::<Vec<_>>()),
            _ => instances.map(|instance| line(instance, &service)).collect(),
        })
    })
}

fn note_unread_v2(cause: &str) {
    cli::caveat(&format!("Warning: v2 keys were not looked at: {cause}"));
    cli::hint(
        "registrator writes to v2; use a member that serves v2, and root or a user whom both APIs admit",
    );
}

/// SkyDNS and registrator keep DNS records in v2, but DNS and these commands serve only those in v3.
async fn note_records_in_v2(session: &Session, layout: &Layout, service: &str) {
    if !matches!(layout, Layout::SkyDns(_)) {
        return;
    }

    let key = layout.key_of(service);
    if matches!(session.client.v2_keys_exist(&key).await, Ok(Some(true))) {
        cli::caveat(&format!("Warning: the v2 keys under {key} were not looked at"));
        cli::hint("DNS and `service` read these records from v3; `etcdutl v2-to-v3` copies them");
    }
}

fn all(overview: &Overview, format: Kind, wanted: &str) -> String {
    let clock = Clock::local();
    let instances = overview.instances.values().map(|(instance, state, status)| Row::Instance {
        shown: Shown::of(instance),
        instance,
        state: state.name(),
        since: if *state == State::Passing { String::new() } else { clock.show(status.since_ms) },
        reason: &status.reason,
    });
    let down = overview.down.iter().map(|service| Row::Service { service, state: "down" });
    let rows: Vec<Row<'_>> = instances.chain(down).collect();
    let cells = |it: &Row<'_>| match it {
        Row::Instance { instance, state, since, reason, .. } => {
            [row(instance), [*state, since, reason].map(str::to_owned).into()].concat()
        }
        Row::Service { service, state } => {
            [*service, "", "", "", "", "", state, "", ""].map(str::to_owned).into()
        }
    };
    let text = |it: &Row<'_>| match it {
        Row::Instance { instance, state, since, reason, .. } => {
            let why =
                if since.is_empty() { String::new() } else { format!(" since {since}: {reason}") };
            format!("{} {state}{}\n", line(instance, wanted).trim_end(), escape(why.as_bytes()))
        }
        Row::Service { service, state } => format!("{service} {state}\n"),
    };
    match format {
        Kind::Json => json(&rows),
        Kind::Table => {
            let heads = [&HEADS[..], &["state", "since", "reason"]].concat();
            cli::table(&heads, &rows.iter().map(cells).collect::<Vec<_>>())
        }
        _ => rows.iter().map(text).collect(),
    }
}

fn watch(call: &Call) -> Result<(), Stop> {
    let Selection { layout, service, tags } = selection(call)?;
    session::run(call, async |session: Session| {
        check_format(&session, &[Kind::Simple, Kind::Json])?;
        let mut follower = Follower::new(&session.client, layout, service.clone())
            .with_tags(tags)
            .with_unread_v2_report(note_unread_v2);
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

fn selection(call: &Call) -> Result<Selection, Stop> {
    let layout = settings::layout(&call.flags.string("layout"), &settings::zone(call)?)?;
    let service = match (call.arguments.len(), &layout) {
        (0, _) => String::new(),
        (1, Layout::SkyDns(_)) => settings::service(call)?,
        // In other layouts, a service name need not be a valid DNS name.
        (1, _) => call.arg(0),
        _ => return Err(bad(&format!("{} takes at most one name", call.name()))),
    };
    Ok(Selection { layout, service, tags: settings::tags(call)? })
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
    let json = serde_json::to_string(value).expect("texts and numbers can be written as JSON");
    cli::escape_json(json) + "\n"
}
