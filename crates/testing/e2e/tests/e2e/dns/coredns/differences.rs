//! The differences from CoreDNS that are meant. Each counts only for a question that touches a
//! record with its cause.

use std::net::IpAddr;

use hickory_proto::op::{Message, ResponseCode};
use serde_json::Value;

use super::sections;
use super::world::World;

/// Returns why CoreDNS would not respond.
pub(super) fn reason_not_to_ask(world: &World, name: &str, kind: &str) -> Option<&'static str> {
    let servers = matching(world, &path("dns/ns"));
    let fails = servers.is_empty() || servers.iter().any(|(_, record)| !record.is_object());
    (kind == "NS" && name.eq_ignore_ascii_case(&world.zone) && fails)
        .then_some("CoreDNS before 1.12.2 is silent if it cannot read the NS records of a zone")
}

/// Returns why two responses may differ.
pub(super) fn reason(
    world: &World,
    name: &str,
    kind: &str,
    ours: &Message,
    theirs: &Message,
) -> Option<&'static str> {
    let asked = path_of(world, name)?;
    let start = match (&asked[..], kind) {
        ([], "NS") => path("dns/ns"),
        ([], "A" | "AAAA" | "HINFO") if !matching(world, &path("dns/apex")).is_empty() => {
            path("dns/apex")
        }
        _ => asked.clone(),
    };
    let mut touched = Touched { world, names: Vec::new(), has_loop: false };
    touched.visit(start.clone(), &mut Vec::new());
    let is_exact = ["CNAME", "PTR", "TXT", "NS"].contains(&kind);
    let fixed = fixed_part(&asked);
    let code = theirs.metadata.response_code;
    let is_denied = code == ResponseCode::NXDomain && sections(ours)[0] == ["noerror"];
    let own = matching(world, &start);
    let is_stripped = |record: &Value| !record["targetstrip"].is_null();
    let has_targets = ["SRV", "MX"].contains(&kind);
    let reasons = [
        (
            "we skip a broken record",
            code == ResponseCode::ServFail && touched.any(|it| !it.is_object()),
        ),
        ("we skip an NS record without an address", code == ResponseCode::ServFail && kind == "NS"),
        ("we never deny the zone itself", is_denied && asked.is_empty()),
        (
            "we do not deny a name that has records below it",
            is_denied && is_exact && !matching(world, &fixed).is_empty(),
        ),
        (
            "CoreDNS before 1.9.2 looks for TXT only exactly at the name",
            kind == "TXT" && touched.names.iter().any(|name| is_inexact(world, name)),
        ),
        (
            "we name the address of an MX like its target, also with targetstrip",
            kind == "MX" && sections(ours)[0] == sections(theirs)[0] && touched.any(is_stripped),
        ),
        (
            "we strip no labels from a host that is a name",
            has_targets && own.iter().any(|(_, it)| is_named(it) && is_stripped(it)),
        ),
        (
            "we let a text beside a name matter only to TXT",
            !is_exact && touched.any(|it| is_named(it) && !it["text"].is_null()),
        ),
    ];
    first_that_applies(&reasons).or_else(|| reason_in_names(&touched, has_targets))
}

/// Returns the reasons that depend on how the records of the touched names lie.
fn reason_in_names(touched: &Touched<'_>, has_targets: bool) -> Option<&'static str> {
    let world = touched.world;
    let reasons = [
        (
            "we keep a name's own record beside those below",
            touched.names.iter().any(|name| {
                let found = matching(world, &fixed_part(name));
                found.len() > 1 && found.iter().any(|(key, _)| key.len() == fixed_part(name).len())
            }),
        ),
        (
            "we give a name one CNAME",
            touched.names.iter().skip(has_targets.into()).any(|name| {
                matching(world, name).iter().filter(|(_, it)| is_named(it)).count() > 1
            }),
        ),
        ("we drop a loop of CNAMEs before it repeats a name", touched.has_loop),
        (
            "we match a stored * when nothing else does",
            touched.names.iter().any(|name| {
                let covers = |key: &Vec<&str>| {
                    key.split_last().is_some_and(|(last, parent)| {
                        *last == "*" && name.iter().take(parent.len()).eq(parent)
                    })
                };
                matching(world, name).is_empty() && world.records.keys().any(covers)
            }),
        ),
        (
            "we skip a broken record",
            touched.names[1..]
                .iter()
                .flat_map(|it| matching(world, it))
                .any(|it| !it.1.is_object()),
        ),
    ];
    first_that_applies(&reasons)
}

fn first_that_applies(reasons: &[(&'static str, bool)]) -> Option<&'static str> {
    reasons.iter().find(|(_, applies)| *applies).map(|(reason, _)| *reason)
}

/// The names that a question leads to, the asked one first.
struct Touched<'a> {
    world: &'a World,
    names: Vec<Vec<String>>,
    has_loop: bool,
}

impl Touched<'_> {
    fn visit(&mut self, name: Vec<String>, chain: &mut Vec<Vec<String>>) {
        self.names.push(name.clone());
        if let Some(place) = chain.iter().position(|it| *it == name) {
            self.has_loop |= place + 1 < chain.len();
            return;
        }
        let hosts = matching(self.world, &name).into_iter().filter_map(|it| it.1["host"].as_str());
        let targets: Vec<_> = hosts.filter_map(|host| path_of(self.world, host)).collect();
        chain.push(name);
        targets.into_iter().for_each(|target| self.visit(target, chain));
        chain.pop();
    }

    fn any(&self, has_cause: impl Fn(&Value) -> bool) -> bool {
        self.names.iter().flat_map(|name| matching(self.world, name)).any(|(_, it)| has_cause(it))
    }
}

fn matching<'a>(world: &'a World, name: &[String]) -> Vec<(&'a Vec<&'static str>, &'a Value)> {
    let matches = |key: &[&str]| {
        key.len() >= name.len()
            && name.iter().zip(key).all(|(it, key)| is_wildcard(it) || it == key)
    };
    world.records.iter().filter(|(key, _)| matches(key)).collect()
}

/// Whether a name stands for other records than one exactly at it.
fn is_inexact(world: &World, name: &[String]) -> bool {
    matching(world, name).iter().any(|(key, _)| **key != name)
}

/// Returns the labels before the first wildcard, which are those by which CoreDNS reads keys.
fn fixed_part(name: &[String]) -> Vec<String> {
    name.iter().take_while(|label| !is_wildcard(label)).cloned().collect()
}

fn path_of(world: &World, name: &str) -> Option<Vec<String>> {
    let name = name.to_lowercase();
    let labels = name.strip_suffix(&world.zone)?.rsplit('.').filter(|label| !label.is_empty());
    Some(labels.map(str::to_owned).collect())
}

fn path(text: &str) -> Vec<String> {
    text.split('/').map(str::to_owned).collect()
}

fn is_wildcard(label: &str) -> bool {
    ["*", "any"].contains(&label)
}

fn is_named(record: &Value) -> bool {
    record["host"].as_str().is_some_and(|host| host.parse::<IpAddr>().is_err())
}
