//! The leases whose losses are compared between the two clusters.
//!
//! Whether a contender loses its lease depends on the member that it happens to use. These leases
//! leave nothing to chance: their renewals always reach a working member in time.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};

use e2e::v3::Received;
use e2e::v3::json::number;
use e2e::{Client, TIMEOUT, eventually};
use serde_json::json;

use crate::faults::{MEMBERS, network};

/// Leases per group. The group with a member's number is renewed only through that member.
const GROUP_LEASES: i64 = 20;
/// Such a lease outlasts its member's longest fault and a restart.
const PINNED_TTL_SECONDS: i64 = 15;
/// The group that is renewed through all members.
const SHARED: usize = MEMBERS;
const SHARED_TTL_SECONDS: i64 = 4;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// One keep-alive stream per member.
#[derive(Default)]
pub(super) struct Bystanders {
    /// The highest ID that has been granted.
    granted: AtomicI64,
    responses: [AtomicI64; MEMBERS],
}

impl Bystanders {
    pub(super) fn grant(&self, client: &Client) {
        for group in 0..=SHARED {
            let ttl = if group == SHARED { SHARED_TTL_SECONDS } else { PINNED_TTL_SECONDS };
            for id in ids(group) {
                client.ok("lease/grant", json!({"ID": id, "TTL": ttl}));
                self.granted.store(id, Ordering::Relaxed);
            }
        }
    }

    /// Sends renewals to a member on time, whether or not it responds.
    pub(super) fn renew(&self, member: usize, is_over: &AtomicBool) {
        let holder = Client::new(network::server(member));
        let mut renewals = holder.keep_alive(&[]);
        while !is_over.load(Ordering::Relaxed) {
            let due = Instant::now() + RENEWAL_INTERVAL;
            let granted = self.granted.load(Ordering::Relaxed);
            ids(SHARED)
                .chain(ids(member))
                .filter(|id| *id <= granted)
                .for_each(|id| renewals.send(id));
            while let Some(left) = due.checked_duration_since(Instant::now()) {
                match renewals.stream.receive(left) {
                    Received::Message(_) => {
                        _ = self.responses[member].fetch_add(1, Ordering::Relaxed)
                    }
                    Received::Timeout => {}
                    Received::End(_) => {
                        std::thread::sleep(due.saturating_duration_since(Instant::now()));
                        renewals = holder.keep_alive(&[]);
                    }
                }
            }
        }
    }

    /// Returns the number of responses from each member.
    pub(super) fn responses(&self) -> [i64; MEMBERS] {
        self.responses.each_ref().map(|count| count.load(Ordering::Relaxed))
    }

    /// Whether each stream has had responses for both of its groups since these counts.
    pub(super) fn have_renewed_since(&self, before: [i64; MEMBERS]) -> bool {
        self.responses()
            .into_iter()
            .zip(before)
            .all(|(now, before)| now - before >= 2 * GROUP_LEASES)
    }

    /// Counts the granted leases that the cluster no longer has.
    pub(super) fn count_lost(&self, client: &Client) -> usize {
        let leases = eventually("the current leases", TIMEOUT, || {
            client.call("kv/range", r#"{"key":`k`}"#).get("header")?;
            client.call("lease/leases", "{}")["leases"].as_array().cloned()
        });
        let exists = |id| leases.iter().any(|lease| number(&lease["ID"]).cast_signed() == id);
        (1..=self.granted.load(Ordering::Relaxed)).filter(|id| !exists(*id)).count()
    }
}

fn ids(group: usize) -> Range<i64> {
    let first = 1 + GROUP_LEASES * i64::try_from(group).expect("few groups");
    first..first + GROUP_LEASES
}
