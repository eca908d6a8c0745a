//! What `with_details` adds to the keys of a page.

use std::time::{Duration, Instant};

use browse::{Entry, Row};
use bytes::Bytes;
use mvcc::kv::KvView;
use proto::etch as pb;
use runtime::{Authorship, Handle, Series};
use types::LeaseId;

use crate::error::Result;

/// Time budget for loading value excerpts from the database. Once it is spent, only values in
/// memory get an excerpt.
const LOAD_BUDGET: Duration = Duration::from_millis(250);

/// Adds the details of `entries` to their `messages`. Blocks while it reads the database.
pub(super) fn add(
    handle: &Handle,
    series: Series,
    entries: &[Entry],
    messages: &mut [pb::PageEntry],
) -> Result<()> {
    let rows: Vec<_> = (entries.iter().zip(messages))
        .filter_map(|(entry, message)| match entry {
            Entry::Row { row, found } => Some((row, found.is_some(), message)),
            Entry::Folder { .. } => None,
        })
        .collect();
    let authors =
        handle.authors_of(series, rows.iter().map(|(.., message)| message.mod_revision))?;

    let began = Instant::now();
    for ((row, has_match, message), author) in rows.into_iter().zip(authors) {
        let Authorship { unix_ms, cause, user, certificate, address } = author;
        message.unix_ms = unix_ms;
        message.cause = cause;
        message.user = user;
        message.certificate = certificate;
        message.address = address;

        if message.lease != 0 {
            let seconds = handle.lease_seconds(LeaseId(message.lease));
            message.ttl = seconds.map_or(0, |seconds| seconds.max(1));
        }

        // A value with a match already has an excerpt, from around that match.
        if !has_match {
            message.excerpt = beginning(handle, row, began).unwrap_or_default();
        }
    }
    Ok(())
}

/// Returns the beginning of a value, unless it is on disk and [`LOAD_BUDGET`] is spent.
fn beginning(handle: &Handle, row: &Row<'_>, began: Instant) -> Option<Bytes> {
    let cut = |value: &[u8]| Bytes::copy_from_slice(browse::excerpt(value, 0));
    match (row.fields().value.in_memory(), row) {
        (Some(value), _) => Some(cut(value)),
        (None, Row::V3(latest)) if began.elapsed() < LOAD_BUDGET => {
            Some(cut(KvView::parse(&handle.load_pair(latest)?).ok()?.value))
        }
        (None, _) => None,
    }
}
