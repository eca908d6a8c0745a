//! Runs a v3 command: reads its flags, creates the client, and prints the responses.
//!
//! Source:     messages and exit codes of etcdctl 3.5.

use std::future::Future;
use std::io::IsTerminal as _;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cli::{Call, Stop, TlsFlags, connection_hint, note};
use etch_client::{Client, Config, Error, Fault, User};
use etch_client::{HttpProxy, PasswordSource};
use signal_hook::consts::{SIGINT, SIGTERM};
use tls::ClientSettings;

use super::advice;
use super::runtime::Work;
use super::show::{Format, Show};
use crate::choose::Api;

/// Exit code if a server returns an error or no member can be reached.
pub(crate) const FAILED: i32 = 1;
/// Exit code if a lease command fails, or if the client cannot be created.
pub(crate) const BAD_CONNECTION: i32 = 2;
/// Exit code for invalid input of a transaction or an interactive watch.
pub(crate) const BAD_INPUT: i32 = 3;
/// Exit code for an invalid value of a flag.
pub(crate) const BAD_FEATURE: i32 = 4;
/// Exit code if the server ends a watch, if a snapshot cannot be saved, or after a signal.
pub(crate) const INTERRUPTED: i32 = 5;
/// Exit code if the cluster has confirmed that a condition does not hold. It is `EX_TEMPFAIL`, which
/// few of the commands that `lock` runs use for themselves.
pub(crate) const UNMET: i32 = 75;
/// Exit code for wrong arguments.
pub(crate) const BAD_ARGUMENTS: i32 = 128;

/// Environment variables that match no global flag, but that individual commands read.
const OTHER_VARIABLES: &[&str] = &[
    "ETCDCTL_API=",
    "ETCDCTL_WATCH_KEY=",
    "ETCDCTL_WATCH_RANGE_END=",
    "ETCDCTL_ENDPOINT=",
    "ETCDCTL_PEERS=",
    "ETCDCTL_USERNAME=",
    "ETCDCTL_CERT_FILE=",
    "ETCDCTL_KEY_FILE=",
    "ETCDCTL_CA_FILE=",
];

/// The user's password from a terminal or a pipe, which give it only once.
static PASSWORD: OnceLock<Result<String, String>> = OnceLock::new();

/// A call of a command that sends requests to a cluster.
pub(crate) struct Session {
    /// The client. Its calls end with an error after `--command-timeout`.
    pub(crate) client: Client,
    pub(crate) format: Format,
    pub(crate) call: Call,
}

/// Runs a command that sends requests to a cluster.
pub(crate) fn run<'a, F>(call: &Call, work: impl FnOnce(Session) -> F + 'a) -> Result<(), Stop>
where
    F: Future<Output = Result<(), Stop>> + 'a,
{
    run_boxed(call, Login::Required, Box::new(|session| Box::pin(work(session))))
}

/// Like [`run`], but the client logs in only when it first sends a v3 request.
pub(crate) fn run_without_login<'a, F>(
    call: &Call,
    work: impl FnOnce(Session) -> F + 'a,
) -> Result<(), Stop>
where
    F: Future<Output = Result<(), Stop>> + 'a,
{
    run_boxed(call, Login::Skipped, Box::new(|session| Box::pin(work(session))))
}

#[derive(PartialEq, Eq)]
enum Login {
    Required,
    Skipped,
}

fn run_boxed<'a>(
    call: &Call,
    login: Login,
    work: Box<dyn FnOnce(Session) -> Work<'a> + 'a>,
) -> Result<(), Stop> {
    let call = with_environment(call)?;
    crate::shared::runtime::run(async {
        let session = Session::open(call.clone()).await.map_err(|stop| call.with_choices(stop))?;
        let client = session.client.clone();
        let done = async {
            if login == Login::Required {
                let timeout = call.globals.time("command-timeout");
                let client = client.with_time_limit(timeout.map(|time| time + dial_timeout(&call)));
                client.authenticate().await.map_err(|error| stop(BAD_CONNECTION, error))?;
            }
            work(session).await
        };
        match done.await {
            Err(stop) => Err(explained(&client, &call, stop).await),
            done => done,
        }
    })
}

/// Adds causes and remedies to an error that has none.
pub(crate) async fn explained(client: &Client, call: &Call, stop: Stop) -> Stop {
    if stop.has_hint() || stop.code() == UNMET {
        return stop;
    }
    let hints = advice::hints(client, dial_timeout(call), &stop).await;
    stop.with_hints(hints)
}

fn dial_timeout(call: &Call) -> Duration {
    call.globals.time("dial-timeout").unwrap_or(Duration::from_secs(2))
}

/// Adds the values of `ETCDCTL_*` variables to the flags of a call.
pub(crate) fn with_environment(call: &Call) -> Result<Call, Stop> {
    let mut call = call.clone();
    let found = call.read_environment("ETCDCTL_", std::env::vars_os());
    // A flag and its variable must not both be set. Only `snapshot` accepts that, as in Go's etcdctl.
    // In a shell that is set up for v2, the flag wins, as it does for v2's commands.
    let flag_wins = is_snapshot(&call) || Api::selected() == Some(Api::V2);
    if let Some(name) = found.shadowed.first().filter(|_| !flag_wins) {
        return Err(Stop::error(
            FAILED,
            format!(
                "conflicting environment variable {name:?} is shadowed by corresponding \
                 command-line flag (either unset environment variable or disable flag)"
            ),
        ));
    }
    if let Some(variable) = found.refused.first() {
        let stop = Stop::error(FAILED, format!("invalid environment variable {variable}"));
        return Err(stop.with_hint("give it a value that its flag takes, such as 5s or true"));
    }
    for variable in found.unknown {
        if !OTHER_VARIABLES.iter().any(|known| variable.starts_with(known)) {
            note(&format!("unrecognized environment variable {variable}"));
        }
    }
    Ok(call)
}

fn is_snapshot(call: &Call) -> bool {
    call.path.first().is_some_and(|command| command.name == "snapshot")
}

/// Creates a client for the requests that choose the API, and returns it with the call and its
/// variables. Returns `None` if an option is wrong, which the command itself then reports.
pub(crate) async fn probe(call: &Call, needs_user: bool) -> Option<(Client, Call)> {
    let mut full = call.clone();
    let found = full.read_environment("ETCDCTL_", std::env::vars_os());
    if !found.shadowed.is_empty() || !found.refused.is_empty() {
        return None;
    }

    let mut own = full.clone();
    if !needs_user {
        own.globals.set_text("user", "");
    }
    let client = client(&own, config(&own).await.ok()?).ok()?;
    let client = advice::with_outage_hints(&client, TlsFlags::V3);
    Some((client.with_time_limit(full.globals.time("command-timeout")), full))
}

impl Session {
    /// Creates the client, without logging in.
    pub(crate) async fn open(call: Call) -> Result<Self, Stop> {
        offline::check_argument_count(&call)?;
        note_flags(&call);
        let format = Format::of(&call)?;
        let config = config(&call).await?;
        let client = client(&call, config).map_err(|error| match &error {
            Error::NoEndpoints => {
                Stop::error(BAD_CONNECTION, error).with_hint("name one with --endpoints")
            }
            Error::Endpoint(_) => unusable(FAILED, &error, TlsFlags::V3),
            _ => unusable(BAD_ARGUMENTS, &error, TlsFlags::V3),
        })?;
        let client = advice::with_outage_hints(&client, TlsFlags::V3);
        let client = client.with_time_limit(call.globals.time("command-timeout"));
        Ok(Self { client, format, call })
    }

    /// Returns the client's user name. Go's etcd has no method for querying it.
    pub(crate) fn user_name(&self) -> Option<String> {
        match self.client.user() {
            Some(User::Password { name, .. }) => Some(name.clone()),
            Some(User::Token(token)) => {
                let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
                let claims: serde_json::Value = serde_json::from_slice(&claims).ok()?;
                claims["username"].as_str().map(str::to_owned)
            }
            None => tls::common_name(Path::new(self.call.globals.text("cert")?)),
        }
    }

    /// Returns a client whose calls have no timeout.
    pub(crate) fn client_without_timeout(&self) -> Client {
        self.client.with_time_limit(None)
    }

    /// Prints a response in the format that the user has chosen.
    pub(crate) fn show(&self, response: &dyn Show) -> Result<(), Stop> {
        self.format.show(response)
    }
}

/// Makes the error text and exit code for a failed request. If no member could be reached, the text says why.
pub(crate) fn failed(error: Error) -> Stop {
    stop(FAILED, error)
}

/// Like [`failed`], with another exit code.
pub(crate) fn stop(code: i32, error: Error) -> Stop {
    let stop = Stop::error(code, &error).caused_by(error.clone());
    match error.connection_failure() {
        Some(failure) if failure != error.to_string() => {
            stop.after(&format!("no member could be reached: {failure}\n"))
        }
        Some(_) => stop.with_hints(connection_hint(error.fault(), TlsFlags::V3)),
        None => stop,
    }
}

/// Makes the error for endpoints or TLS files with which no client can be created.
pub(crate) fn unusable(code: i32, error: &Error, flags: TlsFlags) -> Stop {
    let fault = if matches!(error, Error::NoEndpoints) { Fault::Endpoint } else { error.fault() };
    Stop::error(code, error).with_hints(connection_hint(fault, flags))
}

/// Creates the settings of the client from the flags of the program.
pub(crate) async fn config(call: &Call) -> Result<Config, Stop> {
    let flags = &call.globals;
    for name in ["cert", "key", "cacert"] {
        if flags.is_given(name) && flags.text(name).is_none() {
            let text = format!("empty string is passed to --{name} option");
            return Err(Stop::error(BAD_ARGUMENTS, text));
        }
    }
    let (endpoints, domain) = endpoints(call).await?;
    let mut config = Config::new(endpoints);
    set_timeouts(call, &mut config);
    if let Ok(bytes @ 1..) = usize::try_from(flags.number("max-request-bytes")) {
        config.request_max_bytes = bytes;
    }
    if let Ok(bytes @ 1..) = usize::try_from(flags.number("max-recv-bytes")) {
        config.response_max_bytes = bytes;
    }
    config.tls = ClientSettings {
        ca: flags.text("cacert").map(Into::into),
        cert: flags.text("cert").map(Into::into),
        key: flags.text("key").map(Into::into),
        skip_verify: flags.is("insecure-skip-tls-verify"),
        server_name: domain,
        ..ClientSettings::default()
    };
    // With `--insecure-skip-tls-verify`, `snapshot` uses TLS for endpoints without a scheme. Existing scripts rely on
    // that.
    let is_blind_snapshot = config.tls.skip_verify && is_snapshot(call);
    config.is_tls_default = !flags.is("insecure-transport") || is_blind_snapshot;
    config.http_proxy = HttpProxy::from_environment();
    config.user = user(call, "", "Password: ")?;
    Ok(config)
}

/// Applies the timeouts in the flags of the program, which hold for each of its connections.
pub(crate) fn set_timeouts(call: &Call, config: &mut Config) {
    let seconds = |name, default| call.globals.time(name).unwrap_or(Duration::from_secs(default));
    config.dial_timeout = dial_timeout(call);
    config.keep_alive_time = seconds("keepalive-time", 2);
    config.keep_alive_timeout = seconds("keepalive-timeout", 6);
}

/// Returns the endpoints. If they come from SRV records, also returns the domain that their certificates must name.
async fn endpoints(call: &Call) -> Result<(Vec<String>, Option<String>), Stop> {
    let flags = &call.globals;
    let mut found = Vec::new();
    let domain = Some(flags.string("discovery-srv")).filter(|domain| !domain.is_empty());
    let is_insecure = flags.is("insecure-discovery");
    if let Some(domain) = &domain {
        let name = flags.string("discovery-srv-name");
        found = etch_client::discover(domain, &name)
            .await
            .map_err(|error| Stop::error(FAILED, error))?;
        found.retain(|url| {
            let is_taken = is_insecure || gourl::Url::split(url).scheme() != Some("http");
            if !is_taken {
                note(&format!("ignoring discovered insecure endpoint {url:?}"));
            }
            is_taken
        });
    }
    if found.is_empty() {
        found = flags.list("endpoints");
    }
    Ok((found, domain.filter(|_| !is_insecure)))
}

/// Returns the user from `--user`, and `--password` or `--password-file`. The flags for the
/// destination of a mirror have a prefix.
pub(crate) fn user(call: &Call, prefix: &str, prompt: &str) -> Result<Option<User>, Stop> {
    let flags = if prefix.is_empty() { &call.globals } else { &call.flags };
    if prefix.is_empty() && flags.text("auth-jwt-token").is_some() {
        return Ok(Some(User::Token(flags.string("auth-jwt-token"))));
    }
    let name = flags.string(&format!("{prefix}user"));
    if name.is_empty() {
        return Ok(None);
    }
    let given = flags.string(&format!("{prefix}password"));
    let (name, password) = match name.split_once(':') {
        _ if !given.is_empty() => (name, given),
        Some((name, password)) => (name.to_owned(), password.to_owned()),
        None => {
            let path =
                if prefix.is_empty() { flags.string("password-file") } else { String::new() };
            let read = || match path.as_str() {
                "" => cli::ask_password(prompt).map_err(|error| error.to_string()),
                path => read_password(path),
            };
            let is_repeatable = !prefix.is_empty() || Path::new(&path).is_file();
            let password = if is_repeatable { read() } else { PASSWORD.get_or_init(read).clone() };
            (name, password.map_err(|error| Stop::error(FAILED, error))?)
        }
    };
    // Like Go's client, requests no auth token if the password is empty.
    Ok((!password.is_empty()).then_some(User::Password { name, password }))
}

/// Asks on the terminal, if there is one.
pub(crate) async fn confirm(question: &str) -> Result<bool, Stop> {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Ok(false);
    }
    eprint!("{question} [y/N] ");
    let response = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await;
    let response = response
        .map_err(|error| Stop::error(FAILED, error))?
        .and_then(Result::ok)
        .unwrap_or_default();
    Ok(matches!(response.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Creates a client that follows changes of `--password-file`.
pub(crate) fn client(call: &Call, config: Config) -> Result<Client, Error> {
    Ok(Client::new(config)?.with_password_source(password_source(call)))
}

/// Returns a source for the latest valid content of `--password-file`, if that is in use.
pub(crate) fn password_source(call: &Call) -> Option<PasswordSource> {
    let flags = &call.globals;
    let path = flags.string("password-file");
    let is_overridden = !flags.string("password").is_empty() || flags.string("user").contains(':');
    // A pipe can be read only once.
    if is_overridden || !Path::new(&path).is_file() {
        return None;
    }
    let file = tls::Watched::new(vec![path.clone().into()], move || read_password(&path)).ok()?;
    Some(Arc::new(move || {
        file.refresh();
        String::clone(&file.value())
    }))
}

fn read_password(path: &str) -> Result<String, String> {
    config::secret::read(Path::new(path))
        .map_err(|error| datadir::reason_of(&error))
        .and_then(|text| config::secret::password(&text))
        .map_err(|reason| format!("invalid --password-file {path:?}: {reason}"))
}

/// Prints the flags of the program if `--debug` is given.
pub(crate) fn note_flags(call: &Call) {
    if call.globals.is("debug") {
        debug_lines(call).iter().for_each(|line| note(line));
    }
}

/// Formats each flag of the program as an environment variable. Passwords and tokens are replaced.
fn debug_lines(call: &Call) -> Vec<String> {
    let lines = crate::commands::GLOBAL.iter().map(|flag| {
        let name = flag.names[0];
        let variable = name.to_uppercase().replace('-', "_");
        let value = match flag.kind {
            cli::Kind::Switch => call.globals.is(name).to_string(),
            _ => call.globals.display(name),
        };
        let value = match name {
            "endpoints" => &format!("[{}]", call.globals.list(name).join(" ")),
            "password" | "auth-jwt-token" if !value.is_empty() => "***",
            "user" => value.split(':').next().unwrap_or_default(),
            _ => &value,
        };
        format!("ETCDCTL_{variable}={value}")
    });
    lines.collect()
}

/// Receives SIGINT (Ctrl-C) and SIGTERM.
pub(crate) struct Interrupted(tokio::sync::watch::Receiver<i32>);

/// Starts to catch SIGINT and SIGTERM, so that they no longer end the program.
pub(crate) fn interrupted() -> Result<Interrupted, Stop> {
    let mut signals = signal_hook::iterator::Signals::new([SIGINT, SIGTERM])
        .map_err(|error| Stop::error(FAILED, format!("wait for signals: {error}")))?;
    let (sender, receiver) = tokio::sync::watch::channel(0);
    std::thread::spawn(move || {
        for signal in signals.forever() {
            if sender.send(signal).is_err() {
                return;
            }
        }
    });
    Ok(Interrupted(receiver))
}

/// Runs `work`, and drops it on SIGINT or SIGTERM, so that destructors run and the command can
/// report its progress.
pub(crate) async fn until_interrupted<T>(
    work: impl Future<Output = Result<T, Stop>>,
) -> Result<T, Stop> {
    let mut signals = interrupted()?;
    tokio::select! {
        outcome = work => outcome,
        _ = signals.wait() => Err(Stop::error(INTERRUPTED, "interrupted")),
    }
}

impl Interrupted {
    /// Waits for the next SIGINT or SIGTERM, and returns the number of the signal.
    pub(crate) async fn wait(&mut self) -> i32 {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        *self.0.borrow_and_update()
    }
}
