//! Tests the limit of 128 operations in a transaction.

use e2e::{Cluster, Program};
use serde_json::{Value, json};

e2e::on_both_servers!(V3: nested_transactions_share_the_limit_of_128_operations);

fn nested_transactions_share_the_limit_of_128_operations(program: Program) {
    let cluster = Cluster::start("txn-size", program, 1);
    let client = cluster.connect(0);
    // Any four letters and digits are valid Base64.
    let puts = |letter: char, count: usize| -> Vec<Value> {
        (0..count).map(|n| json!({"request_put": {"key": format!("{letter}{n:03}")}})).collect()
    };
    let nested = |outer, inner| {
        let mut operations = puts('k', outer);
        operations.push(json!({"request_txn": {"success": puts('n', inner)}}));
        json!({"success": operations})
    };
    let accepted = [(json!({"success": puts('k', 128)}), 128, "2"), (nested(125, 2), 126, "3")];
    for (request, count, revision) in accepted {
        let response = client.ok("kv/txn", request);
        assert_eq!(response["responses"].as_array().map(Vec::len), Some(count));
        assert_eq!(response["header"]["revision"], revision);
    }
    let too_many = json!({"code": 3, "message": "etcdserver: too many operations in txn request"});
    for request in [
        json!({"success": puts('k', 129)}),
        json!({"failure": puts('k', 129)}),
        json!({"compare": vec![json!({"key": "k000", "version": 0}); 129]}),
        nested(126, 3),
        nested(127, 1),
    ] {
        assert_eq!(client.call("kv/txn", &request), too_many, "{request}");
    }
}
