//! The placeholders in the commands and the expected outputs of scripts.
//!
//! ```text
//! (a|b)        in a command: it runs once with each alternative; in an output: either is right
//! $1, $2       the current alternative of the command's first and second group
//! @3           the revision (v3) or the store index (v2) three writes after the start
//! @@3          the same with 20 digits, as in an in-order key
//! $BYTES(9)    so many letters
//! $HOST        the IP address of member 0; $MEMBER is its ID
//! $SPARE       a reserved IP address on which nothing listens
//! $ID          the ID in the last response that described a lease or a member
//! ```

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::number;
use crate::Cluster;

static GROUP: LazyLock<Regex> = LazyLock::new(|| regex(r"\(([^()]*\|[^()]*)\)"));
static POSITION: LazyLock<Regex> = LazyLock::new(|| regex("(@@?)([0-9]+)"));
static BYTES: LazyLock<Regex> = LazyLock::new(|| regex(r"\$BYTES\(([0-9]+)\)"));
/// An ID in a v3 response, at the start of a v2 body, or in the output of `etcdctl member add`.
static ID: LazyLock<Regex> = LazyLock::new(|| regex(r#"(?:"ID":"| \{"id":"|ID )([-0-9a-f]+)"#));

pub(super) struct Placeholders {
    /// The value of `@0`.
    pub(super) base: u64,
    pub(super) variables: BTreeMap<&'static str, String>,
}

impl Placeholders {
    pub(super) fn new(cluster: &Cluster, base: u64) -> Self {
        let status = cluster.connect(0).status();
        let variables = BTreeMap::from([
            ("$HOST", cluster.hosts()[0].to_string()),
            ("$MEMBER", status["header"]["member_id"].as_str().expect("an ID").to_owned()),
            ("$SPARE", cluster.addresses().claim().to_string()),
        ]);
        Self { base, variables }
    }

    pub(super) fn learn_id(&mut self, output: &str) {
        self.variables.extend(ID.captures(output).map(|id| ("$ID", id[1].to_owned())));
    }

    pub(super) fn fill(&self, text: &str) -> String {
        let text = POSITION.replace_all(text, |found: &Captures<'_>| {
            let width = if &found[1] == "@@" { 20 } else { 0 };
            format!("{:0width$}", self.base + number(&found[2]) as u64)
        });
        let variables = self.variables.iter();
        let text = variables.fold(text.into_owned(), |text, (name, it)| text.replace(name, it));
        BYTES.replace_all(&text, |found: &Captures<'_>| "x".repeat(number(&found[1]))).into_owned()
    }
}

/// Returns `text` with each combination of its groups' alternatives, and the chosen ones.
pub(super) fn alternatives(text: &str) -> Vec<(String, Vec<&str>)> {
    let Some(group) = GROUP.find(text) else { return vec![(text.to_owned(), Vec::new())] };
    let mut all = Vec::new();
    for choice in group.as_str().trim_matches(['(', ')']).split('|') {
        for (rest, mut choices) in alternatives(&text[group.end()..]) {
            choices.insert(0, choice);
            all.push((format!("{}{choice}{rest}", &text[..group.start()]), choices));
        }
    }
    all
}

/// Replaces `$1`, `$2` and so on.
pub(super) fn with_choices(text: &str, choices: &[&str]) -> String {
    (1..).zip(choices).fold(text.to_owned(), |text, (n, it)| text.replace(&format!("${n}"), it))
}

/// Whether `value` is a number in the inclusive `range`, which is `MIN..MAX` or `MIN..`.
pub(super) fn is_in_range(value: &str, range: &str) -> bool {
    let (Ok(value), Some((min, max))) = (value.parse::<usize>(), range.split_once("..")) else {
        return false;
    };
    number(min) <= value && (max.is_empty() || value <= number(max))
}

pub(super) fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}
