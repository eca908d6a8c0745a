//! Writes `docs/compatibility.md`, and checks it against the references.
//!
//! Uses:       the tables of flags, gates and methods; the help of the tools, which follows from
//!             their tables; the lists that `frontend` compares with `/metrics`; a member, for its paths.
//! Invariants: whatever a reference lists either exists, or has its reason in [`ABSENT`].

mod page;
mod reference;
mod server;
mod tools;

use std::collections::BTreeSet;

use types::EtcdError;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
/// Maximum percentage of the names in the references that etch may refuse.
const REFUSED_MAX_PERCENT: usize = 2;

/// Names that the references list but our tables lack, each with the reason.
const ABSENT: &[(&str, &str)] = &[
    ("/debug/pprof/", "profiles of Go's runtime; use perf"),
    ("/debug/requests", "traces of Go's gRPC library; use --enable-distributed-tracing"),
    ("/debug/events", "traces of Go's gRPC library; use --enable-distributed-tracing"),
    ("/config/local/log", "only etcd 3.4 has it; restart with another --log-level"),
    ("etcdctl options", "`etcdctl help` lists the global flags"),
    ("etcdutl --timeout", "`defrag` waits for a database that is in use, and says so"),
];

/// How etch treats a name.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Status {
    Works,
    /// Accepted but without effect. Holds the advice.
    Warning(String),
    /// Rejected. Holds the reason.
    Refused(String),
}

/// The names of one kind.
struct Section {
    title: &'static str,
    /// What etch knows, in the order of the page.
    known: Vec<(String, Status)>,
    /// What the references list.
    listed: BTreeSet<String>,
}

impl Section {
    /// Marks the names that etch does not know as refused, and returns those that lack a reason.
    fn add_absent(&mut self) -> Vec<String> {
        let mut unexplained = Vec::new();
        for name in &self.listed {
            if self.known.iter().all(|(known, _)| known != name) {
                match ABSENT.iter().find(|(absent, _)| absent == name) {
                    Some((_, why)) => {
                        self.known.push((name.clone(), Status::Refused((*why).into())))
                    }
                    None => unexplained.push(name.clone()),
                }
            }
        }
        unexplained
    }

    /// Counts the names of the references that work, get a warning, and are refused.
    fn counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for (_, status) in self.known.iter().filter(|(name, _)| self.listed.contains(name)) {
            counts[match status {
                Status::Works => 0,
                Status::Warning(_) => 1,
                Status::Refused(_) => 2,
            }] += 1;
        }
        counts
    }
}

fn read(path: &str) -> String {
    std::fs::read_to_string(format!("{ROOT}/{path}")).expect(path)
}

/// With `ETCH_BLESS=1`, this test writes the page.
#[test]
fn the_page_is_up_to_date_and_complete() {
    let mut sections = server::sections();
    sections.extend(tools::sections());
    let unexplained: Vec<String> = sections.iter_mut().flat_map(Section::add_absent).collect();
    assert!(unexplained.is_empty(), "missing without a reason: {unexplained:#?}");
    let text = page::text(&sections);
    if std::env::var_os("ETCH_BLESS").is_some() {
        std::fs::write(format!("{ROOT}/docs/compatibility.md"), &text).expect("write the page");
    }
    assert!(read("docs/compatibility.md") == text, "the page is stale; run {}", page::COMMAND);
    let listed: usize = sections.iter().map(|section| section.listed.len()).sum();
    let refused: usize = sections.iter().map(|section| section.counts()[2]).sum();
    assert!(refused * 100 < listed * REFUSED_MAX_PERCENT, "{refused} of {listed} are refused");
}

#[test]
fn documented_errors_match_the_real_codes_and_messages() {
    let row = |it: &EtcdError| format!("| {it:?} | {} {:?} | `{it}` |", it.code() as u8, it.code());
    let ours: Vec<String> = EtcdError::ALL.iter().map(row).collect();
    let page = read("tests/etcd/api-v3.md");
    let has_title = |it: &&str| it.lines().next().is_some_and(|it| it.ends_with("Error table"));
    let section = page.split("\n## ").find(has_title).expect("the section");
    let rows: Vec<&str> = section.lines().filter(|line| line.starts_with('|')).skip(2).collect();
    assert!(rows.len() > 50);
    for row in rows {
        assert!(ours.iter().any(|ours| ours == row), "{row}");
    }
}
