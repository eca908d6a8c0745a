//! What the RFCs and real clients expect of the answers.

use std::collections::BTreeSet;

use e2e::TIMEOUT;
use hickory_proto::op::ResponseCode;

use super::resolver::packet;
use super::{Writer, instances, resolver, start};

#[test]
fn names_and_record_types_are_handled_as_the_rfcs_require() {
    let cluster = start("dns-standards", 1, &[("dns-zones", "shop.lan,10.in-addr.arpa")]);
    let (writer, resolver) = (Writer::new(cluster.member(0)), resolver(cluster.member(0)));
    for (key, value) in [
        ("web/a", "{'host':'10.0.0.1','port':80,'weight':25600}"),
        ("web/B.1", "{'host':'10.0.0.2','port':80,'weight':256,'tags':['Canary']}"),
        ("mixed/a", "{'host':'10.0.0.1'}"),
        ("mixed/b", "{'host':'b.example'}"),
        ("named/a", "{'host':'a.example','port':80}"),
        ("named/b", "{'host':'b.example','port':80}"),
        ("www/1a2b3c4d", "{'host':'lb.example','text':'heritage=external-dns','targetstrip':1}"),
        ("/skydns/arpa/in-addr/10/0/0/1/1a2b3c4d", "{'host':'a.web.shop.lan','targetstrip':1}"),
        ("/skydns/arpa/in-addr/10/0/0/2", "{'host':'a.web.shop.lan'}"),
    ] {
        writer.put(key, value);
    }
    let own = format!("ns.dns 300 A {}", cluster.hosts()[0]);
    let rows = [
        ("none A", "NXDomain + shop.lan. 2 SOA ns.dns hostmaster 7200 1800 86400 2"),
        ("web SRV", "web 300 SRV 10 256 80 b.1.web; web 300 SRV 10 25600 80 a.web + "),
        ("b.1.web A", "b.1.web 300 A 10.0.0.2"),
        (
            "_web._tcp SRV",
            "_web._tcp 300 SRV 10 256 80 b.1.web; _web._tcp 300 SRV 10 25600 80 a.web + ",
        ),
        ("_tcp A", "NoError + "),
        ("_none._tcp SRV", "NXDomain + "),
        ("canary.web A", "canary.web 300 A 10.0.0.2"),
        ("canary.mixed A", "NXDomain + "),
        ("mixed A", "mixed 300 A 10.0.0.1"),
        ("mixed AAAA", "NoError + "),
        ("shop.lan. NS", "shop.lan. 300 NS ns.dns + "),
        ("ns.dns A", &own),
        ("web SOA", "NoError + "),
        ("a.web ANY", "a.web 300 A 10.0.0.1"),
        ("www CNAME", "www 300 CNAME lb.example."),
        ("1.0.0.10.in-addr.arpa. PTR", "1.0.0.10.in-addr.arpa. 300 PTR a.web"),
        ("1.0.0.10.in-addr.arpa. A", "NoError + "),
        ("0.0.10.in-addr.arpa. PTR", "NoError + "),
    ];
    let found = rows.iter().map(|(query, expected)| (query, expected, resolver.ask(query)));
    let is_right = |expected: &str, found: &str| {
        found == expected || (expected.ends_with("+ ") && found.starts_with(expected))
    };
    let wrong: Vec<_> = found.filter(|(_, expected, found)| !is_right(expected, found)).collect();
    let aliases: BTreeSet<String> = (0..40).map(|_| resolver.ask("named A")).step_by(2).collect();
    assert!(wrong.is_empty() && aliases.len() == 2, "{wrong:#?} {aliases:?}");
}

#[test]
fn unsupported_opcodes_get_notimp_with_the_servers_edns_payload_size() {
    let cluster = start("dns-edns", 1, &[]);
    let resolver = resolver(cluster.member(0));
    for opcode in [2, 4, 5, 15] {
        let mut request = packet("web SOA", Some(1232));
        request[2] = opcode << 3;
        resolver.socket.send(&request).unwrap();
        let response = resolver.receive(TIMEOUT).unwrap();
        assert_eq!(
            (response.metadata.response_code, response.max_payload()),
            (ResponseCode::NotImp, 8192)
        );
    }
}

#[test]
fn udp_size_record_limit_and_negative_ttl_are_configurable() {
    let settings =
        [("dns-max-udp-size", "1232"), ("dns-max-records", "80"), ("dns-negative-ttl", "1m")];
    let cluster = start("dns-limits", 1, &settings);
    let resolver = resolver(cluster.member(0));
    Writer::new(cluster.member(0)).put_all(instances("web", 200), 0);
    let udp = resolver.udp("web A", Some(8192));
    assert_eq!((udp.metadata.truncation, udp.answers.len(), udp.max_payload()), (true, 74, 1232));
    assert_eq!(resolver.tcp("web A").unwrap().answers.len(), 80);
    assert_eq!(resolver.udp("none A", None).authorities[0].ttl, 60);
}
