//! A client that renews some leases and lets others expire. No lease may end before its TTL has
//! passed since its last acknowledged renewal was sent.
//!
//! The leases have no keys, because the history knows only revisions that a request has caused.

use std::time::{Duration, Instant};

use e2e::Client;
use e2e::v3::Received;
use prost::Message as _;
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
};

use super::CALL_TIMEOUT;
use super::load::Load;

/// The shortest TTL that the default election timeout permits.
const TTL_SECONDS: i64 = 2;
/// How often the leases of a holder are renewed before they are abandoned.
const RENEWALS: [usize; 3] = [0, 3, usize::MAX];
/// Pause between two turns of a holder.
pub(super) const PAUSE: Duration = Duration::from_millis(400);

/// A client of one member, with one lease slot for each entry of `RENEWALS`.
pub(super) struct Holder<'a> {
    load: &'a Load,
    client: Client,
    leases: [Option<Lease>; RENEWALS.len()],
}

#[derive(Debug)]
struct Lease {
    id: i64,
    renewals_left: usize,
    /// When the grant or the last acknowledged renewal was sent.
    renewed: Instant,
}

impl<'a> Holder<'a> {
    pub(super) fn new(load: &'a Load, member: usize) -> Self {
        let client = Client::new(load.servers[member]).with_timeout(CALL_TIMEOUT);
        Self { load, client, leases: Default::default() }
    }

    /// Renews or queries each lease, and replaces those that have expired.
    pub(super) fn turn(&mut self) {
        for (position, renewals) in RENEWALS.into_iter().enumerate() {
            self.leases[position] = match self.leases[position].take() {
                Some(lease) => self.tend(lease),
                None => self.grant(renewals),
            };
        }
    }

    /// Abandons all leases. Returns whether they have expired.
    pub(super) fn have_all_ended(&mut self) -> bool {
        self.leases =
            std::mem::take(&mut self.leases).map(|it| self.tend(Lease { renewals_left: 0, ..it? }));
        self.leases.iter().all(Option::is_none)
    }

    fn grant(&self, renewals_left: usize) -> Option<Lease> {
        let (request, renewed) = (LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 }, Instant::now());
        let granted: LeaseGrantResponse =
            self.client.unary("/etcdserverpb.Lease/LeaseGrant", &request).ok()?;
        Some(Lease { id: granted.id, renewals_left, renewed })
    }

    /// Returns the lease unless it has expired.
    fn tend(&self, mut lease: Lease) -> Option<Lease> {
        let exists =
            if lease.renewals_left > 0 { self.renew(&mut lease) } else { self.ask(&lease) };
        if exists != Some(false) {
            return Some(lease);
        }
        let lived = lease.renewed.elapsed();
        assert!(lived.as_secs() >= TTL_SECONDS.unsigned_abs(), "{lease:?} ended after {lived:?}");
        self.load.count("leases expired", 1);
        None
    }

    /// Returns whether the lease exists, or `None` if the member does not respond.
    fn renew(&self, lease: &mut Lease) -> Option<bool> {
        let sent = Instant::now();
        let mut stream = self.client.stream("/etcdserverpb.Lease/LeaseKeepAlive", &[]);
        stream.send(&LeaseKeepAliveRequest { id: lease.id });
        let Received::Message(bytes) = stream.receive(CALL_TIMEOUT) else { return None };
        let ttl = LeaseKeepAliveResponse::decode(bytes).expect("a response").ttl;
        if ttl != 0 {
            assert_eq!(ttl, TTL_SECONDS, "{lease:?}");
            (lease.renewed, lease.renewals_left) = (sent, lease.renewals_left - 1);
            self.load.count("leases renewed", 1);
        }
        Some(ttl != 0)
    }

    /// Returns whether the lease exists, or `None` if the member does not respond.
    fn ask(&self, lease: &Lease) -> Option<bool> {
        let received = self.client.time_to_live(lease.id).ok()?;
        Some(received.granted_ttl != 0)
    }
}
