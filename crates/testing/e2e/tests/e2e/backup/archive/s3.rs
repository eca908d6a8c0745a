//! Tests the archive during S3 failures.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use archive::{ArchivedEntry, History, Mark, Sealer, Seen, Segment, SegmentId};
use e2e::{Cluster, Operator, Program, TIMEOUT, eventually, metrics};
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest};

use super::mock_s3::{Behaviour, MockS3};

/// Starts a member that archives to this endpoint. Static credentials prevent any role lookup.
pub(super) fn site(label: &str, endpoint: &str, options: &[(&str, &str)]) -> Operator {
    let variables = [
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test-secret"),
    ];
    let mut site = Operator::of(Cluster::start_with(label, &[Program::Ours], |_, spec| {
        let spec = variables.iter().fold(spec, |spec, (name, value)| spec.env(name, *value));
        options.iter().fold(spec.set("archive-url", "s3://backups/prod"), |spec, (name, value)| {
            spec.set(name, *value)
        })
    }));
    variables.iter().for_each(|(name, value)| drop(site.ok(&format!("export {name}={value}"))));
    site
}

pub(super) fn metric(site: &Operator, name: &str) -> f64 {
    metrics::value(site.cluster.member(0).client(), name)
}

#[test]
fn an_outage_delays_no_write_and_the_archive_catches_up() {
    let s3 = MockS3::start();
    let mut site = site("s3-away", &s3.url, &[]);
    site.wait_archived();
    s3.state().behaviour = Behaviour::Hanging;
    let away_since = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time").as_secs_f64();
    site.ok("etcdctl put /k 1");
    eventually("a request", TIMEOUT, || s3.state().hanging.first().map(drop));
    site.ok("etcdctl put /k 2 && between=$(now) && etcdctl put /k 3");

    s3.state().behaviour = Behaviour::Refusing;
    s3.state().hanging.clear();
    eventually("the cause", TIMEOUT, || {
        site.run("etcdctl archive status").stdout.contains("503 Service").then_some(())
    });
    assert!(metric(&site, "etcd_archive_failures_total") > 0.0);
    assert!((1.0..away_since).contains(&metric(&site, "etcd_archive_safe_timestamp_seconds")));

    s3.state().behaviour = Behaviour::Flaky;
    site.wait_archived();
    site.ok("etcdutl archive verify $ARCHIVE && etcdutl archive restore $ARCHIVE --to-time $between -o between.db");
    assert_eq!(site.changes("etcdctl history /k --from between.db", &["value"]), ["2", "1"]);
    assert!(!site.cluster.member(0).log().contains("test-secret"));
}

#[test]
fn five_thousand_objects_are_restored_despite_errors_and_lost_responses() {
    restore_segments(5_000, 2_500, Behaviour::Flaky);
}

/// With `ETCH_SEGMENTS`, this is the measurement of docs/performance.md.
#[test]
fn segments_are_restored_despite_high_latency() {
    let count = std::env::var("ETCH_SEGMENTS").map_or(300, |it| it.parse().expect("a number"));
    restore_segments(count, 1_000, Behaviour::Distant(Duration::from_millis(30)));
}

/// Adds segments with one put each to a member's archive, and restores them.
fn restore_segments(count: u64, per_group: u64, behaviour: Behaviour) {
    let s3 = MockS3::start();
    let mut site = site("s3-many", &s3.url, &[]);
    site.wait_archived();
    let _ = site.cluster.member_mut(0).terminate();
    // The objects are made here, because a member writes one a second.
    let directory = site.cluster.directory().join("copy");
    let store = archive::DirectoryStore::new(std::sync::Arc::new(osdisk::OsDisk), directory);
    for (name, content) in &s3.state().objects {
        archive::Store::put(&store, name.trim_start_matches("prod/"), content.clone().into())
            .expect("copy");
    }
    let history = History::all(&store).expect("list")[0].id;
    let mut last = archive::Tail::of(&store, &history).expect("list").last.expect("a segment");
    for number in 1..=count {
        let put = PutRequest {
            key: "/k".into(),
            value: number.to_string().into(),
            ..PutRequest::default()
        };
        let data =
            InternalRaftRequest { id: number, put: Some(put), ..InternalRaftRequest::default() }
                .encode_to_vec()
                .into();
        let (entry, index) =
            (ArchivedEntry { term: 9, is_conf_change: false, data }, last.end.index.next());
        let end = Mark { index, until_ms: last.end.until_ms + 1, revision: last.end.revision + 1 };
        let id =
            SegmentId { first: index, end, link: entry.link(index), group: number / per_group };
        let segment = Segment {
            previous: last.link,
            seen: vec![Seen { index: index.0, unix_ms: end.until_ms, ..Seen::default() }],
            entries: vec![entry],
        };
        let object = Sealer::default().segment(&history, &id, &segment).expect("seal");
        s3.state().objects.insert(format!("prod/{}", object.name), object.content.into());
        last = id;
    }
    s3.state().behaviour = behaviour;
    let began = Instant::now();
    let report = site.run("etcdutl archive restore $ARCHIVE -o all.db").stderr;
    println!("restored {count} segments in {:?}", began.elapsed());
    assert!(report.contains(&format!("revision {},", count + 1)), "{report}");
    site.start_from("all.db", |spec| spec.unset("archive-url"));
    assert_eq!(site.keys("/"), format!("/k {count}"));
}

#[test]
fn restore_succeeds_despite_unrelated_objects_and_a_brief_s3_outage() {
    let s3 = MockS3::start();
    for name in
        ["prod//snapshot.db", "prod/../a", "prod/.", "prod/", "prod/tab\t", "prod/bell&#7;/a"]
    {
        s3.state().objects.insert(name.to_owned(), Vec::new());
    }
    let mut site = site("s3-foreign", &s3.url, &[]);
    site.wait_archived();
    s3.state().behaviour = Behaviour::RefusingUntil(Instant::now() + Duration::from_secs(7));
    site.ok("restore");
}

#[test]
fn a_bucket_with_object_lock_gets_a_checksum_header() {
    let s3 = MockS3::start();
    s3.state().required =
        Some(("Content-MD5 OR x-amz-checksum- HTTP header is required", "x-amz-checksum-sha256: "));
    site("s3-lock", &s3.url, &[]).wait_archived();
}

#[test]
fn rotated_credentials_are_used_without_a_restart() {
    let s3 = MockS3::start();
    let mut site = site("s3-rotation", &s3.url, &[]);
    site.ok(r"keys() { printf '[default]\naws_access_key_id=%s\naws_secret_access_key=s' $1 > keys; }; keys old");
    let file = site.cluster.directory().join("home/keys");
    site.restart(|spec| {
        spec.env("AWS_ACCESS_KEY_ID", "")
            .env("AWS_SECRET_ACCESS_KEY", "")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("AWS_SHARED_CREDENTIALS_FILE", file.to_string_lossy())
    });
    site.wait_archived();
    s3.state().required = Some(("ExpiredToken", "Credential=new/"));
    site.ok("keys new");
    site.wait_archived();
}

#[cfg(feature = "slow")]
#[test]
fn transfers_that_are_slow_but_steady_finish() {
    let s3 = MockS3::start();
    let mut site = site("s3-slow", &s3.url, &[]);
    site.wait_archived();
    site.ok("head -c 1500000 /dev/urandom | etcdctl put /k");
    s3.state().behaviour = Behaviour::Slow(Duration::from_secs(32));
    site.restart(|spec| spec.set("archive-url", "s3://backups/slow"));
    site.cluster.member(0).wait_log("wrote a base", TIMEOUT);
    site.ok("{ etcdutl archive restore s3://backups/slow -o slow.db > /dev/null 2>&1 & }");
    let file = site.cluster.directory().join("home/slow.db");
    eventually("the restore", TIMEOUT, || file.exists().then_some(()));
}
