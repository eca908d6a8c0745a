//! What a template may cost.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{check, data, render};
use crate::Dialect::{Confd, Consul};
use crate::limits::{BLOCKS_MAX, BRANCHES_MAX, Budget, PARENTHESES_MAX, VALUE_DEPTH_MAX};
use crate::value::Value;
use crate::{Data, Template};

#[test]
fn large_values_are_refused() {
    check(
        Confd,
        r#"
        {{range seq 1 1000000000}}{{end}} ✗ error calling seq: more than 1000000 items
        {{$s := "ab"}}{{range 99}}{{$s = print $s $s}}{{end}} ✗ the text is larger than 32 MiB
        {{$s := printf "%0999999d" 1}}{{range 99}}{{$s}}{{end}} ✗ the text is larger than 32 MiB
        {{$s := printf "%0999999d" 1}}{{replace $s "" $s -1}} ✗ the text is larger than 32 MiB
        {{$s := printf "%0999999d" 1}}{{join (split (printf "%99s" "") "") $s}} ✗ the text is larger than 32 MiB
        {{regexReplaceAll ".+" (printf "%09999d" 1) (replace (printf "%9999s" "") " " "$0" -1)}} ✗ the text is larger than 32 MiB
        {{printf "%0999999d" (seq 1 99)}} ✗ the text is larger than 32 MiB
        {{indent 1000000000000 "a"}} ✗ the text is larger than 32 MiB
        {{printf "%.99999f" 1.0 | len}} {{printf "%*d" 1000000000 1}} → 100001 %!(BADWIDTH)1
        {{printf "%1000000000d"}} → %!(NOVERB)
        {{$m := printf "%0999999d" 1}}{{range 99}}{{$m = map "a" $m "b" $m}}{{end}}{{$m}} ✗ the text is larger than 32 MiB
        {{$s := printf "%0999999d" (seq 1 30)}}{{$m := 0}}{{range 99}}{{$m = list $m (print $s)}}{{end}} ✗ the values take more than 256 MiB
        {{$m := 0}}{{range 999}}{{$m = list $m}}{{end}} ✗ lists and maps are nested more than 128 deep
        {{regexMatch "((a{99}){99}){99}" ""}} ✗ `((a{99}){99}){99}`
        {{gets (printf "*%0999d" 1)}} ✗ the pattern has over 256 bytes after its literal prefix
        "#,
    );
    check(
        Consul,
        r#"{{key (printf "%09999d" 1)}} ✗ the name of the key is longer than 1024 bytes"#,
    );
    assert!(render(Confd, &vec![b'a'; 5 << 20]).unwrap_err().ends_with("larger than 4 MiB"));
    assert!(render(Confd, br#"{{getv (printf "%0999999d" 1)}}"#).unwrap_err().len() < 1100);
}

#[test]
fn freed_values_do_not_count_towards_the_memory_limit() {
    check(
        Confd,
        r#"{{$s := printf "%0999999d" 1}}{{range 300}}{{$s = print $s}}{{end}}{{len $s}} → 999999"#,
    );
}

#[test]
fn long_loops_and_recursion_stop_at_the_step_or_time_limit() {
    let twice = r#"{{define "a"}}{{if lt . 40}}{{template "a" add . 1}}{{template "a" add . 1}}{{end}}{{end}}"#;
    for text in
        ["{{range 9000000000000000000}}{{end}}", &format!("{twice}{{{{template \"a\" 0}}}}")]
    {
        let template = Template::parse("t", text.as_bytes(), Confd).unwrap();
        for (budget, reason) in [
            (Budget::new(1000), "range iterations and template calls"),
            (Budget { deadline: Instant::now(), ..Budget::new(u64::MAX) }, "takes more than 30 s"),
        ] {
            let error = template.render_within(&data(), &Value::Absent, budget).output.unwrap_err();
            assert!(error.to_string().ends_with(reason), "{error}");
        }
    }
}

fn nested(before: &str, inner: &str, after: &str, depth: usize) -> String {
    [&before.repeat(depth), inner, &after.repeat(depth)].concat()
}

/// A part of the 2 MB is left for the caller.
#[test]
fn deeply_nested_templates_do_not_overflow_the_stack() {
    let value = nested("[", "", "]", VALUE_DEPTH_MAX);
    let pattern = nested("(", "", ")*", 20);
    let leaves =
        format!("(toJson (jsonArray `{value}`)) (jsonArray `{value}`) (regexMatch `{pattern}` ``)");
    let call = nested("(print ", &leaves, ")", PARENTHESES_MAX - 2);
    let branches = "{{else if 0}}".repeat(BRANCHES_MAX);
    let deepest = nested(
        "{{range 1}}",
        &format!("{{{{if 0}}}}{branches}{{{{else}}}}{{{{{call}}}}}{{{{end}}}}"),
        "{{end}}",
        BLOCKS_MAX - 2,
    );
    let recursive = |body: &str| {
        format!("{{{{define `a`}}}}{body}{{{{template `a`}}}}{{{{end}}}}{{{{template `a`}}}}")
    };
    let rows = [
        (deepest.clone(), None),
        (recursive(&deepest), Some("exceeded maximum template depth (200)")),
        (
            recursive(&format!("{{{{{}}}}}", nested("(datetime.Format (", "``", "))", 16))),
            Some("depth (200)"),
        ),
        (nested("{{if 1}}", "", "{{end}}", 9999), Some("actions are nested more than 32 deep")),
        (format!("{{{{{}}}}}", nested("(", "1", ")", 9999)), Some("more than 32 open parentheses")),
        (format!("{{{{if 0}}}}{}", branches.repeat(40)), Some("more than 128 branches; use a map")),
        (
            format!("{{{{jsonArray `{}`}}}}", nested("[", "", "]", 250)),
            Some("nested more than 128 deep"),
        ),
        (format!("{{{{jsonArray `{}`}}}}", "[".repeat(9999)), Some("exceeded max depth")),
    ];
    let work = move || {
        for (text, reason) in rows {
            match (render(Confd, text.as_bytes()), reason) {
                (Ok(_), None) => {}
                (Err(error), Some(reason)) if error.ends_with(reason) => {}
                (outcome, _) => panic!("{reason:?}: {:?}", outcome.err()),
            }
        }
    };
    std::thread::Builder::new().stack_size(1600 << 10).spawn(work).unwrap().join().unwrap();
}

/// To scan all keys for each of the 5,000 lookups would take minutes.
#[test]
fn thousands_of_prefix_lookups_finish_within_the_time_limit() {
    let key = |index| format!("/services/s{}/{index}", index / 2);
    let keys = (0..10_000).map(|index| (key(index).into(), "x".into())).collect();
    let text = br#"{{range ls "/services"}}{{range gets (printf "/services/%s/*" .)}}{{.Value}}{{end}}{{end}}"#;
    let data = Data { keys: Arc::new(keys), ..Data::default() };
    let budget =
        Budget { deadline: Instant::now() + Duration::from_secs(10), ..Budget::new(u64::MAX) };
    let rendered =
        Template::parse("t", text, Confd).unwrap().render_within(&data, &Value::Absent, budget);
    assert_eq!(rendered.output, Ok(vec![b'x'; 10_000]));
}
