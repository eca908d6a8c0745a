//! Corruption checks raise no false alarm where Go hashes differently
//! (docs/internals/peer-protocol.md).

use e2e::membership::move_leader;
use e2e::{Cluster, Program, TIMEOUT, eventually};

use super::STEADY_LEADER;

for_releases!(an_empty_compacted_store_passes_all_checks);

fn an_empty_compacted_store_passes_all_checks(go: Program) {
    let mut cluster = start_with_checks(go);
    let ours = cluster.connect(0);
    ours.put("a", "1");
    ours.put("a", "2");
    compact(&cluster, 3);
    ours.ok("kv/deleterange", r#"{"key":`a`}"#);
    assert_no_alarm(&cluster);

    for member in cluster.members_mut() {
        member.terminate();
        member.restart();
        member.wait_log("initial corruption checking passed", TIMEOUT);
    }
    compact(&cluster, 4);
    assert_no_alarm(&cluster);
}

#[test]
fn a_transaction_that_deletes_and_puts_the_only_key_raises_no_alarm() {
    let cluster = start_with_checks(Program::GoEtcd37);
    let ours = cluster.connect(0);
    ours.put("a", "1");
    compact(&cluster, 2);
    let delete = r#"{"request_delete_range":{"key":`a`,"range_end":"AA=="}}"#;
    ours.ok("kv/txn", format!(r#"{{"success":[{delete},{{"request_put":{{"key":`a`}}}}]}}"#));
    assert_no_alarm(&cluster);
}

#[test]
fn a_compaction_at_revision_0_raises_no_alarm() {
    let cluster = start_with_checks(Program::GoEtcd37);
    cluster.connect(1).put("a", "1");
    compact(&cluster, 0);
    assert_no_alarm(&cluster);
}

fn start_with_checks(go: Program) -> Cluster {
    Cluster::start_with("release-checks", &[Program::Ours, go], |_, spec| {
        let spec = spec.set(STEADY_LEADER.0, STEADY_LEADER.1);
        if spec.runs(Program::GoEtcd34) || spec.runs(Program::GoEtcd351) {
            spec.set("logger", "zap")
                .set("experimental-initial-corrupt-check", "true")
                .set("experimental-corrupt-check-time", "200ms")
        } else {
            spec.set("feature-gates", "InitialCorruptCheck=true,CompactHashCheck=true")
                .set("corrupt-check-time", "200ms")
                .set("compact-hash-check-time", "200ms")
        }
    })
}

/// Compacts without letting the Go member raise an alarm against itself.
///
/// Go's hash of an empty store changes at the moment when Go commits the deletions of a compaction.
/// If a check by a Go leader spans that moment, two of Go's own hashes differ. So etch leads
/// meanwhile, and the request goes to the Go member, which commits before it responds.
fn compact(cluster: &Cluster, revision: i64) {
    let members = cluster.connect_all();
    move_leader(&members, 0);
    members[1].ok("kv/compaction", format!(r#"{{"revision":{revision},"physical":true}}"#));
}

/// Lets each member lead for three checks. The first may have begun earlier, and an alarm is raised
/// only after its check.
fn assert_no_alarm(cluster: &Cluster) {
    let members = cluster.connect_all();
    // Go must apply the last write before it leads, or two of its own hashes can differ.
    members[1].ok("kv/range", r#"{"key":`a`}"#);
    for leader in [1, 0] {
        move_leader(&members, leader);
        let checks = || cluster.member(leader).log().matches("finished peer corruption").count();
        let goal = checks() + 3;
        eventually("corruption checks", TIMEOUT, || (checks() >= goal).then_some(()));
        let alarms = &members[leader].ok("maintenance/alarm", "{}")["alarms"];
        assert!(alarms.is_null(), "m{leader} leads: {alarms}");
    }
}
