//! Registrars and followers against a real member.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use discovery::{Change, Changes, Entry, Follower, Listing, Registrar, Store, Timing};
use e2e::{Cluster, Program};
use etch_client::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseLeasesRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest,
};
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, Config};
use parking_lot::Mutex;
use registry::{Layout, Zone};

/// Less than the period in which a registrar compares all values anyway.
const TIMEOUT: Duration = Duration::from_secs(45);
/// Frequent renewals, and a lease that does not expire on a busy machine.
const QUICK: Timing = Timing { ttl_seconds: 600, renewal: Duration::from_millis(30) };

struct Site {
    cluster: Cluster,
    client: Client,
    reports: Arc<Mutex<Vec<String>>>,
}

impl Site {
    fn start(settings: &[(&str, &str)]) -> Self {
        let cluster = Cluster::start_with("discovery", &[Program::Ours], |_, spec| {
            let spec = spec.set("enable-v2", "true");
            settings.iter().fold(spec, |spec, (name, value)| spec.set(name, *value))
        });
        let client = Client::new(Config::new(cluster.endpoints())).expect("valid endpoints");
        Self { cluster, client, reports: Arc::default() }
    }

    fn registrar(&self, timing: Timing) -> Registrar {
        let reports = Arc::clone(&self.reports);
        Registrar::start(&self.client, timing, move |line, _| {
            reports.lock().push(line.to_owned());
        })
    }

    fn reports(&self) -> Vec<String> {
        self.reports.lock().clone()
    }

    async fn v3(&self, key: &'static str) -> Option<KeyValue> {
        let request = RangeRequest { key: key.into(), ..RangeRequest::default() };
        self.client.range(request).await.expect("read a key").kvs.pop()
    }

    async fn v2(&self, key: &str) -> Option<etch_client::v2::Node> {
        Some(self.keys().get(key, etch_client::v2::Get::default()).await.ok()?.node)
    }

    fn keys(&self) -> etch_client::v2::Keys {
        self.client.v2().expect("valid endpoints").keys()
    }

    /// Waits until both stores have this value, or none.
    fn both_have(&self, key: &'static str, value: Option<&str>) {
        eventually(&format!("{key} = {value:?}"), async || {
            self.v3(key).await.as_ref().map(|it| &it.value[..]) == value.map(str::as_bytes)
                && self.v2(key).await.as_ref().map(|it| it.value.as_str()) == value
        });
    }

    /// Waits until the v2 key has been refreshed several times.
    async fn renewals_pass(&self, key: &str) {
        let index = async || self.v2(key).await.expect("the key exists").modified_index;
        let first = index().await;
        eventually("renewals", async || index().await > first + 5);
    }
}

/// Needs a runtime with a second thread, on which the registrars go on meanwhile.
fn eventually(what: &str, holds: impl AsyncFn() -> bool) {
    let runtime = tokio::runtime::Handle::current();
    tokio::task::block_in_place(|| {
        e2e::eventually(what, TIMEOUT, || runtime.block_on(holds()).then_some(()));
    });
}

fn entry(key: &str, value: &str, store: Store) -> Vec<Entry> {
    vec![Entry { key: key.into(), value: value.into(), store }]
}

async fn register(registrar: &Registrar, key: &str, value: &str) {
    registrar.set(key, entry(key, value, Store::Both)).expect("a small entry");
    registrar.settled().await.expect("no refusal");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn renewals_cause_no_watch_events_and_lost_entries_are_registered_again() {
    let site = Site::start(&[]);
    let registrar = site.registrar(QUICK);
    register(&registrar, "/k", "v").await;
    let (first, after_index) = (site.v3("/k").await.unwrap(), site.v2("/k").await.unwrap());
    registrar.resync();
    site.renewals_pass("/k").await;
    assert_eq!(site.v3("/k").await.as_ref(), Some(&first));
    let how = etch_client::v2::Watch { after_index: after_index.created_index, recursive: false };
    let mut watcher = site.keys().watch("/k", how);
    site.keys().set("/k", "by hand").await.unwrap();
    assert_eq!(watcher.next().await.unwrap().node.value, "by hand");

    let put = PutRequest { key: "/k".into(), value: "by hand".into(), ..PutRequest::default() };
    site.client.put(put.clone()).await.unwrap();
    site.both_have("/k", Some("v"));
    let delete = DeleteRangeRequest { key: "/k".into(), ..DeleteRangeRequest::default() };
    site.client.delete_range(delete).await.unwrap();
    site.keys().delete("/k", etch_client::v2::Delete::default()).await.unwrap();
    site.both_have("/k", Some("v"));
    site.client.put(PutRequest { ignore_lease: true, ..put }).await.unwrap();
    registrar.resync();
    registrar.settled().await.unwrap();
    assert_eq!(site.v3("/k").await.unwrap().value, "v");
    assert_eq!(site.reports(), [""; 0]);

    site.client.lease_revoke(LeaseRevokeRequest { id: first.lease }).await.unwrap();
    site.both_have("/k", Some("v"));
    assert!(registrar.close(TIMEOUT).await);
    assert_eq!((site.v3("/k").await, site.v2("/k").await), (None, None));
    assert_eq!(site.client.lease_leases(LeaseLeasesRequest {}).await.unwrap().leases, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_second_registrar_takes_over_a_key_until_it_deregisters() {
    let site = Site::start(&[]);
    let (old, new) = (site.registrar(QUICK), site.registrar(QUICK));
    // The loss is reported anew after a time without lost keys, so the one that stays lost is first.
    for key in ["/kept", "/removed", "/closed"] {
        register(&old, key, "old").await;
        register(&new, key, "new").await;
        old.resync();
        old.settled().await.unwrap();
    }
    let taken = site.v3("/kept").await;
    old.remove("/removed");
    old.resync();
    old.settled().await.unwrap();
    site.renewals_pass("/kept").await;
    assert_eq!(site.v3("/kept").await, taken);
    let reports = site.reports();
    assert!(reports.len() == 2 && reports[0].contains("another process"), "{reports:?}");

    new.remove("/kept");
    site.both_have("/kept", Some("old"));
    assert!(old.close(TIMEOUT).await);
    for key in ["/removed", "/closed"] {
        assert_eq!(site.v3(key).await.unwrap().version, 2);
        site.both_have(key, Some("new"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_abandoned_entry_expires_after_its_ttl_while_other_entries_stay() {
    let site = Site::start(&[]);
    let registrar = site.registrar(Timing::of_ttl(1));
    register(&registrar, "/failed", "v").await;
    register(&registrar, "/alive", "v").await;
    let abandoned = std::time::Instant::now();
    registrar.abandon("/failed");
    site.both_have("/failed", None);
    assert!(abandoned.elapsed() >= Duration::from_secs(1));
    site.both_have("/alive", Some("v"));
}

#[tokio::test]
async fn a_refused_entry_is_reported_once_and_does_not_block_other_entries() {
    let site = Site::start(&[("enable-v2", "false"), ("max-txn-ops", "3")]);
    let registrar = site.registrar(QUICK);
    for key in ["/1", "/2", "/3", "/4", "/5"] {
        registrar.set(key, entry(key, "v", Store::Both)).unwrap();
    }
    assert_eq!(registrar.settled().await, Ok(()));
    registrar.set("v2", entry("/old", "v", Store::V2)).unwrap();
    registrar.set("empty", entry("", "v", Store::V3)).unwrap();
    registrar.set("good", entry("/6", "v", Store::V3)).unwrap();
    assert!(registrar.settled().await.unwrap_err().to_string().contains("key is not provided"));
    assert!(site.v3("/5").await.is_some() && site.v3("/6").await.is_some());
    registrar.remove("empty");
    for _ in 0..3 {
        registrar.resync();
        assert!(registrar.settled().await.unwrap_err().to_string().contains("--enable-v2"));
    }
    // Two rejections, plus the recovery from the first.
    assert_eq!(site.reports().len(), 3, "{:?}", site.reports());
}

/// Applies what a follower reports to `known`, until that has `count` instances.
async fn follow(follower: &mut Follower, known: &mut BTreeSet<String>, count: usize) -> usize {
    let mut reads = 0;
    while known.len() != count {
        reads += 1;
        for change in tokio::time::timeout(TIMEOUT, follower.next())
            .await
            .expect("a change")
            .expect("no refusal")
        {
            match change {
                Change::Added(instance) => assert!(known.insert(instance.id)),
                Change::Removed(instance) => assert!(known.remove(&instance.id)),
                Change::Updated(instance) => panic!("{instance:?} has not changed"),
            }
        }
    }
    reads
}

fn instance(service: &str, id: usize) -> Vec<Entry> {
    let key = format!("{}/{id}", Zone::default().key_of(service));
    entry(&key, r#"{"host":"10.0.0.1","port":80}"#, Store::V3)
}

#[tokio::test]
async fn ten_thousand_instances_are_registered_and_removed_in_batches_under_one_lease() {
    let site = Site::start(&[]);
    let registrar = site.registrar(Timing::of_ttl(600));
    let mut follower = Follower::new(&site.client, Layout::SkyDns(Zone::default()), String::new());
    let mut known = BTreeSet::new();
    for id in 0..10_000 {
        registrar.set(&id.to_string(), instance(["web", "web-2"][id % 2], id)).unwrap();
    }
    registrar.settled().await.unwrap();
    follow(&mut follower, &mut known, 10_000).await;
    let web = Listing::read(&site.client, &Layout::SkyDns(Zone::default()), "web").await.unwrap();
    assert!(web.instances.len() == 5000 && web.instances.iter().all(|it| it.service == "web"));
    assert!(web.revision < 100, "{} transactions", web.revision);
    assert_eq!(site.client.lease_leases(LeaseLeasesRequest {}).await.unwrap().leases.len(), 1);
    (1..10_000).for_each(|id| registrar.remove(&id.to_string()));
    registrar.settled().await.unwrap();
    assert_eq!(follow(&mut follower, &mut known, 1).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn registration_and_watching_resume_after_a_compaction_and_a_restore() {
    let mut site = Site::start(&[]);
    let registrar = site.registrar(QUICK);
    let mut follower = Follower::new(&site.client, Layout::SkyDns(Zone::default()), "web".into());
    let mut known = BTreeSet::new();
    let (data, backup) =
        (site.cluster.specs()[0].data_dir(), site.cluster.directory().join("backup"));
    registrar.set("web", instance("web", 1)).unwrap();
    register(&registrar, "/changed", "before").await;
    follow(&mut follower, &mut known, 1).await;
    site.cluster.member_mut(0).kill9();
    e2e::tempdir::copy_tree(&data, &backup);
    registrar.set("web", [instance("web", 2), instance("web", 3)].concat()).unwrap();
    site.cluster.member_mut(0).restart();
    register(&registrar, "/changed", "after").await;
    register(&registrar, "/new", "v").await;

    let revision = site.v3("/new").await.unwrap().mod_revision;
    site.client.compact(CompactionRequest { revision, physical: true }).await.unwrap();
    let mut late = Changes::after(&site.client, "/new".into(), Vec::new(), 1);
    assert_eq!(late.next().await.unwrap(), None);
    follow(&mut follower, &mut known, 2).await;

    site.cluster.member_mut(0).kill9();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&backup, &data).unwrap();
    site.cluster.member_mut(0).restart();
    site.both_have("/new", Some("v"));
    site.both_have("/changed", Some("after"));
    registrar.set("more", [4, 5].map(|id| instance("web", id)).concat()).unwrap();
    follow(&mut follower, &mut known, 4).await;
    assert_eq!(Vec::from_iter(known), ["2", "3", "4", "5"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_and_registrations_fail_over_from_unresponsive_members() {
    let site = Site::start(&[]);
    let silent = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let urls = silent.iter().map(|it| format!("http://{}", it.local_addr().unwrap()));
    let client = Client::new(Config::new(urls.chain(site.cluster.endpoints()).collect())).unwrap();

    let (hasty, mut failures) = (client.with_time_limit(Some(Duration::from_secs(2))), 0);
    for _ in 0..6 {
        let request = RangeRequest { key: "/a".into(), ..RangeRequest::default() };
        failures += usize::from(hasty.range(request).await.is_err());
    }
    assert!(failures <= silent.len(), "{failures}");

    let registrar = Registrar::start(&client, QUICK, |_, _| {});
    let entry = Entry { key: "/a".into(), value: "1".into(), store: Store::Both };
    registrar.set("a", vec![entry]).unwrap();
    site.both_have("/a", Some("1"));
}
