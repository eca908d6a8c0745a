//! `get`: reads keys.
//!
//! Source:     Go's etcdctl.

use std::ffi::OsStr;
use std::io::IsTerminal as _;

use archive::Target;
use cli::{Call, Clock, Command, Flag, Kind, Stop, escape, escape_lines, print, print_bytes};
use etch_client::RangeResponse;
use etch_client::etcdserverpb::RangeRequest;
use etch_client::etcdserverpb::range_request::{SortOrder, SortTarget};
use etch_client::mvccpb::KeyValue;
use offline::archive::{HISTORY, IDENTITY};

use crate::shared::past::{self, Source};
use crate::shared::range::{self, Range};
use crate::shared::session::{self, BAD_ARGUMENTS, BAD_FEATURE, Session, UNMET, failed};
use crate::shared::show;
use crate::shared::stored;
use crate::shared::v2_keys::Subject;

const FLAGS: &[Flag] = &[
    Flag::new(
        &["consistency"],
        Kind::Choice(&["l", "s"]),
        "l: linearizable; s: serializable (from one member, may be stale)",
    )
    .or("l"),
    Flag::new(&["order"], Kind::Choice(&["ASCEND", "DESCEND"]), "sort order"),
    Flag::new(
        &["sort-by"],
        Kind::Choice(&["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"]),
        "field to sort by",
    ),
    Flag::number(&["limit"], "maximum number of keys; 0 means all"),
    range::PREFIX,
    range::FROM_KEY,
    Flag::number(&["rev"], "read the keys at this revision"),
    Flag::new(
        &["at"],
        Kind::Text,
        "read the keys as they were at this time, such as '10 minutes ago'",
    ),
    Flag::new(&["keys-only"], Kind::Switch, "print keys without their values"),
    Flag::new(&["count-only"], Kind::Switch, "only count the keys"),
    Flag::new(&["print-value-only"], Kind::Switch, "print values without their keys"),
    Flag::number(&["min-create-rev"], "omit keys created before this revision"),
    Flag::number(&["max-create-rev"], "omit keys created after this revision"),
    Flag::number(&["min-mod-rev"], "omit keys last modified before this revision"),
    Flag::number(&["max-mod-rev"], "omit keys last modified after this revision"),
    Flag::new(&["stream"], Kind::Switch, "fetch the keys in chunks, which suits large ranges"),
    Flag::new(&["fail"], Kind::Switch, "exit with 75 if no key is found"),
    stored::SEARCH,
    Flag::new(&["v2"], Kind::Switch, "with --search: search the keys of the v2 API"),
    past::FROM,
    IDENTITY,
    HISTORY,
];

pub(crate) const COMMAND: Command =
    Command::new("get", "<key> [range_end]", "print a key, or the keys of a range", FLAGS, run)
        .with_details(
            "-w yaml prints Kubernetes objects like kubectl; -w table lists their kinds and names.",
        );

fn run(call: &Call) -> Result<(), Stop> {
    let (mut request, clock) = (request(call)?, Clock::local());
    let at = past::time(call, "at", &clock)?;
    if at.is_some() && call.flags.is_given("rev") {
        return Err(Stop::error(BAD_ARGUMENTS, "--at cannot be combined with --rev"));
    }
    if call.flags.is_given("from") && call.flags.is_given("search") {
        return Err(Stop::error(BAD_ARGUMENTS, "--from cannot be combined with --search"));
    }
    if call.flags.is("v2") && (is_only_for_v3(call) || !call.flags.is_given("search")) {
        let text = "--v2 works only with --search, on the current keys under a prefix";
        let stop = Stop::error(BAD_ARGUMENTS, text);
        return Err(stop.with_hint("`ETCDCTL_API=2 etcdctl get KEY` reads a v2 key"));
    }
    let revision =
        (request.revision > 0).then(|| Target::Revision(request.revision.cast_unsigned()));
    let target = at.map(|at| Target::Time(at.cast_unsigned())).or(revision).unwrap_or(Target::End);
    session::run(call, async |session: Session| {
        let kind = session.format.kind;
        if request.count_only && kind != show::Kind::Fields {
            let text = "--count-only is only for `--write-out=fields`";
            return Err(Stop::error(BAD_ARGUMENTS, text));
        }
        if session.call.flags.is("print-value-only") && kind != show::Kind::Simple {
            let text = "print-value-only is only for `--write-out=simple`";
            return Err(Stop::error(BAD_ARGUMENTS, text));
        }
        let text = session.call.flags.bytes("search");
        if text.is_empty() && session.call.flags.is_given("search") {
            return Err(Stop::error(BAD_ARGUMENTS, "--search must not be empty"));
        }
        if !text.is_empty() && session.call.flags.is("stream") {
            return Err(Stop::error(BAD_ARGUMENTS, "--search cannot be combined with --stream"));
        }
        if at.is_some() || session.call.flags.is_given("from") {
            let (source, revision) =
                session::until_interrupted(Source::at(&session, target, &clock)).await?;
            request.revision = revision;
            if let Source::File(saved) = source {
                let response = past::read_file(&saved, &request)?;
                show(&session, &response)?;
                return outcome(call, is_found(call, &response));
            }
        }
        if !text.is_empty() {
            return search(&session, &text, request).await;
        }

        let response = if session.call.flags.is("stream") {
            session.client.range_stream(request).await
        } else {
            session.client.range(request).await
        };
        let response = response.map_err(failed)?;
        show(&session, &response)?;
        outcome(call, is_found(call, &response))
    })
}

/// The count of a range includes keys that the filters for revisions have removed.
fn is_found(call: &Call, response: &RangeResponse) -> bool {
    if call.flags.is("count-only") { response.count > 0 } else { !response.kvs.is_empty() }
}

fn outcome(call: &Call, is_found: bool) -> Result<(), Stop> {
    if is_found || !call.flags.is("fail") { Ok(()) } else { Err(Stop::silent(UNMET)) }
}

/// Whether the command line has a part that v2 keys do not support.
fn is_only_for_v3(call: &Call) -> bool {
    let flags = &call.flags;
    let is_past = flags.is_given("from") || flags.is_given("at") || flags.number("rev") > 0;
    is_past || flags.is("from-key") || call.arguments.len() > 1
}

/// Prints the keys whose name or value contains `text`.
async fn search(session: &Session, text: &[u8], request: RangeRequest) -> Result<(), Stop> {
    let subject = Subject { key: session.call.bytes(0), is_prefix: true, includes_past: false };
    let is_v2 = !is_only_for_v3(&session.call) && subject.is_read_from_v2(session).await?;

    let mut kept = Vec::new();
    let mut found = |kvs| {
        // In the format `simple`, keys and values can be printed as they arrive. In the other
        // formats, the whole response is formatted at once.
        if session.format.kind == show::Kind::Simple {
            let kvs = if session.format.is_hex { kvs } else { escaped(kvs) };
            return show(session, &RangeResponse { kvs, ..RangeResponse::default() });
        }
        kept.extend(kvs);
        Ok(())
    };
    let response = if is_v2 {
        stored::search_v2(&session.client, text, request, &mut found).await?
    } else {
        stored::search(&session.client, text, request, &mut found).await?
    };

    let is_found = response.count > 0;
    let mut response = RangeResponse { kvs: kept, ..response };
    // `count` is the number of all matches, which is unknown if the search has ended at `--limit`.
    if response.more && session.format.kind == show::Kind::Json {
        response.count = 0;
    }
    show(session, &response)?;
    outcome(&session.call, is_found)
}

/// Escapes the keys that a search has found. Their values stay as they are, unless the output is a
/// terminal.
fn escaped(mut kvs: Vec<KeyValue>) -> Vec<KeyValue> {
    let is_terminal = std::io::stdout().is_terminal();
    for pair in &mut kvs {
        pair.key = escape(&pair.key).into();
        if is_terminal {
            pair.value = escape_lines(&pair.value).into();
        }
    }
    kvs
}

/// The number of pairs that are formatted and printed at once.
const PRINTED_PAIRS: usize = 64;

fn show(session: &Session, response: &RangeResponse) -> Result<(), Stop> {
    let flags = &session.call.flags;
    let is_hex = session.format.is_hex;

    // With `--hex`, the whole text would take four times the memory of the response.
    let mut batches = response.kvs.chunks(PRINTED_PAIRS);
    match session.format.kind {
        show::Kind::Yaml => print(&stored::yaml(response, flags.is("keys-only"))),
        show::Kind::Table => print(&stored::table(response)),
        _ if flags.is("print-value-only") => batches.try_for_each(|kvs| {
            print_bytes(&show::lines(kvs.iter().map(|pair| &pair.value[..]), is_hex))
        }),
        show::Kind::Simple => batches.try_for_each(|kvs| print_bytes(&show::pairs(kvs, is_hex))),
        _ => session.show(response),
    }
}

/// Creates the request from the flags and arguments.
pub(super) fn request(call: &Call) -> Result<RangeRequest, Stop> {
    let flags = &call.flags;
    let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
    if call.arguments.is_empty() {
        return fail("get command needs one argument as key and an optional argument as range_end");
    }
    if flags.is("keys-only") && flags.is("count-only") {
        return fail("`--keys-only` and `--count-only` cannot be set at the same time, choose one");
    }
    let Range { key, end } = Range::of(call)?;
    let sort_order = match upper(flags.text("order")).as_str() {
        "" => SortOrder::None,
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        _ => return Err(feature("bad sort order", &flags.string("order"))),
    };
    let sort_target = match upper(flags.text("sort-by")).as_str() {
        "" | "KEY" => SortTarget::Key,
        "CREATE" => SortTarget::Create,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => return Err(feature("bad sort target", &flags.string("sort-by"))),
    };
    // Sorting by anything but the key is ascending by default.
    let sort_order = match (sort_order, sort_target) {
        (SortOrder::None, SortTarget::Key) => SortOrder::None,
        // `RangeStream` sorts in the same way, but refuses an explicit order.
        (SortOrder::None, _) if flags.is("stream") => SortOrder::None,
        (SortOrder::None, _) => SortOrder::Ascend,
        // The store keeps keys in ascending order anyway, so the server does not have to sort.
        (SortOrder::Ascend, SortTarget::Key) => SortOrder::None,
        (order, _) => order,
    };
    let serializable = match flags.string("consistency").as_str() {
        "l" => false,
        "s" => true,
        other => return Err(feature("unknown consistency flag", &format!("{other:?}"))),
    };
    let (min_create_revision, max_create_revision) = bounds(call, "create")?;
    let (min_mod_revision, max_mod_revision) = bounds(call, "mod")?;
    Ok(RangeRequest {
        key: key.into(),
        range_end: end.into(),
        limit: flags.number("limit"),
        revision: flags.number("rev").max(0),
        sort_order: sort_order.into(),
        sort_target: sort_target.into(),
        serializable,
        keys_only: flags.is("keys-only"),
        count_only: flags.is("count-only"),
        min_create_revision,
        max_create_revision,
        min_mod_revision,
        max_mod_revision,
    })
}

/// Returns the values of `--min-KIND-rev` and `--max-KIND-rev`.
fn bounds(call: &Call, kind: &str) -> Result<(i64, i64), Stop> {
    let (min, max) = (format!("min-{kind}-rev"), format!("max-{kind}-rev"));
    let (from, to) = (call.flags.number(&min), call.flags.number(&max));
    if from > to && to != 0 {
        return Err(Stop::error(BAD_FEATURE, format!("--{min} is greater than --{max}")));
    }
    Ok((from, to))
}

fn upper(text: Option<&OsStr>) -> String {
    text.map(|text| text.to_string_lossy().to_uppercase()).unwrap_or_default()
}

fn feature(what: &str, value: &str) -> Stop {
    Stop::error(BAD_FEATURE, format!("{what} {value}"))
}
