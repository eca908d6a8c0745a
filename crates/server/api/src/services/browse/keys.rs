//! The methods `Children`, `Find` and `Summary`.

use std::time::{Duration, Instant, SystemTime};

use browse::{Entry, Page, PageSize, Pattern, PatternOptions, Row, Source, Span, View};
use bytes::Bytes;
use mvcc::Latest;
use mvcc::kv::Pair;
use proto::etch as pb;
use runtime::{Handle, Series};
use types::error::GrpcCode;

use super::rights::Rights;
use super::{catch_up, details, number, v2_names};
use crate::call::Call;
use crate::error::{Error, Result};

const ENTRIES_DEFAULT: usize = 200;
const ENTRIES_MAX: usize = 1000;
/// How long a scan runs before it returns what it has.
const BUDGET_DEFAULT: Duration = Duration::from_secs(1);
const BUDGET_MAX: Duration = Duration::from_secs(5);
/// How long a page of children waits for the sizes of its folders.
const TOTALS_BUDGET: Duration = Duration::from_millis(15);

/// How far a scan may go. The next page of a list must not wait for somebody's search.
#[derive(Clone, Copy)]
enum Length {
    OnePage,
    AllKeys,
}

/// The v2 or the v3 store of this member. It is locked for each step of a scan, and writes can run
/// between the steps.
pub(super) struct Locked {
    pub(super) handle: Handle,
    pub(super) is_v2: bool,
    pub(super) shows_hidden: bool,
}

impl Locked {
    fn message(&self, page: Page, size: PageSize, with_details: bool) -> Result<pb::Page> {
        let mut entries = entry_messages(&page.entries, size);
        if with_details {
            let series = if self.is_v2 { Series::V2 } else { Series::V3 };
            details::add(&self.handle, series, &page.entries, &mut entries)?;
        }

        let next = page.next.unwrap_or_default().into();
        Ok(pb::Page { entries, next, searched: number(page.searched) })
    }
}

impl Source for Locked {
    fn scan(&self, span: &Span, keys_max: usize, visit: impl FnMut(Row<'_>)) -> Option<Vec<u8>> {
        self.handle.with_machine_blocking(|machine| {
            if self.is_v2 {
                machine.v2().flat_keys(self.shows_hidden).scan(span, keys_max, visit)
            } else {
                machine.store().scan(span, keys_max, visit)
            }
        })
    }

    fn count(&self, span: &Span) -> Option<u64> {
        // The keys of the v2 store can only be counted one by one.
        if self.is_v2 {
            return None;
        }
        self.handle.with_machine_blocking(|machine| machine.store().count(span))
    }

    fn load(&self, latest: &Latest) -> Option<Pair> {
        self.handle.load_pair(latest)
    }
}

pub(crate) async fn children(call: &mut Call, request: pb::ChildrenRequest) -> Result<pb::Page> {
    let size = page_size(request.limit, false);
    let separator = match request.separator[..] {
        [] => b'/',
        [byte] if byte == b'/' || (byte.is_ascii() && !request.v2) => byte,
        _ => {
            let message = "etch: the separator must be one ASCII character; v2 requires a slash";
            return Err(Error::new(GrpcCode::InvalidArgument, message));
        }
    };

    scan(call, request.v2, Length::OnePage, move |view| {
        let mut page =
            view.children(&request.prefix, separator, &request.from, size, &lasts(BUDGET_DEFAULT));

        // v2 ignores `skips_sizes`, because the keys of a directory can only be counted one by one.
        let adds_up = request.v2 || !request.skips_sizes;
        let has_time = lasts(TOTALS_BUDGET);
        view.add_totals(&mut page, &|| adds_up && has_time());

        view.source.message(page, size, request.with_details)
    })
    .await?
}

pub(crate) async fn find(call: &mut Call, request: pb::FindRequest) -> Result<pb::Page> {
    let pb::FindRequest { is_regex, ignores_case, searches_values, .. } = request;
    let size = page_size(request.limit, request.with_values);
    let budget = u64::try_from(request.budget_ms).ok().filter(|ms| *ms > 0);
    let budget = budget.map_or(BUDGET_DEFAULT, Duration::from_millis).min(BUDGET_MAX);

    // Without a pattern every key matches, so the scan ends as soon as the page is full.
    let length = if request.pattern.is_empty() { Length::OnePage } else { Length::AllKeys };
    scan(call, request.v2, length, move |view| {
        let pattern = if request.pattern.is_empty() {
            None
        } else {
            let options = PatternOptions { is_regex, ignores_case, searches_values };
            let invalid = |error| Error::new(GrpcCode::InvalidArgument, format!("etch: {error}"));
            Some(Pattern::new(&request.pattern, options).map_err(invalid)?)
        };

        let span = Span::below(&request.prefix).starting_at(&request.from);
        let page = view.find(&span, pattern.as_ref(), size, &lasts(budget));
        view.source.message(page, size, request.with_details)
    })
    .await?
}

pub(crate) async fn summary(
    call: &mut Call,
    request: pb::SummaryRequest,
) -> Result<pb::SummaryResponse> {
    if request.v2 && request.checks_name {
        return v2_names::check(call, request).await;
    }
    if request.v2 && request.checks_hidden {
        return v2_names::check_hidden(call, &request.prefix).await;
    }

    scan(call, request.v2, Length::AllKeys, move |view| {
        let revision = view.source.handle.with_machine_blocking(|machine| {
            if request.v2 {
                number(machine.v2().index())
            } else {
                machine.store().current_revision().0
            }
        });

        let span = Span::below(&request.prefix).starting_at(&request.from);
        let (totals, next) = view.totals(&span, &lasts(BUDGET_DEFAULT));
        let next = next.unwrap_or_default().into();
        pb::SummaryResponse {
            keys: number(totals.keys),
            bytes: number(totals.bytes),
            next,
            revision,
            has_hidden: None,
        }
    })
    .await
}

/// Runs `read` on a worker, with the part of a store that the client may see.
async fn scan<R: Send + 'static>(
    call: &mut Call,
    is_v2: bool,
    length: Length,
    read: impl FnOnce(&View<'_, Locked>) -> R + Send + 'static,
) -> Result<R> {
    catch_up(call).await?;
    let rights = Rights::of(call, is_v2).await?;

    let source = Locked { handle: call.handle().clone(), is_v2, shows_hidden: rights.shows_hidden };
    let readable = rights.readable.clone();
    let worker = match length {
        Length::OnePage => &call.api.browsing.pages,
        Length::AllKeys => &call.api.browsing.scans,
    };
    let result = worker.run(move || read(&View { source: &source, readable: &readable })).await?;

    rights.confirm(call, is_v2).await?;
    Ok(result)
}

/// Returns a function that tells whether `budget`, counted from now, has time left.
fn lasts(budget: Duration) -> impl Fn() -> bool {
    let began = Instant::now();
    move || began.elapsed() < budget
}

fn page_size(limit: i64, with_values: bool) -> PageSize {
    let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0);
    PageSize { entries: limit.unwrap_or(ENTRIES_DEFAULT).min(ENTRIES_MAX), with_values }
}

fn entry_messages(entries: &[Entry], size: PageSize) -> Vec<pb::PageEntry> {
    let now_ns = number(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos());
    entries.iter().map(|entry| entry_message(entry, size, now_ns)).collect()
}

fn entry_message(entry: &Entry, size: PageSize, now_ns: i64) -> pb::PageEntry {
    match entry {
        Entry::Folder { prefix, totals, is_partial } => pb::PageEntry {
            key: Bytes::copy_from_slice(prefix),
            is_folder: true,
            keys: number(totals.keys),
            bytes: number(totals.bytes),
            is_partial: *is_partial,
            ..pb::PageEntry::default()
        },
        Entry::Row { row, found } => {
            let row = row.fields();
            let value = row.value.in_memory();
            let excerpt =
                value.zip(found.as_ref()).map(|(value, at)| browse::excerpt(value, at.start));
            let value = if size.with_values { value } else { None };

            // The TTL 0 means that a key never expires, so an expiring key has at least 1.
            let ttl = row.expiration.map_or(0, |at| v2store::time::ttl_seconds(at, now_ns).max(1));
            pb::PageEntry {
                key: Bytes::copy_from_slice(row.key),
                is_folder: row.is_directory,
                bytes: number(row.value.size()),
                mod_revision: row.mod_revision,
                lease: row.lease,
                ttl,
                value: Bytes::copy_from_slice(value.unwrap_or_default()),
                excerpt: Bytes::copy_from_slice(excerpt.unwrap_or_default()),
                ..pb::PageEntry::default()
            }
        }
    }
}
