//! For each cause in docs/guides/troubleshooting.md: what `doctor` says when it happens.

use std::collections::BTreeSet;

use e2e::{Exit, TIMEOUT, eventually};

use super::causes::{self, Scene};

const GUIDE: &str = include_str!("../../../../../../../docs/guides/troubleshooting.md");

/// Defines a test for each function of [`causes`], and `COVERED`. A row has a symptom and the first
/// sentence about it from the guide; then for each cause `doctor`'s exit code and parts of its output.
macro_rules! causes {
    ($($symptom:literal, $sentence:literal {
        $($(#[$attribute:meta])* $cause:ident => $code:literal, $parts:expr;)+
    })+) => {
        const COVERED: &[(&str, &str)] = &[$(($symptom, $sentence)),+];

        $($(
            $(#[$attribute])*
            #[test]
            fn $cause() {
                causes::$cause(&|scene| assert_diagnosis(scene, $code, &$parts));
            }
        )+)+
    };
}

causes! {
    "`context deadline exceeded`", "A wrong endpoint, a TLS mismatch or no quorum" {
        nothing_at_the_endpoint => 3, ["nothing is listening at that address"];
        the_peer_port_as_endpoint => 3, ["2380", "client"];
        tls_to_a_plain_port => 3, ["https:// if the member uses TLS and http:// if not"];
        a_stopped_majority => 2, ["[no-quorum]", "m1 does not respond", "m2 does not respond"];
    }
    "`no leader`", "A majority is down or unreachable" {
        a_silent_majority => 2, ["[no-quorum]", "m1 does not respond", "the firewalls"];
    }
    "`request timed out`", "An election or a [slow request](observability.md#slow-requests)" {
        an_election => 2, ["[no-leader]", "[down]"];
        #[cfg(feature = "real")]
        a_slow_disk => 1, ["[slow-disk]"];
    }
    "`database space exceeded`", "The quota is full" {
        a_full_quota => 2, ["[no-space]: the quota of m0 is full"];
    }
    "`required revision has been compacted`", "Read the keys again, and watch from the new revision" {
        a_compacted_revision => 0, ["healthy: "];
    }
    "`too many requests`", "The member is overloaded" {
        #[cfg(feature = "real")]
        a_client_that_leaks_watches => 0, ["[held-back]", "rejected (watch-memory): 127."];
    }
    "`request is too large`", "Split it, or raise `--max-request-bytes`" {
        a_large_request => 0, ["healthy: "];
    }
    "`user name is empty`, `permission denied`", "Pass `--user`, and check that user's [roles](auth.md)" {
        no_user => 3, ["log in with --user"];
        a_missing_permission => 0, ["healthy: "];
    }
    "`authentication failed`", "The password is wrong, or `--password-file` is stale" {
        a_stale_password_file => 3, ["authentication failed", "check the name and the password"];
    }
    "`corrupt cluster`", "Members hold different data" {
        a_corruption_alarm => 2, ["[corrupt]: the data of m0 differs"];
    }
    "A key is missing", "Check [its history](backup.md#history-and-revert) for a delete or an \
                         expired lease, and [which API](v2-and-v3.md) wrote it" {
        missing_keys => 0, ["healthy: "];
    }
    "`waiting for a majority`", "Start the listed members, and check their peer URLs and firewalls" {
        one_of_three_started => 2, ["waiting for a majority: 1 of 3 members; missing: m1=http://"];
        a_wrong_peer_url => 2, ["[waiting]", "m1 does not respond", "compare its --listen-peer-urls"];
    }
    "`has already been bootstrapped`", "The data directory is empty, but the member has run before" {
        an_empty_data_directory => 1, ["m2 does not respond", "its log", "If its data is lost"];
    }
    "`member count is unequal`", "Use the `--initial-cluster` that [`member add`](members.md#growing) printed" {
        a_wrong_member_list => 1, ["[not-started]", "--isolated --endpoints", "member add` printed"];
    }
    "`cluster ID mismatch`", "A directory belongs to another cluster, or members bootstrapped with \
                              different lists or tokens" {
        another_clusters_directory => 2, ["[foreign]", "m2's address", "cluster ID"];
        different_tokens => 2, ["[cluster-mismatch]: m1 and", "cluster ID mismatch"];
    }
    "`permanently removed from the cluster`", "Add the member again, with an empty directory" {
        a_removed_member => 1, ["[endpoint-down]", "If its member was removed"];
    }
    "`rejected connection`", "TLS failed, for the logged reason" {
        peers_with_different_cas => 2, ["the TLS handshake with m1 fails", "unknown authority"];
        one_of_three_with_another_ca => 1, ["[waiting]", "m0: ", "unknown authority", "peer certificates"];
        no_client_certificate => 3, ["the server requires a client certificate"];
    }
    "`conflicting environment variable`", "A flag and its `ETCD_` variable differ" {
        a_conflicting_variable => 1, ["m2 does not respond", "Read the end of its log"];
    }
    "Frequent elections", "Look for CPU throttling, packet loss or a [slow disk](../reliability.md#slow-disks)" {
        leaders_that_stall => 1, ["[elections]"];
    }
    "The database keeps growing", "[Enable compaction](maintenance.md#compact-automatically)" {
        a_long_history => 1, ["[quota]", "compaction REVISION"];
    }
    "High memory use", "Lower the [value budget](maintenance.md#memory), and list in pages" {
        a_large_list => 0, ["healthy: "];
    }
    "Files named `*.damaged`", "The member found [corruption](../reliability.md#corrupt-files)" {
        a_corrupt_file => 1, ["[damaged]: m0 has a corrupt"];
    }
    "The archive lags", "`etcdctl archive status` gives the reason" {
        an_unwritable_archive => 1, ["[archive-failing]"];
    }
}

fn assert_diagnosis(scene: Scene<'_>, code: i32, parts: &[&str]) {
    eventually(&format!("exit code {code} and {parts:?}"), TIMEOUT, || {
        let done = scene.run(&["doctor"]);
        println!("{done:?}");
        let output = done.stdout + &done.stderr;
        let has_all = parts.iter().all(|part| output.contains(part));
        (done.exit == Exit::Code(code) && has_all).then_some(())
    });
}

#[test]
fn each_cause_in_the_guide_has_a_row() {
    let mut documented = BTreeSet::new();
    for line in GUIDE.lines() {
        let Some(cells) = line.strip_prefix("| ") else { continue };
        let (symptom, text) = cells.split_once(" | ").expect("two cells");
        if text != "Cause and remedy |" {
            let first_sentence = text.split(". ").next().expect("a sentence");
            documented.insert((symptom, first_sentence));
        }
    }

    let covered = BTreeSet::from_iter(COVERED.iter().copied());
    let differences = Vec::from_iter(documented.symmetric_difference(&covered));
    assert!(differences.is_empty(), "only in the guide, or only in the table: {differences:#?}");
}
