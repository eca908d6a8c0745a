//! Executes the schedule's effects, and reports events back to it.
//!
//! Never:      waits for the cluster, a command or a template: each of those is a task that sends a [`Message`].

mod files;
mod start;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use cli::{Stop, io_text};
use nix::sys::signal::Signal;
use supervisor::Leftovers;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::catalog::Listing;
use crate::child::{self, Order};
use crate::command;
use crate::grace::Grace;
use crate::job::Report;
use crate::log::Level;
use crate::schedule::{Effect, FileId, Reload, Schedule};
use crate::settings::{Mode, Settings};
use crate::span::Routes;
use crate::store::{Needs, Store};
use crate::watches::{News, Watches};
pub use start::run;

/// Capacity of the engine's message queue. Watches pause when it is full.
const INBOX_MAX: usize = 256;
/// Maximum number of orders queued while the child restarts. Further ones are dropped.
const ORDERS_MAX: usize = 64;
/// How long shutdown waits for a file that is being written.
const END_TIMEOUT: Duration = Duration::from_secs(2);

/// An event for the engine.
pub(crate) enum Message {
    Watch(News),
    Scanned(Listing),
    Finished(FileId, Report),
    Reloaded(String, Result<String, String>),
    Signal(Signal),
    /// The interval has passed.
    Tick,
    ChildEnded(std::io::Result<i32>),
}

/// Whether the run goes on; if not, how it ends.
type Flow = ControlFlow<Result<(), Stop>>;

struct Engine {
    settings: Arc<Settings>,
    store: Arc<Store>,
    /// `None` in a single run, and with `-outage-grace 0`.
    grace: Option<Arc<Grace>>,
    began: Instant,
    inbox: mpsc::Sender<Message>,
    schedule: Schedule,
    files: BTreeMap<FileId, files::File>,
    /// Jobs and reloads.
    tasks: JoinSet<()>,
    /// `None` unless the mode is [`Mode::Watch`].
    watches: Option<Watches>,
    routes: Routes,
    are_routes_stale: bool,
    scan_now: Arc<Notify>,
    /// The problems of the last scan, and the last outage. Each is logged once.
    problems: BTreeSet<String>,
    outage: Option<String>,
    has_failed: bool,
    /// `None` while no child runs.
    child: Option<mpsc::Sender<Order>>,
}

impl Engine {
    async fn work(&mut self, inbox: &mut mpsc::Receiver<Message>) -> Flow {
        loop {
            if std::mem::take(&mut self.are_routes_stale) {
                self.follow();
            }
            let (effects, wake) = self.schedule.poll(self.began.elapsed());
            effects.into_iter().for_each(|effect| self.perform(effect));
            if self.settings.mode == Mode::Once && self.child.is_none() && self.schedule.is_idle() {
                return Break(if self.has_failed { Err(Stop::silent(1)) } else { Ok(()) });
            }
            let mut messages = Vec::new();
            tokio::select! {
                _ = inbox.recv_many(&mut messages, INBOX_MAX) => {}
                () = sleep_until(self.began + wake.unwrap_or_default()), if wake.is_some() => {}
            }
            while self.tasks.try_join_next().is_some() {}
            messages.into_iter().try_for_each(|message| self.handle(message))?;
        }
    }

    fn handle(&mut self, message: Message) -> Flow {
        match message {
            Message::Watch(news) => self.watched(news),
            Message::Scanned(listing) => self.adopt(listing),
            Message::Finished(id, report) => return self.finished(id, report),
            Message::Reloaded(line, ended) => self.reloaded(&line, &ended),
            Message::Signal(signal) => return self.signalled(signal),
            Message::Tick => self.render_all(),
            Message::ChildEnded(end) => {
                self.child = None;
                return Break(self.child_ended(end));
            }
        }
        Continue(())
    }

    fn perform(&mut self, effect: Effect) {
        match effect {
            Effect::Render(id) => self.start_job(id),
            Effect::Reload(reload) => self.start_reload(reload),
            Effect::Unmark(id) => self.unmark(id),
            Effect::WakeChild => self.wake_child(),
        }
    }

    /// Updates the routes and watches to match the files' current dependencies.
    fn follow(&mut self) {
        let Some(watches) = &mut self.watches else { return };
        let mut all = Needs::default();
        self.routes = Routes::default();
        for (id, file) in &self.files {
            let needs = file.needs(&self.settings);
            needs.all().for_each(|span| self.routes.add(span, *id));
            all.keys.extend(needs.keys);
            all.v3_services.extend(needs.v3_services);
            all.merged_services.extend(needs.merged_services);
        }
        watches.follow(&all);
    }

    fn watched(&mut self, news: News) {
        let (now, mut affected) = (self.began.elapsed(), BTreeSet::new());
        match news {
            News::Began(key) => {
                self.settings.log.debug(format_args!("Watching {key:?}"));
                self.store.end_outage();
                self.routes.find(&key, &mut affected);
                affected.into_iter().for_each(|id| self.schedule.refresh(id, now));
            }
            News::Changed(keys) => {
                keys.iter().for_each(|key| self.routes.find(key, &mut affected));
                affected.into_iter().for_each(|id| self.schedule.changed(id, now));
            }
            News::Denied(api, span) => {
                self.are_routes_stale |= self.watches.as_mut().is_some_and(|it| it.deny(api, span));
            }
        }
    }

    fn start_reload(&mut self, Reload { line, timeout, .. }: Reload) {
        self.settings.log.debug(format_args!("Running {line}"));
        let inbox = self.inbox.clone();
        self.tasks.spawn(async move {
            // An interrupted reload may leave a service stopped.
            let ended = command::run(&line, timeout, Leftovers::Keep).await;
            let _ = inbox.send(Message::Reloaded(line, ended)).await;
        });
    }

    fn reloaded(&mut self, line: &str, ended: &Result<String, String>) {
        let log = &self.settings.log;
        if let Err(error) = ended {
            log.error(format_args!("Reload failed, and will be tried again: `{line}`: {error}"));
            self.has_failed |= !self.is_old_failure(line);
        } else if let Some(output) = ended.as_ref().ok().filter(|it| !it.is_empty()) {
            // consul-template shows what a command prints, and confd does not.
            let level = if self.settings.resources.is_empty() { Level::Debug } else { Level::Info };
            log.write(level, &format_args!("Output of `{line}`: {output}"));
        }
        self.schedule.reloaded(line, ended.is_ok(), self.began.elapsed());
    }

    fn signalled(&mut self, signal: Signal) -> Flow {
        let own = self.settings.signals;
        if own.reload == Some(signal) {
            self.settings.log.info(format_args!("Captured {signal}. Rendering all files..."));
            self.scan_now.notify_one();
            self.render_all();
        } else if own.kill == Some(signal) || signal == Signal::SIGTERM {
            self.settings.log.info(format_args!("Captured {signal}. Exiting..."));
            self.order(Order::Stop((own.kill != Some(signal)).then_some(signal)));
            // An interrupted one-time run counts as failed.
            let is_cut_short = self.settings.mode == Mode::Once && self.child.is_none();
            return Break(if is_cut_short {
                Err(Stop::silent(128 + signal as i32))
            } else {
                Ok(())
            });
        } else {
            self.order(Order::Pass(signal));
        }
        Continue(())
    }

    fn wake_child(&mut self) {
        if self.child.is_some() {
            return self.order(Order::Reload);
        }
        let is_refused = self.settings.mode == Mode::Once && self.has_failed;
        let Some(exec) = self.settings.exec.clone().filter(|_| !is_refused) else { return };
        let (sender, orders) = mpsc::channel(ORDERS_MAX);
        let (inbox, log) = (self.inbox.clone(), self.settings.log.clone());
        tokio::spawn(async move {
            inbox.send(Message::ChildEnded(child::supervise(exec, orders, log).await)).await.is_ok()
        });
        self.child = Some(sender);
    }

    fn order(&self, order: Order) {
        if let Some(child) = &self.child {
            let _ = child.try_send(order);
        }
    }

    fn child_ended(&self, end: std::io::Result<i32>) -> Result<(), Stop> {
        match end {
            Ok(0) => Ok(()),
            Ok(code) => Err(Stop::silent(code)),
            Err(error) => {
                Err(self.settings.log.fatal(format!("Cannot start /bin/sh: {}", io_text(&error))))
            }
        }
    }

    /// Stops checks and the child, and leaves no file half written.
    async fn end(
        mut self,
        inbox: &mut mpsc::Receiver<Message>,
        mut end: Result<(), Stop>,
    ) -> Result<(), Stop> {
        self.tasks.shutdown().await;
        if let Some(watches) = &mut self.watches {
            watches.follow(&Needs::default());
        }
        self.watches = None;
        // Dropping the sender of its orders stops the child.
        let mut has_child = self.child.take().is_some();
        while has_child && let Some(message) = inbox.recv().await {
            if let Message::ChildEnded(code) = message {
                (end, has_child) = (end.and(self.child_ended(code)), false);
            }
        }
        let deadline = Instant::now() + END_TIMEOUT;
        while Arc::strong_count(&self.store) > 1 && Instant::now() < deadline {
            sleep(Duration::from_millis(1)).await;
        }
        end
    }
}
