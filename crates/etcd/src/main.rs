//! The `etcd` binary: reads the settings, configures the logs and runs the server.
//!
//! Owns:       standard streams and the exit code of the process.
//! Uses:       `config` for the settings, `startup` for everything else.
//! Never:      decides anything about the data or the cluster.
//! Invariants: all settings are read and checked before any file or socket is opened; a server
//!             stopped by a signal terminates itself with the same signal.
//! Source:     Go's etcd.

mod allocator;
mod check_config;
mod commands;
mod local_cluster;
mod logging;
mod proxies;

use std::ffi::OsString;
use std::io::{IsTerminal as _, Write as _};
use std::net::{IpAddr, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};
use std::sync::Arc;

use config::datadir::{self, DataOwner};
use config::flags::{self, Kind};
use config::{Config, ConfigError, LogLevel, Note, NoteLevel, Outcome};
use logging::{Format, Record, Sink};
use serde_json::Value;
use types::with_causes;

fn main() -> ExitCode {
    platform::refuse_huge_pages();
    let args: Vec<OsString> = std::env::args_os().collect();
    if let Some(code) = commands::run_if_named(&args) {
        return code;
    }
    local_cluster::end_with_parent();
    let given = text_of(args.iter().skip(1)).and_then(|args| Ok((args, environment()?)));
    let is_log_chosen = given.as_ref().is_ok_and(|(args, env)| config::chooses_log(args, env));
    let is_for_people = !is_log_chosen && has_screen();
    let outcome = given.and_then(|(args, env)| config::parse(&args, &env, &default_route_host));
    match outcome {
        Ok(Outcome::Print { stdout, stderr }) => {
            // The reader may have closed the stream; that is not an error.
            let _ = std::io::stdout().write_all(stdout.as_bytes());
            let _ = std::io::stderr().write_all(stderr.as_bytes());
            ExitCode::SUCCESS
        }
        Ok(Outcome::Run { config, notes }) => {
            let format =
                if is_for_people { Format::Readable } else { config.flags.log_format.into() };
            start(&args, *config, &notes, format)
        }
        Err(error) => {
            let format = if is_for_people { Format::Readable } else { Format::Json };
            report_bad_settings(&error, format)
        }
    }
}

/// Whether a person reads standard error. A program that runs the server on a pseudo-terminal and
/// parses its log sets no terminal type.
fn has_screen() -> bool {
    let kind = std::env::var_os("TERM").unwrap_or_default();
    std::io::stderr().is_terminal() && !kind.is_empty() && kind != "dumb"
}

/// How the process must end.
enum End {
    Code(ExitCode),
    Signal(i32),
}

/// Runs the server until it stops. Ends the process after writing as much of the log as possible.
fn start(args: &[OsString], config: Config, notes: &[Note], format: Format) -> ExitCode {
    let sink = match Sink::open(
        config.flags.log_level,
        format,
        &config.log_outputs,
        config.log_rotation,
    ) {
        Ok(sink) => sink,
        Err(text) => return report_bad_settings(&ConfigError::Verify(text), format),
    };
    logging::install(sink.clone());
    let end = serve(&sink, args, config, notes, format);
    sink.flush();
    match end {
        End::Code(code) => code,
        End::Signal(signal) => {
            let _ = signal_hook::low_level::emulate_default_handler(signal);
            ExitCode::SUCCESS
        }
    }
}

/// Runs the server until it stops. Errors at startup are logged in etcd's format.
fn serve(sink: &Sink, args: &[OsString], config: Config, notes: &[Note], format: Format) -> End {
    let args = config::loggable(args.iter().map(|arg| arg.to_string_lossy().into_owned()));
    let version = [
        ("etcd-version", Value::from(config::version::SERVER)),
        ("etch-version", Value::from(config::version::ETCH)),
    ];
    log(sink, LogLevel::Info, line!(), "starting etcd", &version);
    log(sink, LogLevel::Info, line!(), "Running: ", &[("args", Value::from(args))]);
    for note in notes {
        let level = match note.level {
            NoteLevel::Info => LogLevel::Info,
            NoteLevel::Warn => LogLevel::Warn,
        };
        let fields: Vec<(&str, Value)> =
            note.fields.iter().map(|(key, value)| (*key, Value::from(value.as_str()))).collect();
        log(sink, level, line!(), note.message, &fields);
    }
    let settings = config.effective.iter().filter(|(_, value)| !value.is_empty());
    let settings: Vec<_> = settings.map(|(name, value)| (*name, typed(name, value))).collect();
    // On a terminal, this long line would fill the screen, so it is logged at debug level.
    let level = if matches!(format, Format::Readable) { LogLevel::Debug } else { LogLevel::Info };
    log(sink, level, line!(), "starting an etcd server", &settings);
    let audit = || {
        let path = config.flags.audit_log.as_deref();
        path.map(|path| logging::AuditLog::open(path, config.flags.audit_log_reads).map(Arc::new))
            .transpose()
    };
    let (owner, audit) = match look_into_data_dir(sink, &config).and_then(|it| Ok((it, audit()?))) {
        Ok(opened) => opened,
        Err(text) => {
            log(sink, LogLevel::Fatal, line!(), &text, &[]);
            return End::Code(ExitCode::FAILURE);
        }
    };
    allocator::supervise();
    let outcome = startup::run(config, owner, audit.clone().map(|it| it as _));
    audit.inspect(|audit| audit.flush());
    match outcome {
        Ok(exit) => end(sink, exit),
        Err(error) => {
            let fields = [("error", Value::from(with_causes(&error)))];
            // etcd logs "discovery failed" for every failure at startup, which is misleading.
            if error.is_bootstrap() {
                log(sink, LogLevel::Warn, line!(), "failed to start etcd", &fields);
                log(sink, LogLevel::Fatal, line!(), "discovery failed", &fields);
            } else {
                log(sink, LogLevel::Fatal, line!(), "etcd cannot start", &fields);
            }
            End::Code(ExitCode::FAILURE)
        }
    }
}

/// Returns the value of a flag as a JSON number or boolean if it is one, as etcd logs it.
fn typed(name: &str, text: &str) -> Value {
    let value = flags::find(name).and_then(|flag| match flag.kind {
        Kind::Bool => goflag::parse_bool(text).map(Value::from),
        Kind::Unsigned | Kind::Unsigned32 => goflag::parse_unsigned(text).map(Value::from),
        Kind::Signed => goflag::parse_signed(text).map(Value::from),
        _ => None,
    });
    value.unwrap_or_else(|| Value::from(text))
}

/// Decides how the process ends, as in etcd: with the signal that stopped it, with code 0 after its
/// removal from the cluster, or with an error code after a fatal error.
fn end(sink: &Sink, exit: startup::Exit) -> End {
    match exit {
        startup::Exit::Removed => End::Code(ExitCode::SUCCESS),
        startup::Exit::Restart(message) => {
            log(sink, LogLevel::Warn, line!(), message, &[]);
            sink.flush();
            // The process keeps its ID, so a supervisor notices nothing.
            let error =
                Command::new(platform::own_executable()).args(std::env::args_os().skip(1)).exec();
            end(sink, startup::Exit::FatalError(format!("restart: {error}")))
        }
        startup::Exit::FatalError(text) => {
            let error = [("error", Value::from(text))];
            log(sink, LogLevel::Fatal, line!(), "etcd stopped after a fatal error", &error);
            End::Code(ExitCode::FAILURE)
        }
        // PID 1 has no default action for signals, so it cannot terminate itself with one.
        startup::Exit::Signal(_) if std::process::id() == 1 => End::Code(ExitCode::SUCCESS),
        startup::Exit::Signal(signal) => End::Signal(signal),
    }
}

fn look_into_data_dir(sink: &Sink, config: &Config) -> Result<Option<DataOwner>, String> {
    let contents = datadir::inspect(&config.flags.data_dir).map_err(|error| with_causes(&error))?;
    let data_dir = Value::from(config.flags.data_dir.to_string_lossy());
    for name in contents.unknown_names {
        let fields = [("filename", Value::from(name)), ("data-dir", data_dir.clone())];
        log(sink, LogLevel::Warn, line!(), "found invalid file under data directory", &fields);
    }
    if let Some(owner) = contents.owner {
        let fields = [("data-dir", data_dir), ("dir-type", Value::from(owner.directory()))];
        log(sink, LogLevel::Info, line!(), "server has been already initialized", &fields);
    }
    Ok(contents.owner)
}

/// Prints what is wrong with the settings to standard error, and returns the exit code.
fn report_bad_settings(error: &ConfigError, format: Format) -> ExitCode {
    let sink = &Sink::early(format);
    let text = error.to_string();
    match error {
        ConfigError::Syntax(..) | ConfigError::NotSupported { .. } => {
            let _ = writeln!(std::io::stderr(), "{}", text.trim_end());
            if let ConfigError::Syntax(_, flag) = error
                && let Some(hint) = commands::with_server_flags().explain_flag(flag)
            {
                cli::hint(&hint);
            }
        }
        ConfigError::Shadowed { variable } => {
            let fields = [("environment-variable", Value::from(variable.as_str()))];
            log(sink, LogLevel::Fatal, line!(), &text, &fields);
        }
        ConfigError::Verify(_) | ConfigError::AdvertiseMissing => {
            let fields = [("error", Value::from(text))];
            log(sink, LogLevel::Warn, line!(), "failed to verify flags", &fields);
            if *error == ConfigError::AdvertiseMissing {
                log(sink, LogLevel::Warn, line!(), "advertise client URLs are not set", &fields);
            }
        }
    }
    sink.flush();
    ExitCode::from(error.exit_code())
}

/// Logs an event of this program.
fn log(sink: &Sink, level: LogLevel, line: u32, message: &str, fields: &[(&str, Value)]) {
    let caller = format!("etcd/main.rs:{line}");
    sink.write(&Record { level, caller: &caller, message, fields });
}

/// Converts the arguments to text. Those that are not UTF-8 are refused, because converting a path
/// could change which file it names.
fn text_of<'a>(args: impl Iterator<Item = &'a OsString>) -> Result<Vec<String>, ConfigError> {
    let read = |arg: &OsString| {
        arg.to_str()
            .map(str::to_owned)
            .ok_or_else(|| ConfigError::Verify(format!("{arg:?} is not UTF-8 text")))
    };
    args.map(read).collect()
}

fn environment() -> Result<Vec<(String, String)>, ConfigError> {
    let is_ours = |name: &OsString| name.as_encoded_bytes().starts_with(b"ETCD_");
    let mut variables = Vec::new();
    for (name, value) in std::env::vars_os().filter(|(name, _)| is_ours(name)) {
        // The error omits the value, which may be a secret.
        let (Some(name), Some(value)) = (name.to_str(), value.to_str()) else {
            return Err(ConfigError::Verify(format!("variable {name:?} is not UTF-8 text")));
        };
        variables.push((name.to_owned(), value.to_owned()));
    }
    Ok(variables)
}

/// Returns the address of the interface with the default route. To find it, a UDP socket is
/// connected to an address reserved for documentation, which sends nothing.
fn default_route_host() -> Option<IpAddr> {
    let probe = |local: &str, remote: &str| -> Option<IpAddr> {
        let socket = UdpSocket::bind(local).ok()?;
        socket.connect(remote).ok()?;
        let host = socket.local_addr().ok()?.ip();
        (!host.is_loopback() && !host.is_unspecified()).then_some(host)
    };
    probe("0.0.0.0:0", "198.51.100.1:9").or_else(|| probe("[::]:0", "[2001:db8::1]:9"))
}
