//! Serves `/debug/vars`: the command line, the memory in use, and the state of raft.

use ::http::{Method, StatusCode};
use httpserver::reply::{self, Reply};
use runtime::Handle;
use serde_json::{Map, Value, json};

/// Suffixes of the flags whose values are hidden, because this endpoint asks for no credentials.
const SECRET_FLAGS: [&str; 4] = ["-password", "-token", "-user", "-discovery"];
const HIDDEN: &str = "xxxxx";

pub(super) async fn respond(handle: &Handle, method: &Method) -> Reply {
    if method != Method::GET {
        return reply::method_not_allowed(Some("GET"));
    }
    let process = tokio::task::spawn_blocking(platform::usage).await.ok().flatten();
    let args = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned());
    let vars = json!({
        "cmdline": without_secrets(args),
        "file_descriptor_limit": process.map(|process| process.open_files_max),
        // Go's other metrics describe its garbage collector.
        "memstats": { "Sys": process.map(|process| process.resident_bytes) },
        "raft.status": raft_status(handle),
    });
    reply::with_type(StatusCode::OK, "application/json; charset=utf-8", format!("{vars:#}\n"))
}

fn raft_status(handle: &Handle) -> Option<Value> {
    let status = handle.raft_status()?;
    let progress = status.progress.iter().map(|(id, progress)| {
        let (matched, next) = (progress.matched.0, progress.next.0);
        let state = format!("State{:?}", progress.state);
        (id.to_string(), json!({ "match": matched, "next": next, "state": state }))
    });
    Some(json!({
        "id": status.id.to_string(),
        "term": status.term.0,
        "vote": status.vote.to_string(),
        "commit": status.commit.0,
        "lead": status.leader.unwrap_or_default().to_string(),
        "raftState": format!("State{:?}", status.role),
        "applied": status.applied.0,
        "progress": progress.collect::<Map<_, _>>(),
        "leadtransferee": status.transferee.unwrap_or_default().to_string(),
    }))
}

fn without_secrets(args: impl Iterator<Item = String>) -> Vec<String> {
    let is_secret = |flag: &str| {
        flag.starts_with('-')
            && !flag.contains('=')
            && SECRET_FLAGS.iter().any(|end| flag.ends_with(end))
    };
    let mut hides_next = false;
    let shown = |arg: String| {
        if std::mem::replace(&mut hides_next, is_secret(&arg)) {
            return HIDDEN.to_owned();
        }
        match arg.split_once('=') {
            Some((flag, _)) if is_secret(flag) => format!("{flag}={HIDDEN}"),
            _ => config::without_password(&arg),
        }
    };
    args.map(shown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_tokens_in_the_command_line_are_masked() {
        let line = "etcd --discovery-password S -discovery-token=S --name=a-user --x=http://u:S@h";
        let shown = without_secrets(line.split(' ').map(str::to_owned));
        assert_eq!(shown.join(" "), line.replace('S', HIDDEN));
    }
}
