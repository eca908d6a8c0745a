//! The client's futures are safe to cancel, and make progress in a `select!` loop.

use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use etch_client::etcdserverpb::{LeaseGrantRequest, RangeRequest};
use etch_client::futures_util::future::{LocalBoxFuture, join_all};
use etch_client::futures_util::{FutureExt as _, TryStreamExt as _};
use etch_client::{Client, Election, Error, Lock, SearchRequest, Session, Txn, op};
use tokio::time::timeout;

use super::link::{Link, NEVER, Site, TIMEOUT, with_site};

const TICK: Duration = Duration::from_millis(5);
const ROUND_TRIP: Duration = Duration::from_millis(50);

/// Drops a future after each tick and creates it again, until it completes.
macro_rules! restarted {
    ($future:expr) => {
        loop {
            tokio::select! {
                // Otherwise a stall of the machine could let a whole round trip fit into a tick.
                biased;
                _ = timeout(TICK, std::future::pending::<()>()) => {}
                output = $future => break output,
            }
        }
    };
}

macro_rules! rows {
    ($($row:ident),* $(,)?) => { [$((stringify!($row), |case| Box::pin($row(case)))),*] };
}

type Done = Result<(), Error>;
type Row = (&'static str, for<'a> fn(&'a Case) -> LocalBoxFuture<'a, Done>);

const ROWS: &[Row] = &rows![
    watcher_next,
    events,
    pages,
    mirror_wait_for,
    search_next,
    snapshot_next,
    v2_watcher_next,
    leaders,
    observe,
    renew,
    run,
    expired,
    guard_lost,
    lock_lost,
    election_lost,
    acquire,
    campaign,
    cancelled_waits,
    cancelled_in_flight,
    cancelled_beside_the_holder,
    campaign_during_cleanup,
    write_after_its_timeout,
    cancelled_releases,
    acquire_during_release,
];

/// What these types keep across a cancellation must not cost them an auto trait.
const _: () = {
    const fn is_shareable<T: Send + Sync + Unpin>() {}
    is_shareable::<(etch_client::v2::Watcher, etch_client::KeepAlive, etch_client::LockGuard)>();
    is_shareable::<(Session, Lock, Election)>();
};

struct Case<'a> {
    site: &'a Site,
    name: &'static str,
    link: Link,
    /// A client that uses the link.
    far: Client,
}

#[test]
fn every_future_is_safe_to_cancel() {
    with_site(async |site| {
        let failures = ROWS.iter().map(async |&(name, row)| {
            let link = site.link().await;
            link.delay_responses(ROUND_TRIP);
            let case = Case { site, name, far: link.client(), link };
            let result = timeout(TIMEOUT, AssertUnwindSafe(row(&case)).catch_unwind()).await;
            (!matches!(result, Ok(Ok(Ok(()))))).then(|| format!("{name}: {result:?}"))
        });
        let failures: Vec<_> = join_all(failures).await.into_iter().flatten().collect();
        assert!(failures.is_empty(), "{failures:#?}");
        Ok(())
    });
}

impl Case<'_> {
    fn prefix(&self) -> String {
        format!("{}/", self.name)
    }

    async fn put(&self, key: &str) -> Result<i64, Error> {
        self.site.etcd.put_value(self.prefix() + key, key).await
    }

    async fn session(&self) -> Result<Session, Error> {
        Session::new(&self.far, 600).await
    }

    async fn lease(&self, ttl: i64) -> Result<i64, Error> {
        Ok(self.site.etcd.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?.id)
    }

    /// Polls `future` until the queue has `count` keys, and then drops it.
    async fn cancel_at(&self, count: usize, future: impl Future) -> Done {
        tokio::select! {
            queued = self.site.queued(self.name, count) => queued,
            _ = future => panic!("not cancelled"),
        }
    }

    /// Asserts that a key survives any cleanup that is under way.
    async fn assert_stays(&self, key: &[u8]) -> Done {
        assert!(timeout(ROUND_TRIP * 8, self.site.queued(self.name, 0)).await.is_err());
        assert!(self.site.etcd.get(key).await?.is_some());
        Ok(())
    }
}

async fn watcher_next(case: &Case<'_>) -> Done {
    let mut watcher = case.far.watch(op::watch_prefix(case.prefix(), 0));
    assert!(restarted!(watcher.next())?.created);
    for key in ["a", "b"] {
        case.put(key).await?;
        assert_eq!(restarted!(watcher.next())?.events.remove(0).kv.unwrap_or_default().value, key);
    }
    Ok(())
}

async fn events(case: &Case<'_>) -> Done {
    let mut events = case.far.events(op::watch_prefix(case.prefix(), 1));
    for key in ["a", "b"] {
        case.put(key).await?;
        let event = restarted!(events.try_next())?.expect("an event");
        assert_eq!(event.kv.unwrap_or_default().value, key);
    }
    Ok(())
}

async fn pages(case: &Case<'_>) -> Done {
    tokio::try_join!(case.put("a"), case.put("b"))?;
    let mut pages = case.far.pages(RangeRequest { limit: 1, ..op::get_prefix(case.prefix()) });
    for key in ["a", "b"] {
        assert_eq!(restarted!(pages.try_next())?.expect("a page").kvs[0].value, key);
    }
    Ok(())
}

async fn mirror_wait_for(case: &Case<'_>) -> Done {
    let mirror = case.far.mirror(case.prefix()).await?;
    case.put("a").await?;
    restarted!(mirror.wait_for(|state| state.keys.len() == 1)).map(drop)
}

async fn search_next(case: &Case<'_>) -> Done {
    case.put("a").await?;
    let key = (case.prefix() + "a").into();
    let request = SearchRequest { key, text: "a".into(), ..Default::default() };
    let mut search = case.far.search(request).await?.expect("a search");
    let mut found = 0;
    while let Some(part) = restarted!(search.next())? {
        found += part.kvs.len();
    }
    assert_eq!(found, 1);
    Ok(())
}

async fn snapshot_next(case: &Case<'_>) -> Done {
    let mut snapshot = case.far.snapshot().await?;
    let first = restarted!(snapshot.next())?.expect("a chunk");
    let mut rest = 0;
    while let Some(chunk) = restarted!(snapshot.next())? {
        rest += chunk.blob.len() as u64;
    }
    assert_eq!(rest, first.remaining_bytes + 32, "the database and its hash");
    Ok(())
}

async fn v2_watcher_next(case: &Case<'_>) -> Done {
    let keys = case.far.v2().expect("a client").keys();
    let after_index = keys.set("/k", "").await.expect("set").node.modified_index;
    let mut watcher = keys.watch("/k", etch_client::v2::Watch { after_index, recursive: false });
    for value in ["a", "b"] {
        keys.set("/k", value).await.expect("set");
        assert_eq!(restarted!(watcher.next()).expect("a change").node.value, value);
    }
    Ok(())
}

async fn leaders(case: &Case<'_>) -> Done {
    let session = Session::new(&case.site.etcd, 600).await?;
    let mut leaders = Election::leaders(&case.far, case.name);
    for value in ["a", "b"] {
        let election = Election::campaign(&session, case.name, value.as_bytes()).await?;
        assert_eq!(restarted!(leaders.try_next())?.expect("a leader").value, value);
        election.proclaim(b"new").await?;
        assert_eq!(restarted!(leaders.try_next())?.expect("a leader").value, "new");
        election.resign().await?;
    }
    Ok(())
}

/// It has no value in which to keep its progress, so it is pinned.
async fn observe(case: &Case<'_>) -> Done {
    case.put("a").await?;
    let observe = || Election::observe(&case.far, case.name, |_| Err(None::<Error>));
    drop(timeout(TICK, observe()).await);
    let mut pinned = Box::pin(observe());
    assert!(matches!(restarted!(&mut pinned), Err(None)));
    Ok(())
}

async fn renew(case: &Case<'_>) -> Done {
    let mut keep_alive = case.far.keep_alive(case.lease(600).await?);
    for _ in 0..3 {
        let began = Instant::now();
        assert_eq!(restarted!(keep_alive.renew())?.ttl, 600);
        let sent = keep_alive.deadline().expect("a deadline") - Duration::from_secs(600);
        assert!(began <= sent && sent.elapsed() >= ROUND_TRIP);
    }
    Ok(())
}

async fn run(case: &Case<'_>) -> Done {
    let mut keep_alive = case.far.keep_alive(case.lease(3).await?);
    let mut renewals = 0;
    let result = restarted!(keep_alive.run(|_| {
        renewals += 1;
        if renewals == 2 {
            case.link.delay_requests(NEVER);
        }
    }));
    assert!(matches!(result, Err(Error::SessionExpired)) && renewals >= 2);
    Ok(())
}

async fn expired(case: &Case<'_>) -> Done {
    let session = Session::new(&case.far, 3).await?;
    let granted = session.deadline();
    restarted!(session.deadline_changed(granted));
    case.link.delay_requests(NEVER);
    restarted!(session.expired());
    Ok(())
}

async fn guard_lost(case: &Case<'_>) -> Done {
    let guard = case.far.lock(case.name, 600).await?;
    case.site.etcd.delete(guard.key()).await?;
    restarted!(guard.lost());
    assert!(guard.deadline() <= Instant::now());
    Ok(())
}

async fn lock_lost(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    let lock = Lock::acquire(&session, case.name).await?;
    case.site.etcd.delete(lock.key()).await?;
    let next = Lock::acquire(&session, case.name).await?;
    restarted!(lock.lost());
    lock.release().await?;
    case.assert_stays(next.key()).await
}

async fn election_lost(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    let election = Election::campaign(&session, case.name, b"").await?;
    assert!(timeout(ROUND_TRIP * 4, election.lost()).await.is_err());
    case.site.etcd.delete(election.key()).await?;
    restarted!(election.lost());
    assert!(!Txn::new().when(election.fence()).commit(&case.far).await?.succeeded);
    Ok(())
}

async fn acquire(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    let holder = case.site.etcd.lock(case.name, 600).await?;
    let release = case.site.queued(case.name, 2).then(|_| holder.release());
    let acquire = async { restarted!(Lock::acquire(&session, case.name)) };
    case.assert_stays(tokio::try_join!(acquire, release)?.0.key()).await
}

async fn campaign(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    for value in ["a", "b"] {
        let election = restarted!(Election::campaign(&session, case.name, value.as_bytes()))?;
        assert_eq!(case.far.get(election.key()).await?.expect("the key").value, value);
    }
    Ok(())
}

async fn cancelled_waits(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    let _holder = case.site.etcd.lock(case.name, 600).await?;
    for wait in [
        Lock::acquire(&session, case.name).map(drop).boxed(),
        Election::campaign(&session, case.name, b"").map(drop).boxed(),
        case.far.lock(case.name, 600).map(drop).boxed(),
    ] {
        case.cancel_at(2, wait).await?;
        case.site.queued(case.name, 1).await?;
    }
    Ok(())
}

async fn cancelled_in_flight(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    case.link.delay_requests(ROUND_TRIP * 10);
    assert!(Election::campaign(&session, case.name, b"").now_or_never().is_none());
    case.site.changed(case.name, 2).await
}

async fn cancelled_beside_the_holder(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    let key = Lock::acquire(&session, case.name).await?.key().to_vec();
    drop(Lock::acquire(&session, case.name).now_or_never());
    case.assert_stays(&key).await
}

async fn campaign_during_cleanup(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    case.link.delay_responses(NEVER);
    case.cancel_at(1, Election::campaign(&session, case.name, b"old")).await?;
    case.link.delay_responses(ROUND_TRIP);
    let election = Election::campaign(&session, case.name, b"new").await?;
    assert_eq!(case.far.get(election.key()).await?.expect("the key").value, "new");
    case.assert_stays(election.key()).await
}

async fn write_after_its_timeout(case: &Case<'_>) -> Done {
    let session = Session::new(&case.far.with_time_limit(Some(ROUND_TRIP * 60)), 600).await?;
    case.link.delay_responses(NEVER);
    assert!(Lock::acquire(&session, case.name).await.is_err());
    case.link.delay_responses(ROUND_TRIP);
    case.site.changed(case.name, 2).await?;
    // This stands for a write that was held up at another member until after the cleanup.
    let key = format!("{}{:x}", case.prefix(), session.lease());
    case.site.etcd.put(op::put_leased(key, "", session.lease())).await?;
    case.site.changed(case.name, 4).await?;
    case.assert_stays(Lock::acquire(&session, case.name).await?.key()).await
}

async fn cancelled_releases(case: &Case<'_>) -> Done {
    let [first, second] = [case.session().await?, case.session().await?];
    drop(Lock::acquire(&first, case.name).await?.release().now_or_never());
    drop(Election::campaign(&second, case.name, b"").await?.resign().now_or_never());
    drop(case.far.lock(case.name, 600).await?.release().now_or_never());
    Lock::acquire(&first, case.name).await?;
    drop(first.close().now_or_never());
    case.site.queued(case.name, 0).await
}

async fn acquire_during_release(case: &Case<'_>) -> Done {
    let session = case.session().await?;
    for _ in 0..3 {
        drop(Lock::acquire(&session, case.name).await?.release().now_or_never());
        case.assert_stays(Lock::acquire(&session, case.name).await?.key()).await?;
    }
    Ok(())
}
