//! A holder gives up before its lease can expire, and not because of a slow or dead member.

use std::time::{Duration, Instant};

use etch_client::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use etch_client::futures_util::FutureExt as _;
use etch_client::futures_util::future::try_join_all;
use etch_client::{Client, Config, Election, Error, Lock, Session, User};
use tokio::time::timeout;

use super::link::{NEVER, with_site};

const TTL_SECONDS: i64 = 3;
const TTL: Duration = Duration::from_secs(3);

/// Asserts that a session outlives its current deadline.
async fn assert_survives(session: &Session, case: &str) {
    assert!(timeout(TTL * 4 / 3, session.expired()).await.is_err(), "{case}");
    assert!(session.deadline() > Instant::now(), "{case}");
}

#[test]
fn a_holder_notices_its_loss_before_the_next_one_acquires_the_lock() {
    with_site(async |site| {
        let case = async |(name, latency)| {
            let link = site.link().await;
            let guard = link.client().lock(name, TTL_SECONDS).await?;
            link.delay_responses(latency);
            // One renewal reaches the member, and its response is late.
            if !latency.is_zero() {
                assert!(timeout(TTL * 2 / 5, guard.lost()).await.is_err());
            }
            link.delay_requests(NEVER);
            let _next = site.etcd.lock(name, 600).await?;
            assert!(guard.lost().now_or_never().is_some(), "{name}");
            assert!(guard.deadline() <= Instant::now(), "{name}");
            Ok(())
        };
        try_join_all([("dead", Duration::ZERO), ("late", TTL * 3 / 5)].map(case)).await.map(drop)
    });
}

#[test]
fn a_session_without_renewal_responses_expires_and_cannot_acquire_locks() {
    with_site(async |site| {
        let link = site.link().await;
        link.delay_responses(TTL / 10);
        let session = Session::new(&link.client(), TTL_SECONDS).await?;
        // The renewals still arrive, so the lease outlives the deadline.
        link.delay_responses(NEVER);
        session.expired().await;
        let deadline = session.deadline();
        link.delay_responses(Duration::ZERO);
        session.client().get("k").await?;
        assert!(matches!(Lock::acquire(&session, "l").await, Err(Error::SessionExpired)));
        assert!(matches!(Election::campaign(&session, "l", b"").await, Err(Error::SessionExpired)));
        assert_eq!(session.deadline(), deadline);
        Ok(())
    });
}

#[test]
fn a_revocation_ends_a_session_before_its_deadline() {
    with_site(async |site| {
        let session = Session::new(&site.etcd, TTL_SECONDS).await?;
        let granted = session.deadline();
        site.etcd.lease_revoke(LeaseRevokeRequest { id: session.lease() }).await?;
        session.expired().await;
        assert!(session.deadline() < granted);
        Ok(())
    });
}

#[test]
fn a_short_lease_survives_when_two_of_three_endpoints_hang() {
    with_site(async |site| {
        let case = async |(survivor, user): (usize, Option<User>)| {
            let case = format!("endpoint {survivor}, password: {}", user.is_some());
            let mut links = vec![site.link().await, site.link().await, site.link().await];
            let urls = links.iter().map(|link| link.url.clone()).collect();
            let client = Client::new(Config { user, ..Config::new(urls) })?;
            let session = Session::new(&client, TTL_SECONDS).await?;
            session.deadline_changed(session.deadline()).await;
            let _survivor = links.remove(survivor);
            links.iter().for_each(|link| link.delay_requests(NEVER));
            assert_survives(&session, &case).await;
            Ok(())
        };
        let user = User::Password { name: "u".into(), password: "p".into() };
        let cases = (0..3).flat_map(|survivor| [(survivor, None), (survivor, Some(user.clone()))]);
        try_join_all(cases.map(case)).await.map(drop)
    });
}

#[test]
fn a_lease_survives_a_dead_connection_to_its_only_endpoint() {
    with_site(async |site| {
        let link = site.link().await;
        let session = Session::new(&link.client(), TTL_SECONDS).await?;
        link.forget_connections(1);
        assert_survives(&session, "dead connection").await;
        Ok(())
    });
}

#[test]
fn a_paused_keep_alive_resumes_if_another_holder_renewed_the_lease() {
    with_site(async |site| {
        let session = Session::new(&site.etcd, TTL_SECONDS).await?;
        let mut keep_alive = site.etcd.keep_alive(session.lease());
        assert!(timeout(TTL / 6, keep_alive.run(|_| {})).await.is_err());
        assert_survives(&session, "the other holder").await;
        assert!(keep_alive.run(|_| {}).now_or_never().is_none());
        assert_survives(&session, "while a response grows old").await;
        assert!(timeout(TTL / 6, keep_alive.run(|_| {})).await.is_err());
        Ok(())
    });
}

#[test]
fn a_rarely_polled_keep_alive_reports_expiry_during_a_network_outage() {
    with_site(async |site| {
        let link = site.link().await;
        let other = Session::new(&site.etcd, TTL_SECONDS).await?;
        let mut keep_alive = link.client().keep_alive(other.lease());
        while keep_alive.deadline().is_none() {
            assert!(timeout(TTL / 30, keep_alive.run(|_| {})).await.is_err());
        }
        link.delay_requests(NEVER);
        for _ in 0..5 {
            assert!(timeout(TTL / 2, other.expired()).await.is_err());
            if let Ok(result) = timeout(TTL / 30, keep_alive.run(|_| {})).await {
                assert!(matches!(result, Err(Error::SessionExpired)));
                return Ok(());
            }
        }
        panic!("no loss was reported");
    });
}

#[test]
fn a_lease_survives_network_latency_close_to_its_ttl() {
    with_site(async |site| {
        let link = site.link().await;
        link.delay_responses(TTL * 3 / 5);
        assert_survives(&Session::new(&link.client(), TTL_SECONDS).await?, "slow").await;
        Ok(())
    });
}

#[test]
fn a_lease_survives_a_grant_that_takes_longer_than_its_ttl() {
    with_site(async |site| {
        let link = site.link().await;
        link.delay_requests(NEVER);
        let client = link.client();
        let mut session = Box::pin(Session::new(&client, TTL_SECONDS));
        assert!(timeout(TTL, &mut session).await.is_err());
        link.delay_requests(Duration::ZERO);
        Lock::acquire(&session.await?, "l").await?.release().await
    });
}

#[test]
fn an_old_response_does_not_confirm_a_new_renewal() {
    with_site(async |site| {
        let link = site.link().await;
        let id = site.etcd.lease_grant(LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 }).await?.id;
        site.etcd.put(etch_client::op::put_leased("l/k", "", id)).await?;
        let mut keep_alive = link.client().keep_alive(id);
        keep_alive.renew().await?;
        link.delay_responses(NEVER);
        assert!(keep_alive.renew().now_or_never().is_none());
        link.delay_responses(Duration::ZERO);
        site.queued("l", 0).await?;
        assert_eq!(keep_alive.renew().await?.ttl, 0);
        Ok(())
    });
}
