//! DNS packets, and the records from which they are answered.

use dns::{Protocol, Responder};
use hickory_proto::op::{Edns, Message, Query, ResponseCode};
use hickory_proto::rr::{self, RecordType};
use zones::{Name, Now, Settings, Zones};

/// Paths under the zone, each with its record.
const RECORDS: [&str; 8] = [
    r#"web/1 {"host":"10.1.0.1","port":8080,"weight":50,"group":"a"}"#,
    r#"web/eu/2 {"host":"fd00::3","port":8080,"priority":20,"targetstrip":1,"mail":true}"#,
    r#"old {"host":"web.shop.lan","ttl":60}"#,
    r#"web/x {"host":"old.shop.lan.","text":"a\\;b\\065"}"#,
    r#"web/t {"text":"t"}"#,
    r#"*/a.b {"host":"10.1.0.9"}"#,
    r#"dns/ns/n1 {"host":"10.0.0.53"}"#,
    r#"dns/apex/ {"host":"example.com"}"#,
];

pub(super) fn queries() -> Vec<Vec<u8>> {
    use RecordType::{A, AAAA, CNAME, MX, NS, PTR, SRV, TXT};
    let query = |(name, kind): (&str, RecordType)| {
        let labels = name.split('.').chain(["shop", "lan"]).filter(|label| !label.is_empty());
        let name = rr::Name::from_labels(labels.map(str::as_bytes)).expect("a valid name");
        let mut message = Message::query();
        message.metadata.id = 7;
        message.add_query(Query::query(name, kind));
        message.edns = matches!(kind, A | SRV).then(Edns::new);
        message.to_vec().expect("a valid message")
    };
    let of_web = [("Web", A), ("web", SRV), ("web", MX), ("web", TXT), ("*.web", AAAA)];
    let others = [("old", A), ("old", CNAME), ("new", PTR), ("", NS), ("", A)];
    of_web.into_iter().chain(others).map(query).collect()
}

pub(super) fn read_query(input: &[u8]) -> Option<()> {
    let code = respond(&mut zones(), input)?;
    (![ResponseCode::FormErr, ResponseCode::NotImp].contains(&code)).then_some(())
}

pub(super) fn records() -> Vec<Vec<u8>> {
    super::texts(&RECORDS)
}

pub(super) fn read_record(input: &[u8]) -> Option<()> {
    let mut zones = zones();
    let outcome = put(&mut zones, input);
    for query in queries() {
        let code = respond(&mut zones, &query).expect("a query gets a response");
        assert!([ResponseCode::NoError, ResponseCode::NXDomain].contains(&code), "{code}");
    }
    outcome
}

fn zones() -> Zones {
    let mut zones = Zones::new(Settings {
        prefix: "/skydns".to_owned(),
        zones: Name::parse("shop.lan").into_iter().collect(),
        apex_falls_back: true,
        memory_bytes: usize::MAX,
        ..Settings::default()
    });
    RECORDS.iter().for_each(|line| put(&mut zones, line.as_bytes()).expect("a valid record"));
    zones
}

fn put(zones: &mut Zones, line: &[u8]) -> Option<()> {
    let (path, value) = line.split_at(line.iter().position(|byte| *byte == b' ')?);
    zones.put(&[b"/skydns/lan/shop/", path].concat(), value, 1).ok()
}

/// Checks that the response is well formed and fits, and returns its code.
fn respond(zones: &mut Zones, packet: &[u8]) -> Option<ResponseCode> {
    let now = Now { unix_seconds: 1, choice: 0, lease_seconds: &|_| Some(40) };
    let mut responder = Responder::default();
    let response = responder.respond(packet, Protocol::Udp, None, &mut |name, kind| {
        Some(zones.answer(name, kind, now))
    })?;
    let room = Message::from_vec(packet).map_or(512, |query| query.max_payload());
    assert!(response.len() <= room.into() && response[..2] == packet[..2]);
    Some(Message::from_vec(response).expect("a well-formed response").metadata.response_code)
}
