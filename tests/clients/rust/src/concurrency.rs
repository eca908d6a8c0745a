//! The services Lock and Election.

use anyhow::{Context, Result, ensure};
use etcd_client::{Client, GetOptions, LockOptions, ObserveStream, ProclaimOptions, ResignOptions};

use crate::harness::{connect_one, refused, tell, within};

const UNKNOWN: i32 = 2;

/// A lock goes to those who wait in the order of their arrival, when it is unlocked or its lease
/// ends.
pub async fn locks_exclude() -> Result<()> {
    tell("locks exclude");
    let mut client = connect_one(0).await?;
    let (mut leases, mut calls) = (Vec::new(), Vec::new());
    for (number, in_line) in (0..3).zip(1..) {
        let (mut own, lease) = session(number).await?;
        let options = LockOptions::new().with_lease(lease);
        leases.push(lease);
        calls.push(tokio::spawn(async move { own.lock("lock", Some(options)).await }));
        within("a place in the line", wait_for_keys(&mut client, "lock/", in_line)).await??;
    }
    let first = within("the free lock", &mut calls[0]).await???;
    ensure!(first.key() == format!("lock/{:x}", leases[0]).as_bytes());
    ensure!(!calls[1].is_finished());
    client.unlock(first.key()).await?;
    within("the unlocked lock", &mut calls[1]).await???;
    ensure!(!calls[2].is_finished());
    client.lease_revoke(leases[1]).await?;
    within("the lock of a revoked lease", &mut calls[2]).await???;
    Ok(())
}

/// An observer sees each leader, and each value that a leader proclaims.
pub async fn elections_hand_over() -> Result<()> {
    tell("elections hand over");
    let (mut first, lease) = session(0).await?;
    refused(first.leader("vote").await, UNKNOWN, "election: no leader")?;
    let key = first.campaign("vote", "first", lease).await?.take_leader().context("no key")?;
    let mut leaders = connect_one(2).await?.observe("vote").await?;
    expect_leader(&mut leaders, "first").await?;
    let (mut second, lease) = session(1).await?;
    let campaign = tokio::spawn(async move { second.campaign("vote", "second", lease).await });
    within("the second candidate", wait_for_keys(&mut first, "vote/", 2)).await??;
    let as_first = || Some(ProclaimOptions::new().with_leader(key.clone()));
    first.proclaim("still first", as_first()).await?;
    expect_leader(&mut leaders, "still first").await?;
    ensure!(!campaign.is_finished());
    first.resign(Some(ResignOptions::new().with_leader(key.clone()))).await?;
    within("the second campaign", campaign).await???;
    expect_leader(&mut leaders, "second").await?;
    refused(first.proclaim("too late", as_first()).await, UNKNOWN, "election: not leader")
}

/// A client of one member, and a lease that outlasts the test.
async fn session(number: usize) -> Result<(Client, i64)> {
    let mut client = connect_one(number).await?;
    let lease = client.lease_grant(600, None).await?.id();
    Ok((client, lease))
}

async fn wait_for_keys(client: &mut Client, prefix: &str, count: i64) -> Result<()> {
    while client.get(prefix, Some(GetOptions::new().with_prefix())).await?.count() < count {}
    Ok(())
}

async fn expect_leader(leaders: &mut ObserveStream, value: &str) -> Result<()> {
    let seen = within("a leader", leaders.message()).await??.context("the stream has ended")?;
    ensure!(seen.kv().is_some_and(|pair| pair.value() == value.as_bytes()), "{seen:?}");
    Ok(())
}
