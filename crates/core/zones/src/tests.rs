//! Rules that the checklist does not cover. The end-to-end tests run the checklist against a real
//! server.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::Kind::{A, Aaaa, Any, Cname, Mx, Ns, Other, Ptr, Soa, Srv, Txt};
use crate::select::VISITS_MAX;
use crate::*;

/// In these tests, a lease's ID is its remaining time in seconds. A negative ID means unknown.
const NOW: Now<'static> =
    Now { unix_seconds: 7, choice: 0, lease_seconds: &|id| (id > 0).then_some(id) };

fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

fn settings() -> Settings {
    let (prefix, zones) = ("/skydns".to_owned(), vec![name("z"), name("y")]);
    let own_addresses = vec![[5, 3, 5, 3].into()];
    Settings {
        prefix,
        zones,
        apex_falls_back: true,
        memory_bytes: usize::MAX,
        negative_ttl: 2,
        own_addresses,
    }
}

/// `a/b 10.0.0.1 'port':1` is the key `/skydns/z/a/b` with that host and further fields.
fn put(zones: &mut Zones, line: &str) -> Result<(), InvalidRecordError> {
    let mut words = line.splitn(3, ' ');
    let (path, host) = (words.next().unwrap(), words.next().unwrap());
    let fields = words.next().map_or(String::new(), |it| format!(",{}", it.replace('\'', "\"")));
    let value = format!(r#"{{"host":"{host}"{fields}}}"#);
    zones.put(format!("/skydns/z/{path}").as_bytes(), value.as_bytes(), 0)
}

fn zones(lines: &str) -> Zones {
    let mut zones = Zones::new(settings());
    lines.split("; ").filter(|line| !line.is_empty()).for_each(|line| drop(put(&mut zones, line)));
    zones
}

fn ask(zones: &mut Zones, asked: &str, kind: Kind) -> String {
    let answer = zones.answer(&name(asked), kind, NOW);
    let data = |data: &Data| match data {
        Data::Address(address) => address.to_string(),
        Data::Cname(name) | Data::Ns(name) | Data::Ptr(name) => format!("{name:?}"),
        Data::Mx { preference, target } => format!("{preference} {target:?}"),
        Data::Soa { server, mailbox, serial } => format!("{server:?} {mailbox:?} {serial}"),
        Data::Srv { priority, weight, port, target } => {
            format!("{priority} {weight} {port} {target:?}")
        }
        Data::Txt(text) => text.escape_ascii().to_string(),
    };
    let set = |set: &Set| {
        let ttl = if set.ttl == 300 { String::new() } else { format!("({})", set.ttl) };
        format!("{:?}{ttl} {}", set.owner, set.data.iter().map(data).collect::<Vec<_>>().join(", "))
    };
    let additionals = answer.additionals.iter().map(|it| format!("+{}", set(it)));
    let sets: Vec<String> = answer.answers.iter().map(set).chain(additionals).collect();
    if sets.is_empty() { format!("{:?}", answer.code) } else { sets.join("; ") }
}

#[track_caller]
fn check(table: &[(&str, &str, Kind, &str)]) {
    for (lines, asked, kind, expected) in table {
        assert_eq!(ask(&mut zones(lines), asked, *kind), *expected, "{lines}: {asked} {kind:?}");
    }
}

#[test]
fn a_query_returns_the_records_of_the_name_and_its_subdomains() {
    check(&[
        ("a 1.1.1.1; a/b/c 2.2.2.2; a2 3.3.3.3; a-b 4.4.4.4", "a.z", A, "a.z. 1.1.1.1, 2.2.2.2"),
        ("a/1 1.1.1.1 'ttl':9; a/2 1.1.1.1; a/3 2.2.2.2", "a.z", A, "a.z.(9) 1.1.1.1, 2.2.2.2"),
        ("a/1 1.1.1.1; a/2 1.1.1.1 'ttl':9", "a.z", A, "a.z.(9) 1.1.1.1"),
        (
            "a/1 1.1.1.1 'targetstrip':1; a/2 2.2.2.2 'targetstrip':1,'ttl':9",
            "a.z",
            Srv,
            "a.z.(9) 10 100 0 a.z.; +a.z.(9) 1.1.1.1, 2.2.2.2",
        ),
        ("a/ 1.1.1.1", "a.z", Srv, "a.z. 10 100 0 a.z.; +a.z. 1.1.1.1"),
        ("a ::ffff:1.1.1.1", "a.z", A, "a.z. 1.1.1.1"),
        ("A 1.1.1.1; a 2.2.2.2; b.a 3.3.3.3", "a.z", A, "a.z. 1.1.1.1, 2.2.2.2, 3.3.3.3"),
        ("a/N.1:80 ::1", "n.1:80.a.z", Any, "n.1:80.a.z. ::1"),
        ("a/b 1.1.1.1", "a/b.z", A, "NoSuchName"),
        ("a/b 1.1.1.1", "a.z", Other, "NoError"),
        ("a/b 1.1.1.1", "a.z", Ns, "NoError"),
        ("a/b 1.1.1.1", "a.z", Ptr, "NoError"),
        ("a/b 1.1.1.1", "c.z", Other, "NoSuchName"),
        ("", "c.z", Soa, "NoSuchName"),
        ("", "dns.z", A, "NoError"),
        ("", "z", Soa, "z.(2) ns.dns.z. hostmaster.z. 7"),
        ("", "z", A, "NoError"),
        ("", "z", Ns, "z. ns.dns.z.; +ns.dns.z. 5.3.5.3"),
        ("", "az", A, "Refused"),
        ("", ".", Ns, "Refused"),
    ]);
}

#[test]
fn wildcards_match_both_in_queries_and_in_stored_keys() {
    let stored = "*/x 9.9.9.9; a/1 1.1.1.1; b/* web.y";
    check(&[
        ("a/1 1.1.1.1; b/1/c 2.2.2.2; b/2 3.3.3.3", "1.any.z", A, "1.any.z. 1.1.1.1, 2.2.2.2"),
        ("a 1.1.1.1", "*.a.z", A, "NoError"),
        ("a 1.1.1.1", "*.b.z", A, "NoSuchName"),
        (stored, "new.z", A, "new.z. 9.9.9.9"),
        (stored, "x.new.z", A, "x.new.z. 9.9.9.9"),
        (stored, "new.z", Cname, "NoError"),
        (stored, "a.z", A, "a.z. 1.1.1.1"),
        (stored, "2.a.z", A, "NoSuchName"),
        (stored, "2.b.z", Cname, "2.b.z. web.y."),
        (stored, "ns.dns.z", A, "ns.dns.z. 5.3.5.3"),
    ]);
}

#[test]
fn cnames_are_followed_within_the_zones() {
    let chain = |count: usize| {
        let links = (0..count).map(|at| format!("c{at} c{}.z; ", at + 1));
        ask(&mut zones(&(links.collect::<String>() + &format!("c{count} 1.1.1.1"))), "c0.z", A)
    };
    assert!(chain(11).ends_with("c10.z. c11.z.; c11.z. 1.1.1.1"));
    assert_eq!(chain(12), "NoError");
    check(&[
        ("a b.z", "a.z", A, "NoError"),
        ("a Example.com.", "a.z", Aaaa, "a.z. example.com."),
        ("a b.y", "a.z", A, "a.z. b.y."),
        ("a/1 b.com; a/2 b.com 'ttl':9", "a.z", A, "a.z.(9) b.com."),
        ("a/1 b.com; a/2 c.com 'ttl':9", "a.z", Cname, "a.z. b.com."),
        ("a b.com 'port':80", "a.z", A, "a.z.(0) b.com."),
        ("a/1 b.z 'port':80; a/2 c.z; b ::1; c ::2", "a.z", Aaaa, "a.z. ::1, ::2"),
        ("a/1 b.com; a/2 ::1", "a.z", A, "NoError"),
        ("a/1 b.z; a/2 1.1.1.1; b 2.2.2.2", "a.z", A, "a.z. 1.1.1.1, 2.2.2.2"),
        ("dns/apex b.z; b 2.2.2.2", "z", A, "z. 2.2.2.2"),
        ("a b.z; b a.z", "a.z", A, "NoError"),
        ("a/1 b.z; a/2 1.1.1.1; b a.z", "a.z", A, "a.z. 1.1.1.1"),
        ("a/1 2.a.z; a/2 1.1.1.1", "a.z", A, "a.z. 1.1.1.1"),
        ("a/1 no.z; a/2 b.z; a/3 c.com; b 1.1.1.1", "a.z", A, "a.z. b.z.; b.z. 1.1.1.1"),
        ("a b.z; b  'text':'t'", "a.z", Txt, "a.z. b.z.; b.z. t"),
    ]);
}

#[test]
fn srv_mx_ns_and_txt_queries_return_the_expected_records() {
    let shared =
        "a/1 1.1.1.1 'targetstrip':1,'mail':true; a/2 2.2.2.2 'targetstrip':1,'weight':300";
    let named = "a b.z 'targetstrip':1,'text':'t'; b c.z; c 1.1.1.1";
    check(&[
        (shared, "a.z", Srv, "a.z. 10 21800 0 a.z.; +a.z. 1.1.1.1, 2.2.2.2"),
        (shared, "a.z", Mx, "a.z. 10 a.z.; +a.z. 1.1.1.1"),
        (named, "a.z", Srv, "a.z. 10 100 0 b.z."),
        ("a/1 no.z; a/2 b.z; b ::1", "a.z", Srv, "a.z. 10 100 0 b.z.; +b.z. ::1"),
        (
            "a/1 b.com 'weight':4000000000; a/2 c.com 'weight':1",
            "a.z",
            Srv,
            "a.z. 10 1 0 c.com., 10 65535 0 b.com.",
        ),
        ("a 1.1.1.1 'targetstrip':2", "a.z", Srv, "a.z. 10 100 0 a.z.; +a.z. 1.1.1.1"),
        ("a/N.1:80 ::1", "a.z", Srv, "a.z. 10 100 0 n.1:80.a.z.; +n.1:80.a.z. ::1"),
        ("dns/ns/1 b.z; dns/ns/2 ::1", "z", Ns, "z. 2.ns.dns.z.; +2.ns.dns.z. ::1"),
        (r"a/1  'text':'x\\;\\065'; a/2 b.com 'text':'y'", "a.z", Txt, "a.z. x;A, y"),
        ("a 1.1.1.1 'text':'t'", "a.z", Txt, "NoError"),
    ]);
}

#[test]
fn answers_are_filtered_by_the_group_of_the_shortest_key() {
    let (g, h) = ("'group':'g'", "'group':'h'");
    for (lines, expected) in [
        (format!("a/1/x ::1 {h}; a/2 ::2 {g}; a/3/x ::3; a/4/x ::4 {g}"), "::2, ::3, ::4"),
        (format!("a/1 ::1 {g}; a/2 ::2 {h}; a/3/x ::3 {h}"), "::1, ::2, ::3"),
        (format!("a/1 ::1; a/2/x ::2 {g}; a/3/x/x ::3 {h}"), "::1, ::2, ::3"),
    ] {
        check(&[(&lines, "a.z", Aaaa, &format!("a.z. {expected}"))]);
    }
}

#[test]
fn the_dns_ttl_is_derived_from_the_record_ttl_and_the_lease() {
    for (ttl, lease, expected) in [
        (5, 100, 5),
        (0, 20, 30),
        (0, 1000, 1000),
        (60, 45, 45),
        (60, 1000, 60),
        (0, 100_000, 86_400),
        (60, -1, 30),
        (u32::MAX, 0, i32::MAX.cast_unsigned()),
    ] {
        let (mut zones, value) = (zones(""), format!(r#"{{"host":"::1","ttl":{ttl}}}"#));
        zones.put(b"/skydns/z/a", value.as_bytes(), lease).unwrap();
        assert_eq!(ask(&mut zones, "a.z", Aaaa), format!("a.z.({expected}) ::1"), "{ttl} {lease}");
    }
}

#[test]
fn an_invalid_record_does_not_hide_valid_records_of_the_same_name() {
    let (long, large) = ("x".repeat(64), "x".repeat(40_000));
    for (line, reason, has_address) in [
        ("a/2 ::2 'port':'80'", "not a SkyDNS record", false),
        (&format!("a/2 ::2 'text':'{large}'"), "more than 32768 bytes", false),
        ("a/2 10.0.0.2:80", "neither an IP address nor", false),
        ("a/2 10.0.0.256", "neither an IP address nor", false),
        ("a/2 10.0.0.0/8", "neither an IP address nor", false),
        ("a/2 http://b", "neither an IP address nor", false),
        ("a/2 b..z", "neither an IP address nor", false),
        (&format!("a/2 {long}.z"), "neither an IP address nor", false),
        ("a/2 ::2 'port':65536", "from 0 to 65535", true),
        ("a/2 ::2 'weight':-1", "from 0 to 65535", true),
        (&format!("a/{long} ::2"), "the key is not a valid DNS name", true),
        (&format!("a/{}x ::2", "x/".repeat(125)), "the key is not a valid DNS name", true),
        ("a//2 ::2", "the key is not a valid DNS name", true),
    ] {
        let mut zones = zones("a/1 ::1");
        assert!(put(&mut zones, line).unwrap_err().to_string().contains(reason), "{reason}");
        assert_eq!((zones.counts().records, zones.counts().broken), (2, 1));
        assert_eq!(ask(&mut zones, "a.z", Srv), "a.z. 10 100 0 1.a.z.; +1.a.z. ::1", "{line}");
        let addresses = if has_address { "::1, ::2" } else { "::1" };
        assert!(ask(&mut zones, "a.z", Aaaa).ends_with(&format!(" {addresses}")), "{line}");
    }
}

#[test]
fn keys_outside_the_prefix_or_the_zones_are_ignored() {
    let keys =
        ["/skydns/z/a", "/skydns2/z/a", "/z/a", "/skydns/z2/a", "/skydns/config", "/x/y/z/a"];
    for (prefix, zone, records, expected) in [
        ("/skydns/", "z", 1, "::10"),
        ("/skydns2", "z", 1, "::11"),
        ("/", "z", 1, "::12"),
        ("/skydns", ".", 3, "::10"),
        ("/x/y", "z", 1, "::15"),
    ] {
        let (prefix, zones) = (prefix.to_owned(), vec![name(zone)]);
        let mut zones = Zones::new(Settings { prefix, zones, ..settings() });
        for (number, key) in keys.iter().enumerate() {
            zones
                .put(key.as_bytes(), format!(r#"{{"host":"::1{number}"}}"#).as_bytes(), 0)
                .unwrap();
        }
        assert_eq!(zones.counts().records, records);
        assert_eq!(ask(&mut zones, "a.z", Srv), format!("a.z. 10 100 0 a.z.; +a.z. {expected}"));
    }
}

#[test]
fn an_apex_query_returns_subdomain_addresses_only_with_the_fallback_enabled() {
    for (apex_falls_back, expected) in [(true, "z. ::1, ::2"), (false, "z. ::1")] {
        let mut zones = Zones::new(Settings { apex_falls_back, ..settings() });
        zones.put(b"/skydns/z", br#"{"host":"::1"}"#, 0).unwrap();
        put(&mut zones, "a ::2").unwrap();
        assert_eq!(ask(&mut zones, "z", Aaaa), expected);
        put(&mut zones, "dns/apex ::3").unwrap();
        assert_eq!(ask(&mut zones, "z", Aaaa), "z. ::3");
    }
}

#[test]
fn over_the_memory_limit_missing_names_get_servfail_instead_of_nxdomain() {
    let memory_bytes = 4 * zones("a ::1").counts().bytes;
    let mut zones = Zones::new(Settings { memory_bytes, ..settings() });
    let outcomes = ["a", "b", "c", "d", "d", "e"].map(|it| put(&mut zones, &format!("{it} ::1")));
    assert!(matches!(
        outcomes,
        [Ok(()), Ok(()), Ok(()), Ok(()), Ok(()), Err(InvalidRecordError::Memory)]
    ));
    assert_eq!(
        [ask(&mut zones, "a.z", Aaaa), ask(&mut zones, "e.z", Aaaa)],
        ["a.z. ::1", "Failure"]
    );
    zones.delete(b"/skydns/z/a");
    assert!(!zones.has_room_again());
    zones.delete(b"/skydns/z/b");
    assert!(zones.has_room_again());
    zones.clear();
    assert_eq!((zones.counts(), &*ask(&mut zones, "e.z", A)), (Counts::default(), "NoSuchName"));
}

#[test]
fn a_lookup_through_too_many_branching_cnames_fails() {
    const WIDTH: usize = 10;
    assert!(WIDTH.pow(9) > 1000 * VISITS_MAX);
    let mut zones = zones("");
    for (level, way) in (0..9).flat_map(|level| (0..WIDTH).map(move |way| (level, way))) {
        put(&mut zones, &format!("l{level}/{way} l{}.z", level + 1)).unwrap();
    }
    assert_eq!(ask(&mut zones, "l0.z", A), "Failure");
}

#[test]
fn a_large_answer_is_cached_until_its_keys_change_or_a_second_passes() {
    let mut zones = zones(&(0..100).map(|at| format!("a/{at} ::{at}; ")).collect::<String>());
    let first = zones.answer(&name("a.z"), Srv, NOW);
    put(&mut zones, "b ::1").unwrap();
    assert!(Arc::ptr_eq(&first, &zones.answer(&name("a.z"), Srv, NOW)));
    let later = Now { unix_seconds: 8, ..NOW };
    assert!(!Arc::ptr_eq(&first, &zones.answer(&name("a.z"), Srv, later)));
    zones.delete(b"/skydns/z/a/5");
    assert_eq!(zones.answer(&name("a.z"), Srv, later).answers[0].data.len(), 99);
}

#[test]
fn incrementally_updated_zones_give_the_same_answers_as_freshly_loaded_zones() {
    let mut rng = SmallRng::seed_from_u64(1);
    let (mut used, mut lines) = (zones(""), BTreeMap::new());
    let services = ["a", "b", "c/d", "*", "dns/apex"];
    let names = ["a.z", "b.z", "c.z", "e.z", "z", "1.*.z", "alias.z"];
    for step in 0..900 {
        let (service, host) = match rng.random_range(0..20) {
            0 => ("alias", (*names.choose(&mut rng).unwrap()).to_owned()),
            _ => {
                (*services.choose(&mut rng).unwrap(), format!("10.0.{}.{}", step / 250, step % 250))
            }
        };
        let path =
            format!("{service}/{}", rng.random_range(0..if service == "alias" { 1 } else { 60 }));
        if rng.random_ratio(1, 8) {
            used.delete(format!("/skydns/z/{path}").as_bytes());
            lines.remove(&path);
        } else {
            put(&mut used, &format!("{path} {host}")).unwrap();
            lines.insert(path.clone(), format!("{path} {host}; "));
        }
        if step > 700 {
            let mut fresh = zones(&lines.values().map(String::as_str).collect::<String>());
            assert_eq!(used.counts(), fresh.counts());
            for asked in names {
                assert_eq!(used.answer(&name(asked), A, NOW), fresh.answer(&name(asked), A, NOW));
            }
        }
    }
}
