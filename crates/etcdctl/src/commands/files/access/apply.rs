//! `auth apply`: makes the roles and users equal to a file.

use cli::{Call, Command, Flag, Kind, Stop, hint, note};
use etch_client::User;
use keyfile::access::{Access, ROOT};

use super::plan::{self, Extras, Plan, Step, has_role};
use super::{USAGE, cluster, preview};
use crate::shared::consent::{self, DRY_RUN, YES};
use crate::shared::rerun::{self, CLUSTER_ID, Printer};
use crate::shared::session::{self, BAD_INPUT, Session, UNMET};
use crate::shared::writer::{DIGEST, Digest};

const FLAGS: &[Flag] = &[
    Flag::new(
        &["prune"],
        Kind::Switch,
        "delete roles and users that the file does not list, except root",
    ),
    Flag::new(&["allow-empty"], Kind::Switch, "accept a file without roles and users"),
    Flag::new(
        &["allow-unrelated"],
        Kind::Switch,
        "prune although the file has none of the stored roles and users",
    ),
    YES,
    DRY_RUN,
    CLUSTER_ID,
    Flag { help: "fail unless the changes have this checksum; printed commands have it", ..DIGEST },
];

pub(crate) const COMMAND: Command = Command::new("apply", USAGE, "make the roles and users equal to a file", FLAGS, run)
    .with_full_name()
    .with_details(
        "Each listed role gets exactly its permissions, and each listed user exactly its roles. Shows the\n\
         changes, and writes only with --yes or after asking on a terminal. Access that stays is not\n\
         interrupted. A new user gets a password that nobody knows: use a certificate, or `user passwd`.\n\
         Exits with 75 if others have changed roles or users since the preview.",
    );

fn run(call: &Call) -> Result<(), Stop> {
    let file = super::read_file(call)?;
    if file == Access::default() && !call.flags.is("allow-empty") {
        let stop = Stop::error(BAD_INPUT, "the file has no roles and no users");
        return Err(stop.with_hint("if that is intended, add --allow-empty"));
    }
    let extras = if call.flags.is("prune") { Extras::Deleted } else { Extras::Kept };

    session::run(call, async |session: Session| {
        let stored = cluster::read(&session.client).await?;
        let printer = Printer::for_v3(&session, b"").await?;
        let target =
            plan::target(&stored, &file, extras).map_err(|text| Stop::error(BAD_INPUT, text))?;
        let plan = Plan::new(&stored, &target);
        let steps = plan.changes();

        preview::show(&session, &steps)?;
        check_related(call, &stored, &file, &steps)?;
        check_root_stays(&session, &stored, &target)?;
        note_kept(&file, &target);

        if !confirm(call, &printer, &steps).await? {
            return Ok(());
        }
        write(&session, &stored, &target, &plan).await
    })
}

/// Refuses to prune for a file that was probably written for another cluster.
fn check_related(call: &Call, stored: &Access, file: &Access, steps: &[&Step]) -> Result<(), Stop> {
    let deletes =
        steps.iter().any(|step| matches!(step, Step::DeleteRole(_) | Step::DeleteUser(_)));
    let shares_role = file.roles.keys().any(|name| name != ROOT && stored.roles.contains_key(name));
    let shares_user = file.users.keys().any(|name| name != ROOT && stored.users.contains_key(name));

    // `--allow-empty` has confirmed an empty file already.
    let is_unrelated = !shares_role && !shares_user && *file != Access::default();
    if call.flags.is("prune") && deletes && is_unrelated && !call.flags.is("allow-unrelated") {
        let stop = Stop::error(
            BAD_INPUT,
            "the file has none of the stored roles and users, apart from root",
        );
        return Err(stop.with_hint("check the file and --endpoints, or add --allow-unrelated"));
    }
    Ok(())
}

/// Keeps the role `root` with the user `root`, as etcd requires, and with the caller. Nobody may know
/// the password of any other user who has it.
fn check_root_stays(session: &Session, stored: &Access, target: &Access) -> Result<(), Stop> {
    let loses_root = |user: &str| has_role(stored, user, ROOT) && !has_role(target, user, ROOT);
    let refuse = |text: String, remedy| Err(Stop::error(BAD_INPUT, text).with_hint(remedy));

    if loses_root(ROOT) {
        return refuse(
            "the user root would lose the role root".to_owned(),
            "write `root: [root]`, or leave that user out",
        );
    }
    match session.user_name() {
        Some(user) if loses_root(&user) => refuse(
            format!("you are the user {user:?}, who would lose the role root"),
            "list that user with the role root, or run the command as a user who keeps it",
        ),
        // A simple token does not tell whose it is.
        None if matches!(session.client.user(), Some(User::Token(_)))
            && stored.users.keys().any(|user| loses_root(user)) =>
        {
            refuse(
                "a user would lose the role root, and the token may be that user's".to_owned(),
                "log in with --user or a certificate",
            )
        }
        _ => Ok(()),
    }
}

fn note_kept(file: &Access, target: &Access) {
    let roles =
        target.roles.keys().filter(|name| *name != ROOT && !file.roles.contains_key(*name)).count();
    let users =
        target.users.keys().filter(|name| *name != ROOT && !file.users.contains_key(*name)).count();
    if roles + users > 0 {
        note(&format!(
            "kept what the file does not list (roles: {roles}, users: {users}); --prune deletes that"
        ));
    }
}

/// Returns whether there is something to write that the user agrees to.
async fn confirm(call: &Call, printer: &Printer, steps: &[&Step]) -> Result<bool, Stop> {
    if steps.is_empty() {
        note("nothing to write");
        return Ok(false);
    }

    let mut digest = Digest::default();
    steps.iter().for_each(|step| digest.add(preview::line(step).as_bytes()));
    if call.flags.is_given("digest") && !digest.is_in(call) {
        return Err(changed(
            "nothing was written, because the file or the cluster has changed since the preview",
        ));
    }

    let how_to_write = || {
        let added = format!("{} --yes", digest.flag());
        match rerun::flags(call, &["digest"]).zip(rerun::path(&call.arguments[0])) {
            Some((flags, path)) => format!(
                "to write this: {}",
                printer.line("auth apply", &[&path], &(flags + &added))
            ),
            None => format!("to write this, run the command again with{added}"),
        }
    };
    consent::to_write(call, how_to_write).await
}

async fn write(
    session: &Session,
    stored: &Access,
    target: &Access,
    plan: &Plan,
) -> Result<(), Stop> {
    // The question may have waited for long.
    let client = &session.client;
    if !session.call.flags.is("yes") && cluster::read(client).await? != *stored {
        return Err(changed(
            "nothing was written, because others have changed roles or users since the preview",
        ));
    }

    let write_all = async {
        for step in &plan.steps {
            cluster::write(client, step.clone()).await?;
        }
        Ok(())
    };
    let written = session::until_interrupted(write_all).await;
    written.map_err(|stop| {
        stop.with_hint("some changes may be written; run the command again, without --digest")
    })?;

    if cluster::read(client).await? != *target {
        return Err(changed(
            "all changes were written, but others have changed roles or users meanwhile",
        ));
    }
    let count = plan.changes().len();
    note(&format!("wrote {count} {}", if count == 1 { "change" } else { "changes" }));

    if target.users.contains_key(ROOT) && !stored.users.contains_key(ROOT) {
        hint(
            "nobody knows root's password; before `auth enable`, run `user passwd root` or create its certificate",
        );
    }
    Ok(())
}

fn changed(text: &str) -> Stop {
    Stop::error(UNMET, text).with_hint("for a new preview, run the command again, without --digest")
}
