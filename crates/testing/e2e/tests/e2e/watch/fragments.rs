//! Tests the splitting of watch responses that exceed the request size limit plus 512 KiB.

use std::time::Duration;

use e2e::v3::Received;
use e2e::v3::json::Responses;
use e2e::{Cluster, Program};
use serde_json::json;

e2e::on_both_servers!(V3: a_large_response_is_split_between_events_on_request);

fn a_large_response_is_split_between_events_on_request(program: Program) {
    let cluster = Cluster::start("fragments", program, 1);
    let client = cluster.connect(0);
    // Revision 3 has two events, each with a value and a previous value of 700 kB.
    for value in ["1", "2"].map(|digit| digit.repeat(700_000)) {
        let put = |key| format!(r#"{{"request_put":{{"key":`{key}`,"value":`{value}`}}}}"#);
        client.ok("kv/txn", format!(r#"{{"success":[{},{}]}}"#, put("a"), put("b")));
    }
    let [mut whole, mut split] = [false, true].map(|fragment| {
        let fields = r#""key":`a`,"range_end":`z`,"prev_kv":true,"start_revision":3"#;
        let request = format!(r#"{{"create_request":{{{fields},"fragment":{fragment}}}}}"#);
        let mut watch = client.open("watch", request);
        assert_eq!(watch.next()["created"], true);
        watch
    });
    let whole = whole.next();
    let (header, events) = (&whole["header"], &whole["events"]);
    // `assert_eq!` would print megabytes.
    assert!(whole == json!({"header": header, "events": [events[0], events[1]]}));
    assert!(split.next() == json!({"header": header, "events": [events[0]], "fragment": true}));
    assert!(split.next() == json!({"header": header, "events": [events[1]]}));
    let Responses::Grpc(mut stream, _) = split else { unreachable!("the client uses gRPC") };
    assert_eq!(stream.receive(Duration::ZERO), Received::Timeout);
}
