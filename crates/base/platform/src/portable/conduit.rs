//! Moves bytes between two sockets through a buffer.

use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;

/// The most that a conduit takes at once.
const CAPACITY_BYTES: usize = 128 << 10;

/// Holds bytes on their way from one non-blocking socket to another.
#[derive(Debug)]
pub struct Conduit {
    buffer: Box<[u8]>,
    unsent: Range<usize>,
}

impl Conduit {
    /// Creates an empty conduit.
    ///
    /// # Errors
    /// Never.
    pub fn new() -> io::Result<Self> {
        Ok(Self { buffer: vec![0; CAPACITY_BYTES].into(), unsent: 0..0 })
    }

    /// Fills an empty conduit from a socket. Returns the number of bytes, or 0 at the socket's end.
    ///
    /// # Errors
    /// `WouldBlock` if the socket has no data; the errors of the socket.
    pub fn fill(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        self.unsent = 0..nix::unistd::read(socket, &mut self.buffer)?;
        Ok(self.unsent.len())
    }

    /// Sends some of the bytes to a socket, and returns their number.
    ///
    /// # Errors
    /// `WouldBlock` if the socket has no room; the errors of the socket.
    pub fn drain(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        let sent = nix::unistd::write(socket, &self.buffer[self.unsent.clone()])?;
        self.unsent.start += sent;
        Ok(sent)
    }
}
