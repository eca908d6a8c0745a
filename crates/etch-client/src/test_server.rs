//! A throwaway member for the tests of applications.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::{Client, Error};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

const FLAGS: [&str; 5] = [
    "--name=test",
    "--listen-client-urls=http://127.0.0.1:0",
    "--advertise-client-urls=http://127.0.0.1:0",
    "--listen-peer-urls=http://127.0.0.1:0",
    "--initial-advertise-peer-urls=http://127.0.0.1:0",
];

/// Cleans up when its input closes, which means that this process has ended without dropping the server.
const WATCHDOG: &str = r#"read -r line; kill -9 "$1"; command -p rm -rf -- "$2""#;

/// A one-member cluster on free loopback ports, with a temporary data directory. Any number can run
/// in parallel. The member is killed and its data deleted on drop, or when this process ends.
///
/// ```no_run
/// # async fn test() -> Result<(), Box<dyn std::error::Error>> {
/// let server = etch_client::TestServer::start().await?;
/// let etcd = server.client().await?;
/// assert_eq!(etcd.get("anything").await?, None);
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "the server stops when this is dropped"]
pub struct TestServer {
    endpoint: String,
    directory: PathBuf,
    /// The member, then its watchdog.
    processes: Vec<Child>,
}

impl TestServer {
    /// Starts the binary that `ETCH_ETCD_BIN` names, or else `etcd` from `PATH`.
    ///
    /// # Errors
    /// As [`TestServer::start_with`].
    pub async fn start() -> io::Result<Self> {
        let binary = std::env::var_os("ETCH_ETCD_BIN").unwrap_or_else(|| "etcd".into());
        Self::start_with(binary, &[]).await
    }

    /// Starts `binary`, which must be etch, with further flags. They must not change the
    /// log's output, format or level, because the address is read from it. `ETCD_` variables are ignored.
    ///
    /// # Errors
    /// Fails if the binary cannot be run. If it exits, or is not ready within 60 s, the error includes its log.
    pub async fn start_with(binary: impl AsRef<OsStr>, flags: &[&str]) -> io::Result<Self> {
        let name = format!("etch-test-{:016x}", rand::random::<u64>());
        let directory = std::path::absolute(std::env::temp_dir().join(name))?;
        DirBuilder::new().mode(0o700).create(&directory)?;

        // From here on, dropping `server` cleans up after a failure or a cancellation.
        let mut server = Self { endpoint: String::new(), directory, processes: Vec::new() };
        server.spawn(binary.as_ref(), flags)?;
        server.endpoint = server.wait_for_endpoint().await?;
        Ok(server)
    }

    /// The client URL, such as `http://127.0.0.1:40123`.
    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// The temporary directory, with the file `log` and the data directory `data`.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Connects a new client.
    ///
    /// # Errors
    /// As [`Client::connect`].
    pub async fn client(&self) -> Result<Client, Error> {
        Client::connect([self.endpoint.clone()]).await
    }

    fn spawn(&mut self, binary: &OsStr, flags: &[&str]) -> io::Result<()> {
        let log = File::create(self.directory.join("log"))?;

        // The member must not take the settings of a real cluster, nor report to the service
        // manager of this process.
        let inherited = std::env::vars_os().filter(|(name, _)| {
            !name.as_encoded_bytes().starts_with(b"ETCD_") && name != "NOTIFY_SOCKET"
        });
        let mut member = Command::new(binary);
        member.args(FLAGS).arg("--data-dir").arg(self.directory.join("data")).args(flags);
        member.env_clear().envs(inherited);
        member.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let member = member.spawn().map_err(|error| {
            io::Error::new(error.kind(), format!("run {}: {error}", binary.display()))
        })?;

        let mut watchdog = Command::new("/bin/sh");
        watchdog.args(["-c", WATCHDOG, "sh", &member.id().to_string()]).arg(&self.directory);
        // In a group of its own, it survives Ctrl-C.
        watchdog.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());

        // Store the member first, so that it is killed even if the watchdog cannot be started.
        self.processes.push(member);
        self.processes.push(watchdog.spawn()?);
        Ok(())
    }

    async fn wait_for_endpoint(&mut self) -> io::Result<String> {
        let began = Instant::now();
        loop {
            // Check for an exit before reading the log, so that the log includes the reason.
            let exit = self.processes[0].try_wait()?;
            let log = String::from_utf8_lossy(&fs::read(self.directory.join("log"))?).into_owned();

            let problem = match (exit, log.lines().find_map(endpoint_in)) {
                (Some(status), _) => format!("ended with {status}"),
                (None, Some(url)) => return Ok(url),
                (None, None) if began.elapsed() > START_TIMEOUT => {
                    "logged no address; is it etch?".to_owned()
                }
                (None, None) => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
            };
            return Err(io::Error::other(format!("the test server {problem}; its log:\n{log}")));
        }
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        // The watchdog goes first, so that it cannot signal a process ID that has been reused.
        for process in self.processes.iter_mut().rev() {
            let _ = process.kill();
            let _ = process.wait();
        }
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// Returns the client URL if this line of the log announces it.
fn endpoint_in(line: &str) -> Option<String> {
    let (_, rest) = line.split_once("serving client traffic ")?;
    let (_, from_address) = rest.split_once(r#""address":""#)?;
    let (address, _) = from_address.split_once('"')?;
    let scheme = if rest.starts_with("securely") { "https" } else { "http" };
    Some(format!("{scheme}://{address}"))
}
