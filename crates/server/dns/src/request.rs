//! Reads a packet, and decides whether it is a question for the zones.

use hickory_proto::op::{
    Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode,
};
use hickory_proto::rr::{DNSClass, RecordType};
use hickory_proto::serialize::binary::BinDecodable as _;
use zones::{Kind, Name};

/// Greatest size of a question. Real ones have less than 500 bytes.
pub(crate) const REQUEST_MAX_BYTES: usize = 4096;
/// The size of a UDP response that every client accepts.
const UDP_MIN_BYTES: u16 = 512;
/// Greatest size of a response over UDP, whatever the client offers. HAProxy, which does not ask
/// again over TCP, takes this much at most.
const UDP_MAX_BYTES: u16 = 8192;

/// How a packet has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// As a datagram.
    Udp,
    /// Over a connection.
    Tcp,
}

/// A packet that gets a response.
pub(crate) struct Request {
    pub(crate) metadata: Metadata,
    /// The question as it was spelled, and its name in lower case.
    pub(crate) question: Option<(Query, Name)>,
    pub(crate) edns: Option<Edns>,
    /// The code of the response, if it does not depend on the zones.
    pub(crate) refusal: Option<ResponseCode>,
}

impl Request {
    /// Returns `None` if the packet has no header, or is a response: two servers that answered
    /// those would never stop.
    pub(crate) fn read(packet: &[u8]) -> Option<Self> {
        let Header { metadata, counts } = Header::from_bytes(packet).ok()?;
        if metadata.message_type == MessageType::Response {
            return None;
        }
        let refused =
            |code| Some(Self { metadata, question: None, edns: None, refusal: Some(code) });
        if metadata.op_code != OpCode::Query {
            return refused(ResponseCode::NotImp);
        }
        // Beside the question there may be the SOA of a transfer, EDNS and a signature.
        let others = [counts.answers, counts.authorities, counts.additionals];
        if counts.queries != 1 || others.into_iter().map(u32::from).sum::<u32>() > 3 {
            return refused(ResponseCode::FormErr);
        }
        let read = Message::from_vec(packet).ok().and_then(|mut message| {
            let query = message.queries.pop()?;
            Some((Name::from_labels(query.name.iter())?, query, message.edns))
        });
        let Some((name, query, edns)) = read else { return refused(ResponseCode::FormErr) };
        let is_transfer = matches!(query.query_type, RecordType::AXFR | RecordType::IXFR);
        let refusal = match &edns {
            Some(edns) if edns.version() != 0 => Some(ResponseCode::BADVERS),
            _ if is_transfer || query.query_class != DNSClass::IN => Some(ResponseCode::Refused),
            _ => None,
        };
        Some(Self { metadata, question: Some((query, name)), edns, refusal })
    }

    /// Returns the greatest size of the response.
    pub(crate) fn room_bytes(&self, protocol: Protocol) -> usize {
        let offered = self.edns.as_ref().map_or(0, Edns::max_payload);
        usize::from(match protocol {
            Protocol::Udp => offered.clamp(UDP_MIN_BYTES, UDP_MAX_BYTES),
            Protocol::Tcp => u16::MAX,
        })
    }
}

pub(crate) fn kind_of(query: &Query) -> Kind {
    match query.query_type {
        RecordType::A => Kind::A,
        RecordType::AAAA => Kind::Aaaa,
        RecordType::CNAME => Kind::Cname,
        RecordType::MX => Kind::Mx,
        RecordType::NS => Kind::Ns,
        RecordType::PTR => Kind::Ptr,
        RecordType::SOA => Kind::Soa,
        RecordType::SRV => Kind::Srv,
        RecordType::TXT => Kind::Txt,
        _ => Kind::Other,
    }
}
