//! Runs a v2 command: reads its flags and creates the client.
//!
//! Source:     etcdctl 3.4.

use std::cell::OnceCell;
use std::ffi::OsString;
use std::future::Future;
use std::ops::Deref;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;

use cli::{Stop, ask_password, note};
use etch_client::v2::{Client, Config, Credentials, Endpoint, Error, HttpProxy};
use tls::ClientSettings;

use super::format::FORMATS;
use super::stop::{NO_CONNECTION, SERVER, argument, failed};
use crate::choose::global_flags::variable;

/// The default client URLs of a member: the current one, and that of etcd 0.4.
pub(crate) const DEFAULT_ENDPOINTS: &str = "http://127.0.0.1:2379,http://127.0.0.1:4001";
/// Default timeout for a member to start responding.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Default timeout for a whole command.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Connection timeout, unless the command's timeout is shorter.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// A call of a v2 command.
pub(crate) struct Call {
    call: cli::Call,
    /// The user. It is set once the flags and, if necessary, a password have been read.
    user: OnceCell<Option<Credentials>>,
}

impl Deref for Call {
    type Target = cli::Call;

    fn deref(&self) -> &cli::Call {
        &self.call
    }
}

/// Runs a command that sends requests.
pub(crate) fn run(
    call: &cli::Call,
    work: impl AsyncFnOnce(&Call) -> Result<(), Stop>,
) -> Result<(), Stop> {
    check_arguments(call)?;
    let call = Call { call: call.clone(), user: OnceCell::new() };

    // Etcdctl 3.4 notices this only after the request, and then succeeds without any output.
    // Only the commands for keys use the format.
    let format = call.format();
    let is_for_keys = call.path.last().is_some_and(|command| command.arguments.contains("key"));
    if is_for_keys && !FORMATS.contains(&format.as_str()) {
        return Err(Stop::plain(format_args!("Unsupported output format: {format}")));
    }

    crate::shared::runtime::run(work(&call)).map_err(|stop| super::advice::explain(&call, stop))
}

/// Refuses arguments that the command would drop or mistake for a value, which etcdctl 3.4 accepts.
fn check_arguments(call: &cli::Call) -> Result<(), Stop> {
    // The commands of a group count their arguments themselves, with the messages of 3.4.
    let [command] = &call.path[..] else { return Ok(()) };

    // The flags after a command to run are its own.
    let runs_command = command.arguments.contains("<command>");
    let end = if runs_command { 0 } else { call.separator.unwrap_or(call.arguments.len()) };
    if let Some(flag) = (0..end).find_map(|position| global_flag(&call.arg(position))) {
        let name = command.name;
        return Err(argument(&format!(
            "put --{flag} before the command: etcdctl --{flag} ... {name}; a value that looks like \
             a flag needs `--` before it"
        )));
    }
    call.check_argument_count().map_err(|text| argument(&text))
}

/// Returns the name of the program's flag that an argument spells, if there is one.
fn global_flag(arg: &str) -> Option<&'static str> {
    let name = arg.strip_prefix("--")?.split('=').next()?;
    let mut names = super::PROGRAM.globals.iter().flat_map(|flag| flag.names);
    names.find(|known| **known == name).copied()
}

impl Call {
    /// The first argument as bytes.
    pub(crate) fn key(&self) -> Result<&[u8], Stop> {
        let key = self.arguments.first().ok_or_else(|| super::stop::missing("key"))?;
        Ok(key.as_bytes())
    }

    /// The value of `-o`.
    pub(crate) fn format(&self) -> String {
        let format = self.globals.text("output");
        format.map_or_else(|| "simple".to_owned(), |format| format.to_string_lossy().into_owned())
    }

    /// Cancels the work when the timeout of the whole command is reached.
    pub(crate) async fn in_time<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        etch_client::v2::within(self.total_timeout(), work).await
    }

    /// Creates a client for all members, using the client URLs that the members have published.
    pub(crate) async fn connect(&self) -> Result<Client, Stop> {
        let client = self.client().await?;
        let is_debug = self.globals.is("debug");
        let endpoints = || join(&client.endpoints(), ",");
        if !self.globals.is("no-sync") {
            if is_debug {
                note(&format!("start to sync cluster using endpoints({})", endpoints()));
            }
            match self.in_time(client.sync()).await {
                Err(error @ Error::NoEndpoints) => {
                    let hint = format!(
                        "etcd cluster has no published client endpoints.\nTry '--no-sync' if you want \
                         to access non-published client endpoints({}).\n",
                        endpoints()
                    );
                    return Err(failed(SERVER, &error).after(&hint));
                }
                Err(error) if error.is_connection() => {
                    return Err(failed(NO_CONNECTION, &error));
                }
                // Other errors are ignored here: the command itself will fail and report the
                // problem.
                Err(_) | Ok(()) => {}
            }
            if is_debug {
                note(&format!("got endpoints({}) after sync", endpoints()));
            }
        }
        self.name_endpoints(&client);
        Ok(client)
    }

    /// Like `connect`, for commands that print the endpoints a second time with `--debug`.
    pub(crate) async fn connect_for_auth(&self) -> Result<Client, Stop> {
        let client = self.connect().await?;
        self.name_endpoints(&client);
        Ok(client)
    }

    /// Creates a client for the endpoints that the user gave.
    pub(crate) async fn connect_without_sync(&self) -> Result<Client, Stop> {
        let client = self.client().await?;
        self.name_endpoints(&client);
        Ok(client)
    }

    fn name_endpoints(&self, client: &Client) {
        if self.globals.is("debug") {
            note(&format!("Cluster-Endpoints: {}", join(&client.endpoints(), ", ")));
        }
    }

    /// Returns the user. If the password is missing, it is asked for, but only once.
    pub(crate) fn user(&self) -> Result<Option<Credentials>, Stop> {
        if let Some(user) = self.user.get() {
            return Ok(user.clone());
        }
        let named = self.either("username");
        let user = named.map(|user| credentials(&user, "Password: ")).transpose()?;
        Ok(self.user.get_or_init(|| user).clone())
    }

    async fn client(&self) -> Result<Client, Stop> {
        let (endpoints, domain) = self.endpoints().await?;
        let mut config = Config::new(endpoints);
        config.header_timeout =
            Some(self.globals.time("timeout").unwrap_or(TIMEOUT)).filter(|time| !time.is_zero());
        let total = self.total_timeout();
        config.dial_timeout = if total.is_zero() { DIAL_TIMEOUT } else { total.min(DIAL_TIMEOUT) };
        config.tls = ClientSettings {
            ca: self.path("ca-file"),
            cert: self.path("cert-file"),
            key: self.path("key-file"),
            server_name: domain,
            ..ClientSettings::default()
        };
        config.http_proxy = HttpProxy::from_environment();
        config.credentials = self.user()?;
        config.trace =
            self.globals.is("debug").then_some(|line| note(&format!("cURL Command: {line}")));
        Client::new(config).map_err(|error| match error {
            Error::Tls(_) => Stop::plain(&error).caused_by(error),
            _ => super::stop::refused(error),
        })
    }

    /// Returns the endpoints. If they come from SRV records, also returns the domain that their certificates must name.
    async fn endpoints(&self) -> Result<(Vec<Endpoint>, Option<String>), Stop> {
        let is_insecure =
            self.globals.is("insecure-discovery") || variable("insecure-discovery").is_some();
        let domain = self.either("discovery-srv");
        let mut urls = match &domain {
            Some(domain) => {
                let name = std::env::var("ETCDCTL_DISCOVERY_SRV_NAME").unwrap_or_default();
                etch_client::discover(domain, &name).await.map_err(Stop::plain)?
            }
            None => Vec::new(),
        };
        if !is_insecure {
            urls.retain(|url| {
                let is_secure = gourl::Url::split(url).scheme() != Some("http");
                if !is_secure {
                    note(&format!("ignoring discovered insecure endpoint {url:?}"));
                }
                is_secure
            });
        }
        if urls.is_empty() {
            // Any flag beats any variable, or `-C` could reach the cluster of ETCDCTL_ENDPOINTS.
            let names = ["endpoints", "endpoint", "peers"];
            let given = names.into_iter().filter(|name| self.globals.is_given(name));
            let list = given
                .filter_map(|name| self.globals.text(name).map(ToOwned::to_owned))
                .chain(names.into_iter().filter_map(variable))
                .next()
                .map_or(DEFAULT_ENDPOINTS.to_owned(), |list| list.to_string_lossy().into_owned());
            let named = list.split(',').filter(|url| !url.trim().is_empty());
            urls = named.map(str::to_owned).collect();
        }
        let endpoints = urls.iter().map(|url| Endpoint::parse(url)).collect::<Result<_, _>>();
        Ok((
            endpoints.map_err(|error| super::stop::refused(error.into()))?,
            domain.filter(|_| !is_insecure),
        ))
    }

    fn total_timeout(&self) -> Duration {
        self.globals.time("total-timeout").unwrap_or(TOTAL_TIMEOUT)
    }

    /// The value of a global flag, or of its environment variable.
    fn either(&self, flag: &str) -> Option<String> {
        self.os(flag).map(|text| text.to_string_lossy().into_owned())
    }

    fn path(&self, flag: &str) -> Option<PathBuf> {
        self.os(flag).map(PathBuf::from)
    }

    fn os(&self, flag: &str) -> Option<OsString> {
        // The environment variable overrides the flag's default, so the flag counts only if it was
        // given.
        let given = self.globals.is_given(flag).then(|| self.globals.text(flag)).flatten();
        given.map(ToOwned::to_owned).or_else(|| variable(flag)).filter(|text| !text.is_empty())
    }
}

/// Parses `NAME:PASSWORD`. If there is only a name, asks for the password.
pub(crate) fn credentials(text: &str, prompt: &str) -> Result<Credentials, Stop> {
    if let Some((user, password)) = text.split_once(':') {
        return Ok(Credentials { user: user.to_owned(), password: password.to_owned() });
    }
    let password = ask_password(prompt)
        .map_err(|error| Stop::plain(format_args!("Error reading password: {error}")))?;
    Ok(Credentials { user: text.to_owned(), password })
}

fn join(endpoints: &[Endpoint], separator: &str) -> String {
    let texts: Vec<String> = endpoints.iter().map(ToString::to_string).collect();
    texts.join(separator)
}

#[cfg(test)]
mod tests {
    use cli::Request;

    use super::*;

    #[test]
    fn extra_arguments_and_misplaced_flags_are_refused() {
        for (line, expected) in [
            ("set /msg hello", None),
            ("set /msg hello k8s", Some("`set` takes at most 2, but got 3")),
            ("get /a /b", Some("`get` takes at most 1, but got 2")),
            ("set /k -1", None),
            ("set -- /k --endpoints", None),
            ("exec-watch /k -- sh -c ls", None),
            ("member add a b c", None),
            ("set /k --endpoints=http://a", Some("etcdctl --endpoints ... set")),
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let Ok(Request::Run(_, call)) = super::super::PROGRAM.read(&args) else {
                panic!("{line}");
            };
            match (check_arguments(&call), expected) {
                (Ok(()), None) => {}
                (Err(stop), Some(text)) => assert!(stop.text().contains(text), "{stop:?}"),
                (found, _) => panic!("{line}: {found:?}"),
            }
        }
    }
}
