//! Reads and checks what the contenders have printed. Times are nanoseconds of `CLOCK_MONOTONIC`.
//!
//! | Line | Meaning |
//! |---|---|
//! | `claim KEY TOKEN NOW UNTIL` | The contender holds the lock, at least until the second time. |
//! | `releasing NOW` | It withdraws the rest of its claim. |
//! | `succeeded` | `etcdctl lock` has exited with 0, so it believes that it never lost the lock. |

use std::time::Duration;

use e2e::v3::json::text;
use e2e::{Client, TIMEOUT, eventually};
use nix::time::ClockId;

use super::contender::Kind;

/// Time for `etcdctl lock` to stop its command on a busy machine. The command cannot see the
/// deadline, so after a pause it runs until the signal arrives.
pub(super) const STOP_TIME_MAX: Duration = Duration::from_secs(1);

/// The claims of one contender with one key.
#[derive(Debug)]
pub(super) struct Tenure {
    kind: Kind,
    key: String,
    token: i64,
    first_claim: Duration,
    pub(super) last_claim: Duration,
    /// No later holder may have the lock before this time.
    exclusive_until: Duration,
}

/// Returns the time on a clock that all processes share.
pub(super) fn now() -> Duration {
    ClockId::CLOCK_MONOTONIC.now().expect("read the clock").into()
}

/// Returns the tenures of a contender whose pauses ended at the times `resumed`.
pub(super) fn parse(kind: Kind, log: &str, resumed: &[Duration]) -> Vec<Tenure> {
    let time = |nanos: &str| Duration::from_nanos(nanos.parse().expect("a time"));
    let mut tenures: Vec<Tenure> = Vec::new();
    for line in log.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
        let fields = Vec::from_iter(line.split(' '));
        if let ["claim", key, token, now, _] = fields[..]
            && tenures.last().is_none_or(|last| last.key != key)
        {
            tenures.push(Tenure {
                kind,
                key: key.to_owned(),
                token: token.parse().expect("a token"),
                first_claim: time(now),
                last_claim: time(now),
                exclusive_until: Duration::ZERO,
            });
        }
        let Some(tenure) = tenures.last_mut() else { continue };
        match fields[..] {
            ["claim", _, _, now, until] => {
                let now = time(now);
                let is_resuming =
                    resumed.iter().any(|at| (*at..*at + STOP_TIME_MAX).contains(&now));
                let until = match kind {
                    Kind::Rust => time(until),
                    Kind::Etcdctl if !is_resuming => now.saturating_sub(STOP_TIME_MAX),
                    // Go's client promises nothing about the end of a tenure.
                    Kind::Etcdctl | Kind::Go => Duration::ZERO,
                };
                tenure.last_claim = now;
                tenure.exclusive_until = tenure.exclusive_until.max(until);
            }
            ["releasing", now] => tenure.exclusive_until = time(now),
            ["succeeded"] => tenure.exclusive_until = tenure.last_claim,
            _ => {}
        }
    }
    tenures
}

/// Describes each tenure of a lock that was valid after one with no lower token had begun.
pub(super) fn overlaps(tenures: &[Tenure]) -> Vec<String> {
    let overlap = |tenure: &Tenure| {
        let later = tenures.iter().filter(|it| it.token >= tenure.token && it.key != tenure.key);
        let next = later.min_by_key(|it| it.first_claim)?;
        let overlap = tenure.exclusive_until.checked_sub(next.first_claim)?;
        Some(format!("overlap of {overlap:.1?}: {tenure:?} and {next:?}"))
    };
    tenures.iter().filter_map(overlap).collect()
}

impl Tenure {
    /// Checks that the token is a revision at which the key was first in its queue. If all tokens
    /// are, each holder has a higher one than the previous holder.
    pub(super) fn check_token(&self, client: &Client) -> Result<(), String> {
        let (lock, _) = self.key.split_once('/').expect("a lock's key");
        let request = format!(
            r#"{{"key":`{lock}/`,"range_end":`{lock}0`,"revision":{},"sort_target":"CREATE"}}"#,
            self.token
        );
        let queue = eventually("the queue at the token's revision", TIMEOUT, || {
            Some(client.call("kv/range", &request)).filter(|it| it["code"].is_null())
        });
        match text(&queue["kvs"][0]["key"]) {
            first if first == self.key => Ok(()),
            first => {
                Err(format!("{:?} got token {}, which belongs to {first}", self.kind, self.token))
            }
        }
    }
}

#[test]
fn the_checker_detects_overlapping_holders_and_decreasing_tokens() {
    // The other holder begins at second 10 with token 5. A pause ends at second 20.
    let cases = [
        (Kind::Rust, "claim a 4 6s 9s\n", 0),
        (Kind::Rust, "claim a 4 8s 11s\n", 1),
        (Kind::Rust, "claim a 4 8s 11s\nreleasing 9s\n", 0),
        (Kind::Rust, "claim a 4 15s 18s\n", 1),
        (Kind::Rust, "claim a 5 15s 18s\n", 1),
        (Kind::Rust, "claim a 6 15s 18s\n", 0),
        (Kind::Etcdctl, "claim a 4 8s 8s\nclaim a 4 12s 12s\n", 1),
        (Kind::Etcdctl, "claim a 4 8s 8s\nclaim a 4 20s 20s\n", 0),
        (Kind::Etcdctl, "claim a 4 8s 8s\nclaim a 4 20s 20s\nsucceeded\n", 1),
        (Kind::Etcdctl, "claim a 4 8s 8s\nclaim a 4 21s 21s\n", 1),
    ];
    let read = |kind, log: &str| {
        let log = log.replace("s ", "000000000 ").replace("s\n", "000000000\n");
        parse(kind, &log, &[Duration::from_secs(20)])
    };
    for (kind, log, expected) in cases {
        let mut tenures = read(kind, log);
        tenures.extend(read(Kind::Go, "claim b 5 10s 10s\n"));
        assert_eq!(overlaps(&tenures).len(), expected, "{kind:?}: {log}");
    }
}
