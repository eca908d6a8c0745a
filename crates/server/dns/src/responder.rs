//! Turns a packet into its response, without sockets.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use zones::{Answer, Code, Kind, Name};

use crate::request::{Protocol, Request, kind_of};
use crate::response::Response;
use crate::stats::Stats;

/// 2⁶⁴ divided by the golden ratio. Its multiples spread evenly over a set of any size, also for a
/// client that sees only every second or third of them.
pub(crate) const ROTATION_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Number of records sent when the full set does not fit in a TCP response. BIND accepts no more.
const SUBSET_RECORDS: usize = 100;

/// Limits for the size and age of answers.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum size of a UDP response, from 512 to 8192. EDNS advertises it.
    pub udp_bytes: u16,
    /// A name with more records of one type gets a subset, a different one each time.
    pub records: usize,
    /// Queries get SERVFAIL when the cluster may have had writes for this long that the member lacks.
    pub staleness: Option<Duration>,
}

impl Default for Limits {
    fn default() -> Self {
        Self { udp_bytes: 8192, records: usize::MAX, staleness: None }
    }
}

/// Makes and counts responses.
#[derive(Default)]
pub struct Responder {
    stats: Arc<Stats>,
    limits: Limits,
    rotation: u64,
    response: Vec<u8>,
}

impl Responder {
    pub(crate) fn new(stats: Arc<Stats>, limits: Limits) -> Self {
        Self { stats, limits, ..Self::default() }
    }

    /// Returns the response to a packet, or `None` if it must not get one. `ask` answers a query,
    /// or returns `None` while it cannot. `client` is the source of a UDP packet.
    pub fn respond(
        &mut self,
        packet: &[u8],
        protocol: Protocol,
        client: Option<IpAddr>,
        ask: &mut dyn FnMut(&Name, Kind) -> Option<Arc<Answer>>,
    ) -> Option<&[u8]> {
        let Some(request) = Request::read(packet) else {
            self.stats.dropped.add(1);
            return None;
        };
        let question = request.question.as_ref().filter(|_| request.refusal.is_none());
        let answer = question.and_then(|(query, name)| {
            self.stats.asked(kind_of(query));
            ask(name, kind_of(query))
        });
        let code = request.refusal.unwrap_or(match answer.as_ref().map(|answer| answer.code) {
            Some(Code::NoError) => ResponseCode::NoError,
            Some(Code::NoSuchName) => ResponseCode::NXDomain,
            Some(Code::Refused) => ResponseCode::Refused,
            Some(Code::Failure) | None => ResponseCode::ServFail,
        });
        self.rotation = self.rotation.wrapping_add(ROTATION_STEP);
        let empty = Answer::default();
        let response = Response {
            request: &request,
            code,
            answer: answer.as_deref().unwrap_or(&empty),
            protocol,
            limits: self.limits,
            rotation: self.rotation,
        };
        if response.write(&mut self.response) {
            self.stats.truncated.add(1);
            if protocol == Protocol::Tcp {
                let limits =
                    Limits { records: self.limits.records.min(SUBSET_RECORDS), ..self.limits };
                Response { limits, ..response }.write(&mut self.response);
            } else if let Some(client) = client
                && question.is_some_and(|(query, _)| kind_of(query) == Kind::Srv)
            {
                // HAProxy uses a truncated SRV answer, and drops the servers that the next one lacks.
                Response { rotation: rotation_of(client), ..response }.write(&mut self.response);
            }
        }
        self.stats.responded(protocol, code);
        Some(&self.response)
    }
}

/// Returns a client's fixed rotation, which is the same on all members. Adjacent addresses get very
/// different rotations.
fn rotation_of(client: IpAddr) -> u64 {
    let mix = |sum: u64, byte: u8| sum.rotate_left(8) ^ u64::from(byte);
    let number = match client.to_canonical() {
        IpAddr::V4(address) => address.octets().into_iter().fold(0, mix),
        IpAddr::V6(address) => address.octets().into_iter().fold(0, mix),
    };
    number.wrapping_mul(ROTATION_STEP)
}
