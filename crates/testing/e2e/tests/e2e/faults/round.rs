//! One cluster from its start, through some faults, to the verdict on its history.

use e2e::{SetAtEnd, eventually, until, v3};
use proto::etcdserverpb::{HashKvRequest, HashKvResponse};
use rand::rngs::StdRng;
use sim::recorded::{self, Action, Call, Record};

use super::fault::{Fault, Target};
use super::load::{KEYS, Load};
use super::member::{Member, Storage};
use super::recorder::Recorder;
use super::requests::Connection;
use super::watcher::Watcher;
use super::{MEMBERS, PATIENCE, Tally, network};

/// Runs a round. The calling thread must have namespaces of its own.
pub(super) fn run(faults: &[Fault], random: &mut StdRng) -> Tally {
    let storage =
        if faults.contains(&Fault::FullDisk) { Storage::SmallDisk } else { Storage::MachineDisk };
    let mut members: Vec<_> = (0..MEMBERS).map(|number| Member::spawn(number, storage)).collect();
    let (load, mut tally) = (Load::default(), Tally::new());
    let recorder = &load.recorder;
    let mut watchers: Vec<_> = (0..MEMBERS).map(|at| Watcher::new(recorder, at, 0)).collect();
    std::thread::scope(|scope| {
        let _stop = SetAtEnd(&load.stop);
        load.start(scope, &mut watchers, random);
        let mut target = Target { members: &mut members, load: &load, random, tally: &mut tally };
        target.wait_all_work();
        faults.iter().for_each(|fault| target.suffer(*fault));
    });

    read_all_keys(recorder, &Action::V2Read);
    let revision = read_all_keys(recorder, &Action::Read);
    let compacted = record_hashes(recorder, revision);
    // The first watchers saw each write when it was new. These show that every member still has it.
    watchers.extend((0..MEMBERS).map(|at| Watcher::new(recorder, at, compacted.max(0))));
    // If a watcher stays behind, the verdict says what it lacks.
    until(PATIENCE, || watchers.iter_mut().all(|watcher| watcher.poll() >= revision).then_some(()));
    members.iter_mut().for_each(Member::check_alive);

    let history = recorder.records();
    judge(&history);
    count_records(&history, &mut tally);
    tally.insert("snapshots received".into(), members.iter().map(Member::received_snapshots).sum());
    tally
}

/// Reads every key at every member. Returns the revision in the last answer.
fn read_all_keys(recorder: &Recorder, action: &Action) -> i64 {
    let mut revision = 0;
    for connection in (0..MEMBERS).map(Connection::new) {
        for key in 0..KEYS {
            let call = Call { key, action: action.clone() };
            revision =
                eventually("a read", PATIENCE, || recorder.call(&connection, &call)).revision;
        }
    }
    revision
}

/// Records the hash of each member at `revision`. Returns the revision of the last compaction.
fn record_hashes(recorder: &Recorder, revision: i64) -> i64 {
    let ask = |member| {
        let client = v3::Client::new(network::server(member));
        client.unary("/etcdserverpb.Maintenance/HashKV", &HashKvRequest { revision }).ok()
    };
    // A compaction that got no answer may still be on its way.
    let replies = eventually("hashes after the same compaction", PATIENCE, || {
        let replies: Vec<HashKvResponse> = (0..MEMBERS).map(ask).collect::<Option<_>>()?;
        let compacted = replies[0].compact_revision;
        replies.iter().all(|reply| reply.compact_revision == compacted).then_some(replies)
    });
    for reply in &replies {
        let member = reply.header.as_ref().expect("a header").member_id;
        recorder.add(Record::Hashed { member, revision, hash: reply.hash });
    }
    replies[0].compact_revision
}

/// Fails on a violation, and saves the history, which no seed can bring back.
fn judge(history: &[Record]) {
    let Err(violation) = recorded::check(history) else { return };
    let path = std::env::temp_dir().join(format!("etch-faults-{}.txt", std::process::id()));
    let lines: Vec<String> = history.iter().map(|record| format!("{record:?}")).collect();
    let saved = std::fs::write(&path, lines.join("\n")).map(|()| &path);
    panic!("{violation}\nhistory: {saved:?}");
}

fn count_records(history: &[Record], tally: &mut Tally) {
    for record in history {
        let (name, count) = match record {
            Record::Sent { .. } => ("requests", 1),
            Record::Answered { reply, .. } if reply.has_written => ("writes acknowledged", 1),
            Record::Answered { .. } => ("requests answered without a write", 1),
            Record::Refused { .. } => ("requests refused", 1),
            Record::Watched { changes, .. } => ("watch events", changes.len()),
            Record::Hashed { .. } => ("hashes", 1),
            Record::Watching { .. } => continue,
        };
        *tally.entry(name.to_owned()).or_default() += count;
    }
}
