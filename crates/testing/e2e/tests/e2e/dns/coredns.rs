//! Asks CoreDNS and a member the same random questions about the same random keys.
//!
//! `ETCH_DIFFERENTIAL_SEED` and `ETCH_DIFFERENTIAL_OPERATIONS` change the run.

mod differences;
mod world;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;

use e2e::{Process, eventually};
use hickory_proto::op::Message;
use hickory_proto::rr::Record;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use self::world::World;
use super::resolver::{Resolver, summary};
use super::{PATIENCE, Writer, resolver, start};

const QUESTIONS: u64 = 2000;
const QUESTIONS_PER_ZONE: u64 = 50;
/// The port on the member's address.
const COREDNS_PORT: u16 = 8054;

#[test]
fn random_questions_are_answered_as_by_coredns() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse().expect("a number"));
    let seed = number("ETCH_DIFFERENTIAL_SEED").unwrap_or(1);
    let count = number("ETCH_DIFFERENTIAL_OPERATIONS").unwrap_or(QUESTIONS);
    let mut rng = StdRng::seed_from_u64(seed);
    let zones = (0..count.div_ceil(QUESTIONS_PER_ZONE)).map(|number| format!("z{number}.test"));
    let zones: Vec<String> = zones.collect();
    let cluster = start("dns-coredns", 1, &[("dns-zones", &zones.join(","))]);
    let (member, directory) = (cluster.member(0), cluster.directory().path());
    let (host, url, zone_list) = (member.client().ip(), member.client_url(), zones.join(" "));
    let corefile = format!(
        "test:{COREDNS_PORT} {{\nbind {host}\netcd {zone_list} {{\nendpoint {url}\n}}\n}}\n"
    );
    std::fs::write(directory.join("Corefile"), corefile).expect("write");
    let mut command = Command::new(std::env::var("CLIENTS_COREDNS").expect("CLIENTS_COREDNS"));
    command.current_dir(directory);
    let _coredns = Process::spawn("coredns", command, &directory.join("coredns.log"));
    let (ours, theirs) = (resolver(member), Resolver::new(SocketAddr::new(host, COREDNS_PORT)));
    eventually("CoreDNS", PATIENCE, || theirs.tcp("z0.test. SOA"));

    let writer = Writer::new(member);
    let (mut equal, mut accepted) = (BTreeMap::<_, u64>::new(), BTreeMap::<_, u64>::new());
    for zone in zones {
        let world = World::generate(zone, &mut rng);
        writer.put_all(world.pairs(), 0);
        for _ in 0..QUESTIONS_PER_ZONE {
            let (name, kind) = world.question(&mut rng);
            if let Some(reason) = differences::reason_not_to_ask(&world, &name, kind) {
                *accepted.entry(reason).or_default() += 1;
                continue;
            }
            let question = format!("{name}. {kind}");
            let ours = ours.udp(&question, Some(8192));
            let theirs = as_sets(theirs.udp(&question, Some(8192)));
            if sections(&ours) == sections(&theirs) {
                *equal.entry(if ours.answers.is_empty() { "empty" } else { kind }).or_default() +=
                    1;
            } else if let Some(reason) = differences::reason(&world, &name, kind, &ours, &theirs) {
                *accepted.entry(reason).or_default() += 1;
            } else {
                let (ours, theirs, pairs) = (summary(&ours), summary(&theirs), world.pairs());
                panic!("seed {seed}: {question}\netch:    {ours}\nCoreDNS: {theirs}\n{pairs:#?}");
            }
        }
    }
    println!("equal: {equal:?}\naccepted: {accepted:#?}");
    assert!(accepted.values().sum::<u64>() < count / 4, "the differences must stay the exception");
    for kind in ["A", "AAAA", "CNAME", "MX", "NS", "PTR", "SOA", "SRV", "TXT", "empty"] {
        assert!(equal.contains_key(kind), "no equal answer of type {kind}");
    }
}

/// Returns the lines of each section of the summary, without regard to case.
fn sections(message: &Message) -> Vec<Vec<String>> {
    let lines = |section: &str| {
        let mut lines: Vec<String> = section.split("; ").map(str::to_lowercase).collect();
        lines.sort();
        lines
    };
    summary(message).split(" + ").map(lines).collect()
}

/// CoreDNS repeats resource records, and mixes TTLs in a set. We have each once, with the smallest.
fn as_sets(mut message: Message) -> Message {
    for section in [&mut message.answers, &mut message.additionals] {
        let mut kept: Vec<Record> = Vec::new();
        for record in section.drain(..) {
            if !kept.iter().any(|it| it.name == record.name && it.data == record.data) {
                kept.push(record);
            }
        }
        for record in &kept {
            let is_in_set =
                |it: &&Record| it.name == record.name && it.record_type() == record.record_type();
            let mut record = record.clone();
            record.ttl = kept.iter().filter(is_in_set).map(|it| it.ttl).fold(record.ttl, u32::min);
            section.push(record);
        }
    }
    message
}
