//! Tests a database that has reached its quota, with an alarm that only a client disarms.

use e2e::{Cluster, Program};
use serde_json::json;
use tonic::Code;

e2e::on_both_servers!(V3: only_requests_that_need_space_fail_until_the_alarm_is_disarmed);

const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
const NEED_SPACE: [(&str, &str); 3] = [
    ("kv/put", r#"{"key":`small`}"#),
    ("lease/grant", r#"{"TTL":1000}"#),
    ("kv/txn", r#"{"success":[{"request_put":{"key":`small`}}]}"#),
];

fn only_requests_that_need_space_fail_until_the_alarm_is_disarmed(program: Program) {
    let cluster = Cluster::start_with("full-database", &[program], |_, spec| {
        spec.set("quota-backend-bytes", (4 << 20).to_string()).env("ETCD_QUOTA_ALARM", "manual")
    });
    let client = cluster.connect(0);
    // The size is checked only after a commit, so more than 4 MiB may be accepted.
    let put = |n: u32| Some((n, client.try_put(n.to_string(), vec![b'x'; 1 << 20]).err()?));
    let (mut count, error) = (0..200).find_map(put).expect("200 MiB exceed the quota");
    assert_eq!((error.code, error.message.as_str()), (Code::ResourceExhausted, NO_SPACE));
    let assert_full = || {
        for (method, request) in NEED_SPACE {
            assert_eq!(client.call(method, request), json!({"code": 8, "message": NO_SPACE}));
        }
    };
    assert_full();
    assert_eq!(client.get("0").len(), 1 << 20);
    // Go's 3.5.1 also refuses transactions that need no space.
    if program == Program::Ours {
        for delete in [r#",{"request_delete_range":{"key":`0`}}"#, ""] {
            let request = format!(r#"{{"success":[{{"request_range":{{"key":`1`}}}}{delete}]}}"#);
            assert_eq!(
                client.ok("kv/txn", request)["responses"][0]["response_range"]["count"],
                "1"
            );
        }
        count -= 1;
    }
    let deleted = client.ok("kv/deleterange", r#"{"key":`0`,"range_end":`a`}"#);
    // The put that exceeds the quota while it is applied is stored, although it fails.
    assert!(e2e::v3::json::number(&deleted["deleted"]) >= count.into(), "{deleted}");
    let header = &deleted["header"];
    client.ok("kv/compaction", json!({"revision": header["revision"], "physical": true}));
    assert_full();
    client.ok("maintenance/defragment", "{}");
    assert_full();
    let member = &header["member_id"];
    let disarm = json!({"action": "DEACTIVATE", "memberID": member, "alarm": "NOSPACE"});
    let disarmed = client.ok("maintenance/alarm", disarm);
    assert_eq!(disarmed["alarms"], json!([{"memberID": member, "alarm": "NOSPACE"}]));
    for (method, request) in NEED_SPACE {
        client.ok(method, request);
    }
}
