//! Measures writes to one server, alternately through its v2 API and its v3 API.

use anyhow::Result;

use super::figures::Figure;
use super::generator;
use super::rows::{self, Load, Work};
use super::run::{Measured, Run};
use super::server::Settings;

const SET: Load = rows::v2("v2-set");
/// The load for the v3 API. It has as many concurrent requests and keys as the load for the v2 API.
const PUT: Load = Load { keys: SET.keys, ..rows::load("put", SET.connections, SET.outstanding) };

/// Measures writes through the v2 API and through the v3 API in each round.
///
/// # Errors
/// If a server does not start or a load does not end.
pub(super) fn measure(run: &Run) -> Result<Measured> {
    let settings = Settings { v2: true, ..Settings::default() };
    let clusters = run.found("both-apis", 1, settings, run.server_affinity())?;
    let mut samples = run.no_samples();
    for round in 0..run.scale.rounds {
        for place in run.order(round) {
            let put = generator::load(run, &clusters[place], &PUT)?;
            let mut set = generator::load(run, &clusters[place], &SET)?;
            let cpu = |of: &super::results::Sample| of.figures.get(&Figure::ServerCpuUs).copied();
            if let (Some(set_us), Some(put_us)) = (cpu(&set), cpu(&put)) {
                set.figures.insert(Figure::V2OverV3, set_us / put_us);
                run.say(&format!(
                    "{}, round {}: v2 set {set_us:.1} us, v3 put {put_us:.1} us",
                    run.contenders[place].label,
                    round + 1
                ));
            }
            set.failed += put.failed;
            samples[place].push(set);
        }
    }
    Ok(Measured { work: Work::BothApis, samples, note: None })
}
