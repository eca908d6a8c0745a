//! Finds the conditions that can take a fault, and chooses among the faults by seed.
//!
//! The code is read line by line, which relies on the layout that rustfmt gives it.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use super::CORE_CRATES;

/// Operators and their replacements. The spaces tell them from generics and references.
const REPLACEMENTS: [(&str, &str); 8] = [
    (" < ", " <= "),
    (" <= ", " < "),
    (" > ", " >= "),
    (" >= ", " > "),
    (" == ", " != "),
    (" != ", " == "),
    (" && ", " || "),
    (" || ", " && "),
];

/// One change of one condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    /// The name of the crate.
    pub(super) package: &'static str,
    /// The file, relative to the workspace.
    pub(super) path: String,
    /// The line number, starting at 1.
    pub(super) line: usize,
    /// The bytes of the line that hold the condition.
    pub(super) columns: Range<usize>,
    /// The condition as it is written.
    pub(super) original: String,
    /// The condition with the fault.
    pub(super) changed: String,
    /// How many equal lines come earlier in the file.
    repetition: usize,
}

impl Fault {
    /// Returns a hash that orders the faults. It leaves out the line number, so that a seed keeps
    /// its faults when code moves. The hasher of `std` may differ between versions of Rust.
    fn rank(&self, seed: u64) -> u64 {
        let Self { path, original, changed, repetition, .. } = self;
        format!("{seed} {repetition} {original} {changed} {path}").bytes().fold(0, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29)
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: `{}` to `{}`", self.path, self.line, self.original, self.changed)
    }
}

/// Returns all faults that a file can take: none, unless it is product code of a core crate.
pub(super) fn find(path: &str, text: &str) -> Vec<Fault> {
    let Some(package) = core_crate(path) else { return Vec::new() };
    let lines: Vec<&str> = text.lines().collect();
    let mut faults = Vec::new();
    let mut at = 0;
    while let Some(line) = lines.get(at) {
        let block = first_block(&lines[at..]);
        if is_exempt(block) {
            at += block.len();
            continue;
        }
        if let Some(columns) = condition(line) {
            let original = &line[columns.clone()];
            faults.extend(changes(original).into_iter().map(|changed| Fault {
                package,
                path: path.to_owned(),
                line: at + 1,
                columns: columns.clone(),
                original: original.to_owned(),
                changed,
                repetition: lines[..at].iter().filter(|other| other.trim() == line.trim()).count(),
            }));
        }
        at += 1;
    }
    faults
}

/// Returns up to `count` of the faults, each on a line of its own.
pub(super) fn choose(mut faults: Vec<Fault>, count: usize, seed: u64) -> Vec<Fault> {
    faults.sort_by_cached_key(|fault| fault.rank(seed));
    let mut taken = BTreeSet::new();
    faults.retain(|fault| taken.insert((fault.path.clone(), fault.line)));
    faults.truncate(count);
    faults
}

fn core_crate(path: &str) -> Option<&'static str> {
    let (name, module) =
        path.strip_prefix("crates/core/")?.strip_suffix(".rs")?.split_once("/src/")?;
    let is_test = module.split('/').any(|part| part == "tests");
    CORE_CRATES.into_iter().find(|core| *core == name && !is_test)
}

/// Returns the first line with those that continue it, up to its closing brace.
fn first_block<'a>(lines: &'a [&'a str]) -> &'a [&'a str] {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let continues = |line: &str| {
        line.is_empty() || depth(line) > depth(lines[0]) || line.trim().starts_with([')', '{'])
    };
    &lines[..=lines[1..].iter().take_while(|line| continues(line)).count()]
}

/// Whether a block is a module of tests, a planted bug, an assertion or a check of invariants.
fn is_exempt(block: &[&str]) -> bool {
    let asserts = |line: &&str| line.trim().trim_start_matches("debug_").starts_with("assert");
    let first = block[0];
    ["mod tests {", "Bug::", "fn check_invariants"].iter().any(|mark| first.contains(mark))
        || asserts(&first)
        || (first.contains("fn check") && block.iter().any(asserts))
        || (block.len() == 2 && asserts(&block[1]))
}

/// Returns where a line holds the whole condition of an `if`, a `while` or an arm of a `match`.
fn condition(line: &str) -> Option<Range<usize>> {
    let start = [" if ", " while "].iter().find_map(|word| Some(line.find(word)? + word.len()))?;
    let (before, rest) = line.split_at(start);
    let length = [" {", " =>"].iter().filter_map(|end| rest.find(end)).min()?;
    let text = &rest[..length];
    let is_code = !before.contains("//") && before.matches('"').count().is_multiple_of(2);
    let is_whole = text.matches('(').count() == text.matches(')').count();
    (is_code && is_whole && !text.contains("let ")).then_some(start..start + length)
}

fn changes(condition: &str) -> Vec<String> {
    let mut changes = vec!["false".to_owned()];
    for (old, new) in REPLACEMENTS {
        for (at, _) in condition.match_indices(old) {
            let (left, right) = (&condition[..at], &condition[at + old.len()..]);
            let starts_closure = left.ends_with(',');
            if !starts_closure {
                changes.push(format!("{left}{new}{right}"));
            }
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "crates/core/mvcc/src/store.rs";

    fn changed(path: &str, text: &str) -> Vec<String> {
        find(path, text).into_iter().map(|fault| fault.changed).collect()
    }

    #[test]
    fn a_condition_becomes_false_or_has_one_operator_replaced() {
        let cases: [(&str, &[&str]); 5] = [
            (" if a < b && c {", &["false", "a <= b && c", "a < b || c"]),
            (" while a != b {", &["false", "a == b"]),
            (" Some(a) if a >= b => {", &["false", "a > b"]),
            (" let a = if b || c { d < e } else { f };", &["false", "b && c"]),
            (" if call::<A>(a, || b) {", &["false"]),
        ];
        for (text, expected) in cases {
            assert_eq!(changed(PATH, text), expected, "{text}");
        }
    }

    #[test]
    fn only_whole_conditions_in_product_code_get_faults() {
        for text in [
            " // if a {",
            " write!(f, \"as if a {b}\")",
            " if let Some(a) = b {",
            " if a.any(|b| {",
            " if a {\n  assert!(b);\n }",
            " if Bug::EarlyAck.is_on() {\n  if a {\n  }\n }",
            "fn check_invariants() {\n if a {\n }\n}",
            "fn check_node(\n a: A,\n) {\n if a {\n }\n assert!(b);\n}",
            "mod tests {\n\n if a {\n }\n}",
        ] {
            let text = format!("{text}\nfn check_put() {{\n if x > y {{");
            assert_eq!(changed(PATH, &text), ["false", "x >= y"], "{text}");
        }
        for path in ["net/tls/src/lib.rs", "core/mvcc/tests/kv.rs", "core/mvcc/src/tree/tests.rs"] {
            assert!(changed(&format!("crates/{path}"), " if a {").is_empty(), "{path}");
        }
    }

    #[test]
    fn the_seed_decides_and_each_line_gets_one_fault() {
        let text: String = (0..50).map(|number| format!(" if a < {number} {{\n }}\n")).collect();
        let chosen = |text: &str, count, seed| -> Vec<String> {
            choose(find(PATH, text), count, seed).into_iter().map(|fault| fault.original).collect()
        };
        assert_eq!(chosen(&text, 5, 1), chosen(&format!("\n\n{text}"), 5, 1));
        assert_ne!(chosen(&text, 5, 1), chosen(&text, 5, 2));
        assert_eq!(chosen(&text, 100, 1).len(), 50);
    }
}
