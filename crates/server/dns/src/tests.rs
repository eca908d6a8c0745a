//! Packets and sockets, without a member.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use hickory_proto::op::ResponseCode::{self, FormErr, NoError, NotImp, Refused, ServFail};
use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::RecordType::{A, SRV, TXT};
use hickory_proto::rr::{self, RData, RecordType};
use zones::{Now, Zones};

use crate::Protocol::{Tcp, Udp};
use crate::*;

const TIMEOUT: Duration = Duration::from_secs(60);

fn settings() -> Settings {
    let (prefix, zones) = (String::new(), vec![Name::parse("z").unwrap()]);
    Settings {
        prefix,
        zones,
        apex_falls_back: true,
        memory_bytes: usize::MAX,
        ..Settings::default()
    }
}

struct Served(Zones, Responder);

impl Served {
    /// Serves instances of `a.z`, each with the fields that `fields` returns for its number.
    fn new(count: u16, fields: impl Fn(u16) -> String) -> Self {
        let mut zones = Zones::new(settings());
        for number in 0..count {
            let value = format!("{{{}}}", fields(number));
            zones.put(format!("/z/a/{number}").as_bytes(), value.as_bytes(), 0).unwrap();
        }
        Self(zones, Responder::default())
    }

    fn respond(&mut self, packet: &[u8], protocol: Protocol) -> Option<(Message, usize)> {
        self.respond_to(1, packet, protocol)
    }

    fn respond_to(
        &mut self,
        client: u8,
        packet: &[u8],
        protocol: Protocol,
    ) -> Option<(Message, usize)> {
        let now = Now { unix_seconds: 0, choice: 0, lease_seconds: &|_| None };
        let ask = &mut |name: &Name, kind| Some(self.0.answer(name, kind, now));
        let response = self.1.respond(packet, protocol, Some([10, 0, 0, client].into()), ask)?;
        Some((Message::from_vec(response).unwrap(), response.len()))
    }
}

fn host(number: u16) -> String {
    format!(r#""host":"10.0.{}.{}""#, number / 256, number % 256)
}

fn question(kind: RecordType, offered_bytes: Option<u16>) -> Vec<u8> {
    let mut message = Message::query();
    message.add_query(Query::query(rr::Name::from_ascii("a.z.").unwrap(), kind));
    message.edns = offered_bytes.map(|bytes| Edns::new().set_max_payload(bytes).clone());
    message.to_vec().unwrap()
}

#[test]
fn malformed_packets_get_an_error_response_or_are_dropped() {
    let good = question(A, Some(1232));
    let with = |at: usize, bytes: &[u8]| [&good[..at], bytes, &good[at + bytes.len()..]].concat();
    let long_name = [&good[..12], &[1, b'a'].repeat(128), &good[16..]].concat();
    let table: [(&str, Vec<u8>, Option<ResponseCode>); 14] = [
        ("good", good.clone(), Some(NoError)),
        ("empty", Vec::new(), None),
        ("half a header", good[..11].to_vec(), None),
        ("a response", with(2, &[0x80]), None),
        ("an update", with(2, &[5 << 3]), Some(NotImp)),
        ("no question", with(4, &[0, 0]), Some(FormErr)),
        ("two questions", with(4, &[0, 2]), Some(FormErr)),
        ("65535 answers", with(6, &[255, 255]), Some(FormErr)),
        ("cut off", good[..15].to_vec(), Some(FormErr)),
        ("a pointer to itself", with(12, &[0xc0, 12]), Some(FormErr)),
        ("a long name", long_name, Some(FormErr)),
        ("a zone transfer", with(17, &[0, 252]), Some(Refused)),
        ("class CH", with(19, &[0, 3]), Some(Refused)),
        ("EDNS 1", with(27, &[1]), Some(ResponseCode::BADVERS)),
    ];
    for (what, packet, expected) in table {
        let response = Served::new(1, host).respond(&packet, Udp);
        let code = response.as_ref().map(|(message, _)| u16::from(message.metadata.response_code));
        assert_eq!(code, expected.map(u16::from), "{what}");
        let is_larger = response.is_some_and(|(_, len)| len > packet.len());
        assert_eq!(is_larger, expected == Some(NoError), "{what}");
    }
}

#[test]
fn a_large_udp_response_is_truncated_to_the_clients_buffer_size() {
    let mut served = Served::new(5000, host);
    for (offered, room) in [(None, 512), (Some(1232), 1232), (Some(65_535), 8192)] {
        for kind in [A, SRV] {
            let (message, len) = served.respond(&question(kind, offered), Udp).unwrap();
            assert!((room - 28..=room).contains(&len), "{len} of {room}");
            assert!(message.metadata.truncation && message.additionals.is_empty());
            assert_eq!(message.edns.is_some(), offered.is_some());
        }
    }
}

#[test]
fn oversized_additional_record_sets_are_omitted_without_the_truncation_flag() {
    let fields = |number| format!(r#"{},"targetstrip":1"#, host(number));
    for (count, additionals) in [(20, 20), (40, 0)] {
        let (message, _) = Served::new(count, fields).respond(&question(SRV, None), Udp).unwrap();
        assert_eq!((message.answers.len(), message.additionals.len()), (1, additionals));
        assert!(!message.metadata.truncation);
    }
}

#[test]
fn answer_rotation_covers_all_instances_even_in_every_second_response() {
    for (count, questions) in [(2, 20), (5000, 1000)] {
        let (mut served, mut firsts, mut seen) =
            (Served::new(count, host), BTreeSet::new(), BTreeSet::new());
        let responses = (0..questions).map(|_| served.respond(&question(A, None), Udp).unwrap().0);
        for message in responses.step_by(2) {
            firsts.insert(message.answers[0].data.ip_addr());
            seen.extend(message.answers.iter().map(|record| record.data.ip_addr()));
        }
        assert_eq!((firsts.len(), seen.len()), (count.min(questions / 2).into(), count.into()));
    }
}

#[test]
fn a_truncated_srv_answer_is_stable_for_a_client_and_fair_across_clients() {
    let mut served = Served::new(1000, host);
    let mut targets = |client| {
        let (message, _) = served.respond_to(client, &question(SRV, Some(8192)), Udp).unwrap();
        assert!(message.metadata.truncation);
        message.answers.iter().map(|record| record.data.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(targets(1), targets(1));
    assert_eq!((1..=8).flat_map(targets).collect::<BTreeSet<_>>().len(), 1000);
}

#[test]
fn truncation_keeps_the_srv_records_with_the_lowest_priority_value() {
    let fields = |number| format!(r#"{},"priority":{}"#, host(number), 2 - u8::from(number > 96));
    let mut served = Served::new(100, fields);
    for _ in 0..10 {
        let (message, _) = served.respond(&question(SRV, None), Udp).unwrap();
        let is_preferred =
            |it: &&rr::Record| matches!(&it.data, RData::SRV(it) if it.priority == 1);
        assert_eq!(message.answers.iter().take_while(is_preferred).count(), 3);
    }
}

#[test]
fn long_txt_records_are_split_into_255_byte_strings() {
    let mut served = Served::new(1, |_| format!(r#""text":"{}""#, "t".repeat(600)));
    assert!(served.respond(&question(TXT, None), Udp).unwrap().0.metadata.truncation);
    let (message, _) = served.respond(&question(TXT, None), Tcp).unwrap();
    let RData::TXT(text) = &message.answers[0].data else { panic!("{message}") };
    assert_eq!(text.txt_data.iter().map(|piece| piece.len()).collect::<Vec<_>>(), [255, 255, 90]);
}

fn start(limits: TcpLimits) -> (Server, SocketAddr) {
    start_on("127.97.53.1:0", limits)
}

fn start_on(address: &str, limits: TcpLimits) -> (Server, SocketAddr) {
    // The system chooses a port that is free for TCP, and it need not be for UDP.
    let bind = |_| {
        let listener = TcpListener::bind(address).unwrap();
        listener.set_nonblocking(true).unwrap();
        Some((listener.local_addr().unwrap(), Port::beside(listener).ok()?))
    };
    let (address, port) = (0..100).find_map(bind).unwrap();
    (Server::start(vec![port], settings(), Limits::default(), limits).unwrap(), address)
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream
}

/// Sends questions at once, and expects their responses in order.
fn converse(stream: &mut TcpStream, count: u8) {
    let framed = |id| [&[0, 21, 0, id], &question(A, None)[2..]].concat();
    stream.write_all(&(0..count).flat_map(framed).collect::<Vec<_>>()).unwrap();
    for id in 0..count {
        let mut response = [0; 23];
        stream.read_exact(&mut response).unwrap();
        let metadata = Message::from_vec(&response[2..]).unwrap().metadata;
        assert_eq!((metadata.id, metadata.response_code), (id.into(), ServFail));
    }
}

fn is_closed(stream: &mut TcpStream) -> bool {
    stream
        .read(&mut [0])
        .map_or_else(|it| it.kind() == std::io::ErrorKind::ConnectionReset, |n| n == 0)
}

#[test]
fn at_the_connection_limit_the_longest_idle_connection_is_closed() {
    let (_server, address) = start(TcpLimits { connections: 2, time_limit: 2 * TIMEOUT });
    let [mut busy, mut idle] = [connect(address), connect(address)];
    converse(&mut idle, 1);
    converse(&mut busy, 100);
    converse(&mut connect(address), 1);
    assert!(is_closed(&mut idle));
    converse(&mut busy, 1);
}

#[test]
fn slow_and_idle_clients_are_disconnected() {
    let (_server, address) =
        start(TcpLimits { connections: 9, time_limit: Duration::from_millis(50) });
    for sent in [&[][..], &[0], &[0, 21, 1]] {
        let mut stream = connect(address);
        stream.write_all(sent).unwrap();
        assert!(is_closed(&mut stream), "{sent:?}");
    }
}

#[test]
fn data_that_is_not_a_query_closes_the_connection() {
    let (server, address) = start(TcpLimits { connections: 9, time_limit: 2 * TIMEOUT });
    for sent in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0, 0]] {
        let mut stream = connect(address);
        stream.write_all(sent).unwrap();
        assert!(is_closed(&mut stream), "{sent:?}");
    }
    assert_eq!(server.stats().dropped.value(), 2);
}

#[test]
fn a_udp_response_is_sent_from_the_querys_destination_address() {
    let (_server, all) = start_on("0.0.0.0:0", TcpLimits::new(1));
    let asked = SocketAddr::from(([127, 97, 53, 2], all.port()));
    let client = UdpSocket::bind("127.97.53.3:0").unwrap();
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    client.send_to(&question(A, None), asked).unwrap();
    assert_eq!(client.recv_from(&mut [0; 512]).unwrap().1, asked);
}
