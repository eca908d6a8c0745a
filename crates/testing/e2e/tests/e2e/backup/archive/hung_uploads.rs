//! A request that hangs is repeated soon, and one that is only slow is left alone.

use std::time::{Duration, Instant};

use super::mock_s3::{Behaviour, MockS3};
use super::s3::{metric, site};

#[test]
fn one_hung_upload_does_not_stall_the_archive_until_its_timeout() {
    let s3 = MockS3::start();
    s3.state().behaviour = Behaviour::Distant(Duration::ZERO);
    let mut site = site("s3-hung", &s3.url, &[]);
    site.wait_archived();
    s3.state().hangs_once = true;
    let began = Instant::now();
    site.wait_archived();
    assert!(began.elapsed() < Duration::from_secs(25), "{:?}", began.elapsed());
    assert_eq!(s3.state().hanging.len(), 1);
}

#[test]
fn a_slow_large_upload_finishes_with_few_retries() {
    let s3 = MockS3::start();
    s3.state().behaviour = Behaviour::Slow(Duration::from_secs(3));
    let mut site = site("s3-large", &s3.url, &[]);
    site.ok("head -c 1400000 /dev/urandom | etcdctl put /k");
    site.wait_archived();
    for attempts_max in [2, 1] {
        s3.state().parts_begun = 0;
        site.ok("etcdctl put /other 1 && etcdctl archive base");
        assert!((1..=attempts_max).contains(&s3.state().parts_begun));
    }
    assert!(metric(&site, "etcd_archive_failures_total") < 1.0);
}

#[test]
fn a_stalled_listing_is_retried_soon() {
    let s3 = MockS3::start();
    s3.state().behaviour = Behaviour::Distant(Duration::ZERO);
    s3.state().stalls_listing = true;
    let mut site = site("s3-stalled", &s3.url, &[]);
    let began = Instant::now();
    site.wait_archived();
    assert!(began.elapsed() < Duration::from_secs(25), "{:?}", began.elapsed());
    assert!(!s3.state().stalls_listing);
}
