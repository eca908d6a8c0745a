//! The flags that describe an instance, for `service run` and `service register`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use cli::{Call, Flag, Kind, Stop};
use discovery::{Candidate, Check, CheckSettings, Checks, Entry, Thresholds, Timing};
use registry::{Instance, Layout, Scheme, Zone};
use skydns::Record;

use crate::shared::session::BAD_ARGUMENTS;

/// Maximum TTL, and maximum value of duration flags.
const TIME_MAX_SECONDS: u32 = 86_400;
/// Shortest interval and timeout of checks.
const CHECK_TIME_MIN: Duration = Duration::from_millis(10);
const THRESHOLD_MAX: u32 = 1000;
const CHECKS_MAX: usize = 16;
/// Maximum size of all tags together, of all metadata, and of a prefix.
const TEXT_MAX_BYTES: usize = 4096;

pub(super) const ZONE: Flag =
    Flag::new(&["zone"], Kind::Text, "DNS zone of the services").or(skydns::ZONE);
pub(super) const PREFIX: Flag =
    Flag::new(&["dns-prefix"], Kind::Text, "key prefix of the DNS records").or(skydns::PREFIX);

/// The flags of `service run`, except the last two, which control the child process.
pub(super) const REGISTER_FLAGS: &[Flag] = RUN_FLAGS.split_at(RUN_FLAGS.len() - 2).0;

pub(super) const RUN_FLAGS: &[Flag] = &[
    Flag::new(&["port"], Kind::Number, "port on which the instance listens; required"),
    Flag::new(
        &["address"],
        Kind::Text,
        "IP address or name of the instance; by default this machine's, as the cluster sees it",
    ),
    Flag::new(&["id"], Kind::Text, "instance ID; by default derived from address and port"),
    Flag::new(&["tag"], Kind::Texts, "tag of the instance; repeat it, or separate tags by commas"),
    Flag::new(&["meta"], Kind::Texts, "NAME=VALUE: metadata of the instance; may be repeated"),
    Flag::number(&["priority"], "priority in SRV answers; clients prefer lower ones").or("10"),
    Flag::number(&["weight"], "share of traffic among instances of equal priority").or("100"),
    Flag::number(&["ttl"], "seconds until the entry expires if etcdctl cannot renew it").or("10"),
    Flag::number(&["dns-ttl"], "seconds for which resolvers may cache the record").or("2"),
    Flag::new(&["drain"], Kind::Time, "time for clients to move away after the entry is gone")
        .or("3s"),
    Flag::new(
        &["check"],
        Kind::Texts,
        "tcp, /PATH, an http or https URL, grpc, cmd:COMMAND or none; may be repeated",
    )
    .or("tcp"),
    Flag::new(&["check-interval"], Kind::Time, "interval between checks").or("1s"),
    Flag::new(&["check-timeout"], Kind::Time, "timeout for each check").or("2s"),
    Flag::number(&["rise"], "consecutive passed checks that register the instance").or("2"),
    Flag::number(&["fall"], "consecutive failed checks that deregister it").or("3"),
    Flag::new(&["check-cacert"], Kind::Path, "file with the CA certificates for checks over TLS"),
    Flag::new(&["check-skip-tls-verify"], Kind::Switch, "accept any certificate in checks"),
    Flag::new(
        &["layout"],
        Kind::Texts,
        "also write the keys of registrator, grpc, go-zero, kratos or traefik; each takes =PREFIX",
    ),
    Flag::new(
        &["scheme"],
        Kind::Choice(&["http", "https", "grpc", "grpcs"]),
        "protocol in the URLs for Kratos and Traefik",
    ),
    ZONE,
    PREFIX,
    Flag::new(
        &["stop-signal"],
        Kind::Text,
        "signal that stops the command gracefully, such as an image's STOPSIGNAL",
    ),
    Flag::new(
        &["kill-timeout"],
        Kind::Time,
        "how long the command's other processes may outlive it",
    )
    .or("30s"),
];

/// An instance, and how it is checked and registered.
pub(super) struct Settings {
    pub(super) service: String,
    /// `None` if the address has to be detected.
    pub(super) address: Option<String>,
    pub(super) port: u16,
    id: Option<String>,
    /// The record, without its host.
    record: Record,
    pub(super) zone: Zone,
    layouts: Vec<Layout>,
    scheme: Option<Scheme>,
    pub(super) timing: Timing,
    pub(super) drain: Duration,
    checks: Option<Checks>,
}

impl Settings {
    /// Reads the flags. The first argument is the name of the service.
    pub(super) fn of(call: &Call) -> Result<Self, Stop> {
        if !call.flags.is_given("port") {
            return Err(bad("--port is missing: name the port on which the instance listens"));
        }
        let short = |name| number(call, name, 1..=u16::MAX.into());
        let port = short("port")?;
        let record = Record {
            port: port.into(),
            // The record omits values that equal its readers' defaults.
            priority: Some(short("priority")?).filter(|it| *it != 10).unwrap_or(0).into(),
            weight: Some(short("weight")?).filter(|it| *it != 100).unwrap_or(0).into(),
            ttl: number(call, "dns-ttl", 1..=TIME_MAX_SECONDS)?,
            tags: tags(call)?,
            meta: meta(call)?,
            ..Record::default()
        };
        let service = service(call)?;
        let layouts = layouts(call)?;
        Ok(Self {
            service,
            address: address(call)?,
            port: u16::try_from(port).unwrap_or(u16::MAX),
            id: id(call)?,
            record,
            zone: zone(call)?,
            scheme: scheme(call, &layouts)?,
            layouts,
            timing: Timing::of_ttl(number(call, "ttl", 1..=TIME_MAX_SECONDS)?),
            drain: time(call, "drain", Duration::ZERO)?,
            checks: checks(call)?,
        })
    }

    /// Builds the instance for this address. Its ID is stable across restarts, so a restarted
    /// instance replaces its stale entry.
    pub(super) fn candidate(&self, host: &str) -> Candidate {
        let id = self.id.clone().unwrap_or_else(|| skydns::label(&format!("{host}-{}", self.port)));
        let record = Record { host: host.to_owned(), ..self.record.clone() };
        let instance = Instance { service: self.service.clone(), id, record };
        let entries = self.layouts.iter().map(|it| Entry::of(it, &instance, self.scheme)).collect();
        Candidate { instance, entries, checks: self.checks.clone(), failure: None }
    }
}

/// Reads `--zone` and `--dns-prefix`.
pub(super) fn zone(call: &Call) -> Result<Zone, Stop> {
    let name = call.flags.string("zone");
    skydns::check_name(&name)
        .map_err(|why| bad(&format!("--zone {name:?} is not a DNS name: {why}")))?;
    Ok(Zone::new(&plain("dns-prefix", call.flags.string("dns-prefix"))?, &name))
}

/// Reads the first argument as the name of a service, with or without the zone.
pub(super) fn service(call: &Call) -> Result<String, Stop> {
    let (name, zone) = (call.arg(0), call.flags.string("zone"));
    let refuse =
        |why: &dyn std::fmt::Display| bad(&format!("invalid service name {name:?}: {why}"));
    skydns::check_name(&name).map_err(|why| refuse(&why))?;
    let suffix = format!(".{}", zone.trim_end_matches('.'));
    let short = name.trim_end_matches('.');
    let short = short.strip_suffix(&suffix).unwrap_or(short);
    if short.split('.').any(|label| label.eq_ignore_ascii_case("any")) {
        return Err(refuse(&"in DNS queries, `any` stands for all names"));
    }
    // Leave room for the instance ID, which adds a DNS label of up to 63 characters.
    if skydns::check_name(&format!("{}.{short}{suffix}", "i".repeat(63)))
        == Err(skydns::NameError::Long)
    {
        return Err(refuse(&"with the zone, it has more than 189 characters"));
    }
    Ok(short.to_owned())
}

fn address(call: &Call) -> Result<Option<String>, Stop> {
    if !call.flags.is_given("address") {
        return Ok(None);
    }
    let text = call.flags.string("address");
    let is_name = skydns::check_name(&text).is_ok() && text.contains(char::is_alphabetic);
    match text.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
        Ok(ip) if ip.to_canonical().is_unspecified() || ip.is_multicast() => Err(bad(&format!(
            "clients cannot connect to --address {text}: name an address of this machine, or leave \
             the flag out"
        ))),
        Ok(ip) => Ok(Some(ip.to_canonical().to_string())),
        Err(_) if is_name => Ok(Some(text)),
        Err(_) => Err(bad(&format!("--address {text:?} is neither an IP address nor a DNS name"))),
    }
}

fn id(call: &Call) -> Result<Option<String>, Stop> {
    let id = call.flags.string("id").to_ascii_lowercase();
    match skydns::label(&id) {
        _ if !call.flags.is_given("id") => Ok(None),
        label if label == id => Ok(Some(id)),
        label => Err(bad(&format!("--id {id:?} is not a valid DNS label; try {label:?}"))),
    }
}

pub(super) fn tags(call: &Call) -> Result<Vec<String>, Stop> {
    Ok(items(&plain("tag", call.flags.texts("tag").join(","))?).map(str::to_owned).collect())
}

fn meta(call: &Call) -> Result<BTreeMap<String, String>, Stop> {
    let pairs = call.flags.texts("meta");
    plain("meta", pairs.join(","))?;
    let parse = |pair: &String| match pair.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(bad(&format!("invalid --meta {pair:?}: expected NAME=VALUE"))),
    };
    pairs.iter().map(parse).collect()
}

pub(super) fn layout(text: &str, zone: &Zone) -> Result<Layout, Stop> {
    Layout::parse(text, zone)
        .map_err(|error| bad(&format!("--layout {text:?} is unknown: {error}")))
}

fn layouts(call: &Call) -> Result<Vec<Layout>, Stop> {
    let zone = zone(call)?;
    let mut layouts = vec![Layout::SkyDns(zone.clone())];
    let mut prefixes = BTreeSet::new();
    for text in items(&plain("layout", call.flags.texts("layout").join(","))?) {
        let layout = layout(text, &zone)?;
        if layouts.contains(&layout) {
            continue;
        }
        if !prefixes.insert(layout.key_of("")) {
            return Err(bad(&format!(
                "--layout {text:?} would overwrite the key of another layout: add =PREFIX"
            )));
        }
        layouts.push(layout);
    }
    Ok(layouts)
}

fn scheme(call: &Call, layouts: &[Layout]) -> Result<Option<Scheme>, Stop> {
    let text = call.flags.string("scheme");
    let is_used = layouts.iter().any(|it| matches!(it, Layout::Kratos(_) | Layout::Traefik(_)));
    match Scheme::parse(&text) {
        None if !text.is_empty() => {
            Err(bad(&format!("invalid --scheme {text:?}: expected http, https, grpc or grpcs")))
        }
        Some(_) if !is_used => Err(bad("--scheme needs --layout kratos or --layout traefik")),
        scheme => Ok(scheme),
    }
}

fn checks(call: &Call) -> Result<Option<Checks>, Stop> {
    let tls = tls::ClientSettings {
        ca: call.flags.text("check-cacert").map(Into::into),
        skip_verify: call.flags.is("check-skip-tls-verify"),
        ..tls::ClientSettings::default()
    };
    let mut texts = call.flags.texts("check");
    match texts.len() {
        0 => texts.push("tcp".to_owned()),
        1..=CHECKS_MAX => {}
        _ => return Err(bad(&format!("--check may be given at most {CHECKS_MAX} times"))),
    }
    let has_tls = texts
        .iter()
        .any(|text| matches!(gourl::Url::split(text).scheme().unwrap_or(text), "https" | "grpcs"));
    if !has_tls && (tls.ca.is_some() || tls.skip_verify) {
        return Err(bad(&format!(
            "--check {:?} uses no TLS: write https:///PATH or grpcs",
            texts[0]
        )));
    }
    let settings = CheckSettings { timeout: time(call, "check-timeout", CHECK_TIME_MIN)?, tls };
    let mut all = Vec::new();
    for text in texts {
        match Check::parse(&text, &settings)
            .map_err(|why| bad(&format!("--check {text:?}: {why}")))?
        {
            Some(check) => all.push(check),
            // `none` cancels all earlier checks, such as a wrapper script's default.
            None => all.clear(),
        }
    }
    let interval = time(call, "check-interval", CHECK_TIME_MIN)?;
    let thresholds = Thresholds {
        rise: number(call, "rise", 1..=THRESHOLD_MAX)?,
        fall: number(call, "fall", 1..=THRESHOLD_MAX)?,
    };
    Ok((!all.is_empty()).then_some(Checks { all, interval, thresholds }))
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Refuses a string that would break a line of a configuration file, or be too large for an entry.
pub(super) fn plain(flag: &str, text: String) -> Result<String, Stop> {
    if text.len() > TEXT_MAX_BYTES || text.contains(char::is_control) {
        let rule = format!("at most {TEXT_MAX_BYTES} bytes, and no control characters");
        return Err(bad(&format!("--{flag} may have {rule}")));
    }
    Ok(text)
}

fn number(call: &Call, flag: &str, range: RangeInclusive<u32>) -> Result<u32, Stop> {
    let number = u32::try_from(call.flags.number(flag)).ok().filter(|it| range.contains(it));
    number
        .ok_or_else(|| bad(&format!("--{flag} must be from {} to {}", range.start(), range.end())))
}

pub(super) fn time(call: &Call, flag: &str, min: Duration) -> Result<Duration, Stop> {
    let range = min..=Duration::from_secs(TIME_MAX_SECONDS.into());
    let time = call.flags.time(flag).filter(|time| range.contains(time));
    time.ok_or_else(|| bad(&format!("--{flag} must be from {}ms to 24h", min.as_millis())))
}

pub(super) fn bad(text: &str) -> Stop {
    Stop::error(BAD_ARGUMENTS, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Settings, Stop> {
        let args: Vec<_> = line.split(' ').map(Into::into).collect();
        Settings::of(&super::super::register::COMMAND.parse(&args).unwrap())
    }

    #[test]
    fn flags_determine_the_registered_key_and_value() {
        for (line, expected) in [
            ("web --port 80", {
                r#"/skydns/internal/service/web/10-0-0-1-80 {"host":"10.0.0.1","port":80,"ttl":2}"#
            }),
            ("web.service.internal. --port 80 --address [fd00:0::1] --layout skydns", {
                r#"/skydns/internal/service/web/fd00--1-80 {"host":"fd00::1","port":80,"ttl":2}"#
            }),
            (
                "Web --port 1 --id A --zone lan --dns-prefix /d --weight 5 --priority 7 --tag a,b --tag c",
                {
                    r#"/d/lan/web/a {"host":"10.0.0.1","port":1,"priority":7,"weight":5,"ttl":2,"tags":["a","b","c"]}"#
                },
            ),
            ("web --port 1 --id a --address h.lan --layout registrator", "/services/web/a h.lan:1"),
            ("web --port 1 --id a --layout grpc,registrator=/r", "/r/web/a 10.0.0.1:1"),
        ] {
            let Ok(settings) = read(line) else { panic!("{line}") };
            let mut candidate =
                settings.candidate(settings.address.as_deref().unwrap_or("10.0.0.1"));
            let last = candidate.entries.pop().unwrap();
            assert_eq!(format!("{} {}", last.key, last.value), expected);
        }
    }

    #[test]
    fn errors_name_the_flag_and_the_remedy() {
        let long = format!("{} --port 1", ["a".repeat(60).as_str(); 3].join("."));
        for (line, expected) in [
            ("web", "--port is missing"),
            ("web --port 65536", "--port must be from 1 to 65535"),
            ("my/web --port 1", "it contains '/'; use letters"),
            ("any --port 1", "stands for all names"),
            (&long, "more than 189 characters"),
            ("web --port 1 --zone a..b", "--zone \"a..b\" is not a DNS name"),
            ("web --port 1 --address 0.0.0.0", "clients cannot connect"),
            ("web --port 1 --address ::", "clients cannot connect"),
            ("web --port 1 --address=", "neither an IP address nor a DNS name"),
            ("web --port 1 --address 10.0.0.256", "neither"),
            ("web --port 1 --address 10.0.0.1:80", "neither"),
            ("web --port 1 --id a.b", "try \"a-b\""),
            ("web --port 1 --tag a\nb", "no control characters"),
            ("web --port 1 --ttl 0", "--ttl must be from 1 to 86400"),
            ("web --port 1 --rise -1", "--rise must be from 1 to 1000"),
            ("web --port 1 --check-interval 0s", "from 10ms to 24h"),
            ("web --port 1 --check ping", "expected tcp, /PATH"),
            ("web --port 1 --check-skip-tls-verify", "uses no TLS"),
            ("web --port 1 --check https --check-cacert /no/such", "/no/such"),
            ("web --port 1 --layout consul", "is unknown"),
            ("web --port 1 --layout grpc,go-zero", "would overwrite"),
            ("web --port 1 --scheme grpc", "needs --layout kratos"),
            ("web --port 1 --meta =a", "expected NAME=VALUE"),
        ] {
            let Err(stop) = read(line) else { panic!("{line}") };
            assert!(stop.text().contains(expected), "{line}: {}", stop.text());
        }
    }
}
