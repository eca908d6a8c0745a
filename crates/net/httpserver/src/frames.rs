//! Finds the frames in one direction of an HTTP/2 connection, whose bytes arrive in chunks.
//!
//! Source:     RFC 9113 4.1 and 6.

/// Length of the header of a frame.
pub(crate) const HEAD_BYTES: usize = 9;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;

/// The position in a stream of frames.
#[derive(Debug, Default)]
pub(crate) struct Frames {
    head: [u8; HEAD_BYTES],
    /// Number of bytes received of the current frame header.
    have: usize,
    /// Number of bytes still to come of the current frame's payload.
    rest: usize,
}

/// The header of a frame.
pub(crate) struct Head<'a> {
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) stream: u32,
    /// The rest of the chunk in which the header ends.
    behind: &'a [u8],
}

impl Head<'_> {
    /// The error code of a frame that ends a stream or the connection, if it is in the same chunk.
    pub(crate) fn error_code(&self) -> Option<u32> {
        let code = match self.kind {
            RST_STREAM => self.behind,
            GOAWAY => self.behind.get(4..)?,
            _ => return None,
        };
        code.first_chunk().copied().map(u32::from_be_bytes)
    }
}

impl Frames {
    /// Calls `seen` for each frame header that ends in `bytes`.
    pub(crate) fn push(&mut self, mut bytes: &[u8], mut seen: impl FnMut(Head<'_>)) {
        while !bytes.is_empty() {
            if self.rest > 0 {
                let step = self.rest.min(bytes.len());
                self.rest -= step;
                bytes = &bytes[step..];
                continue;
            }
            let step = (HEAD_BYTES - self.have).min(bytes.len());
            self.head[self.have..self.have + step].copy_from_slice(&bytes[..step]);
            self.have += step;
            bytes = &bytes[step..];
            if self.have == HEAD_BYTES {
                let [a, b, c, kind, flags, stream @ ..] = self.head;
                self.rest = u32::from_be_bytes([0, a, b, c]) as usize;
                self.have = 0;
                let stream = u32::from_be_bytes(stream) & 0x7fff_ffff;
                seen(Head { kind, flags, stream, behind: bytes });
            }
        }
    }

    /// Whether the last frame is complete.
    pub(crate) fn is_between(&self) -> bool {
        self.have == 0 && self.rest == 0
    }
}
