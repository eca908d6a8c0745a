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

    // A thread that serves clients must never access files, not even in `/proc`.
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
        let fields = json!({
            "match": progress.matched.0,
            "next": progress.next.0,
            "state": format!("State{:?}", progress.state),
        });
        (id.to_string(), fields)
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
    let mut shown = Vec::new();
    let mut follows_secret_flag = false;

    // A secret is the argument after its flag, the part after `=`, or the password in a URL.
    for arg in args {
        if follows_secret_flag {
            shown.push(HIDDEN.to_owned());
        } else if let Some((flag, _)) = arg.split_once('=')
            && is_secret_flag(flag)
        {
            shown.push(format!("{flag}={HIDDEN}"));
        } else {
            shown.push(config::without_password(&arg));
        }
        follows_secret_flag = is_secret_flag(&arg);
    }
    shown
}

/// Whether `arg` is the bare name of a flag whose value is secret.
fn is_secret_flag(arg: &str) -> bool {
    let is_bare_flag = arg.starts_with('-') && !arg.contains('=');
    is_bare_flag && SECRET_FLAGS.iter().any(|suffix| arg.ends_with(suffix))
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
