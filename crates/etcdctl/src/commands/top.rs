//! `top`: shows which clients and prefixes cause the most load.
//!
//! Source:     docs/guides/observability.md.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use bytes::Bytes;
use cli::{Call, Command, Flag, Kind, Stop, escape, human_size, print};
use etch_client::history::{HeldBackClient, TopRequest, TopResponse, Usage};
use gojson::{Object, push_list};

use crate::shared::each_member::{EachMember, Responses};
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session};
use crate::shared::show::{self, Show, text_or_base64};

/// The heading of each table, and its name in JSON.
const TABLES: [(&str, &str); 4] =
    [("user", "users"), ("address", "addresses"), ("method", "methods"), ("prefix", "prefixes")];
/// When rows are ranked, each request counts as this many bytes. Members use the same weight.
const REQUEST_WEIGHT: i64 = 1_024;
/// Moves the cursor to the top of the terminal, and clears the screen.
const CLEAR: &str = "\x1b[H\x1b[2J";

const FLAGS: &[Flag] = &[
    Flag::new(&["interval"], Kind::Time, "sampling interval, from 100ms to 1m").or("2s"),
    Flag::number(&["depth"], "number of key levels that form a prefix").or("2"),
    Flag::number(&["limit"], "maximum number of rows in each table; -w json has no default")
        .or("5"),
    Flag::new(&["once"], Kind::Switch, "take only one sample, even on a terminal"),
];

pub(crate) const COMMAND: Command = Command::new(
    "top",
    "",
    "show requests and bytes by user, address, method and prefix",
    FLAGS,
    run,
)
.with_full_name()
.with_details(
    "Counts on all members, and only while it runs. On a terminal it repeats until Ctrl-C. -w\n\
     json prints the totals for one interval. With auth enabled, it needs the role root.",
);

fn run(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "top takes no arguments"));
    }
    let (flags, interval) = (&call.flags, call.flags.time("interval").unwrap_or_default());
    let (Ok(duration_ms @ 100..=60_000), depth @ 1.., Ok(limit @ 1..)) = (
        i64::try_from(interval.as_millis()),
        flags.number("depth"),
        usize::try_from(flags.number("limit")),
    ) else {
        let text = "--interval must be from 100ms to 1m, and --depth and --limit at least 1";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    };
    session::run(call, async |session: Session| {
        let is_live = session.format.kind == show::Kind::Simple
            && std::io::stdout().is_terminal()
            && !flags.is("once");
        // A program would take a table that ends at the default limit for all clients.
        let lists_all = session.format.kind == show::Kind::Json && !flags.is_given("limit");
        let limit = if lists_all { usize::MAX } else { limit };

        let timeout = interval
            + session.call.globals.time("command-timeout").unwrap_or(Duration::from_secs(5));
        let members = EachMember::find(&session).await?;
        loop {
            let request = TopRequest { duration_ms, depth };
            let responses = members
                .ask(async |client| {
                    let client = client.with_time_limit(Some(timeout));
                    let (top, held_back) =
                        tokio::try_join!(client.top(request), client.held_back(request))?;
                    Ok(top.map(|top| (top, held_back.unwrap_or_default().clients)))
                })
                .await;
            let load = Load::of(responses, duration_ms, limit);
            if load.counted.is_empty() {
                return Err(Stop::error(
                    FAILED,
                    format!("no member returned statistics: {}", load.problems.join("; ")),
                ));
            }
            if !is_live {
                return session.show(&load);
            }
            print(CLEAR).and_then(|()| session.show(&load))?;
        }
    })
}

/// The totals across all members.
struct Load {
    duration_ms: i64,
    counted: Vec<String>,
    problems: Vec<String>,
    total: Usage,
    /// The busiest rows of each of [`TABLES`].
    tables: [Vec<Usage>; 4],
    held_back: Vec<HeldBackClient>,
}

impl Load {
    fn of(
        responses: Responses<(TopResponse, Vec<HeldBackClient>)>,
        duration_ms: i64,
        limit: usize,
    ) -> Self {
        let (mut counted, mut problems, mut total) = (Vec::new(), Vec::new(), Usage::default());
        let mut tables: [BTreeMap<Bytes, Usage>; 4] = Default::default();
        let mut held_back = Vec::new();
        for (name, response) in responses {
            let response = response.inspect_err(|why| problems.push(format!("{name}: {why}")));
            let Ok((TopResponse { users, addresses, methods, prefixes, .. }, clients)) = response
            else {
                continue;
            };
            counted.push(name);
            held_back.extend(clients);
            methods.iter().for_each(|row| add(&mut total, row));
            for (table, rows) in tables.iter_mut().zip([users, addresses, methods, prefixes]) {
                for row in rows {
                    add(
                        table.entry(row.name.clone()).or_insert_with(|| Usage {
                            name: row.name.clone(),
                            ..Usage::default()
                        }),
                        &row,
                    );
                }
            }
        }
        let tables = tables.map(|table| {
            let mut rows: Vec<Usage> = table.into_values().collect();
            let bytes = |row: &Usage| row.received_bytes.saturating_add(row.sent_bytes);
            rows.sort_by_key(|row| {
                Reverse(row.requests.saturating_mul(REQUEST_WEIGHT).saturating_add(bytes(row)))
            });
            rows.truncate(limit);
            rows
        });
        held_back.sort_by_key(|row| Reverse(row.count));
        held_back.truncate(limit);
        Self { duration_ms, counted, problems, total, tables, held_back }
    }

    /// Returns the requests, the received bytes and the sent bytes of a row, per second.
    fn rates(&self, row: &Usage) -> [String; 3] {
        let rate = |sum: i64, unit: i64| sum.max(0).saturating_mul(unit * 1_000) / self.duration_ms;
        let (tenths, size) =
            (rate(row.requests, 10), |bytes| human_size(rate(bytes, 1).cast_unsigned()));
        [format!("{}.{}", tenths / 10, tenths % 10), size(row.received_bytes), size(row.sent_bytes)]
    }
}

fn add(sum: &mut Usage, row: &Usage) {
    sum.requests = sum.requests.saturating_add(row.requests);
    sum.received_bytes = sum.received_bytes.saturating_add(row.received_bytes);
    sum.sent_bytes = sum.sent_bytes.saturating_add(row.sent_bytes);
}

impl Show for Load {
    fn simple(&self, _: bool) -> Vec<u8> {
        let line = |[requests, received, sent]: [String; 3], name: &str| {
            format!("{requests:>10} {received:>10} {sent:>10}  {name}\n")
        };
        let ([requests, received, sent], members) =
            (self.rates(&self.total), escape(self.counted.join(", ").as_bytes()));
        let mut out = format!("{members}: {requests} requests/s, {received}/s in, {sent}/s out\n");
        out.extend(
            self.problems
                .iter()
                .map(|problem| format!("not counted: {}\n", escape(problem.as_bytes()))),
        );
        for ((heading, _), rows) in TABLES.iter().zip(&self.tables) {
            out += &format!(
                "\n{}",
                line(["REQUESTS/S", "IN/S", "OUT/S"].map(String::from), &heading.to_uppercase())
            );
            let name = |row: &Usage| {
                if row.name.is_empty() { "(none)".to_owned() } else { escape(&row.name) }
            };
            out.extend(rows.iter().map(|row| line(self.rates(row), &name(row))));
        }
        if !self.held_back.is_empty() {
            out += "\n HELD BACK OUTCOME       RESOURCE         CLIENT\n";
        }
        for HeldBackClient { address, user, resource, outcome, count } in &self.held_back {
            let row = format!("{outcome:<13} {resource:<16} {address} {user}");
            out += &format!("{count:>10} {}\n", escape(row.trim_end().as_bytes()));
        }
        out.into()
    }

    fn json(&self, _: bool) -> String {
        let sums = |object: &mut Object<'_>, row: &Usage| {
            object.signed("requests", row.requests);
            object.signed("received_bytes", row.received_bytes);
            object.signed("sent_bytes", row.sent_bytes);
        };
        let mut out = String::new();
        let mut object = Object::open(&mut out);
        object.signed("duration_ms", self.duration_ms);
        object.strings("members", &self.counted);
        object.strings("problems", &self.problems);
        sums(&mut object, &self.total);
        for ((_, name), rows) in TABLES.iter().zip(&self.tables) {
            push_list(object.key(name), rows, |out, row| {
                let mut object = Object::open(out);
                text_or_base64(&mut object, "name", &row.name);
                sums(&mut object, row);
                object.finish();
            });
        }
        push_list(object.key("held_back"), &self.held_back, |out, row| {
            let mut object = Object::open(out);
            object.string("address", &row.address);
            object.string("user", &row.user);
            object.string("resource", &row.resource);
            object.string("outcome", &row.outcome);
            object.number("count", row.count);
            object.finish();
        });
        object.finish();
        out
    }
}
