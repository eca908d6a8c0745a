//! Tests for the items of the v2 checklist. The name of each test contains the numbers of its
//! items.
//!
//! Owns:       the servers that several items share. Each item uses keys under its own name.
//! Uses:       plain HTTP. With feature `real`, the same tests also run against Debian's etcd 3.4,
//!             which shows that they expect the right behaviour.
//! Invariants: tests on a shared server run one at a time, so only a test's own writes change the
//!             store index.
//! Source:     the v2 API reference, section 10.

mod auth;
#[path = "backup/v2_backup.rs"]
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
        mod on_go {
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
