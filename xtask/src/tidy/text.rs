//! Finds words that must not be in the repository.

use super::{Finding, SourceFile};

/// The files in which a word is forbidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// Every text file.
    Everywhere,
    /// Rust files, including comments.
    Rust,
    /// Rust code that is only used by tests.
    Tests,
}

struct Rule {
    /// The forbidden text. It is split, so that the check does not find it in this table.
    parts: (&'static str, &'static str),
    scope: Scope,
    /// Whether the forbidden text only counts as a whole word.
    whole_word: bool,
    says: &'static str,
}

const fn rule(
    parts: (&'static str, &'static str),
    scope: Scope,
    whole_word: bool,
    says: &'static str,
) -> Rule {
    Rule { parts, scope, whole_word, says }
}

const MACHINE: &str = "names a path of one machine";
const REGISTRY: &str = "names a registry: clients are configured outside of the repository";
const STRAY: &str = "unfinished work is an issue, not a mark in the code";
const SLEEP: &str = "tests wait for an event, or advance a simulated clock";

const RULES: &[Rule] = &[
    rule(("/wo", "rk/"), Scope::Everywhere, false, MACHINE),
    rule(("/ro", "ot/"), Scope::Everywhere, false, MACHINE),
    rule(("/ho", "me/"), Scope::Everywhere, false, MACHINE),
    rule(("/Us", "ers/"), Scope::Everywhere, false, MACHINE),
    rule(("/tmp", "/etc"), Scope::Everywhere, false, MACHINE),
    rule(("index", "-url"), Scope::Everywhere, false, REGISTRY),
    rule(("index", ".crates.io"), Scope::Everywhere, false, REGISTRY),
    rule(("static", ".crates.io"), Scope::Everywhere, false, REGISTRY),
    rule(("pypi", ".org"), Scope::Everywhere, false, REGISTRY),
    rule(("proxy", ".golang.org"), Scope::Everywhere, false, REGISTRY),
    rule(("deb", ".debian.org"), Scope::Everywhere, false, REGISTRY),
    rule(("replace", "-with"), Scope::Everywhere, false, REGISTRY),
    rule(("FIX", "ME"), Scope::Everywhere, true, STRAY),
    rule(("XX", "X"), Scope::Everywhere, true, STRAY),
    rule(("TO", "DO"), Scope::Rust, true, STRAY),
    rule(("TEMP", "ORARY"), Scope::Rust, true, STRAY),
    rule(("Placeholder", " header"), Scope::Rust, false, STRAY),
    rule(("todo", "!("), Scope::Rust, true, STRAY),
    rule(("unimplemented", "!("), Scope::Rust, true, STRAY),
    rule(("dbg", "!("), Scope::Rust, true, "prints for debugging"),
    rule(("#[allow", "("), Scope::Rust, false, "use #[expect(lint, reason = \"...\")]"),
    rule(("#![allow", "("), Scope::Rust, false, "use #[expect(lint, reason = \"...\")]"),
    rule(("#[igno", "re"), Scope::Rust, false, "a test runs, or it is not there"),
    rule(("sle", "ep("), Scope::Tests, true, SLEEP),
];

/// Tests that may use pauses to wait. They put a steady load on a cluster and measure times, or
/// they need a slow reader.
const PACED: &[&str] =
    &["crates/testing/e2e/tests/e2e/faults", "crates/testing/e2e/tests/e2e/watch/compaction.rs"];

/// Checks all files against all rules.
pub(super) fn check(files: &[SourceFile]) -> Vec<Finding> {
    files.iter().filter(|file| !file.is_generated()).flat_map(look).collect()
}

fn look(file: &SourceFile) -> Vec<Finding> {
    let mut findings = Vec::new();
    let is_paced = PACED.iter().any(|prefix| file.path.starts_with(prefix));
    let mut in_tests = file.is_test();
    for (number, line) in file.text.lines().enumerate() {
        in_tests |= file.is_rust() && line.trim() == "#[cfg(test)]";
        for rule in RULES {
            let in_scope = match rule.scope {
                Scope::Everywhere => true,
                Scope::Rust => file.is_rust(),
                Scope::Tests => file.is_rust() && in_tests && !is_paced,
            };
            if in_scope && holds(line, rule) {
                findings.push(Finding::at(&file.path, number + 1, rule.says));
            }
        }
    }
    findings
}

fn holds(line: &str, rule: &Rule) -> bool {
    let word = format!("{}{}", rule.parts.0, rule.parts.1);
    line.match_indices(&word).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        let after = line[at + word.len()..].chars().next();
        let part_of_word = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
        let ends_in_letter = word.ends_with(char::is_alphanumeric);
        !(rule.whole_word && (part_of_word(before) || ends_in_letter && part_of_word(after)))
    })
}

#[cfg(test)]
mod tests {
    use super::super::file;
    use super::*;

    fn count(path: &str, text: &str) -> usize {
        check(&[file(path, text)]).len()
    }

    #[test]
    fn banned_strings_are_reported_by_file_type() {
        let mark = ["FIX", "ME"].concat();
        assert_eq!(count("a.md", &mark), 1);
        assert_eq!(count("a.md", &format!("{mark}D")), 0);
        let path = ["cd /ro", "ot/x"].concat();
        assert_eq!(count("run", &path), 1);
        assert_eq!(count("crates/a/src/b.rs", &["todo", "!()"].concat()), 1);
        assert_eq!(count("docs/state.md", &["todo", "!()"].concat()), 0);
    }

    #[test]
    fn sleep_calls_are_reported_only_in_tests() {
        let call = ["thread::sle", "ep(PAUSE);\n"].concat();
        assert_eq!(count("crates/a/src/b.rs", &call), 0);
        assert_eq!(count("crates/a/tests/b.rs", &call), 1);
        assert_eq!(count("crates/a/src/b.rs", &format!("#[cfg(test)]\n{call}")), 1);
    }
}
