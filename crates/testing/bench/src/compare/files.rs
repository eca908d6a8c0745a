//! Measures `etcdctl apply`, `export` and `diff` with `--keys` keys. Our `etcdctl` talks to each server.

use std::fs::{self, File};
use std::io::{BufWriter, Write as _};

use anyhow::{Result, ensure};

use super::cluster::{Cluster, Settings, command};
use super::large_store::seconds;
use super::run::{Run, Samples};
use crate::numbers::size;
use crate::sample::{Metric, Sample};

/// The keys are spread over this many directories.
const SERVICES: u64 = 1000;

/// # Errors
/// Never; a server that fails gets a failed sample.
#[expect(clippy::unnecessary_wraps, reason = "the signature of all rows")]
pub(super) fn measure(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let cluster = run.start(server, &Settings::new(1))?;
        write_source(run, &cluster)?;

        let mut sample = Sample::default();
        for (name, arguments, output) in [
            ("apply: s", "apply /app/ source.yaml --yes", "preview"),
            ("export: s", "export /app/", "exported.yaml"),
            ("diff: s", "diff /app/ exported.yaml", "difference"),
        ] {
            let took = seconds(|| etcdctl(run, &cluster, arguments, output))?;
            sample.metrics.insert(Metric::Named(name), took);
        }

        // The export also has two comments.
        let size_of = |name| fs::metadata(cluster.path(name)).map(|metadata| metadata.len());
        ensure!(size_of("exported.yaml")? > size_of("source.yaml")?, "the export is too short");
        Ok(sample)
    }))
}

fn write_source(run: &Run, cluster: &Cluster) -> Result<()> {
    let value = "v".repeat(size(run.options.value_bytes));
    let mut file = BufWriter::new(File::create(cluster.path("source.yaml"))?);
    for number in 0..run.options.keys {
        writeln!(file, "service-{}/setting-{number}: {value}", number % SERVICES)?;
    }
    Ok(file.flush()?)
}

/// Runs a command in the cluster's directory, with its output in a file. Spaces separate the arguments.
fn etcdctl(run: &Run, cluster: &Cluster, arguments: &str, output: &str) -> Result<()> {
    let mut etcdctl = command(&run.options.servers[0].with_file_name("etcdctl"));
    etcdctl.args(["--endpoints", &cluster.endpoints()[0]]).args(arguments.split(' '));
    etcdctl.current_dir(cluster.path("")).stdout(File::create(cluster.path(output))?);

    let finished = etcdctl.output()?;
    ensure!(
        finished.status.success(),
        "{arguments}: {}",
        String::from_utf8_lossy(&finished.stderr)
    );
    Ok(())
}
