//! `archive list`: shows what can be restored.

use archive::{History, Identities, RestorableRange};
use cli::{Call, Clock, Command, Stop, print};
use offline::archive::Archive;

pub(super) const COMMAND: Command = Command::new(
    "list",
    "<url>",
    "show the times and revisions that can be restored",
    &[],
    run,
)
.with_details(
    "Each line is a range without gaps. A new history begins when a cluster is restored, when its\n\
     keys change, or when the store was unavailable for longer than the WAL covers. No key is\n\
     needed. -w json is for scripts.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let is_json = match call.globals.string("write-out").as_str() {
        "simple" | "table" => false,
        "json" => true,
        other => return Err(Stop::error(1, format!("{other} not supported as output format"))),
    };
    let (archive, clock) =
        (Archive::list(&super::url(call)?, Identities::default())?, Clock::local());
    let row = |(origin, RestorableRange { history, base, end }): (&History, RestorableRange)| {
        let [from, to] =
            [base.unix_ms, end.until_ms.max(base.unix_ms)].map(|it| clock.show(it.cast_signed()));
        vec![
            history.to_string(),
            from,
            to,
            base.revision.to_string(),
            end.revision.to_string(),
            archive.origin(origin),
        ]
    };
    let rows: Vec<_> = archive.spans().into_iter().map(row).collect();
    if rows.is_empty() {
        return Err(archive.explain(archive::Error::Empty));
    }
    for loss in archive.losses() {
        cli::note(&format!("warning: {loss}; `etcdutl archive verify` names it"));
    }
    if archive::tips(&archive.histories).len() != 1 {
        cli::note(
            "warning: several histories may have the newest state; `etcdutl archive choose` settles that",
        );
    }
    if !is_json {
        return print(&cli::table(
            &["history", "from", "to", "first revision", "last revision", "origin"],
            &rows,
        ));
    }
    let object = |row: &Vec<String>| {
        let [history, from, to, first, last, origin] =
            [0, 1, 2, 3, 4, 5].map(|column| &row[column]);
        format!(
            r#"{{"history":"{history}","from":"{from}","to":"{to}","first_revision":{first},"last_revision":{last},"origin":"{origin}"}}"#
        )
    };
    print(&format!("[{}]\n", rows.iter().map(object).collect::<Vec<_>>().join(",")))
}
