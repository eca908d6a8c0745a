//! Pages of the database file.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::path::Path;

use bolt::{Bolt, Options, SortedBatch, Unchecked, View};
use bytes::Bytes;
use simdisk::SimDisk;

use super::disk_with;

/// The smallest page size that a database may have.
const PAGE_BYTES: usize = 1024;
const PATH: &str = "/db";
const OPTIONS: Options = Options { page_size: PAGE_BYTES, no_sync: true };
/// The bytes of a meta page that its checksum covers. The checksum follows them.
const SUMMED: Range<usize> = 16..72;
/// Where a meta page names the page of the freelist.
const FREELIST: Range<usize> = 48..56;

/// One database after each of several commits: empty with a stored freelist, then with an inline
/// bucket, a branch page, overflow pages and free pages.
pub(super) fn files() -> Vec<Vec<u8>> {
    let (sim, path) = (SimDisk::new(0), Path::new(PATH));
    let mut bolt = Bolt::create_or_open(&*sim.disk(), path, OPTIONS).expect("the disk is empty");
    let mut files = vec![sim.snapshot_files()[path].clone()];
    files[0][PAGE_BYTES..][FREELIST].copy_from_slice(&2_u64.to_le_bytes());
    for (keys, len) in [(0..2, Some(4)), (0..12, Some(200)), (5..6, Some(1500)), (7..11, None)] {
        bolt.commit(&batch(keys, len)).expect("the batch is sorted");
        let used = usize::try_from(bolt.sizes().total_bytes).expect("the file is small");
        files.push(sim.snapshot_files()[path][..used].to_vec());
    }
    files
}

/// Corrects the checksums, reads the file, and writes to it if it passes the startup check.
pub(super) fn read_file(input: &[u8]) -> Option<()> {
    let path = Path::new(PATH);
    let disk = disk_with(path, &with_checksums(input));
    let was_whole = bolt::check(&*disk, path).is_ok();
    let unchecked = Unchecked::create_or_open(&*disk, path, OPTIONS).ok()?;
    // A member reads its rows while the file is still being checked.
    let rows = read_rows(&unchecked.view());
    let mut bolt = unchecked.check().ok()?;
    let mut rows = rows.expect("a checked file can be read");
    for batch in [batch(1..5, None), batch(9..13, Some(300))] {
        bolt.commit(&batch).ok()?;
        for (key, value) in batch.buckets.into_iter().flat_map(|(_, ops)| ops) {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
    }
    bolt.shrink_step(8).ok()?;
    assert!(read_rows(&bolt.view()) == Some(rows), "the rows differ from what was committed");
    if was_whole {
        bolt::check(&*disk, path).expect("commits keep a file whole");
    }
    Some(())
}

/// Puts values of `len` bytes, or deletes the keys.
fn batch(keys: Range<u8>, len: Option<usize>) -> SortedBatch {
    let ops = keys.map(|key| (vec![b'k', key].into(), len.map(|len| vec![key; len].into())));
    SortedBatch { buckets: vec![("key".into(), ops.collect()), ("meta".into(), Vec::new())] }
}

fn read_rows(view: &View) -> Option<BTreeMap<Bytes, Bytes>> {
    let _ = (
        view.scan_part(b"key", (1, 2), &mut |_, _| {}),
        view.get(b"key", b"k\x05"),
        view.get(b"meta", b"term"),
    );
    let mut rows = BTreeMap::new();
    let mut collect = |key: &[u8], value: &[u8]| {
        rows.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        ControlFlow::Continue(())
    };
    view.scan(b"key", b"", &mut collect).ok()?;
    Some(rows)
}

fn with_checksums(input: &[u8]) -> Vec<u8> {
    let mut file = input.to_vec();
    for meta in file.as_chunks_mut::<PAGE_BYTES>().0.iter_mut().take(2) {
        let fnv1a = meta[SUMMED].iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
        meta[SUMMED.end..][..8].copy_from_slice(&fnv1a.to_le_bytes());
        // The sum of all pages is optional.
        meta[SUMMED.end + 8..][..8].fill(0);
    }
    for start in (2 * PAGE_BYTES..file.len()).step_by(PAGE_BYTES).rev() {
        correct_page(&mut file[start..]);
    }
    file
}

/// Corrects the checksum of the first page in `rest`, if it has one (docs/format/bolt.md 11).
fn correct_page(rest: &mut [u8]) -> Option<()> {
    let [.., count, _, overflow, _, _, _] = rest.first_chunk::<16>()?.map(usize::from);
    let page = rest.get_mut(..(overflow + 1) * PAGE_BYTES)?;
    let (head, tail) = page.split_at_mut_checked(16 + 16 * count)?;
    let (gap, data) = tail.split_at_mut_checked(6).filter(|(gap, _)| gap.starts_with(b"cs"))?;
    gap[2..].copy_from_slice(&crc32c::crc32c_append(crc32c::crc32c(head), data).to_le_bytes());
    Some(())
}
