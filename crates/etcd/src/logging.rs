//! Writes logs: one line per event, in the format that `format` describes.
//!
//! Owns:       the log outputs, and the sink for all events of the process.
//! Uses:       `tracing` for events.
//! Never:      returns an error to a caller or blocks it; an output that accepts no more loses
//!             lines (see `output`).
//! Invariants: a line is written completely or not at all; the number of identical messages per
//!             second is limited (`sampling`).
//! Source:     keys and order as 3.5.1 writes them.

mod audit;
mod backups;
mod format;
mod layer;
mod output;
mod rotation;
mod sampling;
mod timestamp;

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::panic::PanicHookInfo;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use config::observability::LogRotation;
use config::{LogLevel, LogOutput};
use parking_lot::Mutex;
use serde_json::Value;

pub(crate) use audit::AuditLog;
pub(crate) use format::Format;
use format::line;
pub(crate) use layer::install;
use output::Output;
use sampling::Sampler;

/// How long the process waits at exit for an output to accept its last lines.
const FLUSH_LIMIT: Duration = Duration::from_secs(2);

/// One event to be written.
pub(crate) struct Record<'a> {
    /// Severity.
    pub(crate) level: LogLevel,
    /// File and line of the code that logs.
    pub(crate) caller: &'a str,
    /// The message of the event.
    pub(crate) message: &'a str,
    /// The fields of the event, in order.
    pub(crate) fields: &'a [(&'a str, Value)],
}

/// The destination of all log events. Clones share the log outputs.
#[derive(Clone)]
pub(crate) struct Sink {
    level: LogLevel,
    format: Format,
    shared: Arc<Shared>,
}

struct Shared {
    outputs: Vec<Output>,
    sampler: Mutex<Sampler>,
}

impl Sink {
    /// Returns a sink that writes to standard error, for use until the settings are known. It
    /// writes nothing if no thread can be started.
    pub(crate) fn early(format: Format) -> Self {
        let level = LogLevel::Info;
        let opened = Self::open(level, format, &[LogOutput::Stderr], None);
        opened.unwrap_or_else(|_| Self::over(level, format, Vec::new()))
    }

    /// Opens the log outputs that the settings name.
    ///
    /// # Errors
    /// A message with the name of the output that cannot be opened.
    pub(crate) fn open(
        level: LogLevel,
        format: Format,
        outputs: &[LogOutput],
        rotation: Option<LogRotation>,
    ) -> Result<Self, String> {
        let open = |output: &LogOutput| {
            let (name, stream) = match output {
                LogOutput::Stderr => ("stderr".to_owned(), own(&io::stderr())),
                LogOutput::Stdout => ("stdout".to_owned(), own(&io::stdout())),
                LogOutput::File(path) => {
                    let file = rotation::open(path, rotation);
                    (path.display().to_string(), file)
                }
            };
            stream
                .and_then(|stream| start(stream, format))
                .map_err(|error| format!("couldn't open log output {name:?}: {error}"))
        };
        let outputs = outputs.iter().map(open).collect::<Result<Vec<_>, _>>()?;
        Ok(Self::over(level, format, outputs))
    }

    fn over(level: LogLevel, format: Format, outputs: Vec<Output>) -> Self {
        let shared = Shared { outputs, sampler: Mutex::new(Sampler::new()) };
        Self { level, format, shared: Arc::new(shared) }
    }

    /// Returns whether events of this log level are written.
    pub(crate) fn takes(&self, level: LogLevel) -> bool {
        level >= self.level
    }

    /// Passes an event to all outputs, without waiting.
    pub(crate) fn write(&self, record: &Record<'_>) {
        let now = SystemTime::now();
        if !self.takes(record.level) || !self.admits(now, record) {
            return;
        }
        let line: Arc<str> = line(self.format, now, record).into();
        for output in &self.shared.outputs {
            output.push(&line);
        }
    }

    /// Waits until all events are written, but only for a short time if an output is blocked. Call
    /// it before the process ends.
    pub(crate) fn flush(&self) {
        let deadline = Instant::now() + FLUSH_LIMIT;
        for output in &self.shared.outputs {
            output.flush(deadline);
        }
    }

    /// Logs a panic. The default hook writes directly to standard error, which may block.
    pub(crate) fn panicked(&self, panic: &PanicHookInfo<'_>) {
        let thread = std::thread::current();
        let location = panic.location().map(ToString::to_string).unwrap_or_default();
        let message = format!("thread '{}' panicked", thread.name().unwrap_or("<unnamed>"));
        let payload = panic.payload();
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no text");
        let mut fields = vec![("error", Value::from(text))];
        let backtrace = std::backtrace::Backtrace::capture();
        if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
            fields.push(("stacktrace", Value::from(backtrace.to_string())));
        }
        let level = LogLevel::Panic;
        self.write(&Record { level, caller: &location, message: &message, fields: &fields });
    }

    fn admits(&self, now: SystemTime, record: &Record<'_>) -> bool {
        let mut sampler = self.shared.sampler.lock();
        sampler.admits(now, record.level, record.message)
    }
}

/// Opens the file behind a standard stream a second time. The handle of the standard library has a
/// lock: a blocked log writer would hold it while other threads need it, for example at the end of
/// the process.
fn own(stream: &impl AsFd) -> io::Result<Box<dyn Write + Send>> {
    Ok(Box::new(File::from(stream.as_fd().try_clone_to_owned()?)))
}

fn start(stream: Box<dyn Write + Send>, format: Format) -> io::Result<Output> {
    let missing = move |count: u64| {
        let record = Record {
            level: LogLevel::Warn,
            caller: concat!("etcd/logging.rs:", line!()),
            message: "log lines are missing here, because they could not be written in time",
            fields: &[("count", Value::from(count))],
        };
        line(format, SystemTime::now(), &record)
    };
    Output::start(stream, Box::new(missing))
}

#[cfg(test)]
mod tests;
