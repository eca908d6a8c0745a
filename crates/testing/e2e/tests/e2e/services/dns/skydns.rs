//! Keys in the layout of SkyDNS, and the records that they resolve to.

use super::resolver::summary;
use super::{Writer, metric, resolver, start};

const RECORDS: [(&str, &str); 10] = [
    ("web/1", "{'host':'10.1.0.1','port':8080}"),
    ("web/2", "{'host':'10.1.0.2','port':8080,'weight':50}"),
    ("web/3", "{'host':'fd00::3','port':8080,'priority':20}"),
    ("db/eu/a", "{'host':'10.2.0.1','port':5432,'ttl':60,'targetstrip':1}"),
    ("db/us/b", "{'host':'10.2.0.2','port':5432}"),
    ("old", "{'host':'web.shop.lan'}"),
    ("mail/a", "{'host':'10.3.0.1','mail':true,'priority':5}"),
    ("api/1", "{'host':'10.4.0.1','group':'g1'}"),
    ("api/v2/2", "{'host':'10.4.0.2','group':'g2'}"),
    ("dns/ns/n1", "{'host':'10.0.0.53'}"),
];

const WEB: &str = "web 300 A 10.1.0.1; web 300 A 10.1.0.2";
const WEB_SRV: &str = "web 300 SRV 10 12800 8080 2.web; web 300 SRV 10 25600 8080 1.web; \
    web 300 SRV 20 100 8080 3.web + \
    1.web 300 A 10.1.0.1; 2.web 300 A 10.1.0.2; 3.web 300 AAAA fd00::3";
/// The set has the smallest TTL of its records, where CoreDNS mixes 60 and 300.
const DB_SRV: &str = "db 60 SRV 10 100 5432 b.us.db; db 60 SRV 10 100 5432 eu.db + \
    b.us.db 300 A 10.2.0.2; eu.db 60 A 10.2.0.1";
const SOA: &str = "shop.lan. 2 SOA ns.dns hostmaster 7200 1800 86400 2";

#[test]
fn skydns_keys_resolve_to_the_expected_records() {
    let cluster = start("dns-checklist", 1, &[("dns-zones", "shop.lan,10.in-addr.arpa")]);
    let member = cluster.member(0);
    let (writer, resolver) = (Writer::new(member), resolver(member));
    let check = |line: u8, query: &str, expected: &str| {
        let (udp, tcp) = (resolver.udp(query, None), resolver.tcp(query).expect("a listener"));
        assert_eq!([summary(&udp), summary(&tcp)], [expected; 2], "line {line}");
        assert!(udp.metadata.authoritative && !udp.metadata.recursion_available, "line {line}");
    };
    RECORDS.iter().for_each(|(key, value)| writer.put(key, value));
    check(57, "web A", WEB);
    check(58, "web SRV", WEB_SRV);
    check(59, "db SRV", DB_SRV);
    check(60, "eu.* A", "eu.* 60 A 10.2.0.1");
    check(61, "old A", &format!("old 300 CNAME web; {WEB}"));
    check(62, "mail MX", "mail 300 MX 5 a.mail + a.mail 300 A 10.3.0.1");
    check(63, "api A", "api 300 A 10.4.0.1");
    check(64, "shop.lan. NS", "shop.lan. 300 NS n1.ns.dns + n1.ns.dns 300 A 10.0.0.53");
    check(65, "web TXT", &format!("NoError + {SOA}"));
    check(66, "nosuch A", &format!("NXDomain + {SOA}"));
    check(67, "WEB.Shop.lan. A", &WEB.replace("web", "WEB.Shop.lan."));
    check(68, "we A", &format!("NXDomain + {SOA}"));
    check(69, "web AAAA", "web 300 AAAA fd00::3");
    check(70, "web CNAME", &format!("NoError + {SOA}"));
    check(71, "old CNAME", "old 300 CNAME web");
    writer.put("x", "{'host':'web.shop.lan','text':'t'}");
    check(72, "x A", &format!("{WEB}; x 300 CNAME web"));
    writer.put("web/4", "oops");
    check(73, "web A", WEB);
    for (seconds, fields, ttl) in [(100, ",'ttl':5", 5), (20, "", 30)] {
        writer.grant(seconds, seconds);
        writer.put_all([("l".to_owned(), format!("{{'host':'10.5.0.1'{fields}}}"))], seconds);
        check(74, "l A", &format!("l {ttl} A 10.5.0.1"));
    }
    writer.put("/skydns/arpa/in-addr/10/1/0/1", "{'host':'1.web.shop.lan'}");
    check(75, "1.0.1.10.in-addr.arpa. PTR", "1.0.1.10.in-addr.arpa. 300 PTR 1.web");
    writer.put("dns/apex/x", "{'host':'10.0.0.80'}");
    check(76, "shop.lan. A", "shop.lan. 300 A 10.0.0.80");
    writer.put("w/1", "{'host':'a.example','weight':1000}");
    writer.put("w/2", "{'host':'b.example','weight':1}");
    check(77, "w SRV", "w 300 SRV 10 65 0 b.example.; w 300 SRV 10 65000 0 a.example.");

    assert_eq!(metric(member, r#"etcd_dns_questions_total{type="MX"}"#), 2);
    assert_eq!(metric(member, r#"etcd_dns_responses_total{code="NXDOMAIN",protocol="tcp"}"#), 2);
    member.wait_log(r#""key":"/skydns/lan/shop/web/4","reason":"not a SkyDNS"#, e2e::TIMEOUT);
}
