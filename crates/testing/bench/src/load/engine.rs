//! Tells the senders of a load when to send, and counts their results within the measured window.
//!
//! Invariants: the thread that counts requests also reads the servers' resource usage at the start
//!             and the end of the window, so both cover the same period. At a fixed rate, a
//!             request's due time depends only on its number, not on earlier delays.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;

use super::Job;
use super::channel::RequestError;
use crate::probe::Usage;
use crate::sample::{Latencies, Sample};

/// Due times that wait for a sender. Later ones wait in their thread, and are not lost.
const BACKLOG_MAX: usize = 1 << 16;

/// The state that all senders and watchers of a load share.
pub(super) struct Engine {
    pids: Vec<u32>,
    window: Range<Instant>,
    /// Only at a fixed rate.
    due_times: Option<Mutex<mpsc::Receiver<Instant>>>,
    phase: RefCell<Phase>,
    /// Correct responses or events, and their latencies. Both are reset when the window starts.
    count: Cell<u64>,
    latencies: RefCell<Latencies>,
    sample: RefCell<Sample>,
}

enum Phase {
    WarmUp,
    Window(Result<Usage>),
    Over,
}

impl Engine {
    /// Starts the warm-up.
    pub(super) fn start(job: &Job) -> Rc<Self> {
        let began = Instant::now();
        let window = began + job.warm_up..began + job.warm_up + job.window;
        Rc::new(Self {
            pids: job.pids.clone(),
            due_times: job.interval.map(|interval| pace(began..window.end, interval).into()),
            window,
            phase: Phase::WarmUp.into(),
            count: Cell::new(0),
            latencies: RefCell::default(),
            sample: RefCell::default(),
        })
    }

    /// Waits until the next request is due, and returns the time from which its latency runs.
    /// Returns `None` when the load is over.
    pub(super) async fn next(&self) -> Option<Instant> {
        self.advance(Instant::now());
        match &self.due_times {
            Some(due_times) => due_times.lock().await.recv().await,
            None => (!matches!(*self.phase.borrow(), Phase::Over)).then(Instant::now),
        }
    }

    /// Records `count` correct responses or events. Latencies are also recorded after the window,
    /// or a stall that lasts until its end would not be visible.
    pub(super) fn received(&self, due: Instant, count: u64) {
        self.count.update(|total| total + count);
        self.latencies.borrow_mut().record(due.elapsed());
    }

    /// Records the result of a request. Returns an error if the sender cannot continue.
    pub(super) fn record(&self, due: Instant, result: Result<(), RequestError>) -> Result<()> {
        match result {
            Ok(()) => self.received(due, 1),
            Err(error @ RequestError::Response(_)) => self.sample.borrow_mut().fail(&error),
            Err(error @ RequestError::Connection(_)) => return Err(error.into()),
        }
        Ok(())
    }

    /// Ends the window early because all keys are used.
    pub(super) fn exhausted(&self) {
        if matches!(*self.phase.borrow(), Phase::WarmUp) {
            self.sample.borrow_mut().fail(&"the warm-up has used all keys");
        }
        self.advance(self.window.end);
        self.end_window();
    }

    /// Waits until all senders have ended, or one has failed.
    pub(super) async fn finish(&self, mut senders: JoinSet<Result<()>>) -> Result<Sample> {
        // All senders may be waiting for responses when the window starts or ends.
        let clock = async {
            for time in [self.window.start, self.window.end] {
                tokio::time::sleep_until(time.into()).await;
                self.advance(time);
            }
            anyhow::Ok(())
        };
        let senders = async {
            while let Some(ended) = senders.join_next().await {
                ended??;
            }
            Ok(())
        };
        tokio::try_join!(clock, senders)?;
        self.end_window();
        let mut sample = self.sample.take();
        sample.metrics.extend(self.latencies.borrow().metrics());
        Ok(sample)
    }

    /// Starts or ends the window if its time has come.
    fn advance(&self, now: Instant) {
        if matches!(*self.phase.borrow(), Phase::WarmUp) && now >= self.window.start {
            self.count.set(0);
            self.latencies.take();
            self.phase.replace(Phase::Window(Usage::read(&self.pids)));
        }

        // The servers' usage is divided by the number of responses. So keep the window open past
        // its end until a request has succeeded or failed.
        let has_result = self.count.get() > 0 || self.sample.borrow().failed > 0;
        if now >= self.window.end && has_result {
            self.end_window();
        }
    }

    /// Stores what the servers have used during the window. Later calls do nothing.
    fn end_window(&self) {
        let Phase::Window(usage) = self.phase.replace(Phase::Over) else { return };
        match usage.and_then(|usage| usage.until_now(self.count.get())) {
            Ok(metrics) => self.sample.borrow_mut().metrics = metrics,
            Err(error) => self.sample.borrow_mut().fail(&error),
        }
    }
}

/// Yields each due time when it has come. This takes a thread, because the timers of the runtime
/// are accurate only to 1 ms.
fn pace(period: Range<Instant>, interval: Duration) -> mpsc::Receiver<Instant> {
    let (sender, receiver) = mpsc::channel(BACKLOG_MAX);
    std::thread::spawn(move || {
        let times = (0..).map(|number| period.start + interval * number);
        times.take_while(|due| *due < period.end).try_for_each(|due| {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            sender.blocking_send(due)
        })
    });
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::{Kind, Load};
    use crate::sample::Metric;

    #[test]
    fn scheduled_send_times_do_not_shift_when_the_sender_is_late() {
        let second = Duration::from_secs(1);
        let began = Instant::now() - 3 * second;
        let mut times = pace(began..began + 2 * second, second);
        let received = [(); 3].map(|()| times.blocking_recv());
        assert_eq!(received, [Some(began), Some(began + second), None]);
    }

    fn with_empty_window() -> Rc<Engine> {
        Engine::start(&Job {
            load: Load::new(Kind::Put, 1, 1),
            endpoints: Vec::new(),
            pids: Vec::new(),
            token: None,
            warm_up: Duration::ZERO,
            window: Duration::ZERO,
            interval: None,
        })
    }

    #[tokio::test]
    async fn a_window_lasts_until_the_first_response() {
        let engine = with_empty_window();
        let due = engine.next().await.expect("a first request");
        engine.received(due, 1);
        assert_eq!(engine.next().await, None);
        let sample = engine.finish(JoinSet::new()).await.unwrap();
        assert!(sample.metrics.contains_key(&Metric::ServerCpuUs));
    }

    #[tokio::test]
    async fn warm_up_failures_and_late_latencies_are_recorded_without_adding_throughput() {
        let engine = with_empty_window();
        let ago = |seconds| Instant::now() - Duration::from_secs(seconds);
        engine.received(ago(500), 1);
        for _ in 0..2 {
            engine.record(ago(0), Err(RequestError::Response("wrong".into()))).unwrap();
        }
        assert_eq!(engine.next().await, None);
        engine.received(ago(2), 1);
        let sample = engine.finish(JoinSet::new()).await.unwrap();
        assert_eq!((sample.failed, sample.notes), (2, vec!["wrong".to_owned()]));
        assert!(!sample.metrics.contains_key(&Metric::RequestsPerSecond));
        assert!((2e3..400e3).contains(&sample.metrics[&Metric::MaxMs]));
    }
}
