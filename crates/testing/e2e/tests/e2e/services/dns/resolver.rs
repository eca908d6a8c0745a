//! Asks DNS queries, and shows the responses as text.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use e2e::TIMEOUT;
use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::{Name, RData, Record};

pub(super) struct Resolver {
    server: SocketAddr,
    pub(super) socket: UdpSocket,
}

impl Resolver {
    pub(super) fn new(server: SocketAddr) -> Self {
        let socket = UdpSocket::bind((server.ip(), 0)).expect("bind");
        socket.connect(server).expect("connect");
        Self { server, socket }
    }

    /// Asks over UDP, as in `ask("web A")`, and returns the [`summary`].
    pub(super) fn ask(&self, query: &str) -> String {
        summary(&self.udp(query, Some(4096)))
    }

    pub(super) fn udp(&self, query: &str, offered_bytes: Option<u16>) -> Message {
        self.socket.send(&packet(query, offered_bytes)).expect("send");
        self.receive(TIMEOUT).unwrap_or_else(|| panic!("no response to {query}"))
    }

    pub(super) fn receive(&self, timeout: Duration) -> Option<Message> {
        let mut response = [0; 8192];
        self.socket.set_read_timeout(Some(timeout)).expect("set a timeout");
        let len = self.socket.recv(&mut response).ok()?;
        Some(Message::from_vec(&response[..len]).expect("a well-formed response"))
    }

    /// Returns `None` if the server does not listen.
    pub(super) fn tcp(&self, query: &str) -> Option<Message> {
        let (mut stream, packet) = (TcpStream::connect(self.server).ok()?, packet(query, None));
        stream.set_read_timeout(Some(TIMEOUT)).expect("set a timeout");
        let mut len = u16::try_from(packet.len()).expect("a short packet").to_be_bytes();
        stream.write_all(&[&len[..], &packet].concat()).expect("send");
        stream.read_exact(&mut len).expect("a length");
        let mut response = vec![0; u16::from_be_bytes(len).into()];
        stream.read_exact(&mut response).expect("a response");
        Some(Message::from_vec(&response).expect("a well-formed response"))
    }
}

/// A name without a final dot is in `shop.lan`.
pub(super) fn packet(query: &str, offered_bytes: Option<u16>) -> Vec<u8> {
    let (name, kind) = query.rsplit_once(' ').expect("a name and a type");
    let name = name.strip_suffix('.').map_or_else(|| format!("{name}.shop.lan"), str::to_owned);
    let name = Name::from_labels(name.split('.').map(str::as_bytes)).expect("a name");
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(name, kind.parse().expect("a type")));
    message.edns = offered_bytes.map(|bytes| Edns::new().set_max_payload(bytes).clone());
    message.to_vec().expect("a message")
}

/// Returns the sorted answers, or the response code if there are none. The other sections follow a
/// `+`.
pub(super) fn summary(message: &Message) -> String {
    let lines = |records: &[Record]| {
        let mut lines: Vec<String> = records.iter().map(line).collect();
        lines.sort();
        lines.join("; ")
    };
    let first = match &message.answers[..] {
        [] => format!("{:?}", message.metadata.response_code),
        answers => lines(answers),
    };
    let mut sections = vec![first, lines(&message.authorities), lines(&message.additionals)];
    sections.retain(|section| !section.is_empty());
    sections.join(" + ")
}

fn line(record: &Record) -> String {
    let data = match &record.data {
        RData::CNAME(target) => short(target),
        RData::NS(target) => short(target),
        RData::PTR(target) => short(target),
        RData::MX(mx) => format!("{} {}", mx.preference, short(&mx.exchange)),
        RData::SRV(srv) => {
            format!("{} {} {} {}", srv.priority, srv.weight, srv.port, short(&srv.target))
        }
        // The serial number is the time.
        RData::SOA(soa) => {
            let (server, mailbox) = (short(&soa.mname), short(&soa.rname));
            format!(
                "{server} {mailbox} {} {} {} {}",
                soa.refresh, soa.retry, soa.expire, soa.minimum
            )
        }
        RData::TXT(text) => text.txt_data.join(&b'|').escape_ascii().to_string(),
        other => other.to_string(),
    };
    format!("{} {} {} {data}", short(&record.name), record.ttl, record.record_type())
}

fn short(name: &Name) -> String {
    let name: String = name.iter().map(|label| format!("{}.", label.escape_ascii())).collect();
    name.strip_suffix(".shop.lan.").map_or_else(|| name.clone(), str::to_owned)
}
