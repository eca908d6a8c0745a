//! Reads from the page cache without waiting for the device, for which `nix` has no safe wrapper.

use std::fs::File;
use std::os::fd::AsRawFd as _;

use nix::libc;

/// Reads those bytes from `offset` on that are in the page cache, and returns their number. That is
/// 0 on any error, and on file systems that cannot tell what is cached.
#[must_use]
#[expect(unsafe_code, reason = "see the module's header")]
pub fn read_cached(file: &File, offset: u64, buffer: &mut [u8]) -> usize {
    let target = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };

    // The system call is made directly, because older C libraries lack `preadv2`. It takes the
    // offset in two words, and ignores the high one on 64-bit systems.
    let (low, high) = (offset as libc::c_ulong, (offset >> 32) as libc::c_ulong);
    let descriptor = libc::c_long::from(file.as_raw_fd());
    let (buffers, flags): (libc::c_long, libc::c_long) = (1, libc::RWF_NOWAIT.into());

    // SAFETY: the kernel writes at most `iov_len` bytes to `iov_base`, which is borrowed mutably.
    let count = unsafe {
        libc::syscall(libc::SYS_preadv2, descriptor, &raw const target, buffers, low, high, flags)
    };
    usize::try_from(count).unwrap_or(0)
}
