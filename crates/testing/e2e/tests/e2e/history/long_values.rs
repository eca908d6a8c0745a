//! Values that are too long to be shown in full.

use e2e::Operator;
use serde_json::Value;

#[test]
fn history_marks_a_truncated_value_and_says_how_to_read_it() {
    let mut site = Operator::start("long-history", 1, &[]);
    let long = "x".repeat(300);
    site.ok(&format!("etcdctl put /k {long}; etcdctl put /k {}", &long[..256]));
    site.ok(&format!("v2 set /k {long}; v2 set /k short"));

    for line in ["etcdctl history /k", "etcdctl history --v2 /k"] {
        let changes = site.json(line);
        assert_eq!(changes[0]["value_truncated"], Value::Null, "{line}");
        assert_eq!(changes[1]["value_truncated"], true, "{line}");
        assert_eq!(changes[1]["value"], Value::Null, "{line}");
        assert_eq!(changes[1]["value_start"], long[..256], "{line}");

        let stderr = site.run(&format!("{line} -w json")).stderr;
        let advice = stderr.lines().find_map(|line| line.split_once("in full: "));
        assert!(site.ok(advice.expect("a warning").1).contains(&long), "{stderr}");
    }

    site.ok(r"printf '\377' | etcdctl put /bytes");
    assert_eq!(site.json("etcdctl history /bytes")[0]["value_base64"], "/w==");
}

#[test]
fn revert_previews_the_first_line_that_differs() {
    let mut site = Operator::start("long-revert", 1, &[]);
    site.ok("seq 40 | etcdctl put /k; seq 40 | sed s/30/thirty/ | etcdctl put /k");
    let preview = site.ok("etcdctl revert /k --to-revision 2 --dry-run --show-values");
    assert!(preview.starts_with("change  /k  first in line 30: thirty -> 30\n"), "{preview}");
}
