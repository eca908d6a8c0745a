//! `du --history`: shows the space of live and old revisions, as the quota counts it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cli::{Stop, escape, human_size};
use etch_client::history::{SpaceRequest, SpaceResponse, SpaceSum};
use gojson::{Object, push_list};

use super::{Levels, PARTS_MAX};
use crate::shared::session::{BAD_FEATURE, FAILED, Session, failed};
use crate::shared::show::{Show, text_or_base64};

/// Revisions are not sorted by key, so the sums of all subtrees stay in memory. This bounds that memory,
/// counting each subtree's name and [`SUM_BYTES`].
const MEMORY_BYTES_MAX: usize = 1 << 30;
const SUM_BYTES: usize = 100;

#[derive(Clone, Copy, Default)]
struct Sum {
    revisions: u64,
    live_bytes: u64,
    old_bytes: u64,
}

/// The largest subtrees or writers.
pub(super) struct Spaces {
    /// `prefix` or `writer`.
    kind: &'static str,
    parts: Vec<(Vec<u8>, Sum)>,
    left_out: usize,
    total: Sum,
    quota_used_bytes: u64,
    quota_bytes: i64,
}

/// Adds up the revisions by subtree, or by writer if there are no `levels`.
pub(super) async fn read(session: &Session, levels: Option<Levels>) -> Result<Spaces, Stop> {
    let prefix = session.call.bytes(0).to_vec().into();
    let mut request = SpaceRequest { prefix, by_writer: levels.is_none(), from: None, revision: 0 };
    let (mut sums, mut total, mut memory_bytes) =
        (BTreeMap::<Vec<u8>, Sum>::new(), Sum::default(), 0);

    let SpaceResponse { quota_used_bytes, quota_bytes, .. } = loop {
        let page = session.client.space(request.clone()).await.map_err(failed)?;
        let page = page.ok_or_else(|| {
            Stop::error(BAD_FEATURE, "--history needs a member of etch 0.7 or later")
        })?;

        for sum in &page.sums {
            total.add(sum);
            let ends =
                levels.as_ref().map_or_else(|| vec![sum.name.len()], |it| it.ends(&sum.name));
            for end in ends {
                let new = || {
                    memory_bytes += end + SUM_BYTES;
                    Sum::default()
                };
                sums.entry(sum.name[..end].to_vec()).or_insert_with(new).add(sum);
            }
        }
        if memory_bytes > MEMORY_BYTES_MAX {
            let stop = Stop::error(FAILED, "too many subtrees to add up");
            return Err(
                stop.with_hint("lower --depth, or give a longer prefix or another --separator")
            );
        }

        (request.from, request.revision) = (page.next, page.revision);
        if request.from.is_none() {
            break page;
        }
    };

    let mut parts = Vec::from_iter(sums);
    parts.sort_by_key(|(_, sum)| Reverse(sum.bytes()));
    let left_out = parts.len().saturating_sub(PARTS_MAX);
    parts.truncate(PARTS_MAX);

    let kind = if levels.is_some() { "prefix" } else { "writer" };
    Ok(Spaces { kind, parts, left_out, total, quota_used_bytes, quota_bytes })
}

impl Sum {
    fn add(&mut self, other: &SpaceSum) {
        self.revisions += other.revisions;
        self.live_bytes += other.live_bytes;
        self.old_bytes += other.old_bytes;
    }

    fn bytes(self) -> u64 {
        self.live_bytes + self.old_bytes
    }

    fn push_fields(self, object: &mut Object<'_>) {
        object.number("bytes", self.bytes());
        object.number("live_bytes", self.live_bytes);
        object.number("old_bytes", self.old_bytes);
        object.number("revisions", self.revisions);
    }
}

impl Spaces {
    fn heads(&self) -> [&'static str; 5] {
        ["size", "live", "old", "revisions", self.kind]
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let row = |sum: Sum, name: String| {
            let sizes = [sum.bytes(), sum.live_bytes, sum.old_bytes].map(human_size);
            sizes.into_iter().chain([sum.revisions.to_string(), name]).collect::<Vec<_>>()
        };
        let remark = |size: String, text: String| {
            vec![size, String::new(), String::new(), String::new(), text]
        };

        let mut rows = Vec::from_iter(self.parts.iter().map(|(name, sum)| row(*sum, escape(name))));
        if self.left_out > 0 {
            rows.push(remark(String::new(), format!("({} smaller parts)", self.left_out)));
        }
        rows.push(row(self.total, "total".to_owned()));

        let quota = u64::try_from(self.quota_bytes)
            .map_or_else(|_| "no quota".to_owned(), |it| format!("a quota of {}", human_size(it)));
        rows.push(remark(
            human_size(self.quota_used_bytes),
            format!("the whole database, including v2, with {quota}"),
        ));
        rows
    }
}

impl Show for Spaces {
    fn simple(&self, _: bool) -> Vec<u8> {
        cli::columns(&self.heads(), &self.rows()).into()
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        let mut object = Object::open(&mut out);
        let name = if self.left_out == 0 { "parts" } else { "largest_parts" };
        push_list(object.key(name), &self.parts, |out, (name, sum)| {
            let mut object = Object::open(out);
            text_or_base64(&mut object, self.kind, name);
            sum.push_fields(&mut object);
            object.finish();
        });

        object.number("left_out", self.left_out as u64);
        self.total.push_fields(&mut object);
        object.number("quota_used_bytes", self.quota_used_bytes);
        object.finish();
        out
    }

    fn table(&self) -> Option<String> {
        Some(cli::table(&self.heads(), &self.rows()))
    }
}
