//! `etcdctl export`, `diff` and `apply`.

mod applying;
mod earlier_states;
mod generated;
mod lost_responses;
mod printed_commands;
mod sources;
mod v2_keys;

use e2e::Operator;

/// Runs a line that must exit with this code, and print all these texts.
#[track_caller]
fn exits(site: &mut Operator, line: &str, code: i32, texts: &[&str]) -> String {
    let output = site.fails(line, texts);
    assert_eq!(output.code, code, "$ {line}\n{output}");
    output.stderr
}

fn revision(site: &mut Operator) -> i64 {
    site.json("etcdctl get none")["header"]["revision"].as_i64().expect("a revision")
}
