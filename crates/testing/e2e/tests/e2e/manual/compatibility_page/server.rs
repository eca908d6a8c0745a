//! The flags, feature gates, methods, paths and metrics of the server.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use config::flags;
use e2e::{Cluster, Program, http};

use super::reference::{cells, first_column, quoted, section, spelled_out};
use super::{Section, Status, read};

pub(super) fn sections() -> Vec<Section> {
    let cluster = Cluster::start("compatibility", Program::Ours, 1);
    let member = cluster.member(0);
    let mut client_paths = first_column("server-config", "9.");
    client_paths.extend(quoted(&section("api-v2", "1.1")).take(1).map(str::to_owned));
    for number in ["5.1", "5.2", "5.5"] {
        client_paths.extend(first_column("api-v2", number));
    }
    let statistics = section("api-v2", "5.3");
    client_paths.extend(quoted(&statistics).filter(|it| it.starts_with("/v2/")).map(str::to_owned));
    vec![
        server_flags(),
        gates(),
        methods(),
        gateway(),
        paths("Paths for clients", member.client(), &client_paths),
        paths("Paths for members", member.peer(), &first_column("peer-protocol", "2.")),
        metrics(),
    ]
}

fn server_flags() -> Section {
    let row = |flag: &flags::Flag| {
        let status = match flag.status {
            flags::Status::Supported | flags::Status::OldNameOf(_) => Status::Works,
            flags::Status::Gate => {
                let gate = config::gates::GATES.iter().find(|gate| gate.flag == flag.name);
                unless_replaced(gate.expect("the flag's gate").instead)
            }
            flags::Status::NoEffect(instead) => unless_replaced(Some(instead)),
            flags::Status::Ignored | flags::Status::IgnoredValue => {
                Status::Warning("etcd ignores it too".to_owned())
            }
            flags::Status::Refused(why) => Status::Refused(why.to_owned()),
        };
        (format!("--{}", flag.name), status)
    };
    let names = [first_column("server-config", "2."), first_column("server-config", "3.")].concat();
    let listed = spelled_out(&names).into_iter().filter(|name| !name.ends_with('*'));
    let mut known: Vec<_> = flags::all().map(row).collect();
    known.sort_by(|one, other| one.0.cmp(&other.0));
    Section {
        title: "Flags of the server",
        known,
        listed: listed.map(|it| format!("--{it}")).collect(),
    }
}

fn unless_replaced(instead: Option<&str>) -> Status {
    let advice = |instead: &str| match instead.strip_prefix("nothing; ") {
        Some(reason) => reason.to_owned(),
        None => format!("use {instead}"),
    };
    instead.map(advice).map_or(Status::Works, Status::Warning)
}

fn gates() -> Section {
    let known =
        config::gates::GATES.map(|gate| (gate.name.to_owned(), unless_replaced(gate.instead)));
    let text = section("server-config", "5.");
    let rows =
        text.lines().map(cells).filter(|row| matches!(row.get(2), Some(&("ALPHA" | "BETA"))));
    Section {
        title: "Feature gates",
        known: known.into(),
        listed: rows.map(|row| row[0].to_owned()).collect(),
    }
}

fn methods() -> Section {
    let short = |service: &str| service.rsplit('.').next().unwrap_or_default().to_owned();
    let names =
        methods::METHODS.iter().map(|method| format!("{}.{}", short(method.service), method.name));
    let (mut service, mut listed) = (String::new(), BTreeSet::new());
    for line in section("api-v3", "1.1").lines() {
        match cells(line)[..] {
            [] if line.starts_with("**`") => {
                service = short(quoted(line).next().unwrap_or_default())
            }
            [name, _, _, _, _] if name != "RPC" => drop(listed.insert(format!("{service}.{name}"))),
            _ => {}
        }
    }
    assert!(listed.contains("KV.Range"), "the tables of methods have another form");
    Section { title: "gRPC methods", known: all_work(names), listed }
}

fn gateway() -> Section {
    let paths = methods::METHODS.iter().flat_map(|method| method.gateway_paths);
    let text = section("api-v3", "1.1");
    let listed = text.lines().flat_map(quoted).filter(|it| it.starts_with("/v3/"));
    Section {
        title: "Paths of the JSON gateway",
        known: all_work(paths.map(|path| format!("/v3/{path}"))),
        listed: listed.map(str::to_owned).collect(),
    }
}

/// A path exists unless the member responds with the page for unknown paths. Placeholders stay in
/// the request, which the path's handler then refuses.
fn paths(title: &'static str, server: SocketAddr, requests: &[String]) -> Section {
    let path_of = |request: &String| {
        let path = request.split(' ').find(|word| word.starts_with('/'))?;
        let path = path.split(['[', '.']).next()?;
        let is_path = !["/", "/v2/", "/v3/"].contains(&path) && !path.ends_with('*');
        is_path
            .then(|| path.split_once('<').map_or(path.to_owned(), |(start, _)| format!("{start}*")))
    };
    let listed: BTreeSet<String> = requests.iter().filter_map(path_of).collect();
    let is_served = |path: &&String| {
        let reply = http::get(server, &path.replace('*', "x")).expect("a response");
        !reply.body.starts_with("404 page not found")
    };
    assert!(!is_served(&&"/unknown".to_owned()));
    Section { title, known: all_work(listed.iter().filter(is_served).cloned()), listed }
}

fn metrics() -> Section {
    let [families, missing] = ["families", "missing"]
        .map(|name| read(&format!("crates/server/frontend/tests/it/testdata/{name}.txt")));
    let row = |line: &str| {
        let name = line.split(' ').next().unwrap_or_default();
        let why = missing.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(": absent: "));
        (name.to_owned(), why.map_or(Status::Works, |why| Status::Refused(why.to_owned())))
    };
    let known = families.lines().filter(|line| !line.starts_with('#')).map(row).collect();
    Section {
        title: "Metrics",
        known,
        listed: first_column("server-config", "10.").into_iter().collect(),
    }
}

fn all_work(names: impl Iterator<Item = String>) -> Vec<(String, Status)> {
    names.collect::<BTreeSet<_>>().into_iter().map(|name| (name, Status::Works)).collect()
}
