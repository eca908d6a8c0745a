//! Measures a load on one server, alternately without auth and as a user who is not root.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::figures::Figure;
use super::generator;
use super::results::Sample;
use super::rows::{Load, Work};
use super::run::{Measured, Run};
use super::server::{Cluster, Settings};

/// Measures the load with and without auth in each round.
///
/// # Errors
/// If a server does not start, refuses a change of users, or a load does not end.
pub(super) fn measure(run: &Run, load: Load) -> Result<Measured> {
    let label = format!("auth-{}", load.load);
    let clusters = run.found(&label, 1, Settings::default(), run.server_affinity())?;
    for cluster in &clusters {
        add_users(cluster)?;
        // The first load creates the keys, which costs more than changing them.
        generator::load(run, cluster, &load)?;
    }
    let mut samples = run.no_samples();
    for round in 0..run.scale.rounds {
        for place in run.order(round) {
            let cluster = &clusters[place];
            let open = generator::load(run, cluster, &load)?;
            post(cluster, "enable", None, &json!({}))?;
            let mut guarded = generator::load_as(run, cluster, &load, &login(cluster, "user")?)?;
            post(cluster, "disable", Some(&login(cluster, "root")?), &json!({}))?;
            let cpu = |of: &Sample| of.figures.get(&Figure::ServerCpuUs).copied();
            if let (Some(with), Some(without)) = (cpu(&guarded), cpu(&open)) {
                guarded.figures.insert(Figure::AuthOverOpen, with / without);
                let server = &run.contenders[place].label;
                run.say(&format!(
                    "{label} on {server}: {with:.1} us, {without:.1} us without auth"
                ));
            }
            guarded.failed += open.failed;
            samples[place].push(guarded);
        }
    }
    Ok(Measured { work: Work::Auth(load), samples, note: None })
}

fn add_users(cluster: &Cluster) -> Result<()> {
    let all_keys = json!({"permType": "READWRITE", "key": "AA==", "range_end": "AA=="});
    for name in ["root", "user"] {
        post(cluster, "user/add", None, &json!({"name": name, "password": name}))?;
        post(cluster, "role/add", None, &json!({ "name": name }))?;
        post(cluster, "role/grant", None, &json!({"name": name, "perm": all_keys}))?;
        post(cluster, "user/grant", None, &json!({"user": name, "role": name}))?;
    }
    Ok(())
}

fn login(cluster: &Cluster, name: &str) -> Result<String> {
    let reply = post(cluster, "authenticate", None, &json!({"name": name, "password": name}))?;
    Ok(reply["token"].as_str().context("a login without a token")?.to_owned())
}

fn post(cluster: &Cluster, method: &str, token: Option<&str>, request: &Value) -> Result<Value> {
    let (server, path) = (cluster.addresses()[0], format!("/v3/auth/{method}"));
    let header = token.map(|token| ("Authorization", token));
    let reply = e2e::http::request(server, "POST", &path, header.as_slice(), &request.to_string())?;
    ensure!(reply.status == 200, "{path}: {}", reply.body);
    Ok(serde_json::from_str(&reply.body)?)
}
