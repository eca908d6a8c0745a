//! Asks DNS queries over UDP as fast as a server answers, and checks each answer.
//!
//! Never:      allocates for a query, because the generator must be cheaper than the server.
//! Invariants: a query that gets no answer or a wrong one counts as failed.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use crate::sample::Latencies;

/// Number of queries that wait for their answers at a time. They fit into a socket's buffer.
pub(super) const OUTSTANDING: u16 = 64;
/// A query counts as lost if it has no answer after this time.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between two searches for lost queries.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The size of an answer that the queries allow by EDNS, as those of Go and `dig` do.
const ANSWER_MAX_BYTES: usize = 1232;
const HEADER_BYTES: usize = 12;
const EDNS: [u8; 11] = [0, 0, 41, 0x04, 0xd0, 0, 0, 0, 0, 0, 0];
const A: u8 = 1;
const SRV: u8 = 33;

/// A query, with what its answer must contain.
#[derive(Clone, Debug)]
pub(super) struct Query {
    packet: Vec<u8>,
    addresses: Vec<Ipv4Addr>,
    ports: Vec<u16>,
}

impl Query {
    /// Asks for the A records of a name.
    pub(super) fn addresses(name: &str, addresses: Vec<Ipv4Addr>) -> Self {
        Self { packet: packet(name, A), addresses, ports: Vec::new() }
    }

    /// Asks for the SRV records of a name, which bring the addresses as additional records.
    pub(super) fn service(name: &str, addresses: Vec<Ipv4Addr>, ports: Vec<u16>) -> Self {
        Self { packet: packet(name, SRV), addresses, ports }
    }

    /// Whether an answer is complete and has each expected address and port once, and no others.
    fn accepts(&self, answer: &[u8]) -> bool {
        self.found_in(answer)
            == Some(((1 << self.addresses.len()) - 1, (1 << self.ports.len()) - 1))
    }

    /// Returns the addresses and ports in an answer, each as a bit at its expected position.
    fn found_in(&self, answer: &[u8]) -> Option<(u32, u32)> {
        let number = |at: usize| Some(u16::from_be_bytes([*answer.get(at)?, *answer.get(at + 1)?]));
        let mut at = self.packet.len() - EDNS.len();
        // A response that is not truncated, has no error, and repeats the question.
        if number(2)? & 0x820f != 0x8000
            || answer.get(HEADER_BYTES..at)? != &self.packet[HEADER_BYTES..at]
        {
            return None;
        }
        let mark = |found: u32, position: usize| {
            (found & (1 << position) == 0).then_some(found | (1 << position))
        };
        let (mut addresses, mut ports) = (0, 0);
        for _ in 0..number(6)?.checked_add(number(8)?)?.checked_add(number(10)?)? {
            at = name_end(answer, at)?;
            let (kind, data_at) = (number(at)?, at + 10);
            at = data_at + usize::from(number(at + 8)?);
            let data = answer.get(data_at..at)?;
            if kind == u16::from(A) {
                let position = self.addresses.iter().position(|it| it.octets() == data)?;
                addresses = mark(addresses, position)?;
            } else if kind == u16::from(SRV) {
                let port = number(data_at + 4)?;
                ports = mark(ports, self.ports.iter().position(|it| *it == port)?)?;
            }
        }
        Some((addresses, ports))
    }
}

fn packet(name: &str, kind: u8) -> Vec<u8> {
    let mut packet = vec![0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 1];
    for label in name.split('.') {
        packet.push(u8::try_from(label.len()).expect("the names of the benchmark are short"));
        packet.extend(label.as_bytes());
    }
    packet.extend([0, 0, kind, 0, 1]);
    packet.extend(EDNS);
    packet
}

fn name_end(message: &[u8], mut at: usize) -> Option<usize> {
    loop {
        match *message.get(at)? {
            0 => return Some(at + 1),
            0xc0.. => return Some(at + 2),
            length => at += 1 + usize::from(length),
        }
    }
}

/// The outcomes of a load's queries.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The latencies of the correct answers.
    pub(super) answers: Latencies,
    /// The number of wrong answers.
    pub(super) wrong: u64,
    /// The number of queries without an answer.
    pub(super) lost: u64,
}

/// A DNS client of one server.
#[derive(Debug)]
pub(super) struct Resolver {
    socket: UdpSocket,
    buffer: [u8; ANSWER_MAX_BYTES],
    /// Increases with each query, so that a late answer is not matched to a newer query.
    serial: u16,
}

/// A query that waits for its answer.
#[derive(Clone, Copy)]
struct Asked<'a> {
    query: &'a Query,
    id: u16,
    at: Instant,
}

impl Resolver {
    /// Opens a socket on the loopback interface.
    pub(super) fn new(server: SocketAddr) -> Result<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).context("open a UDP socket")?;
        socket.connect(server)?;
        socket.set_read_timeout(Some(POLL_INTERVAL))?;
        Ok(Self { socket, buffer: [0; ANSWER_MAX_BYTES], serial: 0 })
    }

    /// Asks once, and returns whether the expected answer came at once.
    pub(super) fn confirms(&mut self, query: &Query) -> Result<bool> {
        let asked = self.send(query, 0)?;
        while let Some((id, answer)) = self.receive()? {
            if id == asked.id {
                return Ok(query.accepts(answer));
            }
        }
        Ok(false)
    }

    /// Asks the queries in turn for this time, and then waits for the last answers.
    pub(super) fn load(&mut self, queries: &[Query], time: Duration) -> Result<Outcome> {
        let mut queries = queries.iter().cycle();
        let mut next = || queries.next().context("there are no queries");
        let mut outcome = Outcome::default();
        let began = Instant::now();
        let mut slots = Vec::new();
        for slot in 0..OUTSTANDING {
            slots.push(Some(self.send(next()?, slot)?));
        }
        let mut searched = began;
        while slots.iter().any(Option::is_some) {
            let received = self.receive()?;
            let now = Instant::now();
            let mut ended = None;
            if let Some((id, answer)) = received
                && let Some(asked) = slots[usize::from(id % OUTSTANDING)].take_if(|it| it.id == id)
            {
                if asked.query.accepts(answer) {
                    outcome.answers.record(now - asked.at);
                } else {
                    outcome.wrong += 1;
                }
                ended = Some(id % OUTSTANDING);
            }
            let goes_on = now - began < time;
            if let Some(slot) = ended.filter(|_| goes_on) {
                slots[usize::from(slot)] = Some(self.send(next()?, slot)?);
            }
            if now - searched >= POLL_INTERVAL {
                searched = now;
                for (slot, asked) in (0..).zip(&mut slots) {
                    if asked.take_if(|it| now - it.at > TIMEOUT).is_some() {
                        outcome.lost += 1;
                        *asked = goes_on.then(|| self.send(next()?, slot)).transpose()?;
                    }
                }
            }
        }
        Ok(outcome)
    }

    /// Sends a query with an ID whose remainder by [`OUTSTANDING`] is `slot`.
    fn send<'a>(&mut self, query: &'a Query, slot: u16) -> Result<Asked<'a>> {
        self.serial = self.serial.wrapping_add(OUTSTANDING);
        let id = self.serial + slot;
        let packet = &mut self.buffer[..query.packet.len()];
        packet.copy_from_slice(&query.packet);
        packet[..2].copy_from_slice(&id.to_be_bytes());
        let at = Instant::now();
        self.socket.send(packet).context("send a DNS query")?;
        Ok(Asked { query, id, at })
    }

    /// Returns the next answer with its ID, or `None` if there is none within [`POLL_INTERVAL`].
    fn receive(&mut self) -> Result<Option<(u16, &[u8])>> {
        match self.socket.recv(&mut self.buffer) {
            Ok(length) => {
                let answer = &self.buffer[..length];
                Ok(answer.first_chunk().map(|id| (u16::from_be_bytes(*id), answer)))
            }
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                Ok(None)
            }
            Err(error) => Err(error).context("receive a DNS answer"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(name: &str) -> Query {
        Query::service(name, vec![[10, 0, 0, 1].into(), [10, 0, 0, 2].into()], vec![80])
    }

    fn answer(query: &Query, flags: [u8; 2], port: u8, hosts: &[u8]) -> Vec<u8> {
        let mut answer = query.packet[..query.packet.len() - EDNS.len()].to_vec();
        answer[2..4].copy_from_slice(&flags);
        (answer[7], answer[11]) = (1, u8::try_from(hosts.len() + 1).unwrap());
        answer.extend([0xc0, 12, 0, SRV, 0, 1, 0, 0, 0, 30, 0, 7, 0, 10, 0, 50, 0, port, 0]);
        for host in hosts {
            answer.extend([1, b'a', 0xc0, 12, 0, A, 0, 1, 0, 0, 0, 30, 0, 4, 10, 0, 0, *host]);
        }
        answer.extend(EDNS);
        answer
    }

    #[test]
    fn truncated_or_incorrect_dns_answers_are_rejected() {
        let web = query("web.lan");
        let right = answer(&web, [0x85, 0], 80, &[2, 1]);
        assert!(web.accepts(&right));
        assert!((0..right.len()).all(|length| !web.accepts(&right[..length])));
        for (fault, wrong) in [
            ("truncated", answer(&web, [0x87, 0], 80, &[1, 2])),
            ("SERVFAIL", answer(&web, [0x85, 2], 80, &[1, 2])),
            ("another name", answer(&query("www.lan"), [0x85, 0], 80, &[1, 2])),
            ("another port", answer(&web, [0x85, 0], 81, &[1, 2])),
            ("an address too few", answer(&web, [0x85, 0], 80, &[1])),
            ("an address too many", answer(&web, [0x85, 0], 80, &[1, 2, 3])),
            ("an address twice", answer(&web, [0x85, 0], 80, &[1, 2, 2])),
        ] {
            assert!(!web.accepts(&wrong), "{fault}");
        }
    }
}
