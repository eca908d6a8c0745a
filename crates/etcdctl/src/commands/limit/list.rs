//! `limit list`: shows each limit, its use, and who is held back by it.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Call, Command, Stop, caveat, escape};
use etch_client::history::PrefixUse;
use gojson::{Object, push_list, push_string};
use prefix_limits::Limit;

use super::{ask_members, limits_in, permissions, rate_text, size_text};
use crate::shared::session::{self, Session};
use crate::shared::show::{Show, text_or_base64};

pub(super) const COMMAND: Command =
    Command::new("list", "", "show each limit, its use, and who waits", &[], run).with_details(
        "WRITTEN is the rate of the last seconds. LIVE is counted only for a prefix with a size.\n\
         HELD BACK names the writers that were delayed or refused in the last 15 s.",
    );

const HEADS: [&str; 7] = ["prefix", "rate", "written", "size", "live", "waiting", "held back"];

struct Row {
    limit: Limit,
    /// `None` if no member has reported on the prefix.
    usage: Option<Usage>,
}

#[derive(Default)]
struct Usage {
    bytes_per_second: u64,
    live_bytes: u64,
    waiting: u64,
    held_writers: BTreeSet<String>,
}

struct Rows(BTreeMap<Vec<u8>, Row>);

fn run(call: &Call) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let limits = limits_in(&permissions(&session.client).await?);
        let mut rows: BTreeMap<_, _> = limits
            .into_iter()
            .map(|(prefix, limit)| (prefix, Row { limit, usage: None }))
            .collect();

        let (responses, unaware) = ask_members(&session).await?;
        if !unaware.is_empty() {
            caveat(&format!("warning: limits are not enforced by {}", unaware.join(", ")));
        }

        // Each member counts the writes of the whole cluster, but only its own waiting requests.
        let reported = responses.into_iter().flat_map(|response| response.prefixes);
        for PrefixUse { prefix, live_bytes, bytes_per_second, waiting, held_writers, .. } in
            reported
        {
            let Some(row) = rows.get_mut(&prefix[..]) else { continue };
            let usage = row.usage.get_or_insert_default();
            usage.bytes_per_second = usage.bytes_per_second.max(bytes_per_second);
            usage.live_bytes = usage.live_bytes.max(live_bytes);
            usage.waiting += waiting;
            usage.held_writers.extend(held_writers);
        }
        session.show(&Rows(rows))
    })
}

impl Rows {
    fn cells(&self) -> Vec<Vec<String>> {
        let cells = |(prefix, Row { limit, usage }): (&Vec<u8>, &Row)| {
            let known = |text: &dyn Fn(&Usage) -> String| {
                usage.as_ref().map_or_else(|| "unknown".to_owned(), text)
            };
            vec![
                escape(prefix),
                rate_text(limit.rate.map(u64::from)),
                known(&|it| rate_text(Some(it.bytes_per_second))),
                size_text(limit.size.map(u64::from)),
                if limit.size.is_some() {
                    known(&|it| size_text(Some(it.live_bytes)))
                } else {
                    "-".to_owned()
                },
                known(&|it| it.waiting.to_string()),
                known(&|it| Vec::from_iter(it.held_writers.iter().cloned()).join(", ")),
            ]
        };
        self.0.iter().map(cells).collect()
    }
}

impl Show for Rows {
    fn simple(&self, _: bool) -> Vec<u8> {
        cli::columns(&HEADS, &self.cells()).into()
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        push_list(&mut out, &self.0, |out, (prefix, Row { limit, usage })| {
            let mut object = Object::open(out);
            text_or_base64(&mut object, "prefix", prefix);
            for (name, number) in [
                ("rate", limit.rate.map(u64::from)),
                ("size", limit.size.map(u64::from)),
                ("bytes_per_second", usage.as_ref().map(|it| it.bytes_per_second)),
                ("live_bytes", limit.size.and(usage.as_ref()).map(|it| it.live_bytes)),
                ("waiting", usage.as_ref().map(|it| it.waiting)),
            ] {
                number.into_iter().for_each(|number| object.number(name, number));
            }
            if let Some(usage) = usage {
                push_list(object.key("held_back"), &usage.held_writers, |out, writer| {
                    push_string(out, writer)
                });
            }
            object.finish();
        });
        out
    }

    fn table(&self) -> Option<String> {
        Some(cli::table(&HEADS, &self.cells()))
    }
}
