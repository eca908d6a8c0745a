//! Moves bytes between two sockets without copying them into the process.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd};
use std::ptr::null_mut;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

/// The most that a conduit takes at once.
const CAPACITY_BYTES: u32 = 1 << 20;

/// Holds bytes on their way from one non-blocking socket to another. It is a pipe, which takes over
/// the sockets' own buffers.
#[derive(Debug)]
pub struct Conduit {
    reader: PipeReader,
    writer: PipeWriter,
}

impl Conduit {
    /// Creates an empty conduit.
    ///
    /// # Errors
    /// If no file descriptor is left.
    pub fn new() -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        // Enlarging fails once the user's pipes have reached the kernel's limit. The pipe then
        // keeps its size, which only costs more system calls.
        let _ = fcntl(&writer, FcntlArg::F_SETPIPE_SZ(CAPACITY_BYTES.cast_signed()));
        Ok(Self { reader, writer })
    }

    /// Fills an empty conduit from a socket. Returns the number of bytes, or 0 at the socket's end.
    ///
    /// # Errors
    /// `WouldBlock` if the socket has no data; the errors of the socket.
    pub fn fill(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        splice(socket, self.writer.as_fd())
    }

    /// Sends some of the bytes to a socket, and returns their number.
    ///
    /// # Errors
    /// `WouldBlock` if the socket has no room; the errors of the socket.
    pub fn drain(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        splice(self.reader.as_fd(), socket)
    }
}

#[expect(unsafe_code, reason = "nix has this call only with a further feature")]
fn splice(from: BorrowedFd<'_>, to: BorrowedFd<'_>) -> io::Result<usize> {
    let (from, to) = (from.as_raw_fd(), to.as_raw_fd());
    let bytes_max = CAPACITY_BYTES as usize;

    // SAFETY: both descriptors are open, and without offsets the call touches no memory of ours.
    let moved = unsafe {
        libc::splice(from, null_mut(), to, null_mut(), bytes_max, libc::SPLICE_F_NONBLOCK)
    };
    usize::try_from(moved).map_err(|_| io::Error::last_os_error())
}
