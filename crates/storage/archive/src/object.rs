//! Turns a protobuf message into the compressed and optionally encrypted bytes of an archive
//! object, and back.
//!
//! Invariants: an object's content includes its name, so that a reader notices a renamed object.

use std::collections::BTreeSet;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use types::LogIndex;

use crate::age::{self, DecryptError, Identities, Recipient};
use crate::content::{Head, Part, Segment};
use crate::digest::Digest;
use crate::error::Error;
use crate::names::{BaseId, HistoryId, Seal, SegmentId};
use crate::store::{OBJECT_MAX_BYTES, StoreError};

/// The first line of every object's uncompressed content. The second line is the object's name,
/// without the checksum suffix.
const FORMAT_LINE: &str = "etch archive 1\n";
/// The fastest level of zstd that still finds repetitions across entries.
const LEVEL: i32 = 1;

/// An object that is ready for the store.
#[derive(Clone, Debug)]
pub struct Object {
    /// Its name.
    pub name: String,
    /// Its bytes.
    pub content: Bytes,
}

/// Builds the objects of an archive. It compresses them, and encrypts them to the given public keys
/// (*recipients*) if there are any.
#[derive(Clone, Debug, Default)]
pub struct Sealer(pub Vec<Recipient>);

impl Sealer {
    /// Whether it encrypts.
    #[must_use]
    pub fn encrypts(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns a hash of the set of recipients, which shows whether the encryption keys have
    /// changed.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        let sorted: BTreeSet<String> = self.0.iter().map(ToString::to_string).collect();
        let hash = digest(&SHA256, String::from_iter(sorted).as_bytes());
        // A SHA-256 hash has 32 bytes, so its first 8 bytes always exist.
        hash.as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
    }

    /// Builds the object that stores `digest`, the hash of the database at `index`.
    ///
    /// # Errors
    /// As [`Sealer::segment`].
    pub fn digest(
        &self,
        history: &HistoryId,
        index: LogIndex,
        digest: Digest,
    ) -> Result<Object, StoreError> {
        self.seal(&history.digest(index), &digest)
    }

    /// Builds the object of a segment.
    ///
    /// # Errors
    /// The system is out of memory or cannot provide random numbers.
    ///
    /// # Panics
    /// The entries do not match `id`, or `segment.seen` is out of order or ends before the last
    /// entry.
    pub fn segment(
        &self,
        history: &HistoryId,
        id: &SegmentId,
        segment: &Segment,
    ) -> Result<Object, StoreError> {
        let Segment { entries, seen, .. } = segment;
        let last = id.end.index;
        assert!(id.first <= last, "segment {id} is empty");
        assert_eq!(entries.len() as u64, last.0 + 1 - id.first.0, "wrong entry count in {id}");
        debug_assert_eq!(entries.last().map(|it| it.link(last)), Some(id.link), "wrong link");
        assert!(seen.is_sorted_by_key(|it| it.index), "the times in {id} are out of order");
        assert!(seen.last().is_some_and(|it| it.index >= last.0), "entry {last} has no time");

        self.seal(&history.segment(id), segment)
    }

    /// Builds one of the objects (*parts*) that hold the rows of a copy of the database (a *base*).
    /// Parts are numbered from 0.
    ///
    /// # Errors
    /// As [`Sealer::segment`].
    pub fn part(
        &self,
        (history, base): (&HistoryId, &BaseId),
        number: u64,
        part: &Part,
    ) -> Result<Object, StoreError> {
        self.seal(&history.part(base, number), part)
    }

    /// Builds the last object (the *head*) of a copy of the database (a *base*). `parts` is the
    /// number of objects that hold the rows.
    ///
    /// # Errors
    /// As [`Sealer::segment`].
    pub fn head(
        &self,
        (history, base): (&HistoryId, &BaseId),
        parts: u64,
        head: &Head,
    ) -> Result<Object, StoreError> {
        self.seal(&history.head(base, parts), head)
    }

    fn seal(&self, stem: &str, message: &impl prost::Message) -> Result<Object, StoreError> {
        let mut plain = format!("{FORMAT_LINE}{stem}\n").into_bytes();
        plain.reserve(message.encoded_len());
        message.encode_raw(&mut plain);

        // Compression comes first, because encrypted bytes do not compress.
        let compressed = zstd::bulk::compress(&plain, LEVEL);
        let mut content =
            compressed.map_err(|error| StoreError(format!("compress {stem}: {error}")))?;
        drop(plain);

        let is_encrypted = self.encrypts();
        if is_encrypted {
            let encrypted = age::encrypt(&self.0, &content);
            content = encrypted.map_err(|error| StoreError(format!("encrypt {stem}: {error}")))?;
        }

        // The checksum covers the stored bytes, so that it can be verified without a key.
        let seal = Seal { checksum: crc32c::crc32c(&content), is_encrypted };
        let name = format!("{stem}{seal}");
        assert_eq!(Seal::split(&name), Some((stem, seal)), "a listing would skip {name}");
        Ok(Object { name, content: content.into() })
    }
}

impl Object {
    /// Checks the content against the checksum in the object's name, which needs no decryption key.
    /// Returns the name without its checksum suffix, and the parsed suffix.
    pub(crate) fn check(&self) -> Result<(&str, Seal), Error> {
        let split = Seal::split(&self.name)
            .filter(|(_, seal)| seal.checksum == crc32c::crc32c(&self.content));
        split
            .ok_or_else(|| Error::corrupt(&self.name, "it does not match the checksum in its name"))
    }

    pub(crate) fn open<M: prost::Message + Default>(
        &self,
        identities: &Identities,
    ) -> Result<M, Error> {
        let (stem, seal) = self.check()?;
        let name = &self.name;
        let compressed = match seal.is_encrypted {
            false => self.content.clone(),
            true if identities.is_empty() => return Err(Error::NoIdentity),
            true => {
                identities.decrypt(&self.content).map(Bytes::from).map_err(|why| match why {
                    DecryptError::WrongIdentity => Error::WrongIdentity(name.clone()),
                    DecryptError::Corrupt => Error::corrupt(name, "it cannot be decrypted"),
                })?
            }
        };

        // The zstd frame states its uncompressed size, and a buffer of that size is allocated up
        // front. So the size needs a limit.
        let size = zstd::zstd_safe::get_frame_content_size(&compressed).ok().flatten();
        let size = size.filter(|size| *size <= OBJECT_MAX_BYTES).and_then(|it| it.try_into().ok());
        let size = size.ok_or_else(|| Error::corrupt(name, "its size is missing or invalid"))?;
        let plain = zstd::bulk::decompress(&compressed, size);
        let plain = Bytes::from(plain.map_err(|error| Error::corrupt(name, error))?);

        let Some(rest) = plain.strip_prefix(FORMAT_LINE.as_bytes()) else {
            return Err(Error::corrupt(
                name,
                "its format is unknown, possibly from a newer version of etch",
            ));
        };

        // The checksum does not cover the name, so a renamed object would pass it. Only the copy of
        // the name in the second line of the content reveals the renaming.
        let body = rest.strip_prefix(stem.as_bytes()).and_then(|rest| rest.strip_prefix(b"\n"));
        let body = body.ok_or_else(|| Error::corrupt(name, "it was written under another name"))?;

        M::decode(plain.slice_ref(body)).map_err(|error| Error::corrupt(name, error))
    }
}
