//! Tests that the runner of scripts rejects each kind of wrong expectation.

use e2e::transcripts::Transcript;
use e2e::{Api, Program};

/// Runs each step as line 4 of a script, after a case with the two commands in `setup`.
fn assert_each_fails(api: Api, setup: &str, steps: &[&str]) {
    for step in steps {
        let script = Transcript::parse("t.txt".into(), format!("{setup}\n## Wrong.\n$ {step}"));
        let outcome = std::panic::catch_unwind(|| e2e::scripts::check(&script, api, Program::Ours));
        let report = outcome.expect_err(step).downcast::<String>().expect("a message");
        assert!(report.starts_with("t.txt:4: Wrong.\n") && report.contains("found:"), "{report}");
    }
}

#[test]
fn a_wrong_v2_expectation_fails_with_file_line_and_case() {
    let steps = [
        "GET /v2/keys/(k|missing)",
        "GET /v2/keys/k\n| 200 | ...\"modifiedIndex\":@2,...",
        "GET /v2/keys/k\n| 200 | no X-Raft-Term | ...",
        "next w\n| end",
        "etcdctl get /k\n| x\n= 4",
    ];
    assert_each_fails(Api::V2, "$ open w /v2/keys/k?wait=true\n$ PUT /v2/keys/k value=x", &steps);
}

#[test]
fn a_wrong_v3_expectation_fails_with_file_line_and_case() {
    let steps = [
        "ours kv/range {}",
        "kv/range {\"key\":`a`}\n| 3 etcdserver: key is not provided",
        "kv/range {\"key\":`a`}\n| only {\"count\":\"1\"}",
        "kv/range {\"key\":`a`}\n| {\"count\":\"2..\"}",
        "next w\n| {\"events\":[\"PUT a=1 create=@1 mod=@2 version=1\"]}",
        "keys",
        "elapsed 600000..",
    ];
    assert_each_fails(Api::V3, "$ watch w {\"key\":`a`}\n$ put a=1", &steps);
}
