//! Sends many auth requests in order. The responses must equal those of Debian's etcd byte for
//! byte.

use e2e::http::{self, Response};

use super::basic;
use crate::checklist_v2::case::Case;
use e2e::transcripts::{Output, Side, Step, Transcript, is_equal};

crate::checklist_v2::items! {
    alone: requests_are_answered_as_recorded;
}

fn requests_are_answered_as_recorded(case: &mut Case) {
    let side = if case.is_go() { Side::Go } else { Side::Ours };
    let run = |step: &Step| Some(Output::of(answer(case, &step.command) + "\n"));
    Transcript::read("v2/auth_requests.txt").check(side, run, is_equal);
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
