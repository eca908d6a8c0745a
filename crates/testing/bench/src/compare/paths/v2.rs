//! Measures a v2 tree with a large directory.

use anyhow::Result;
use bytes::Bytes;
use http::Method;

use super::{cpu_ms, sample_of};
use crate::compare::cluster::Settings;
use crate::compare::large_store;
use crate::compare::run::{Run, Samples};
use crate::load::v2::{self, Session};
use crate::load::{Kind, Load};
use crate::probe;
use crate::sample::Metric;

const DIRECTORY_KEYS: u64 = 20_000;

/// Sets the keys of the directory at random, restarts the member, and deletes the directory.
pub(in crate::compare) fn measure(run: &Run) -> Result<Samples> {
    let keys = DIRECTORY_KEYS.min(run.options.keys);
    let sets = Load { keys, ..Load::new(Kind::V2Set, 100, 1) };

    Ok(run.rounds(|server| {
        let mut cluster = run.start(server, &Settings::new(1).with("enable-v2", true))?;
        // The gets create all keys first.
        run.load(&run.job(&cluster, Load { kind: Kind::V2Get, ..sets }))?;
        let mut sample = run.load(&run.job(&cluster, sets))?;
        sample.metrics.retain(|it, _| [Metric::ServerCpuUs, Metric::WrittenBytes].contains(it));

        let restart_s = large_store::restart(&mut cluster)?;
        let restart_cpu = probe::cpu_time(cluster.pids()[0])?;

        let delete_ms = run.generate(async || {
            let delete = async {
                let mut session = Session::connect(&cluster.addresses()[0].to_string()).await?;
                let path = format!("{}?recursive=true", v2::DIRECTORY);
                session.request(Method::DELETE, &path, Bytes::new()).await?;
                Ok(())
            };
            cpu_ms(run, &cluster, delete).await
        })?;

        let results = sample_of([
            ("RestartS", restart_s),
            ("RestartCpuMs", restart_cpu.as_secs_f64() * 1e3),
            ("DeleteCpuMs", delete_ms),
        ]);
        sample.metrics.extend(results.metrics);
        Ok(sample)
    }))
}
