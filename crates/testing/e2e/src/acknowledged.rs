//! Records acknowledged writes, to check later that none is lost.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::{h2, http};

/// The value of each key whose write was acknowledged. Keys that begin with `3` are written through
/// the v3 API, all others through the v2 API.
#[derive(Clone, Debug, Default)]
pub struct Acknowledged(pub BTreeMap<String, String>);

impl Acknowledged {
    /// Writes a key. Returns whether the write was acknowledged. Without a response, it is unknown
    /// whether the key was written.
    pub fn write(&mut self, server: SocketAddr, key: &str, value: &str) -> bool {
        let is_done = if key.starts_with('3') {
            h2::put(server, key, value.as_bytes()).is_ok_and(|is_done| is_done)
        } else {
            let path = format!("/v2/keys/{key}");
            http::form(server, "PUT", &path, &format!("value={value}"))
                .is_ok_and(|reply| matches!(reply.status, 200 | 201))
        };
        if is_done {
            self.0.insert(key.to_owned(), value.to_owned());
        }
        is_done
    }

    /// Writes `count` keys through each API. All these writes must be acknowledged.
    #[track_caller]
    pub fn write_some(&mut self, server: SocketAddr, label: &str, count: usize) {
        for number in 0..count {
            for api in ["2", "3"] {
                let key = format!("{api}-{label}-{number}");
                assert!(self.write(server, &key, &format!("value-{number}")), "write {key}");
            }
        }
    }

    /// Returns the first key for which the server does not return the acknowledged value.
    pub fn first_missing(&self, server: SocketAddr) -> Option<String> {
        let is_there = |key: &str, value: &str| {
            if key.starts_with('3') {
                h2::range_has(server, key, value.as_bytes()).is_ok_and(|found| found)
            } else {
                http::get(server, &format!("/v2/keys/{key}?quorum=true"))
                    .is_ok_and(|reply| reply.body.contains(&format!("\"value\":\"{value}\"")))
            }
        };
        self.0.iter().find(|(key, value)| !is_there(key, value)).map(|(key, _)| key.clone())
    }

    /// Asserts that the server has all acknowledged writes.
    #[track_caller]
    pub fn assert_all_on(&self, server: SocketAddr) {
        assert_eq!(self.first_missing(server), None, "an acknowledged write is lost");
    }
}
