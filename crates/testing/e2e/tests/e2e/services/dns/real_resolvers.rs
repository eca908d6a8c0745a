//! Random records and large services through unbound, BIND and dnsmasq, in a network that has only
//! loopback. This needs root. `ETCH_DIFFERENTIAL_SEED` changes the records.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use e2e::namespace::{isolated, run};
use e2e::{Cluster, Process, TIMEOUT, eventually};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::random_zone::RandomZone;
use super::resolver::{Resolver, summary};
use super::{Writer, instances, resolver, start};

/// Each command, and its configuration.
const RESOLVERS: [(&str, &str); 3] = [
    (
        "unbound -d -c FILE",
        r#"server: interface: OWN username: "" chroot: "" pidfile: "" use-syslog: no module-config: iterator
           do-not-query-localhost: no qname-minimisation-strict: yes harden-below-nxdomain: yes
           stub-zone: name: "ZONE" stub-addr: MEMBER@8053"#,
    ),
    (
        "named -g -4 -n 1 -c FILE",
        r#"controls {}; options { listen-on { OWN; }; pid-file none; session-keyfile none; dnssec-validation no; };
           zone "ZONE" { type forward; forward only; forwarders { MEMBER port 8053; }; };"#,
    ),
    (
        "dnsmasq -d -C FILE",
        "no-resolv\nno-hosts\nbind-interfaces\nlisten-address=OWN\nserver=/ZONE/MEMBER#8053",
    ),
];

/// Runs `test` with a member for these zones, and each resolver in front of it.
fn with_resolvers(zones: &[String], test: impl FnOnce(&Cluster, &[(&str, Resolver)]) + Send) {
    isolated(|| {
        run("ip", ["link", "set", "lo", "up"]);
        let cluster = start("dns-resolvers", 1, &[("dns-zones", &zones.join(","))]);
        let mut processes = Vec::new();
        let resolvers = RESOLVERS.map(|(line, configuration)| {
            let (name, arguments) = line.split_once(' ').expect("arguments");
            let own = cluster.addresses().claim();
            run("ip", ["address", "add", &own.to_string(), "dev", "lo"]);
            let (general, of_zone) = configuration.rsplit_once('\n').expect("two parts");
            let lines = zones.iter().map(|zone| format!("\n{}", of_zone.replace("ZONE", zone)));
            let text = general.replace("OWN", &own.to_string()) + &lines.collect::<String>();
            let file = cluster.directory().join(name);
            std::fs::write(&file, text.replace("MEMBER", &cluster.hosts()[0].to_string()) + "\n")
                .expect("write");
            let mut command = Command::new(format!("/usr/sbin/{name}"));
            command.args(arguments.replace("FILE", &file.to_string_lossy()).split(' '));
            command.current_dir(cluster.directory().path());
            processes.push(Process::spawn(name, command, &file.with_extension("log")));
            let resolver = Resolver::new((own, 53).into());
            eventually(name, TIMEOUT, || {
                resolver.tcp(&format!("{}. SOA", zones[0]))?.answers.pop()
            });
            (name, resolver)
        });
        test(&cluster, &resolvers);
    });
}

/// Asks as a stub resolver does. dnsmasq caches only what it gets over UDP.
fn ask(resolver: &Resolver, query: &str) -> Message {
    let response = resolver.udp(query, Some(1232));
    if response.metadata.truncation { resolver.tcp(query).expect("a listener") } else { response }
}

fn data(message: &Message) -> BTreeSet<String> {
    let answers = message.answers.iter().filter(|it| it.record_type() != RecordType::SOA);
    answers.map(|it| it.data.to_string().to_lowercase()).collect()
}

fn has_alias(message: &Message) -> bool {
    message.answers.iter().any(|it| it.record_type() == RecordType::CNAME)
}

#[test]
fn real_resolvers_return_random_records_unchanged_and_resolve_their_targets() {
    let seed = std::env::var("ETCH_DIFFERENTIAL_SEED").map_or(1, |it| it.parse().unwrap());
    let mut rng = StdRng::seed_from_u64(seed);
    let mut zones: Vec<String> = (0..25).map(|number| format!("z{number}.lan")).collect();
    zones.insert(0, "example".to_owned());
    with_resolvers(&zones, |cluster, resolvers| {
        let (writer, member) = (Writer::new(cluster.member(0)), resolver(cluster.member(0)));
        writer.put("/skydns/example/elsewhere", "{'host':'192.0.2.1'}");
        let mut resolved = 0;
        for zone in &zones[1..] {
            let world = RandomZone::generate(zone.clone(), &mut rng);
            writer.put_all(world.pairs(), 0);
            for _ in 0..40 {
                let (name, kind) = world.query(&mut rng);
                let query = format!("{name}. {kind}");
                let direct = ask(&member, &query);
                for (through, resolver) in resolvers {
                    let passed = ask(resolver, &query);
                    let context = || {
                        format!(
                            "{through}: {query}\n{}\n{}\n{:#?}",
                            summary(&direct),
                            summary(&passed),
                            world.pairs()
                        )
                    };
                    assert_eq!(
                        passed.metadata.response_code,
                        direct.metadata.response_code,
                        "{}",
                        context()
                    );
                    // Aliases rotate, and a resolver applies a cached one to all types.
                    let has_port = |it: &RData| matches!(it, RData::SRV(it) if it.port != 0);
                    if !(has_alias(&direct) || has_alias(&passed))
                        || direct.answers.iter().any(|it| has_port(&it.data))
                    {
                        assert_eq!(data(&passed), data(&direct), "{}", context());
                    }
                    for target in passed.answers.iter().filter_map(|it| target(&it.data)) {
                        let has_address = |kind| {
                            ask(resolver, &format!("{target} {kind}"))
                                .answers
                                .iter()
                                .any(|it| it.data.ip_addr().is_some())
                        };
                        assert!(
                            has_address("A") || has_address("AAAA"),
                            "{target} from {}",
                            context()
                        );
                        resolved += 1;
                    }
                }
            }
        }
        assert!(resolved > 500, "{resolved}");
    });
}

/// The name in a record to which a client would connect.
fn target(data: &RData) -> Option<String> {
    let name = match data {
        RData::SRV(it) => &it.target,
        RData::MX(it) => &it.exchange,
        RData::NS(it) => &it.0,
        RData::SOA(it) => &it.mname,
        _ => return None,
    };
    Some(name.iter().map(|label| format!("{}.", label.escape_ascii())).collect())
}

#[test]
fn large_and_restarted_services_resolve() {
    with_resolvers(&["shop.lan".to_owned()], |cluster, resolvers| {
        let writer = Writer::new(cluster.member(0));
        writer.put_all(instances("large", 2000), 0);
        for (through, resolver) in resolvers {
            assert_eq!(ask(resolver, "large SRV").answers.len(), 100, "{through}");
            assert_eq!(ask(resolver, "_large._tcp SRV").answers.len(), 100, "{through}");
            assert_eq!(ask(resolver, "web A").metadata.response_code, ResponseCode::NXDomain);
        }
        writer.put_all(instances("web", 1), 0);
        let restarted = Instant::now();
        for (through, resolver) in resolvers {
            eventually(through, TIMEOUT, || ask(resolver, "web A").answers.pop());
        }
        assert!(restarted.elapsed() < Duration::from_secs(15));
    });
}
