//! Addresses and names, as Go's `net` reads them.

mod members;
pub(crate) mod network;

use std::net::SocketAddr;
use std::process::Command;

use config::EndpointUrl;
use gonet::Address;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use network::{Network, Reply, with_network};

const SEED: u64 = 2;
const TEXTS: usize = 2000;

const HOSTS_FILE: &str =
    "127.0.0.1 localhost\n10.0.0.1 a.test Alias.test\nfd00::1 a.test six.test\n";
/// Hosts and near misses, separated by spaces. The first is empty.
const HOSTS: &str = " 10.0.0.1 0.0.0.0 010.0.0.1 10.0.0.01 127.1 2130706433 0x7f.0.0.1 10.0.0.256 \
    10.0.0.1. 10.0.0.1%lo :: ::1 0:0::01 FD00::A fd00::00001 ::ffff:10.0.0.1 ::ffff:010.0.0.1 \
    1::2::3 fe80::1%lo fe80::1%25lo fe80::1%251 fe80::1%1 fe80::1%none fe80::1% fd00::1%25lo \
    localhost LocalHost a.test A.TEST a.test. alias.test. six.test six.test. a..test none.test \
    dns.test DNS.test. dns under_score.test a<b";
const PORTS: &str =
    ":2379 :2379 :2379 :0 :080 :65535 :65536 : :+80 :-1 :0x50 :http :HTTPS :1:2 :8o ";

fn pick<'a>(rng: &mut StdRng, choices: &'a str) -> &'a str {
    choices.split(' ').collect::<Vec<_>>().choose(rng).expect("a choice")
}

fn address(rng: &mut StdRng) -> String {
    let (host, port) = (pick(rng, HOSTS), pick(rng, PORTS));
    match rng.random_range(0..10) {
        0 => format!("{}{host}{}{port}", pick(rng, "[ [[ a[ "), pick(rng, "] ]] ]a ")),
        1 => format!("[{host}]{port}"),
        2.. if host.contains(':') && rng.random_bool(0.9) => format!("[{host}]{port}"),
        _ => format!("{host}{port}"),
    }
}

fn ask_go(network: &Network, query: &str, texts: &[String]) -> Vec<Value> {
    let input = network.directory.join("input.json");
    std::fs::write(&input, json!(texts).to_string()).expect("write");
    let mut oracle = Command::new(super::oracle("addresses"));
    let output = oracle.env("GODEBUG", "netdns=go").arg(query).arg(input).output();
    let responses: Vec<Value> =
        serde_json::from_slice(&output.expect("oracle").stdout).expect("JSON");
    assert_eq!(responses.len(), texts.len());
    responses
}

/// Fails if a response differs, and `is_meant(text, ours, theirs)` does not excuse that.
#[track_caller]
fn compare(
    (texts, responses): (&[String], Vec<Value>),
    ours: impl Fn(&str) -> Option<Value>,
    is_meant: impl Fn(&str, &Value, &Value) -> bool,
) {
    assert!(responses.iter().filter(|it| !it.is_null()).count() > texts.len() / 10);
    let differences = texts.iter().zip(&responses).filter_map(|(text, go)| {
        let ours = ours(text).unwrap_or_default();
        (ours != *go && !is_meant(text, &ours, go)).then(|| format!("{text}: Go {go}, we {ours}"))
    });
    let differences: Vec<String> = differences.collect();
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
}

#[test]
fn generated_addresses_resolve_as_in_go() {
    let zone = |name: &str| match name {
        "dns.test" | "under_score.test" => Reply::at(&["10.0.0.2", "fd00::2"]),
        _ => Reply::Unknown,
    };
    with_network(HOSTS_FILE, "search test", zone, |network| {
        let rng = &mut StdRng::seed_from_u64(SEED);
        let texts: Vec<String> = (0..TEXTS).map(|_| address(rng)).collect();
        let with_zone = |address: SocketAddr| match address {
            SocketAddr::V4(address) => format!("{}%0", address.ip()),
            SocketAddr::V6(address) => format!("{}%{}", address.ip(), address.scope_id()),
        };
        let ours = |text: &str| {
            let address = Address::parse(text).ok()?;
            let found = address.resolve_blocking().unwrap_or_default();
            let mut found: Vec<String> = found.into_iter().map(with_zone).collect();
            found.sort();
            Some(json!([address.host, address.port, found]))
        };
        compare((&texts, ask_go(network, "address", &texts)), ours, |_, _, _| false);
    });
}

#[test]
fn generated_urls_are_parsed_as_in_go() {
    with_network(
        "",
        "",
        |_| Reply::Unknown,
        |network| {
            let rng = &mut StdRng::seed_from_u64(SEED);
            let url = |_| {
                let scheme =
                    pick(rng, "http:// http:// https:// HTTP:// http://u:p@ http: http:/ tcp:// ");
                format!("{scheme}{}{}", address(rng), pick(rng, "/ /a ?a #a #        "))
            };
            let texts: Vec<String> = (0..TEXTS).map(url).collect();
            let ours = |text: &str| {
                EndpointUrl::parse(text)
                    .ok()
                    .map(|url| json!([url.as_str(), url.host(), url.port()]))
            };
            let is_meant = |text: &str, ours: &Value, go: &Value| match ours[1].as_str() {
                // Older Go releases accept any host in brackets, and we accept a zone without
                // `%25`.
                Some(host) => {
                    let is_ipv6 = Address::new(host, 0).literal().is_some() && host.contains(':');
                    go.is_null()
                        && ((text.contains('[') && !is_ipv6) || (is_ipv6 && !text.contains("%25")))
                }
                None => false,
            };
            compare((&texts, ask_go(network, "url", &texts)), ours, is_meant);
        },
    );
}

#[test]
fn srv_records_are_searched_as_go_searches_them() {
    let names =
        "_s._tcp.a _s._tcp.A _s._tcp.a. _s._tcp.b _s._tcp.b. _s._tcp.c _s._tcp.a.x _s._tcp.d";
    let names: Vec<String> = names.split(' ').map(str::to_owned).collect();
    // The target tells which name was found.
    let zone = |name: &str| match name.strip_prefix("_s._tcp.") {
        Some(found @ ("a" | "a.x" | "a.y.z" | "a.x.x" | "b.y.z" | "c.x" | "c.y.z")) => {
            Reply::Services(vec![found.to_owned()])
        }
        _ => Reply::Unknown,
    };
    with_network("", "", zone, |network| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let (runtime, rng) = (runtime.expect("a runtime"), &mut StdRng::seed_from_u64(SEED));
        for _ in 0..20 {
            let lines = [(); 2].map(|()| {
                pick(rng, "search,x search,y.z,x search,x.,y.z search,. search,w,x domain,y.z #")
            });
            let settings =
                format!("{}\noptions ndots:{}", lines.join("\n"), rng.random_range(0..6));
            network.set_resolver(&settings.replace(',', " "));
            println!("{settings}");
            let ours = |name: &str| {
                let found = runtime.block_on(gonet::services(name)).ok()?;
                Some(found.into_iter().map(|it| it.address.host).collect())
            };
            compare((&names, ask_go(network, "srv", &names)), ours, |_, _, _| false);
        }
    });
}
