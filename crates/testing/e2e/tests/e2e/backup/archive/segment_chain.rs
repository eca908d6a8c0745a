//! A state is "safe" only if an unbroken chain of segments leads to it from a usable base.

use e2e::{Operator, Program, TIMEOUT};

/// Public and secret keys that `age-keygen` has made for tests.
const KEYS: [(&str, &str); 2] = [
    (
        "age1j9zyzz3u0h0j2r3ekkuvt2fv6h556dp7sj5dn6y3zecmpekr0vkskzxr9f",
        "AGE-SECRET-KEY-129YCMATHRYA2FHFU0FXU24J5PXRLPNVKM0XP7EECH4U3CX23A4QQU6CD6T",
    ),
    (
        "age1kc04pl9m7s0zvkl96yw8srfv3l4zc3w9ndlfr7mqaxmx0rm4jecqu8gxrw",
        "AGE-SECRET-KEY-1P4CE8PU72VU45XTJ6SJZXP47TPLESV6XJHGU44EDW5V3KQ9X6NLS42GTQF",
    ),
];

/// Starts a member that has archived revisions 2 to 4, each in a segment of its own.
fn three_segments(label: &str) -> Operator {
    let mut site = Operator::archiving(label, &[Program::Ours], |spec| spec);
    site.wait_archived();
    for value in 2..=4 {
        site.ok(&format!("etcdctl put /k {value}"));
        site.wait_archived();
    }
    site
}

#[cfg(feature = "slow")]
#[test]
fn a_temporarily_missing_mount_loses_no_data() {
    let mut site = three_segments("chain-mount");
    site.while_paused("mv $dir mount");
    site.ok("etcdctl put /k 5");
    site.wait_for("restore", "revision 5,");
    site.while_paused("mv $dir under && mv mount $dir");
    site.ok("etcdctl put /k 6");
    site.wait_for("restore", "revision 6,");
}

#[test]
fn a_gap_between_segments_is_reported_until_it_is_repaired() {
    let mut site = three_segments("chain-segment");
    // A file in place of the `digests` directory blocks the digest, and thus the next base.
    site.while_paused(
        "history=$(echo $dir/*); rm -rf $history/digests $history/bases; touch $history/digests",
    );
    site.wait_for("etcdctl archive status", "no usable base");
    site.fails("etcdctl archive status", &["safe until   none", "cannot restore the newest state"]);
    assert!(super::s3::metric(&site, "etcd_archive_is_broken") > 0.0);
    site.ok("rm $history/digests");
    site.wait_for("etcdctl archive status", "revision 4 of 4");
    assert!(site.run("restore").stderr.contains("revision 4,"));
}

#[test]
fn a_segment_that_vanishes_is_written_again() {
    let mut site = three_segments("chain-refill");
    site.ok("rm $dir/*/entries/*/*-3-*");
    site.wait_for("restore --to-revision 3", "revision 3,");
    site.ok("etcdutl archive verify $ARCHIVE");
}

#[test]
fn a_restarted_member_repairs_a_gap_in_the_archive() {
    let mut site = three_segments("chain-restart");
    site.cluster.member_mut(0).kill9();
    site.ok("rm $dir/*/entries/*/*-3-*");
    site.cluster.member_mut(0).restart();
    site.wait_archived();
    assert!(site.run("restore").stderr.contains("revision 4,"));
}

#[test]
fn the_archive_encryption_key_can_be_changed_but_not_removed() {
    let mut site = Operator::archiving("chain-keys", &[Program::Ours], |spec| {
        spec.set("archive-recipient", KEYS[0].0)
    });
    site.wait_archived();
    site.restart(|spec| spec.set("archive-recipient", KEYS[1].0));
    site.ok(&format!("etcdctl put /k new && echo {} > new.txt", KEYS[1].1));
    site.wait_archived();
    assert!(site.ok("restore --identity new.txt").contains(KEYS[1].0));
    site.ok("etcdutl archive verify $ARCHIVE --restore --identity new.txt");

    site.restart(|spec| spec.unset("archive-recipient"));
    site.wait_for("etcdctl archive status", "this member has no --archive-recipient");
    assert_eq!(site.ok("find $dir -name '*.zst'"), "");
}

#[test]
fn another_member_takes_over_if_the_store_rejects_the_leader() {
    let mut site = Operator::archiving("chain-deputy", &[Program::Ours; 3], |spec| {
        // Each member reaches the archive through a link of its own.
        let link = spec.data_dir().with_extension("link");
        std::os::unix::fs::symlink(".", &link).expect("link");
        spec.set("archive-url", format!("file://{}/archive", link.display()))
    });
    site.wait_archived();
    let leader = site.cluster.wait_leader(TIMEOUT);
    site.ok(&format!(
        "ARCHIVE=file://$(realpath $dir); ln -sfn /dev/null ../m{leader}.link; etcdctl put /k 1"
    ));
    site.wait_for("restore", "revision 2,");
}
