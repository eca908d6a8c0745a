//! The trace of a simulation run: a hash of everything that happened, and the last events as
//! readable text if requested.

use std::collections::VecDeque;

/// Maximum number of text lines kept in a trace.
const LINES_MAX: usize = 200_000;

/// The hash of everything that happened in a simulation run, and the text lines if they are kept.
#[derive(Debug)]
pub(crate) struct Trace {
    hash: u64,
    lines: Option<VecDeque<String>>,
}

impl Trace {
    pub(crate) fn new(verbose: bool) -> Self {
        Self { hash: 0xcbf2_9ce4_8422_2325, lines: verbose.then(VecDeque::new) }
    }

    /// Adds a number to the hash of the run.
    pub(crate) fn number(&mut self, number: u64) {
        self.hash = (self.hash ^ number).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(23);
    }

    /// Adds bytes to the hash of the run.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.number(fingerprint(bytes));
    }

    /// Adds a text line to the trace. `text` is called only when text lines are kept.
    pub(crate) fn line(&mut self, at_us: u64, text: impl FnOnce() -> String) {
        let Some(lines) = &mut self.lines else { return };
        if lines.len() == LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(format!("{:>10.3} {}", at_us as f64 / 1_000.0, text()));
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    pub(crate) fn take_lines(&mut self) -> Vec<String> {
        self.lines.take().unwrap_or_default().into()
    }
}

/// Returns a hash of the bytes, computed eight bytes at a time.
pub(crate) fn fingerprint(bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325 ^ bytes.len() as u64;
    for chunk in bytes.chunks(8) {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        hash ^= hash >> 29;
    }
    hash
}
