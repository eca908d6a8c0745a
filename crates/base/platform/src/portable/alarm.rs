//! A timer made of a thread and a pipe.
//!
//! Invariants: the pipe holds one byte if `has_fired` is set, and none otherwise. Both change only
//!             under the lock, so neither end of the pipe ever blocks.

use std::io::{self, PipeReader, PipeWriter, Read as _, Write as _};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// A timer whose descriptor becomes readable when it fires.
#[derive(Debug)]
pub struct Alarm(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    fired: Condvar,
    pipe: PipeReader,
}

#[derive(Debug, Default)]
struct State {
    due: Option<Instant>,
    interval: Option<Duration>,
    has_fired: bool,
    is_dropped: bool,
}

impl Alarm {
    /// Creates an alarm that is not set.
    ///
    /// # Errors
    /// If no file descriptor or thread is left.
    pub fn new() -> io::Result<Self> {
        let (pipe, writer) = io::pipe()?;
        let shared = Arc::new(Shared {
            state: Mutex::default(),
            changed: Condvar::new(),
            fired: Condvar::new(),
            pipe,
        });
        let alarm = Self(Arc::clone(&shared));
        std::thread::Builder::new().name("alarm".to_owned()).spawn(move || shared.run(writer))?;
        Ok(alarm)
    }

    /// Fires after `delay`, and then at each `interval`. Both must be shorter than a century.
    /// Discards an earlier setting, even if it has fired.
    pub fn set(&self, delay: Duration, interval: Option<Duration>) {
        self.replace(State { due: Some(Instant::now() + delay), interval, ..State::default() });
    }

    /// Disarms the timer, and discards any unread expiration.
    pub fn clear(&self) {
        self.replace(State::default());
    }

    /// Blocks until the alarm has fired since the last call.
    ///
    /// # Errors
    /// Operating system errors.
    pub fn wait(&self) -> io::Result<()> {
        let mut state = self.0.lock();
        self.0.fired.wait_while(&mut state, |state| !state.has_fired);
        self.0.drain(&mut state)
    }

    fn replace(&self, new: State) {
        let mut state = self.0.lock();
        self.0.drain(&mut state).expect("the pipe holds the byte");
        *state = new;
        self.0.changed.notify_one();
    }
}

impl AsFd for Alarm {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.pipe.as_fd()
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.replace(State { is_dropped: true, ..State::default() });
    }
}

impl Shared {
    fn run(&self, mut pipe: PipeWriter) {
        let mut state = self.lock();
        while !state.is_dropped {
            let now = Instant::now();
            match state.due {
                None => self.changed.wait(&mut state),
                Some(due) if due > now => {
                    self.changed.wait_until(&mut state, due);
                }
                Some(_) => {
                    state.due = state.interval.map(|interval| now + interval);
                    if !std::mem::replace(&mut state.has_fired, true) {
                        pipe.write_all(&[0]).expect("the pipe is empty and has a reader");
                        self.fired.notify_one();
                    }
                }
            }
        }
    }

    fn drain(&self, state: &mut State) -> io::Result<()> {
        if std::mem::take(&mut state.has_fired) {
            (&self.pipe).read_exact(&mut [0])?;
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
