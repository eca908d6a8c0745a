//! Writes one key for many watchers. Each write waits until all have received the previous one.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Instant;

use anyhow::{Context as _, Result};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::Job;
use super::engine::Engine;
use crate::sample::Sample;

/// The current write, and the number of watchers that still have to receive it.
pub(super) struct FanOut {
    engine: Rc<Engine>,
    sent: Cell<Instant>,
    missing: Cell<u64>,
    done: Notify,
}

impl FanOut {
    pub(super) fn start(job: &Job) -> Rc<Self> {
        let sent = Cell::new(Instant::now());
        Rc::new(Self { engine: Engine::start(job), sent, missing: 0.into(), done: Notify::new() })
    }

    /// Writes until the load is over. The tasks in `readers` end only with an error.
    pub(super) async fn run(
        self: Rc<Self>,
        watchers: u64,
        mut readers: JoinSet<Result<()>>,
        mut write: impl AsyncFnMut() -> Result<()> + 'static,
    ) -> Result<Sample> {
        let engine = Rc::clone(&self.engine);
        let mut writer = JoinSet::new();
        writer.spawn_local(async move {
            while let Some(due) = self.engine.next().await {
                self.sent.set(due);
                self.missing.set(watchers);
                write().await?;
                tokio::select! {
                    () = self.done.notified() => {}
                    Some(ended) = readers.join_next() => ended??,
                }
            }
            Ok(())
        });
        engine.finish(writer).await
    }

    /// Records that one more watcher has received the current write.
    pub(super) fn delivered(&self) -> Result<()> {
        self.missing.set(self.missing.get().checked_sub(1).context("an event without a write")?);
        self.engine.received(self.sent.get(), 1);
        if self.missing.get() == 0 {
            self.done.notify_one();
        }
        Ok(())
    }
}
