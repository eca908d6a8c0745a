//! Tracks when the certificates of connected clients expire.
//!
//! A connection outlives its certificate, so a client often notices the expiry only when a member
//! restarts, together with all other clients that have such a certificate.
//!
//! Owns:       the number of open connections for each client certificate.
//! Source:     docs/guides/tls.md.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::SystemTime;

use frontend::http::Families;
use parking_lot::Mutex;
use runtime::Certificate;
use tls::Outline;

const DAY_SECONDS: i64 = 86_400;
/// No certificate is due earlier than this before its expiry.
const NOTICE_MAX_SECONDS: i64 = 30 * DAY_SECONDS;
/// A fleet may have thousands of certificates that are due, and each would be a finding and a series.
const REPORTED_MAX: usize = 10;

/// The number of open connections for each certificate, ordered by expiry.
static CONNECTIONS: Mutex<BTreeMap<Presented, usize>> = Mutex::new(BTreeMap::new());

/// A client's certificate. Times are in seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Presented {
    not_after: i64,
    not_before: i64,
    name: String,
}

impl Presented {
    /// Whether the certificate should have been renewed by now.
    fn is_due(&self, now: i64) -> bool {
        // A certificate for a day always has less than 30 days left. Tools renew such certificates
        // after half or two thirds of their lifetime, so only the last quarter is a cause for concern.
        let quarter = (self.not_after - self.not_before) / 4;
        let from = self.not_after - quarter.min(NOTICE_MAX_SECONDS);

        // An old connection keeps its certificate, although the client may have renewed its file
        // many times since. So the report ends after another quarter.
        (from..self.not_after + quarter).contains(&now)
    }
}

/// Counts one connection until it is dropped.
pub(crate) struct Registration(Presented);

impl Registration {
    /// Registers a connection whose client has presented this verified certificate.
    pub(crate) fn of(der: &[u8]) -> Option<Self> {
        let outline = Outline::parse(der)?;
        let presented = Presented {
            not_after: outline.not_after()?,
            not_before: outline.not_before()?,
            name: outline.common_name().unwrap_or_default(),
        };
        *CONNECTIONS.lock().entry(presented.clone()).or_default() += 1;
        Some(Self(presented))
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = CONNECTIONS.lock().entry(self.0.clone()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

/// Returns the certificates that are due for renewal, the earliest first.
pub(crate) fn due() -> Vec<Certificate> {
    let describe = |Presented { not_after, name, .. }| Certificate {
        purpose: String::new(),
        name,
        ends_unix_ms: not_after * 1000,
    };
    first_due(&CONNECTIONS.lock(), now()).into_iter().map(describe).collect()
}

/// Reports the certificates that are due, and the first to expire of the others.
pub(crate) fn add_metrics(families: &mut Families) {
    let now = now();
    let reported = {
        let connections = CONNECTIONS.lock();
        let mut reported = first_due(&connections, now);
        reported.extend(connections.keys().find(|presented| !presented.is_due(now)).cloned());
        reported
    };

    for presented in reported {
        let due = if presented.is_due(now) { "true" } else { "false" };
        #[expect(clippy::cast_precision_loss, reason = "certificates end before the year 10000")]
        let days = (presented.not_after - now) as f64 / DAY_SECONDS as f64;
        families.labelled_gauge(
            "etcd_tls_client_certificate_days_left",
            "Days until the certificate of a connected client expires.",
            &[("due", due), ("name", &presented.name)],
            days,
        );
    }
}

/// Returns the earliest certificate that is due for each name, because a name identifies a series.
fn first_due(connections: &BTreeMap<Presented, usize>, now: i64) -> Vec<Presented> {
    let mut due: Vec<Presented> = Vec::new();
    for presented in connections.keys().filter(|presented| presented.is_due(now)) {
        if due.len() == REPORTED_MAX {
            break;
        }
        if due.iter().all(|other| other.name != presented.name) {
            due.push(presented.clone());
        }
    }
    due
}

fn now() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3600;

    fn lasting(name: &str, lifetime: i64, not_after: i64) -> Presented {
        Presented { not_after, not_before: not_after - lifetime, name: name.to_owned() }
    }

    #[test]
    fn a_certificate_is_due_around_its_expiry_in_proportion_to_its_lifetime() {
        let (day, year) = (DAY_SECONDS, 365 * DAY_SECONDS);
        for (lifetime, left, is_due) in [
            (year, 31 * day, false),
            (year, 29 * day, true),
            (year, -90 * day, true),
            (day, 8 * HOUR, false),
            (day, 5 * HOUR, true),
            (day, -5 * HOUR, true),
            (day, -7 * HOUR, false),
        ] {
            assert_eq!(lasting("a", lifetime, left).is_due(0), is_due, "{lifetime} {left}");
        }
    }

    #[test]
    fn short_lived_or_equally_named_certificates_hide_no_other() {
        let year = 365 * DAY_SECONDS;
        let short = (0..20).map(|number| lasting(&format!("job{number}"), HOUR, HOUR - number));
        let fleet = (0..20).map(|number| lasting("fleet", year, HOUR + number));
        let last = lasting("apiserver", year, 20 * DAY_SECONDS);
        let connections = short.chain(fleet).chain([last.clone()]).map(|it| (it, 1)).collect();
        assert_eq!(first_due(&connections, 0), [lasting("fleet", year, HOUR), last]);
    }
}
