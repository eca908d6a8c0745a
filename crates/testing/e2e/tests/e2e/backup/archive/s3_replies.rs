//! A reply with status 200 counts only if it is what S3 would have sent. All servers are mocks.

use e2e::{TIMEOUT, eventually};

use super::mock_s3::{Behaviour, Listing, MockS3};
use super::s3::site;

const FOREIGN: &str = "the reply is not that of an S3 bucket";

fn reliable_s3() -> MockS3 {
    let s3 = MockS3::start();
    s3.state().behaviour = Behaviour::Distant(std::time::Duration::ZERO);
    s3
}

#[test]
fn a_maintenance_page_does_not_start_an_empty_cluster() {
    let s3 = reliable_s3();
    let mut site = site("s3-page", &s3.url, &[]);
    site.ok("etcdctl put /k kept && echo 0123456789abcdef > secret");
    site.wait_archived();
    site.cluster.member_mut(0).kill9();

    s3.state().page_for = Some("GET");
    let secret = site.cluster.directory().join("home/secret");
    let spec = (site.cluster.specs()[0].clone())
        .set("initial-cluster-state", "auto")
        .set("join-secret-file", secret.to_string_lossy())
        .set("archive-restore", "auto");
    std::fs::remove_dir_all(spec.data_dir()).expect("remove");
    *site.cluster.member_mut(0) = spec.spawn();
    site.cluster.member(0).wait_log(FOREIGN, TIMEOUT);
    site.fails("etcdutl archive list $ARCHIVE", &[FOREIGN, "Back soon"]);

    s3.state().page_for = None;
    site.cluster.member_mut(0).wait_ready(TIMEOUT);
    assert_eq!(site.keys("/"), "/k kept");
}

#[test]
fn an_upload_that_gets_a_maintenance_page_is_not_stored() {
    let s3 = reliable_s3();
    let mut site = site("s3-page-put", &s3.url, &[]);
    site.wait_archived();

    s3.state().page_for = Some("PUT");
    site.ok("etcdctl put /k kept");
    site.wait_for("etcdctl archive status", FOREIGN);

    s3.state().page_for = None;
    site.wait_archived();
    assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE"), "/k\nkept\n");
}

#[test]
fn a_download_that_gets_a_maintenance_page_is_repeated() {
    let s3 = reliable_s3();
    let mut site = site("s3-page-get", &s3.url, &[]);
    site.wait_archived();

    s3.state().page_for = Some("/part-");
    site.ok("{ restore > /dev/null 2>&1 & }");
    eventually("a page", TIMEOUT, || (s3.state().pages_sent > 0).then_some(()));
    s3.state().page_for = None;
    site.ok("wait $!");
}

#[test]
fn a_listing_is_whole_or_fails() {
    let s3 = reliable_s3();
    let mut site = site("s3-listing", &s3.url, &[]);
    for value in 2..=4 {
        site.ok(&format!("etcdctl put /k {value}"));
        site.wait_archived();
    }
    site.cluster.member_mut(0).kill9();

    for listing in [Listing::WithoutToken, Listing::AlwaysFirstPage] {
        s3.state().listing = listing;
        site.fails("restore", &["the listing is truncated"]);
        site.fails("etcdutl archive verify $ARCHIVE", &["the listing is truncated"]);
    }
    for listing in [Listing::ShortPages, Listing::WithoutDelimiter] {
        s3.state().listing = listing;
        assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE"), "/k\n4\n");
    }
}

#[test]
fn virtual_hosted_style_keeps_the_bucket_at_an_ip_address() {
    let s3 = reliable_s3();
    let mut site = site("s3-virtual", &s3.url, &[]);
    site.restart(|spec| spec.env("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true"));
    site.ok("etcdctl put /k kept");
    site.wait_archived();
    assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE"), "/k\nkept\n");
}
