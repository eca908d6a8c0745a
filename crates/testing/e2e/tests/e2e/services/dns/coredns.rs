//! Users of CoreDNS get the same addresses from the same keys: wildcards, groups and the apex.
//! `real_resolvers` checks the rest, where the RFCs decide.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;

use e2e::{Process, TIMEOUT, eventually};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::random_zone::RandomZone;
use super::resolver::Resolver;
use super::{Writer, resolver, start};

const ZONES: u64 = 40;
const QUERIES_PER_ZONE: usize = 50;
/// The port on the member's address.
const COREDNS_PORT: u16 = 8054;

#[test]
fn random_names_resolve_as_in_coredns() {
    let mut rng = StdRng::seed_from_u64(1);
    let zones = (0..ZONES).map(|number| format!("z{number}.test"));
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
    eventually("CoreDNS", TIMEOUT, || theirs.tcp("z0.test. SOA"));

    let writer = Writer::new(member);
    let mut found = 0;
    for zone in zones {
        let mut world = RandomZone::generate(zone, &mut rng);
        // CoreDNS hides a record that has others under it, and has no stored wildcards.
        let paths: Vec<_> = world.records.keys().cloned().collect();
        world.records.retain(|path, record| {
            record["host"].as_str().is_some_and(|host| host.parse::<std::net::IpAddr>().is_ok())
                && !path.iter().any(|label| label.contains(['*', '.', ':']))
                && !paths.iter().any(|other| other != path && other.starts_with(path))
        });
        writer.put_all(world.pairs(), 0);
        for kind in ["A", "AAAA"].iter().cycle().take(QUERIES_PER_ZONE) {
            let query = format!("{}. {kind}", world.query(&mut rng).0);
            let [mut ours, theirs] = [&ours, &theirs].map(|server| {
                let answers = server.udp(&query, Some(8192)).answers;
                answers.iter().filter_map(|it| it.data.ip_addr()).collect::<BTreeSet<_>>()
            });
            // Unlike CoreDNS, etch lists itself as the zone's name server.
            ours.remove(&host);
            assert_eq!(ours, theirs, "{query} {:#?}", world.pairs());
            found += ours.len();
        }
    }
    assert!(found > 1000, "{found}");
}
