//! How much history is left if `--compact-before-quota` has cut the retention short. That is what the
//! flag is for, so this is a note, not a finding.

use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::metrics::Metrics;
use super::probe::{read, unix_ms};
use super::route::Route;

const REMEDY: &str = "To keep more, raise --quota-backend-bytes, delete keys or write less; \
    `etcdctl top` shows the busiest writers.";

/// The history after a compaction that a member has made for its quota.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ShortHistory {
    oldest_revision: i64,
    revisions: i64,
    /// The age of the oldest revision; `None` if the members record no times.
    seconds: Option<i64>,
}

impl ShortHistory {
    /// Asks all members, because only the one that has proposed a compaction knows its reason.
    pub(super) async fn find(members: &[Route], timeout: Duration) -> Option<Self> {
        let ask = async |route: &Route| {
            let page = read(&route.reach().await.ok()?, "/metrics").await.ok()?;
            Self::of(Metrics(&page.text), unix_ms(SystemTime::now()) / 1000)
        };
        let asked = members.iter().map(|route| tokio::time::timeout(timeout, ask(route)));
        let found = join_all(asked).await.into_iter().flatten().flatten();
        found.max_by_key(|history| history.oldest_revision)
    }

    fn of(metrics: Metrics<'_>, now_seconds: i64) -> Option<Self> {
        // A later compaction shows that the configured retention applies again.
        let oldest_revision = metrics.whole("etcd_server_quota_compacted_revision")?;
        let compacted = metrics.whole("etcd_debugging_mvcc_compact_revision")?;
        if oldest_revision == 0 || oldest_revision != compacted {
            return None;
        }

        let current = metrics.whole("etcd_debugging_mvcc_current_revision")?;
        let written = metrics.whole("etcd_server_quota_compacted_timestamp_seconds");
        let seconds = written.filter(|at| *at > 0).map(|at| now_seconds.saturating_sub(at).max(0));
        Some(Self { oldest_revision, revisions: current.saturating_sub(oldest_revision), seconds })
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let Self { oldest_revision, revisions, seconds } = self;
        let time = match *seconds {
            None => String::new(),
            Some(seconds @ ..120) => format!(", or {seconds} s"),
            Some(seconds @ ..7200) => format!(", or {} min", seconds / 60),
            Some(seconds) => format!(", or {} h", seconds / 3600),
        };
        vec![
            String::new(),
            "note [short-history]: the history was compacted early, to stay under the quota"
                .to_owned(),
            format!("  left: {revisions} revisions since revision {oldest_revision}{time}"),
            format!("  remedy: {REMEDY}"),
        ]
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "oldest_revision": self.oldest_revision,
            "revisions": self.revisions,
            "seconds": self.seconds,
            "remedy": REMEDY,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_is_short_only_while_the_last_compaction_was_for_the_quota() {
        for (for_quota, compacted, written, expected) in [
            (0, 0, 0, None),
            (0, 70, 0, None),
            (50, 70, 900, None),
            (70, 70, 900, Some("30 revisions since revision 70, or 100 s")),
            (70, 70, 400, Some("30 revisions since revision 70, or 10 min")),
            (70, 70, 0, Some("30 revisions since revision 70")),
        ] {
            let page = format!(
                "etcd_server_quota_compacted_revision {for_quota}\n\
                 etcd_server_quota_compacted_timestamp_seconds {written}\n\
                 etcd_debugging_mvcc_compact_revision {compacted}\n\
                 etcd_debugging_mvcc_current_revision 100\n"
            );
            let left = ShortHistory::of(Metrics(&page), 1000).map(|it| it.lines().remove(2));
            assert_eq!(left, expected.map(|text| format!("  left: {text}")));
        }
    }
}
