//! Compares reads of a key with many old revisions with reads of a new key in the same store.

use anyhow::Result;

use super::figures::Figure;
use super::generator;
use super::rows::{Content, Load, Work};
use super::run::{Measured, Run};
use super::server::Settings;

/// Length of the name of the key with many old revisions. The new key that is compared with it has
/// a name of another length.
const OLD_KEY_BYTES: u32 = 64;
const FRESH_KEY_BYTES: u32 = 63;
/// The load for both compared keys. It reads a single key.
const GET: Load = Load {
    load: "get",
    content: Content::ManyKeys,
    members: 1,
    connections: 100,
    outstanding: 10,
    keys: 1,
    extra: &[],
    v2: false,
};

/// Writes one key many times, so that it has many old revisions. Then measures reads of this key
/// and reads of a new key alternately.
///
/// # Errors
/// If a server does not start or a load does not end.
pub(super) fn measure(run: &Run) -> Result<Measured> {
    let clusters = run.found("history", 1, Settings::default(), run.server_affinity())?;
    for (cluster, contender) in clusters.iter().zip(&run.contenders) {
        run.say(&format!("put one key {} times into {}", run.scale.keys, contender.label));
        generator::put_one(run, cluster, OLD_KEY_BYTES, run.scale.keys)?;
        generator::put_one(run, cluster, FRESH_KEY_BYTES, 1)?;
    }
    let mut samples = run.no_samples();
    for round in 0..run.scale.rounds {
        for place in run.order(round) {
            let fresh = generator::get(run, &clusters[place], &GET, FRESH_KEY_BYTES)?;
            let mut old = generator::get(run, &clusters[place], &GET, OLD_KEY_BYTES)?;
            let cpu = |of: &super::results::Sample| of.figures.get(&Figure::ServerCpuUs).copied();
            if let (Some(old_us), Some(fresh_us)) = (cpu(&old), cpu(&fresh)) {
                old.figures.insert(Figure::OldOverFresh, old_us / fresh_us);
            }
            old.failed += fresh.failed;
            run.say(&format!(
                "old key of {}, round {}: {}",
                run.contenders[place].label,
                round + 1,
                old.line()
            ));
            samples[place].push(old);
        }
    }
    Ok(Measured { work: Work::OldRevisions, samples, note: None })
}
