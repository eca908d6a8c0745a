//! The methods `Children`, `Find` and `Summary`.

use std::time::{Duration, Instant};

use browse::{Pattern, PatternOptions, Span};
use bytes::Bytes;
use etch_client::Status;
use etch_client::mvccpb::KeyValue;
use futures_util::future::try_join_all;
use proto::etch as pb;

use super::scan::Scan;
use super::{CONCURRENCY, Store, number};
use crate::Result;

const ENTRIES_DEFAULT: usize = 200;
const ENTRIES_MAX: usize = 1000;
/// A page ends once it reaches this size.
const PAGE_BYTES: usize = 1 << 20;
/// How long a scan runs before it returns what it has.
const BUDGET_DEFAULT: Duration = Duration::from_secs(1);
const BUDGET_MAX: Duration = Duration::from_secs(5);
/// A folder with more keys is shown without a size, which would require downloading its values.
const SUMMED_KEYS_MAX: i64 = 500;
const SUMMED_MAX_BYTES: i64 = 4 << 20;
const SIZE_UNKNOWN: i64 = -1;

/// A page that is being filled.
struct Filling {
    page: pb::Page,
    entries_max: usize,
    bytes: usize,
    deadline: Instant,
}

impl Filling {
    fn new(limit: i64, budget: Duration) -> Self {
        let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0);
        let entries_max = limit.unwrap_or(ENTRIES_DEFAULT).min(ENTRIES_MAX);
        Self { page: pb::Page::default(), entries_max, bytes: 0, deadline: Instant::now() + budget }
    }

    fn push(&mut self, entry: pb::PageEntry) {
        self.bytes += entry.key.len() + entry.value.len();
        self.page.entries.push(entry);
    }

    fn is_full(&self) -> bool {
        self.page.entries.len() >= self.entries_max || self.bytes >= PAGE_BYTES
    }

    /// Returns the page's field `next` if the scan has ended or the time is up.
    fn end(&self, scan: &Scan<'_>) -> Option<Bytes> {
        scan.position()
            .map_or(Some(Bytes::new()), |key| (Instant::now() >= self.deadline).then_some(key))
    }

    /// Returns the last entry if it is a folder.
    fn open_folder(&mut self) -> Option<&mut pb::PageEntry> {
        self.page.entries.last_mut().filter(|entry| entry.is_folder)
    }
}

/// Reads at most one batch of each folder, then jumps past it and lets the member count it.
pub(super) async fn children(store: &Store, request: pb::ChildrenRequest) -> Result<pb::Page> {
    if request.separator.len() > 1 || !request.separator.is_ascii() {
        let message = "etch: the separator must be one ASCII character";
        return Err(Status::invalid_argument(message).into());
    }
    let mut scan = Scan::new(store, &Span::below(&request.prefix).starting_at(&request.from));
    let mut filling = Filling::new(request.limit, BUDGET_DEFAULT);
    let next = 'page: loop {
        for pair in scan.next_batch().await? {
            if let Some(folder) = filling.open_folder().filter(|it| pair.key.starts_with(&it.key)) {
                folder.keys += 1;
                folder.bytes += size(&pair);
            } else if filling.is_full() {
                break 'page pair.key;
            } else {
                filling.push(child(&request, &pair));
            }
        }
        if let Some(folder) = filling.open_folder() {
            folder.is_partial |= scan.skip(&folder.key);
        }
        if let Some(next) = filling.end(&scan) {
            break next;
        }
    };
    let mut page = pb::Page { next, ..filling.page };
    for entries in page.entries.chunks_mut(CONCURRENCY) {
        try_join_all(entries.iter_mut().map(|entry| complete(store, &request, entry))).await?;
    }
    Ok(page)
}

/// Returns the entry of a key, or of the folder that contains it.
fn child(request: &pb::ChildrenRequest, pair: &KeyValue) -> pb::PageEntry {
    let separator = request.separator.first().unwrap_or(&b'/');
    let name = pair.key.get(request.prefix.len()..).unwrap_or_default();
    let Some(at) = name.iter().position(|byte| byte == separator) else {
        return key_entry(pair, request.with_details.then_some(0));
    };
    let key = Bytes::copy_from_slice(&pair.key[..=request.prefix.len() + at]);
    // The page may begin inside the folder.
    let is_partial = request.from > key;
    pb::PageEntry {
        key,
        is_folder: true,
        keys: 1,
        bytes: size(pair),
        is_partial,
        ..Default::default()
    }
}

/// Counts a folder of which only a part was read.
async fn complete(
    store: &Store,
    request: &pb::ChildrenRequest,
    entry: &mut pb::PageEntry,
) -> Result<()> {
    if entry.is_partial {
        entry.keys = store.count(&Span::below(&entry.key)).await?;
    }
    if entry.is_partial || (entry.is_folder && request.skips_sizes) {
        entry.is_partial = true;
        entry.bytes = 0;
    }
    Ok(())
}

pub(super) async fn find(store: &Store, request: pb::FindRequest) -> Result<pb::Page> {
    let pb::FindRequest { is_regex, ignores_case, searches_values, .. } = request;
    let pattern =
        Pattern::new(&request.pattern, PatternOptions { is_regex, ignores_case, searches_values })
            .map_err(|error| Status::invalid_argument(format!("etch: {error}")))?;
    let budget = u64::try_from(request.budget_ms).ok().filter(|ms| *ms > 0);
    let budget = budget.map_or(BUDGET_DEFAULT, Duration::from_millis).min(BUDGET_MAX);
    let mut scan = Scan::new(store, &Span::below(&request.prefix).starting_at(&request.from));
    let mut filling = Filling::new(request.limit, budget);
    loop {
        for pair in scan.next_batch().await? {
            if filling.is_full() {
                return Ok(pb::Page { next: pair.key, ..filling.page });
            }
            filling.page.searched += 1;
            let Some(found) = pattern.find_in(&pair.key, Some(&pair.value)) else { continue };
            let mut entry =
                key_entry(&pair, found.map(|it| it.start).or(request.with_details.then_some(0)));
            if request.with_values {
                entry.value = Bytes::copy_from_slice(&pair.value);
            }
            filling.push(entry);
        }
        if let Some(next) = filling.end(&scan) {
            return Ok(pb::Page { next, ..filling.page });
        }
    }
}

pub(super) async fn summary(
    store: &Store,
    request: pb::SummaryRequest,
) -> Result<pb::SummaryResponse> {
    let span = Span::below(&request.prefix).starting_at(&request.from);
    let revision = store.revision;
    let keys = store.count(&span).await?;
    let mut scan = Scan::new(store, &span);
    let mut bytes = 0;
    while scan.position().is_some() {
        if keys > SUMMED_KEYS_MAX || bytes > SUMMED_MAX_BYTES {
            bytes = SIZE_UNKNOWN;
            break;
        }
        bytes += scan.next_batch().await?.iter().map(size).sum::<i64>();
    }
    Ok(pb::SummaryResponse { keys, bytes, next: Bytes::new(), revision, has_hidden: None })
}

/// Copies what it needs, because a slice would keep the whole batch in memory.
fn key_entry(pair: &KeyValue, excerpt_at: Option<usize>) -> pb::PageEntry {
    let excerpt = excerpt_at.map(|at| browse::excerpt(&pair.value, at));
    pb::PageEntry {
        key: Bytes::copy_from_slice(&pair.key),
        bytes: number(pair.value.len()),
        mod_revision: pair.mod_revision,
        lease: pair.lease,
        excerpt: Bytes::copy_from_slice(excerpt.unwrap_or_default()),
        ..Default::default()
    }
}

fn size(pair: &KeyValue) -> i64 {
    number(pair.key.len() + pair.value.len())
}
