//! Implements the `BlockFile` trait for a simulated file.
//!
//! Owns:       one open handle of a file.
//! Uses:       `tree`, `content`.
//! Never:      changes file names.
//! Invariants: a handle opened before the last crash changes nothing and returns errors.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use disk::{BlockFile, LockKind, OpenMode, WriteProfile};
use parking_lot::{Mutex, MutexGuard};
use rand::RngExt as _;

use crate::content::Change;
use crate::tree::{Fate, Inode, State};
use crate::{Access, Hook};

/// An open handle of a simulated file.
pub(crate) struct SimFile {
    pub(crate) state: Arc<Mutex<State>>,
    pub(crate) hook: Hook,
    pub(crate) inode: Inode,
    pub(crate) handle: u64,
    pub(crate) boot: u64,
    pub(crate) mode: OpenMode,
    pub(crate) path: PathBuf,
}

impl SimFile {
    fn lock(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state.lock();
        if state.boot != self.boot {
            return Err(io::Error::other("file was opened before a simulated crash"));
        }
        state.check_power()?;
        Ok(state)
    }

    fn lock_for_write(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.lock()?;
        if self.mode == OpenMode::Read {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        Ok(state)
    }

    /// Counts a write as an operation at which a crash can happen. Returns whether the power fails
    /// during the write, and the maximum length that the file may get.
    fn begin_write(&self, state: &mut State) -> io::Result<(Fate, u64)> {
        let fate = state.boundary()?;
        if state.writes_left == 0 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if state.writes_left != u64::MAX {
            state.writes_left -= 1;
        }
        if state.space_limit_bytes == u64::MAX {
            return Ok((fate, u64::MAX));
        }
        let others = state.used_bytes().saturating_sub(state.file(self.inode)?.data.len());
        Ok((fate, state.space_limit_bytes.saturating_sub(others)))
    }

    fn change_len(&self, state: &mut State, len: u64) -> io::Result<()> {
        let (fate, len_max) = self.begin_write(state)?;
        let data = &mut state.file_mut(self.inode)?.data;
        if len > len_max && len > data.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        data.change(Change::SetLen(len));
        fate.finish()
    }
}

impl BlockFile for SimFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        (self.hook)(Access::Read, &self.path)?;
        Ok(self.lock()?.file(self.inode)?.data.read(offset, buf))
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut state = self.lock_for_write()?;
        let end = offset.checked_add(data.len() as u64).ok_or(io::ErrorKind::FileTooLarge)?;
        if self.mode == OpenMode::Direct {
            let block_bytes = state.kind.logical_sector_bytes.unwrap_or(1);
            if !(offset | end | data.as_ptr().addr() as u64).is_multiple_of(block_bytes) {
                return Err(io::ErrorKind::InvalidInput.into());
            }
        }
        let (fate, len_max) = self.begin_write(&mut state)?;
        state.written_bytes += data.len() as u64;
        let wrong_sector = (state.misdirect_after == Some(0)).then(|| state.rng.random());
        state.misdirect_after = state.misdirect_after.and_then(|left| left.checked_sub(1));
        let file = &mut state.file_mut(self.inode)?.data;
        let room = len_max.max(file.len()).saturating_sub(offset);
        let fits = usize::try_from(room).unwrap_or(usize::MAX).min(data.len());
        if fits > 0 {
            file.change(Change::Write { offset, data: data[..fits].to_vec() });
            wrong_sector.inspect(|sector| file.misdirect_last_write(*sector));
        }
        fate.finish()?;
        let fits_whole = end <= len_max.max(file.len());
        if fits_whole { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
    }

    fn sync_data(&self) -> io::Result<()> {
        (self.hook)(Access::Sync, &self.path)?;
        let mut state = self.lock()?;
        let fate = state.boundary()?;
        let (fail, lies) = (state.sync_fails(), state.syncs_lie);
        let file = &mut state.file_mut(self.inode)?.data;
        if fail {
            file.fail_sync();
            return Err(io::Error::other("simulated sync failure"));
        }
        if fate == Fate::Done && !lies {
            file.sync();
        }
        fate.finish()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = self.lock_for_write()?;
        self.change_len(&mut state, len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let mut state = self.lock_for_write()?;
        if len <= state.file(self.inode)?.data.len() {
            return Ok(());
        }
        self.change_len(&mut state, len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.lock()?.file(self.inode)?.data.len())
    }

    fn try_lock(&self, kind: LockKind) -> io::Result<bool> {
        Ok(self.lock()?.file_mut(self.inode)?.try_lock(kind, self.handle))
    }

    fn write_profile(&self) -> WriteProfile {
        self.lock().map(|state| state.kind.profile).unwrap_or_default()
    }

    /// Knows only the name under which the file was opened.
    fn has_name(&self) -> bool {
        self.lock().is_ok_and(|state| state.find(&self.path).is_ok_and(|it| it == self.inode))
    }

    fn path(&self) -> PathBuf {
        self.path.clone()
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        if state.boot == self.boot
            && let Ok(file) = state.file_mut(self.inode)
        {
            file.close(self.handle);
        }
    }
}
