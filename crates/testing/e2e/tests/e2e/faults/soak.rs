//! Runs one cluster for a long time, with TLS, auth, an archive, a proxy and a template. The live
//! data stays constant, while keys, leases, watchers, connections, users, certificates, leaders and
//! members come and go. The test fails on a lost write, event or lease, a stale template or
//! certificate, a wrong limit, or growth.
//!
//! Invariants: only the last member is ever restarted, because a restart would hide a leak.
//! Source:     docs/internals/fault-tests.md.

mod clients;
mod growth;
mod session;
mod site;

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use e2e::slow_syncs::SlowSyncs;
use e2e::{SetAtEnd, TIMEOUT, eventually, namespace};
use nix::sys::signal::Signal;
use proto::etcdserverpb as pb;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::network::{self, Direction, Partition};
use super::{MEMBERS, first_seed, setting};
use clients::{Clients, WRITERS};
use growth::Samples;
use session::Session;
use site::Site;

/// The member that is killed and replaced.
const MORTAL: usize = MEMBERS - 1;
/// The default duration. Buffers and files reach their steady sizes within the first quarter.
const SECONDS_DEFAULT: u64 = 1_200;
/// Each writer must have this many writes acknowledged during a disturbance, and again after it.
const WRITES_PER_PHASE: u64 = 100;
const SLOW_SYNC_MS: u32 = 30;

#[derive(Clone, Copy, Debug)]
enum Disturbance {
    MoveLeader,
    Kill,
    Replace,
    Pause,
    Partition,
    SlowDisk,
    RenewCertificate,
}

const DISTURBANCES: [Disturbance; 7] = {
    use Disturbance::*;
    [MoveLeader, Kill, Replace, Pause, Partition, SlowDisk, RenewCertificate]
};

#[test]
fn nothing_is_lost_and_nothing_keeps_growing() {
    let duration = Duration::from_secs(setting("ETCH_SOAK_SECONDS").unwrap_or(SECONDS_DEFAULT));
    let seed = first_seed();
    println!("soak of {duration:?} with ETCH_FAULTS_SEED={seed}");

    namespace::isolated(|| soak(duration, StdRng::seed_from_u64(seed)));
}

fn soak(duration: Duration, mut random: StdRng) {
    let mut site = Site::start();
    let clients = &Clients::new(site.routes());
    let mut root = Session::new(site.routes(), 0);
    let mut samples = Samples::default();

    std::thread::scope(|scope| {
        let _stop = SetAtEnd(&clients.stop);
        clients.start(scope);

        let began = Instant::now();
        for round in (0..).take_while(|_| began.elapsed() < duration) {
            let disturbance = *DISTURBANCES.choose(&mut random).expect("a disturbance");
            let victim = random.random_range(0..MEMBERS);
            disturb(&mut site, &mut root, clients, disturbance, victim);
            wait_for_writes(clients);
            site.wait_all_healthy();

            root.retry("a key for the template", |it| {
                it.try_put("/rendered/round", round.to_string())
            });
            site.wait_rendered(round);

            let sample = site.measure();
            println!("{:>6.0?} {disturbance:?} {victim} {sample:?}", began.elapsed());
            samples.add(sample);
            clients.count(&format!("disturbances: {disturbance:?}"));
        }
    });

    eventually("all leases to end", TIMEOUT, || {
        root.retry("the leases", e2e::Client::leases).is_empty().then_some(())
    });
    site.assert_equal_hashes_and_archive();

    clients.print_counts();
    samples.assert_flat();
}

/// Causes a disturbance, lets the clients work through it, and ends it.
fn disturb(
    site: &mut Site,
    root: &mut Session,
    clients: &Clients,
    disturbance: Disturbance,
    victim: usize,
) {
    match disturbance {
        Disturbance::MoveLeader => {
            let target_id =
                root.retry("the members", |it| listed(it, victim)).expect("a member").id;
            root.retry("the new leader", |client| {
                let request = pb::MoveLeaderRequest { target_id };
                client.unary::<pb::MoveLeaderResponse>(
                    "/etcdserverpb.Maintenance/MoveLeader",
                    &request,
                )
            });
            wait_for_writes(clients);
        }
        Disturbance::Kill => {
            site.members[MORTAL].kill();
            wait_for_writes(clients);
            site.members[MORTAL].restart_if_down();
        }
        Disturbance::Replace => {
            site.members[MORTAL].kill();
            site.members[MORTAL].erase();
            give_new_id(root, MORTAL);
            wait_for_writes(clients);
            site.members[MORTAL].restart_if_down();
        }
        Disturbance::Pause => {
            site.members[victim].etcd.signal(Signal::SIGSTOP);
            wait_for_writes(clients);
            site.members[victim].etcd.signal(Signal::SIGCONT);
        }
        Disturbance::Partition => {
            let partition = Partition::begin(victim, Direction::Both);
            wait_for_writes(clients);
            partition.heal();
        }
        Disturbance::SlowDisk => {
            let _syncs = SlowSyncs::begin(site.members[victim].etcd.id(), SLOW_SYNC_MS);
            wait_for_writes(clients);
        }
        Disturbance::RenewCertificate => {
            site.renew_certificate(victim);
            wait_for_writes(clients);
        }
    }
}

/// Removes a member that is down, and adds a new member with its peer URL.
fn give_new_id(root: &mut Session, member: usize) {
    const CLUSTER: &str = "/etcdserverpb.Cluster";

    // A change that has returned an error may still have been applied, so the list decides.
    root.retry("a new ID", |client| {
        loop {
            match listed(client, member)? {
                Some(new) if new.name.is_empty() => return Ok(()),
                Some(old) => {
                    let request = pb::MemberRemoveRequest { id: old.id };
                    let path = format!("{CLUSTER}/MemberRemove");
                    client.unary::<pb::MemberRemoveResponse>(&path, &request)?;
                }
                None => {
                    let peer_urls = vec![site::peer_url(network::host(member))];
                    let request = pb::MemberAddRequest { peer_urls, is_learner: false };
                    client.unary::<pb::MemberAddResponse>(
                        &format!("{CLUSTER}/MemberAdd"),
                        &request,
                    )?;
                }
            }
        }
    });
}

/// Returns the entry of a member in the member list.
fn listed(client: &e2e::Client, member: usize) -> Result<Option<pb::Member>, e2e::v3::CallError> {
    let request = pb::MemberListRequest { linearizable: true };
    let list: pb::MemberListResponse =
        client.unary("/etcdserverpb.Cluster/MemberList", &request)?;

    let urls = [site::peer_url(network::host(member))];
    Ok(list.members.into_iter().find(|it| it.peer_urls == urls))
}

/// Waits until each writer has had further writes acknowledged, and its watcher has seen them.
fn wait_for_writes(clients: &Clients) {
    let goals = clients.written.each_ref().map(|count| count.load(Relaxed) + WRITES_PER_PHASE);
    eventually("writes and their events", TIMEOUT, || {
        assert!(!clients.stop.load(Relaxed), "a client has failed");
        (0..WRITERS)
            .all(|writer| clients.watched[writer].load(Relaxed) >= goals[writer])
            .then_some(())
    });
}
