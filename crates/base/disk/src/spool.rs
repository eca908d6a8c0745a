//! Collects bytes that may be too many for the process's memory.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

use crate::{BlockFile, Disk, OpenMode};

/// A buffer that moves to a file once it is large. The system can take back the memory of that
/// file, so a process with a memory limit is not killed for it.
pub struct Spool {
    disk: Arc<dyn Disk>,
    /// The file has this name only while it is being created.
    path: PathBuf,
    memory_bytes_max: usize,
    state: io::Result<State>,
}

enum State {
    InMemory(Vec<u8>),
    InFile { file: Arc<dyn BlockFile>, len: u64 },
}

impl Spool {
    /// Creates an empty buffer. No other spool may use `path` at the same time.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, path: PathBuf, memory_bytes_max: usize) -> Self {
        Self { disk, path, memory_bytes_max, state: Ok(State::InMemory(Vec::new())) }
    }

    /// Appends bytes. An error is kept for [`Spool::finish`].
    pub fn write(&mut self, chunk: &[u8]) {
        if let Err(error) = self.try_write(chunk) {
            self.state = Err(error);
        }
    }

    /// Returns all bytes.
    ///
    /// # Errors
    /// The first file system error.
    pub fn finish(self) -> io::Result<Bytes> {
        match self.state? {
            State::InMemory(bytes) => Ok(bytes.into()),
            State::InFile { file, .. } => file.map(),
        }
    }

    fn try_write(&mut self, chunk: &[u8]) -> io::Result<()> {
        if let Ok(State::InMemory(bytes)) = &self.state
            && bytes.len() + chunk.len() > self.memory_bytes_max
        {
            // A file without a name needs no cleanup, even after a crash.
            let file = self.disk.open(&self.path, OpenMode::CreateOrOpen)?;
            self.disk.remove_file(&self.path)?;
            file.write_at(0, bytes)?;
            self.state = Ok(State::InFile { file, len: bytes.len() as u64 });
        }

        match &mut self.state {
            Ok(State::InMemory(bytes)) => bytes.extend_from_slice(chunk),
            Ok(State::InFile { file, len }) => {
                file.write_at(*len, chunk)?;
                *len += chunk.len() as u64;
            }
            Err(_) => {}
        }
        Ok(())
    }
}
