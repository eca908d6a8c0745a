//! How soon a write reaches the archive.

use std::time::{Duration, Instant};

use e2e::{Program, TIMEOUT, eventually};

#[test]
fn each_write_is_in_the_archive_within_two_seconds() {
    let mut site = e2e::Operator::archiving("timed-archive", &[Program::Ours; 3], |spec| spec);
    site.wait_archived();
    for member in ["$M0", "$M1", "$M2"] {
        let revision = site.json(&format!("via {member} put /k v"))["header"]["revision"].as_u64();
        let written = Instant::now();
        eventually("the archive", TIMEOUT, || {
            (site.json("etcdutl archive list $ARCHIVE")[0]["last_revision"].as_u64() == revision)
                .then_some(())
        });
        assert!(written.elapsed() < Duration::from_secs(2), "{:?}", written.elapsed());
    }
}
