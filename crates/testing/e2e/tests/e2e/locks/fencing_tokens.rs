//! Fencing tokens rise from holder to holder, whichever client each one uses.

use e2e::v3::json::number;
use e2e::{Api, Client, Etcdctl, Program};
use etch_client::futures_util::future::try_join_all;
use etch_client::{Election, Error, Lock, Session, Txn};
use serde_json::json;
use tokio::task::spawn_blocking;

use super::link::{Site, with_site};

#[derive(Clone, Copy, Debug)]
enum Holder {
    Command(Program, &'static [&'static str]),
    Service,
    Guard,
    Lock,
    Election,
}

const HOLDERS: &[Holder] = &[
    Holder::Command(Program::OurEtcdctl, &["lock", "l"]),
    // It passes on the revision of `concurrency.Mutex`.
    #[cfg(feature = "real")]
    Holder::Command(Program::GoEtcdctl37, &["lock", "l"]),
    Holder::Service,
    Holder::Guard,
    Holder::Lock,
];
const LEADERS: &[Holder] =
    &[Holder::Command(Program::OurEtcdctl, &["elect", "l", "me"]), Holder::Election];

#[test]
fn tokens_increase_across_all_kinds_of_clients() {
    assert_rising(HOLDERS);
    assert_rising(LEADERS);
}

fn assert_rising(kinds: &[Holder]) {
    with_site(async |site| {
        let first = site.etcd.lock("l", 600).await?;
        let mut tokens = vec![first.token()];
        let holders: Vec<_> = kinds.iter().chain(kinds.iter().rev()).collect();
        let turns = holders.iter().zip(1..).map(async |(holder, position)| {
            site.changed("l", position).await?;
            hold(site, **holder).await
        });
        let release = async {
            site.changed("l", holders.len() + 1).await?;
            first.release().await
        };
        tokens.extend(tokio::try_join!(try_join_all(turns), release)?.0);
        assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?} {holders:?}");
        Ok(())
    });
}

/// Takes and releases the lock, and returns the token.
async fn hold(site: &Site, holder: Holder) -> Result<i64, Error> {
    let session = Session::new(&site.etcd, 600).await?;
    let fenced = async |token, fence| {
        assert!(Txn::new().when(fence).commit(&site.etcd).await?.succeeded, "{holder:?}");
        Ok::<_, Error>(token)
    };
    let token = match holder {
        Holder::Command(program, arguments) => {
            let etcdctl = Etcdctl::new(program, Api::V3, site.cluster.endpoints());
            let arguments = [arguments, &["--", "printenv", "ETCD_LOCK_REV"]].concat();
            let output = spawn_blocking(move || etcdctl.ok(&arguments));
            output.await.expect("the output").trim().parse().expect("a revision")
        }
        Holder::Service => {
            let member = site.cluster.member(0).client();
            let request = json!({"name": "bA==", "lease": session.lease().to_string()});
            let lock = spawn_blocking(move || Client::new(member).ok("lock/lock", request));
            number(&lock.await.expect("the lock")["header"]["revision"]).cast_signed()
        }
        Holder::Guard => {
            let guard = site.etcd.lock("l", 600).await?;
            fenced(guard.token(), guard.fence()).await?
        }
        Holder::Lock => {
            let lock = Lock::acquire(&session, "l").await?;
            fenced(lock.token(), lock.fence()).await?
        }
        Holder::Election => {
            let election = Election::campaign(&session, "l", b"").await?;
            fenced(election.token(), election.fence()).await?
        }
    };
    session.close().await.map(|()| token)
}
