//! Go's clientv3, jetcd and Patroni keep a watch and a lease while credentials change.
//!
//! Each program takes `URL CA CERT KEY [USER PASSWORD]`. It prints `renewed` for each renewal
//! of its only lease, and `saw VALUE` for the values of the key `/service/app/config`.

use std::process::Command;

use e2e::v3::json::credentials;
use e2e::{Identity, Process, TIMEOUT, eventually};
use serde_json::json;

use super::applications::installed;
use super::source;
use crate::auth::access_matrix::site::{Credential, Site};

#[test]
fn clients_with_simple_tokens_survive_credential_changes() {
    run(Credential::Simple);
}

#[test]
fn clients_with_jwts_survive_credential_changes() {
    run(Credential::Jwt);
}

#[test]
fn clients_with_certificates_survive_credential_changes() {
    run(Credential::Certificate);
}

fn run(credential: Credential) {
    let mut site = Site::start(credential, None);
    site.add_user("app");
    let has_password = credential != Credential::Certificate;
    let name = if has_password { "machine" } else { "app" };
    let identity = site.certificate(name, 1, None);
    let start = |library| hold(&site, library, &identity, has_password);
    let mut holders = vec![start("clientv3"), start("patroni")];
    // jetcd cannot use a password while auth is off.
    holders.push(start(if has_password { "clientv3-plain" } else { "jetcd" }));
    expect_progress(&site, &mut holders, "start");

    site.root.ok("auth/enable", "{}");
    holders.extend(has_password.then(|| start("jetcd")));
    expect_progress(&site, &mut holders, "auth enabled");

    site.add_user("other");
    identity.replace_with(&site.certificate(name, 2, None));
    expect_progress(&site, &mut holders, "unrelated changes");

    site.cluster.member_mut(0).kill9();
    site.revoke_certificate(1);
    site.cluster.member_mut(0).restart();
    expect_progress(&site, &mut holders, "reconnect with the renewed certificate");

    site.root.ok("auth/user/changepw", credentials("app"));
    expect_progress(&site, &mut holders, "same password set again");

    // Another hash of the same password ends the streams, and lets the clients log in again.
    let hash = "JDJhJDA0JGFiY2RlZmdoaWprbG1ub3BxcnN0dXVGa0FHSjlyQ2VCNVkvSHlOdmRoOUJ4V3EucmMuSTky";
    site.root.ok("auth/user/changepw", json!({"name": "app", "hashedPassword": hash}));
    expect_progress(&site, &mut holders, "streams ended");
}

fn hold(site: &Site, library: &str, identity: &Identity, has_password: bool) -> Process {
    let mut command;
    match library {
        "jetcd" => {
            let classes = format!("{0}:{0}/*", installed("java").display());
            command = Command::new("java");
            command.args(["-XX:TieredStopAtLevel=1", "-cp", &classes, "clients.Holder"]);
        }
        "patroni" => {
            command = Command::new("/usr/bin/python3");
            command.arg("-B").arg(source("python/patroni_holder.py"));
            command.env("PYTHONPATH", installed("patroni"));
        }
        _ => command = Command::new(installed("holder")),
    }
    let scheme = if library == "clientv3-plain" { "http" } else { "https" };
    command.arg(format!("{scheme}://{}", site.member()));
    command.args([&site.authority.ca, &identity.cert, &identity.key]);
    if has_password {
        command.args(["app", "app-password"]);
    }
    Process::spawn(library, command, &site.cluster.directory().join(format!("{library}.log")))
}

/// Waits until each program has seen a new event, and has renewed its lease after that.
fn expect_progress(site: &Site, holders: &mut [Process], step: &str) {
    let value = format!(r#"{{"step": {}}}"#, json!(step));
    site.root.ok("kv/put", format!(r#"{{"key":`/service/app/config`,"value":`{value}`}}"#));
    for holder in holders {
        eventually(step, TIMEOUT, || {
            assert!(holder.exit().is_none(), "a program ended after: {step}");
            holder.log().split_once(&format!("saw {value}"))?.1.contains("renewed\n").then_some(())
        });
    }
}
