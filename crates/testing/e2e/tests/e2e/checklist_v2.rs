//! Tests for the items of the v2 checklist. The name of each test contains the numbers of its
//! items.
//!
//! Owns:       the servers that several items share. Each item uses keys below its own name.
//! Uses:       plain HTTP. With feature `real`, the same tests also run against Debian's etcd 3.4,
//!             which shows that they expect the right behaviour.
//! Invariants: tests on a shared server run one at a time, so only a test's own writes change the
//!             store index.
//! Source:     the v2 API reference, section 10.

mod auth;
mod backup;
mod case;
mod cluster;
mod conditions;
mod directories;
mod etcdctl;
mod keys;
mod listing;
mod members;
mod proxy;
mod refresh;
mod ttl;
mod validation;
mod watch;
mod watch_history;

/// Defines two tests for each function: one against our server and, with feature `real`, one
/// against Debian's etcd 3.4. The functions after `shared:` run one at a time on a common server.
/// Each function after `alone:` gets a new server.
macro_rules! items {
    ($($place:ident: $($name:ident),+;)+) => {
        mod ours {
            use crate::checklist_v2::case::Case;
            $($(
                #[test]
                fn $name() {
                    Case::$place(e2e::Program::Ours, stringify!($name), super::$name);
                }
            )+)+
        }
        #[cfg(feature = "real")]
        mod go_34 {
            use crate::checklist_v2::case::Case;
            $($(
                #[test]
                fn $name() {
                    Case::$place(e2e::Program::GoEtcd34, stringify!($name), super::$name);
                }
            )+)+
        }
    };
}
use items;

/// Fails if an item of the checklist has no test. Names of tests are like `item_007_...` or
/// `item_077_to_084_...`.
#[test]
fn every_line_has_a_test() {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/checklist_v2");
    let mut covered = std::collections::BTreeSet::new();
    for file in std::fs::read_dir(directory).expect("the tests") {
        let path = file.expect("a file").path();
        let text = if path.is_file() { std::fs::read_to_string(path) } else { Ok(String::new()) };
        for name in text.expect("a test file").split("fn item_").skip(1) {
            let mut words = name.split('_').map(str::parse::<u32>);
            let first = words.next().and_then(Result::ok).expect("a number");
            let last = words.nth(1).and_then(Result::ok).filter(|_| name[3..].starts_with("_to_"));
            covered.extend(first..=last.unwrap_or(first));
        }
    }
    let missing: Vec<u32> = (1..=120).filter(|line| !covered.contains(line)).collect();
    assert_eq!(missing, Vec::<u32>::new());
}
