//! The records of the log: encoding, framing and the running checksum.
//!
//! Owns:       the encodings of `walpb`.
//! Uses:       the field codec of `proto::raftpb`, `crc32c`.
//! Never:      accesses files.
//! Invariants: the length of a frame is a multiple of eight bytes; the length field stores the
//!             number of padding bytes separately from the record's length, which excludes the
//!             padding.
//! Source:     internals/disk-formats.md.

use bytes::Bytes;
use proto::raftpb::wire::{self, Reader};
use proto::raftpb::{ConfState, DecodeError};
use types::{ClusterId, NodeId};

/// Size in bytes of the length field before each record.
pub(crate) const HEADER_LEN: u64 = 8;

/// The sector size that the log assumes: a crash during a write may lose any aligned block of this
/// many bytes. It does not depend on the device, because a log may be read on another disk than it
/// was written on. Larger sectors are multiples of 512 bytes.
pub(crate) const SECTOR_BYTES: u64 = 512;

/// Offset of the metadata record in every segment. The checksum record comes before it.
pub(crate) const METADATA_AT: u64 = 16;

/// Kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// [`Metadata`].
    Metadata,
    /// A raft entry.
    Entry,
    /// A raft hard state.
    State,
    /// The running checksum of all earlier segments, at the start of each segment.
    Crc,
    /// A [`WalSnapshot`].
    Snapshot,
}

impl Kind {
    fn number(self) -> u64 {
        match self {
            Self::Metadata => 1,
            Self::Entry => 2,
            Self::State => 3,
            Self::Crc => 4,
            Self::Snapshot => 5,
        }
    }

    /// Returns the kind with this number; `None` for an unknown number.
    pub(crate) fn from_number(number: u64) -> Option<Self> {
        Some(match number {
            1 => Self::Metadata,
            2 => Self::Entry,
            3 => Self::State,
            4 => Self::Crc,
            5 => Self::Snapshot,
            _ => return None,
        })
    }
}

/// One record of the log, as it was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// Number of the record's kind, not yet validated. The checksum does not cover this field, so
    /// `replay::checked_kind` compares it with the record's position and content.
    pub(crate) kind: u64,
    /// Running checksum of the log up to and including this record's data.
    pub(crate) crc: u32,
    /// Content of the record; its meaning depends on `kind`.
    pub(crate) data: Bytes,
}

impl Record {
    /// Decodes a record from the bytes between its length field and its padding.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut record = Self::default();
        let mut reader = Reader::new(bytes);
        while let Some(tag) = reader.next_tag()? {
            match tag.number {
                1 => record.kind = reader.uint(tag)?,
                2 => {
                    record.crc = u32::try_from(reader.uint(tag)?)
                        .map_err(|_| DecodeError::VarintOverflow)?;
                }
                3 => record.data = reader.bytes(tag)?,
                _ => reader.skip(tag)?,
            }
        }
        Ok(record)
    }
}

/// Appends a record with its length field and padding to `out`, and returns the new running
/// checksum. The record's data is the concatenation of `parts`, and `crc` is the running checksum
/// before it. A record of the kind [`Kind::Crc`] has no parts, and so stores `crc` unchanged.
pub(crate) fn put_record(out: &mut Vec<u8>, crc: u32, kind: Kind, parts: &[&[u8]]) -> u32 {
    /// Room for the length field and the longest padding.
    const FRAMING_BYTES_MAX: usize = 16;

    // Without parts, the data field is omitted. That differs from a data field of length 0.
    let crc = parts.iter().fold(crc, |crc, part| crc32c::crc32c_append(crc, part));
    let data_len = parts.iter().map(|part| part.len()).reduce(|sum, len| sum + len);
    let len = wire::uint_len(1, kind.number())
        + wire::uint_len(2, u64::from(crc))
        + data_len.map_or(0, |data_len| wire::delimited_len(3, data_len));

    out.reserve(len + FRAMING_BYTES_MAX);
    out.extend_from_slice(&length_field(len as u64).to_le_bytes());
    wire::put_uint(out, 1, kind.number());
    wire::put_uint(out, 2, u64::from(crc));
    if let Some(data_len) = data_len {
        wire::put_delimiter(out, 3, data_len);
        parts.iter().for_each(|part| out.extend_from_slice(part));
    }

    // Padding to a multiple of 8 keeps the next length field within one sector, so that a crash
    // cannot leave the field half written.
    out.resize(out.len().next_multiple_of(8), 0);
    crc
}

/// Returns the number of padding bytes after a record of `len` bytes.
pub(crate) fn padding(len: u64) -> u64 {
    len.wrapping_neg() % 8
}

/// Returns the length field of a record of `len` bytes. If the record needs padding, the top byte
/// contains the number of padding bytes, with the high bit set.
fn length_field(len: u64) -> u64 {
    match padding(len) {
        0 => len,
        padding => len | (0x80 | padding) << 56,
    }
}

/// Splits a length field into length and padding, like etcd.
pub(crate) fn split_length_field(field: u64) -> (u64, u64) {
    let len = field & 0x00ff_ffff_ffff_ffff;
    let padding = if field >> 63 == 1 { field >> 56 & 7 } else { 0 };
    (len, padding)
}

/// Returns whether etcd could have written this length field.
pub(crate) fn is_exact_length_field(field: u64) -> bool {
    length_field(split_length_field(field).0) == field
}

/// The member that a log belongs to. In every segment, a record with this content follows the first
/// checksum record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// ID of the member.
    pub node_id: NodeId,
    /// ID of the member's cluster.
    pub cluster_id: ClusterId,
}

impl Metadata {
    /// Encodes the metadata like `etcdserverpb.Metadata`: both fields, even if they are zero.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        /// Two fields, each with a tag of one byte and a varint of up to ten.
        const ENCODED_BYTES_MAX: usize = 22;

        let mut out = Vec::with_capacity(ENCODED_BYTES_MAX);
        wire::put_uint(&mut out, 1, self.node_id.0);
        wire::put_uint(&mut out, 2, self.cluster_id.0);
        out.into()
    }

    /// Decodes metadata written by [`Metadata::encode`] or Go etcd.
    ///
    /// # Errors
    /// When the bytes are malformed.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut metadata = Self::default();
        let mut reader = Reader::new(bytes);
        while let Some(tag) = reader.next_tag()? {
            match tag.number {
                1 => metadata.node_id = NodeId(reader.uint(tag)?),
                2 => metadata.cluster_id = ClusterId(reader.uint(tag)?),
                _ => reader.skip(tag)?,
            }
        }
        Ok(metadata)
    }
}

/// A raft snapshot, as recorded in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalSnapshot {
    /// Index of the last entry in the snapshot; 0 for the beginning of the log.
    pub index: u64,
    /// Term of the entry at `index`.
    pub term: u64,
    /// Cluster configuration at the entry `index`. Recorded since etcd 3.5, and never for index 0.
    pub conf_state: Option<ConfState>,
}

impl WalSnapshot {
    /// Encodes the snapshot record like etcd's `walpb`.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        wire::put_uint(&mut out, 1, self.index);
        wire::put_uint(&mut out, 2, self.term);
        if let Some(conf_state) = &self.conf_state {
            wire::put_delimiter(&mut out, 3, conf_state.encoded_len());
            conf_state.encode_into(&mut out);
        }
        out.into()
    }

    /// Decodes a record written by [`WalSnapshot::encode`] or Go etcd.
    ///
    /// # Errors
    /// When the bytes are malformed.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut snapshot = Self::default();
        let mut reader = Reader::new(bytes);
        while let Some(tag) = reader.next_tag()? {
            match tag.number {
                1 => snapshot.index = reader.uint(tag)?,
                2 => snapshot.term = reader.uint(tag)?,
                3 => snapshot.conf_state = Some(ConfState::decode(reader.bytes(tag)?)?),
                _ => reader.skip(tag)?,
            }
        }
        Ok(snapshot)
    }

    /// Returns whether two records name the same snapshot, by index and term; the configuration is
    /// ignored.
    #[must_use]
    pub fn same_position(&self, other: &Self) -> bool {
        (self.index, self.term) == (other.index, other.term)
    }
}
