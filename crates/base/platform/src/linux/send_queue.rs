//! Reads the length of a socket's send queue, for which `nix` has no safe wrapper.

use std::os::fd::RawFd;

use nix::libc;

/// Returns the written bytes that the peer has not received, or `None` if `socket` is not a socket.
#[must_use]
#[expect(unsafe_code, reason = "see the module's header")]
pub fn unsent_bytes(socket: RawFd) -> Option<u64> {
    let mut bytes: libc::c_int = 0;
    // SAFETY: for any descriptor, this request writes at most one integer and changes nothing else.
    let result = unsafe { libc::ioctl(socket, libc::TIOCOUTQ, &raw mut bytes) };
    u64::try_from(bytes).ok().filter(|_| result == 0)
}
