//! `v2-to-v3`: reads all v2 keys, compares them with the v3 keys, and writes those that are missing in v3.
//!
//! ```text
//! v2 nodes -> Plan (pairs, leases, counts) -> Survey (what v3 already has) -> transactions
//! ```
//!
//! Owns:       the rules that turn v2 nodes into v3 keys, and the order and size of the
//!             transactions.
//! Uses:       a [`Target`] to write to. The target is either a running cluster, or a stopped member that is started
//!             for this purpose.
//! Never:      changes v2 data.
//! Invariants: the same tree and rules always give the same keys, leases and lease IDs. So a second run recognises what
//!             the first one has written.
//! Source:     docs/decisions/0035; docs/guides/v2-and-v3.md.

mod arguments;
mod cluster;
mod plan;
mod report;
mod source;
mod transfer;

pub(crate) use transfer::{Present, Target, TargetError};

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail};
use cli::{Call, Command, Stop, print};
use etch_client::Reason;

use self::arguments::{Arguments, FLAGS};
use self::cluster::Cluster;
use self::plan::Plan;
use self::report::{ProgressLine, Report};
use self::source::Source;
use self::transfer::{Survey, survey, write};
use crate::local_member::{self, LocalMember, require_alone};

pub(crate) const COMMAND: Command =
    Command::new("v2-to-v3", "", "copy the keys of the v2 API to the v3 API", FLAGS, run)
        .with_details(
            "The two stores are separate: v2 keys are not visible through v3, and vice versa. A\n\
             v2 key /a/b/c becomes the v3 key /a/b/c, its TTL a lease. The v2 data stays as it\n\
             is. Safe to repeat: keys that are already in v3 with the same value are skipped.",
        );

fn run(call: &Call) -> Result<(), Stop> {
    let arguments = Arguments::of(call)?;
    let mut report = String::new();
    let done = local_member::runtime()
        .context("start threads")
        .and_then(|runtime| runtime.block_on(transfer(&arguments, &mut report)));
    print(&report)?;
    done.map_err(|error| {
        let text = format!("{error:#}");
        let hint = crate::advice::connection_hint(&error);
        let refusal = error.chain().find_map(|cause| cause.downcast_ref::<TargetError>()?.reason);
        let remedy = match refusal {
            Some(Reason::NoLogin) => Some(
                "v3 auth is on: add --target-user NAME:PASSWORD; --user only reads the v2 keys",
            ),
            Some(Reason::TooLargeForProxy) => {
                Some("raise the proxy's limit for requests, such as nginx's client_max_body_size")
            }
            _ => None,
        };
        Stop::error(1, text.trim_end()).with_hints(hint).with_hints(remedy.map(str::to_owned))
    })
}

/// Moves the keys. The report is written to `text`, even if moving the keys fails.
async fn transfer(arguments: &Arguments, text: &mut String) -> Result<()> {
    let source = source::read(arguments).await?;
    let plan = Plan::new(&source.nodes, &arguments.rules(), now_unix_ns());
    let mut report = Report::new(&source, &plan);

    let done = match (arguments.target(), &arguments.data_dir) {
        (None, Some(dir)) => move_into(dir, &source, &plan, arguments, &mut report).await,
        (endpoints, _) => {
            let endpoints = endpoints.unwrap_or_else(|| arguments.source_endpoints());
            let user = arguments.target_user.as_deref();
            let target = Cluster::new(endpoints, arguments.tls.clone(), user)?;
            move_to(&target, &source, &plan, arguments, &mut report).await
        }
    };
    *text = report.text();
    done
}

/// Writes the v3 keys into the same data directory from which the v2 keys were read.
async fn move_into(
    dir: &Path,
    source: &Source,
    plan: &Plan,
    arguments: &Arguments,
    report: &mut Report,
) -> Result<()> {
    let Some(state) = &source.member else { return Ok(()) };
    if arguments.dry_run {
        // A dry run does not compare the keys with those in v3: that would need a running member, and starting one
        // writes to the directory.
        let _ = require_alone(state)?;
        report.not_compared();
        return Ok(());
    }
    let member = LocalMember::start(dir, arguments.wal_dir.as_deref(), state).await?;
    let done = move_to(&member, source, plan, arguments, report).await;
    member.stop().await;
    done
}

async fn move_to(
    target: &impl Target,
    source: &Source,
    plan: &Plan,
    arguments: &Arguments,
    report: &mut Report,
) -> Result<()> {
    let found: Survey = survey(target, plan).await?;
    if source.is_protected && !target.is_auth_on().await.context("ask whether v3 auth is on")? {
        bail!(
            "auth protects the v2 keys, but anybody could read and change their copies: run \
             `ETCDCTL_API=3 etcdctl auth enable` on the target first, and add --target-user"
        );
    }
    report.compared(&found);
    if !arguments.overwrite {
        found.require_nothing_replaced()?;
    }
    if arguments.dry_run {
        return Ok(());
    }
    let mut line = ProgressLine::new();
    let now = || now_unix_ns() / 1_000_000_000;
    let written =
        write(target, plan, &found, arguments.overwrite, now, &mut |at| line.show(at)).await;
    drop(line);
    report.written(written?);
    Ok(())
}

fn now_unix_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}
