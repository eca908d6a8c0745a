//! Sends many auth requests in order. The responses must equal those of Debian's etcd byte for
//! byte.

use e2e::http::{self, Response};

use super::basic;
use crate::checklist_v2::case::Case;

const SCRIPT: &str = include_str!("requests.txt");
/// The name of an environment variable. If it contains a path, the test writes the requests and the
/// responses of Debian's etcd to that file.
#[cfg(feature = "real")]
const RECORD: &str = "ETCH_RECORD";

crate::checklist_v2::items! {
    alone: requests_are_answered_as_recorded;
}

fn requests_are_answered_as_recorded(case: &mut Case) {
    let mut script = String::new();
    for line in SCRIPT.lines().filter(|line| !line.starts_with('<')) {
        script.push_str(line);
        script.push('\n');
        if let Some(request) = line.strip_prefix("> ") {
            script.push_str(&format!("< {}\n", answer(case, request)));
        }
    }
    #[cfg(feature = "real")]
    if case.is_go()
        && let Some(path) = std::env::var_os(RECORD)
    {
        std::fs::write(path, &script).expect("write the record");
        return;
    }
    let mut asked = "";
    for (got, expected) in script.lines().zip(SCRIPT.lines()) {
        assert_eq!(got, expected, "{asked}");
        asked = got;
    }
    assert_eq!(script.lines().count(), SCRIPT.lines().count());
}

fn answer(case: &Case, request: &str) -> String {
    let mut words = request.splitn(4, ' ');
    let mut word = || words.next().unwrap_or_default();
    let (who, method, target, body) = (word(), word(), word(), word());
    let shown = match who.strip_prefix('=') {
        Some(header) => header.replace('_', " "),
        None => basic(who),
    };
    let mut headers = vec![("Content-Type", "application/x-www-form-urlencoded")];
    if who != "-" {
        headers.push(("Authorization", &shown));
    }
    let body = body.replace("value", "value=v");
    let reply = http::request(case.address(), method, target, &headers, &body);
    shown_reply(&reply.unwrap_or_else(|error| panic!("{request}: {error}")))
}

/// Formats the status, the headers and the body of a response in one line. Values that differ
/// between servers are left out.
fn shown_reply(reply: &Response) -> String {
    let mut headers: Vec<String> = reply
        .headers
        .iter()
        .filter(|(name, _)| !matches!(name.as_str(), "Date" | "Connection"))
        .map(|(name, value)| match name.as_str() {
            "X-Etcd-Cluster-Id" | "X-Raft-Index" | "X-Raft-Term" => name.clone(),
            _ => format!("{name}: {value}"),
        })
        .collect();
    headers.sort();
    let cors = headers.extract_if(.., |header| header.starts_with("Access-Control-")).count();
    assert!(cors == 0 || cors == 3, "{reply:?}");
    let mut parts = vec![reply.status.to_string()];
    parts.extend((cors == 0).then(|| "no CORS".to_owned()));
    parts.append(&mut headers);
    parts.extend((!reply.body.is_empty()).then(|| reply.body.replace('\n', "\\n")));
    parts.join(" | ")
}
