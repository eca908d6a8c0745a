//! Measures how soon `etcdctl template -watch` writes a changed value to its destination file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use bytes::Bytes;

use super::child::Running;
use super::client::Client;
use super::cluster::Cluster;
use super::pin::{self, Affinity};
use super::run::{Run, Samples, settle};
use crate::sample::Sample;

/// The value of the keys before they change.
const FIRST: &str = "10.0.0.1:80";
/// The names of the keys of each resource. The last one changes.
const KEYS: [&str; 3] = ["a", "b", "c"];
/// Number of keys in a transaction; the servers allow 128.
const BATCH_KEYS: usize = 100;
/// Maximum time until a destination has the right text.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Delay before a destination is read again.
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// A server, and our `etcdctl` that watches it.
struct Site {
    client: Client,
    etcdctl: Running,
    directory: PathBuf,
    resources: u32,
    puts: u32,
}

/// Runs our `etcdctl` on each server's core, without a reload command.
///
/// # Errors
/// If a server or `etcdctl` does not start.
pub(super) fn measure(run: &Run) -> Result<Samples> {
    let clusters = run.start_all(&run.pinned())?;
    let sites = clusters.iter().map(|cluster| Site::start(run, cluster));
    let mut sites = sites.collect::<Result<Vec<_>>>()?;
    settle();
    let core = Affinity::Core(run.cores.generator);
    Ok(run.rounds(|server| pin::on(core, || sites[server].delay(run))?))
}

impl Site {
    /// Puts the keys, starts `etcdctl`, and waits until it has written all destinations.
    fn start(run: &Run, cluster: &Cluster) -> Result<Self> {
        let endpoint = cluster.endpoints().remove(0);
        let client = run.runtime.block_on(async { Client::new(&endpoint) })?;
        let resources = u32::from(run.options.services()) + 1;
        let keys: Vec<String> =
            (0..resources).flat_map(|number| KEYS.map(|name| key(number, name))).collect();
        for batch in keys.chunks(BATCH_KEYS) {
            run.runtime.block_on(client.put_all(batch.to_vec(), &Bytes::from(FIRST)))?;
        }
        let directory = cluster.path("confd");
        write_resources(&directory, resources)?;
        let mut command = Command::new(run.options.servers[0].with_file_name("etcdctl"));
        command.args(["template", "-watch", "-backend", "etcdv3", "-node", &endpoint]);
        command.arg("-config-file").arg(directory.join("confd.toml"));
        command.arg("-confdir").arg(&directory).env_clear();
        let log = directory.join("log");
        let etcdctl = Running::start(run.server_affinity(), command, &log)?;
        let mut site = Self { client, etcdctl, directory, resources, puts: 0 };
        (0..resources).try_for_each(|number| site.wait_for(number, FIRST))?;
        Ok(site)
    }

    /// Changes a key of one resource after the other, and reads until its destination has the value.
    fn delay(&mut self, run: &Run) -> Result<Sample> {
        run.time(|| {
            self.puts += 1;
            let (number, value) = (self.puts % self.resources, format!("10.0.0.2:{}", self.puts));
            run.runtime.block_on(self.client.put(key(number, KEYS[2]), value.clone().into()))?;
            self.wait_for(number, &value)
        })
    }

    fn wait_for(&mut self, number: u32, value: &str) -> Result<()> {
        let expected = format!("server a {FIRST}\nserver b {FIRST}\nserver c {value}\n");
        let (path, began) = (destination(&self.directory, number), Instant::now());
        while !fs::read(&path).is_ok_and(|text| text == expected.as_bytes()) {
            if self.etcdctl.process.exit().is_some() || began.elapsed() > TIMEOUT {
                bail!("{} does not get {value}{}", path.display(), self.etcdctl.tail());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

fn write_resources(directory: &Path, count: u32) -> Result<()> {
    for subdirectory in ["conf.d", "templates", "out"] {
        fs::create_dir_all(directory.join(subdirectory))?;
    }
    // Otherwise the machine's own settings for confd would count.
    fs::write(directory.join("confd.toml"), "")?;
    for number in 0..count {
        let line = "server {{base .Key}} {{.Value}}\n";
        let template = format!("{{{{range gets \"{}\"}}}}{line}{{{{end}}}}", key(number, "*"));
        fs::write(directory.join(format!("templates/{number}.tmpl")), template)?;
        let dest = destination(directory, number);
        let fields =
            format!("src = \"{number}.tmpl\"\ndest = {dest:?}\nkeys = [\"/app/{number}\"]");
        fs::write(
            directory.join(format!("conf.d/{number}.toml")),
            format!("[template]\n{fields}\n"),
        )?;
    }
    Ok(())
}

fn key(number: u32, name: &str) -> String {
    format!("/app/{number}/{name}")
}

fn destination(directory: &Path, number: u32) -> PathBuf {
    directory.join(format!("out/{number}.conf"))
}
