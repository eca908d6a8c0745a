//! An archive on a full volume recovers without an operator. Mounting needs root.

use e2e::mount::{Mount, with_own_mounts};
use e2e::{Operator, Program, Spec, TempDir};

/// Fills the volume of an archive that has an old base, and restarts its member with `adjust`.
fn recovers_from_a_lack_of_inodes(adjust: impl FnOnce(Spec) -> Spec + Send) {
    with_own_mounts(|| {
        let directory = TempDir::new("archive-volume");
        let volume = Mount::new(&directory.join("volume"), "nr_inodes=500");
        let url = format!("file://{}/archive", volume.0.display());
        let mut site = Operator::archiving("archive-full", &[Program::Ours], |spec| {
            spec.set("archive-url", &url).set("archive-interval", "100ms")
        });
        site.wait_archived();
        site.wait_for(
            "etcdctl put /k 1; [ $(ls $dir/*/entries/* | wc -l) -gt 40 ] && echo many",
            "many",
        );
        site.ok("etcdctl archive base");

        site.restart(|spec| {
            volume.use_up_inodes();
            adjust(spec.set("archive-retention", "4s"))
        });
        site.ok("etcdctl put /k 2");
        site.wait_archived();
    });
}

#[test]
fn retention_makes_room_for_the_next_segments() {
    recovers_from_a_lack_of_inodes(|spec| spec);
}

#[test]
fn retention_makes_room_for_a_new_history() {
    // New encryption keys begin a history, as a gap in the log does.
    const KEY: &str = "age1g5g9t68mwdk5rxsp6taqdup9v37t84m692wz7xqsy39vrh7wxs0sfa5sng";
    recovers_from_a_lack_of_inodes(|spec| spec.set("archive-recipient", KEY));
}
