//! Asks the cluster which API answers a command that both have, if `ETCDCTL_API` is not set.
//!
//! Invariants: both APIs are reached with the connection settings of the v3 command, so the choice
//!             never changes the cluster.
//! Source:     decision 0042.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::Duration;

use cli::{Call, Stop, escape, note, print};
use discovery::{UnreadV2, V2Holds, Verdict, is_refusal, v3_had, v3_has_keys};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::proto::etch::SessionResponse;
use etch_client::v2::{self, Get, Node, Watch};
use etch_client::{Client, Error, User};
use futures_util::future::select_ok;

use super::global_flags::RENAMED;
use crate::shared::session::{self, BAD_CONNECTION, FAILED};
use crate::shared::v2_keys;

/// Timeout for the choice of a `member` command, which must also work without a quorum.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a read of v2, which follows a response of v3.
const V2_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before a watch of v2 connects again.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The error codes of v2 for a missing key, and for a key under one that is not a directory.
const NOT_FOUND: [u16; 2] = [100, 104];
const UNAUTHORIZED: u16 = 110;
const HISTORY_CLEARED: u16 = 401;

/// What a command of both APIs is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    Get,
    Watch,
    /// Users, roles, and `auth enable`.
    Auth,
    AuthDisable,
    Members,
}

/// Returns the command line to run with v2, or `None` if the v3 command `call` should run.
/// `leans_to_v3` means that the user typed a flag that only v3 has, such as `--user`. v2 is then
/// chosen only if it has the named key, or if its auth is on.
pub(crate) fn ask(
    call: &Call,
    topic: Topic,
    leans_to_v3: bool,
) -> Result<Option<Vec<OsString>>, Stop> {
    let mut for_v2 = None;
    crate::shared::runtime::run(async {
        let needs_user = matches!(topic, Topic::Get | Topic::Watch);
        let Some((client, full)) = session::probe(call, needs_user).await else { return Ok(()) };
        let key = call.bytes(0);
        // A variable can set this flag too, and v2's commands lack it.
        let leans_to_v3 = leans_to_v3 || full.globals.is("insecure-skip-tls-verify");

        let verdict = match topic {
            Topic::Get => of_get(&client, key, leans_to_v3).await,
            Topic::Watch => of_watch(&client, call, key).await,
            Topic::Auth | Topic::AuthDisable => of_auth(&client, topic, leans_to_v3).await,
            Topic::Members => {
                let asked = tokio::time::timeout(MEMBERS_TIMEOUT, of_rest(&client, leans_to_v3));
                Ok(asked.await.ok().and_then(Result::ok).unwrap_or(Verdict::V3))
            }
        };

        match verdict {
            Ok(Verdict::V3) => {}
            Ok(Verdict::V2) => for_v2 = Some(v2_arguments(&full, &client)?),
            Ok(Verdict::Conflict) if needs_user => return Err(conflict(key)),
            Ok(Verdict::Conflict) => {
                let text = "v2's auth is on, and v3 is in use too; set ETCDCTL_API to 2 or 3";
                return Err(Stop::error(FAILED, text));
            }
            // The command would wait again, and then fail in the same way.
            Err(error) => {
                let code =
                    if full.globals.text("user").is_some() { BAD_CONNECTION } else { FAILED };
                return Err(session::explained(&client, &full, session::stop(code, error)).await);
            }
        }
        Ok(())
    })?;

    if for_v2.is_some() {
        note_v2();
    }
    Ok(for_v2)
}

pub(crate) fn note_v2() {
    note("using the v2 API, because v3 has no keys; ETCDCTL_API=3 selects v3");
}

/// Makes the error for a key for which the user must choose the API.
pub(crate) fn conflict(key: &[u8]) -> Stop {
    let key = escape(&v2_keys::path(key));
    Stop::error(FAILED, format!("v2 may answer differently for {key}; set ETCDCTL_API to 2 or 3"))
        .with_hint("v2 and v3 have separate keys; after a move to v3, set --enable-v2=false")
}

async fn of_get(client: &Client, key: &[u8], leans_to_v3: bool) -> Result<Verdict, Error> {
    let (verdict, if_deleted) = match of_key(client, key).await? {
        Some(verdict) => (verdict, Verdict::Conflict),
        None => (of_rest(client, leans_to_v3).await?, Verdict::V3),
    };
    if verdict != Verdict::V2 || key.is_empty() {
        return Ok(verdict);
    }

    // A deleted key still counts for v3. `v2-to-v3` has copied it under its path in v2.
    for spelling in BTreeSet::from([key.to_vec(), v2_keys::path(key)]) {
        if v3_had(client, [spelling.into()].into()).await? {
            return Ok(if_deleted);
        }
    }
    Ok(verdict)
}

/// Chooses the API for a key. Returns `None` if neither has it.
async fn of_key(client: &Client, key: &[u8]) -> Result<Option<Verdict>, Error> {
    let request = RangeRequest { key: key.to_vec().into(), ..RangeRequest::default() };
    let (in_v3, is_refused) = match client.range(request).await {
        Ok(found) => (found.kvs.into_iter().next().map(|pair| pair.value), false),
        Err(error) if is_refusal(&error) => (None, true),
        Err(error) => return Err(error),
    };

    let path = v2_keys::path(key);
    let differs = match read_v2(client, &path).await {
        Ok(node) => node.is_some_and(|node| {
            let is_key = !node.dir && node.key.as_bytes() == path;
            is_key && in_v3.as_deref() != Some(node.value.as_bytes())
        }),
        // If both APIs refuse the user, the error of v3 is the answer. The root is no key.
        Err(_) if is_refused || path == b"/" => false,
        Err(failure) => match UnreadV2::under(client, &name(&path), &failure).await? {
            UnreadV2::Unreachable if in_v3.is_none() => return Ok(Some(Verdict::Conflict)),
            unread => unread.may_differ(in_v3.is_some()),
        },
    };

    let is_in_v3 = in_v3.is_some() || is_refused;
    if !differs {
        return Ok(is_in_v3.then_some(Verdict::V3));
    }
    Ok(Some(Verdict::of(is_in_v3 || v3_has_keys(client).await?, V2Holds::OtherAnswer)))
}

/// Chooses the API if v2 lacks the named key, or no key is named: v2 only if it alone has keys.
async fn of_rest(client: &Client, leans_to_v3: bool) -> Result<Verdict, Error> {
    if leans_to_v3 {
        return Ok(Verdict::V3);
    }

    // A large store may be slow to respond, so the first response that means v3 ends the wait.
    let v3 = async {
        let has_keys = v3_has_keys(client).await.map_err(Err)?;
        if has_keys { Err(Ok(Verdict::V3)) } else { Ok(has_keys) }
    };
    let v2 = async {
        let root = read_v2(client, b"/").await.ok().flatten();
        let has_keys = root.and_then(|root| root.nodes).is_some_and(|nodes| !nodes.is_empty());
        if has_keys { Ok(V2Holds::OtherKeys) } else { Err(Ok(Verdict::V3)) }
    };
    match tokio::try_join!(v3, v2) {
        Ok((v3_has_keys, v2)) => Ok(Verdict::of(v3_has_keys, v2)),
        Err(settled) => settled,
    }
}

/// The next write may go to the API that does not answer now, so both are watched.
async fn of_watch(client: &Client, call: &Call, key: &[u8]) -> Result<Verdict, Error> {
    // A watch waits for the cluster as long as it takes.
    let client = client.with_time_limit(None);
    match of_key(&client, key).await? {
        Some(Verdict::Conflict) => return Ok(Verdict::Conflict),
        // Beside a watch of v3, v2's refusal of this user would go unreported.
        Some(Verdict::V2) if client.user().is_some() => return Ok(Verdict::V2),
        _ => {}
    }

    let (call, key) = (call.clone(), key.to_vec());
    std::thread::spawn(move || {
        if let Err(stop) = crate::shared::runtime::run(follow_v2(call, &key)) {
            std::process::exit(stop.report());
        }
    });
    Ok(Verdict::V3)
}

/// Runs beside the watch of v3. The first change in v2 ends the program: it is printed as by v2's
/// `watch`, or is a conflict if v3 has keys.
async fn follow_v2(call: Call, key: &[u8]) -> Result<(), Stop> {
    let Some((client, _)) = session::probe(&call, true).await else { return Ok(()) };

    // A paused member would accept the watch and never respond, so all endpoints get it.
    let watch = |endpoint: String| Box::pin(first_change(client.only(&endpoint), key));
    let event = match select_ok(client.endpoints().into_iter().map(watch)).await {
        Ok((event, _)) => event,
        Err(error) if error.is_code(HISTORY_CLEARED) => return Err(Stop::error(FAILED, error)),
        // A change that v2 withholds matters only while v3 is not in use.
        Err(error) if error.is_code(UNAUTHORIZED) && !is_user_of_v3(&client).await => {
            let v3_has_keys = v3_has_keys(&client).await.map_err(session::failed)?;
            return if v3_has_keys { Ok(()) } else { Err(conflict(key)) };
        }
        // v2 is not served, at least not to this user of v3.
        Err(_) => return Ok(()),
    };

    let v3_has_keys = v3_has_keys(&client).await.map_err(session::failed)?;
    if Verdict::of(v3_has_keys, V2Holds::OtherAnswer) == Verdict::Conflict {
        return Err(conflict(key));
    }
    note_v2();
    print(&crate::classic::format::response(&event, "simple"))?;
    std::process::exit(0)
}

/// Whether the client has a user, and that user may be meant for v3's auth.
async fn is_user_of_v3(client: &Client) -> bool {
    let is_auth_off = |rights: SessionResponse| rights.v3.is_some_and(|v3| !v3.is_auth_on);
    client.user().is_some() && !client.rights(false).await.ok().flatten().is_some_and(is_auth_off)
}

/// Waits for a change of a v2 key at the only endpoint of `client`.
async fn first_change(client: Client, key: &[u8]) -> Result<v2::Response, v2::Error> {
    let mut watcher = client.v2_as_user()?.keys().watch(key, Watch::default());
    loop {
        match watcher.next().await {
            Ok(event) if event.node.dir => {}
            Err(v2::Error::Unavailable(_)) => tokio::time::sleep(RECONNECT_DELAY).await,
            outcome => return outcome,
        }
    }
}

/// An API whose auth is on counts as having keys. `client` has no user.
async fn of_auth(client: &Client, topic: Topic, leans_to_v3: bool) -> Result<Verdict, Error> {
    let (is_on_in_v2, is_on_in_v3) = match client.rights(false).await? {
        Some(rights) => {
            (rights.v2.is_some_and(|it| it.is_auth_on), rights.v3.is_some_and(|it| it.is_auth_on))
        }
        // With v3 auth, Go's etcd refuses to list the keys, which has the same effect.
        None => (is_v2_auth_on_in_go(client).await, false),
    };
    if !is_on_in_v2 {
        // Keys alone do not select v2 here. A script for Go's etcdctl would then enable v2's auth,
        // and leave v3 open.
        let verdict = of_rest(client, leans_to_v3 || is_on_in_v3).await?;
        let is_v2 = verdict == Verdict::V2 && v2_has_users(client).await;
        return Ok(if is_v2 { Verdict::V2 } else { Verdict::V3 });
    }

    let v2 = if topic == Topic::AuthDisable { V2Holds::OtherAnswer } else { V2Holds::OtherKeys };
    Ok(Verdict::of(is_on_in_v3 || v3_has_keys(client).await?, v2))
}

async fn v2_has_users(client: &Client) -> bool {
    let users = first_response(client, Client::v2, async |v2| v2.users().await).await;
    users.is_ok_and(|users| !users.is_empty())
}

async fn is_v2_auth_on_in_go(client: &Client) -> bool {
    let asked = first_response(client, Client::v2, async |v2| v2.document("/v2/auth/enable").await);
    let Ok(document) = asked.await else { return false };
    serde_json::from_str::<serde_json::Value>(&document.text).is_ok_and(|it| it["enabled"] == true)
}

/// Reads a v2 key, or a directory with its children, as the user or else as a guest.
pub(crate) async fn read_v2(client: &Client, path: &[u8]) -> Result<Option<Node>, v2::Error> {
    // Usually v2 lacks the name. Asking over gRPC saves a second connection and password check.
    if matches!(client.v2_keys_exist(&name(path)).await, Ok(Some(false))) {
        return Ok(None);
    }

    let get = async |v2: v2::Client| v2.keys().get(path, Get::default()).await;
    let mut response = first_response(client, Client::v2_as_user, get).await;
    if client.user().is_some() && response.as_ref().is_err_and(|it| it.is_code(UNAUTHORIZED)) {
        response = first_response(client, Client::v2, get).await;
    }
    match response {
        Ok(response) => Ok(Some(response.node)),
        Err(error) if NOT_FOUND.iter().any(|code| error.is_code(*code)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Sends a v2 request to all endpoints at once, so that a dead one delays no command of v3.
async fn first_response<T>(
    client: &Client,
    connect: fn(&Client) -> Result<v2::Client, v2::Error>,
    request: impl AsyncFn(v2::Client) -> Result<T, v2::Error>,
) -> Result<T, v2::Error> {
    let ask = async |endpoint: String| match request(connect(&client.only(&endpoint))?).await {
        Err(error @ (v2::Error::Unavailable(_) | v2::Error::Failed(_))) => Err(error),
        response => Ok(response),
    };
    let first = select_ok(client.endpoints().into_iter().map(|endpoint| Box::pin(ask(endpoint))));
    v2::within(V2_TIMEOUT, first).await?.0
}

/// Returns a v2 path as [`Client::v2_keys_exist`] takes it.
pub(crate) fn name(path: &[u8]) -> String {
    String::from_utf8_lossy(path).trim_end_matches('/').to_owned()
}

/// Returns the same command for v2, with the connection settings of the command of v3.
fn v2_arguments(call: &Call, client: &Client) -> Result<Vec<OsString>, Stop> {
    let endpoints = client.v2().map_err(|error| Stop::error(FAILED, error))?.endpoints();
    let endpoints: Vec<String> = endpoints.iter().map(ToString::to_string).collect();
    let mut args = vec![format!("--endpoints={}", endpoints.join(","))];

    if let Some(User::Password { name, password }) = session::user(call, "", "Password: ")? {
        args.push(format!("--username={name}:{password}"));
    }
    for (old, new) in RENAMED.iter().chain(&[("debug", "debug")]) {
        if call.globals.is_given(new) && !["endpoints", "user", "write-out"].contains(new) {
            args.push(format!("--{old}={}", call.globals.display(new)));
        }
    }

    args.extend(call.path.iter().map(|command| command.name.to_owned()));
    args.extend(call.separator.map(|_| "--".to_owned()));
    Ok(args.into_iter().map(OsString::from).chain(call.arguments.iter().cloned()).collect())
}
