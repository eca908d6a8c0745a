//! The v2 keys in the commands that etch has added: reads them, or says that they were left out.
//!
//! Invariants: with `ETCDCTL_API=3`, only `--v2` makes a command print v2 keys.
//! Source:     decision 0042.

use std::time::Duration;

use cli::{Flag, Kind, Stop, escape, hint, note};
use etch_client::Client;
use etch_client::browse::{self, FindRequest, PageEntry};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::history::ChangesRequest;

use super::session::{FAILED, Session, failed};
use crate::choose::Api;

pub(super) const V2: Flag = Flag::new(&["v2"], Kind::Switch, "read the keys of the v2 API");

/// Timeout for finding out whether v2 has keys. After it, that is unknown.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The most entries that a member puts into a page.
const PAGE_ENTRIES: i64 = 1_000;
/// What a member responds if it does not serve v2.
const V2_IS_OFF: &str = "etch: the v2 API is off; see --enable-v2";
/// The error codes of v2 for a missing key, and for a key under one that is not a directory.
const NOT_FOUND: [u16; 2] = [100, 104];

/// The keys that a command is about.
#[derive(Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) key: &'a [u8],
    pub(super) is_prefix: bool,
    /// Whether deleted keys count too.
    pub(super) includes_past: bool,
}

/// Whether v2 has keys of a [`Subject`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Absent,
    /// The cluster has refused to tell, or has not responded.
    Unknown,
    /// On Go's etcd, where only v2's own commands can read them.
    OnGo,
    Found,
}

/// The API whose keys a command reads.
pub(super) enum Store {
    V2,
    /// With whether v2 has matching keys, which are then left out.
    V3(Presence),
}

impl Store {
    /// Follows `--v2` if it is given. Otherwise reads v2 if it has such keys, and either
    /// `ETCDCTL_API` selects it, or the variable is unset and v3 was never written.
    pub(super) async fn choose(session: &Session, subject: Subject<'_>) -> Self {
        let flags = &session.call.flags;
        if flags.is_given("v2") {
            return if flags.is("v2") { Self::V2 } else { Self::V3(Presence::Absent) };
        }

        let presence = subject.presence(&session.client).await;
        let is_v2 = presence == Presence::Found
            && match Api::selected() {
                Some(api) => api == Api::V2,
                None => is_v3_unwritten(&session.client).await,
            };
        if !is_v2 {
            return Self::V3(presence);
        }
        note("using the v2 API's keys; add --v2=false for those of v3");
        Self::V2
    }

    pub(super) fn is_v2(&self) -> bool {
        matches!(self, Self::V2)
    }

    /// Prints a hint if the result may lack v2 keys.
    pub(super) fn remark(&self, is_empty: bool) {
        match self {
            Self::V3(Presence::Found) => {
                hint("v2 has matching keys, which were not looked at; add --v2");
            }
            Self::V3(Presence::OnGo) => {
                hint("v2 keys were not looked at; `etcdctl ls --recursive` lists them");
            }
            // A v3 user who has no access to v2 should not get this hint with every result.
            Self::V3(Presence::Unknown) if is_empty || Api::selected() == Some(Api::V2) => {
                hint("v2 keys were not looked at; add --v2");
            }
            Self::V3(Presence::Unknown | Presence::Absent) | Self::V2 => {}
        }
    }
}

/// Prints a hint for a read that only v3 supports, if v2 has such keys, or may have them and the
/// result is empty. `flag` is the reason.
pub(super) async fn remark_unsupported(
    session: &Session,
    subject: Subject<'_>,
    flag: &str,
    is_empty: bool,
) {
    // A file is read without a cluster, which may be gone.
    let presence = if session.call.flags.is_given("from") {
        Presence::Unknown
    } else {
        subject.presence(&session.client).await
    };
    if presence != Presence::Absent && (is_empty || presence != Presence::Unknown) {
        hint(&format!("v2 keys were not looked at, because {flag} covers only v3 keys"));
    }
}

async fn is_v3_unwritten(client: &Client) -> bool {
    let request = RangeRequest { key: vec![0].into(), count_only: true, ..RangeRequest::default() };
    client.range(request).await.is_ok_and(|it| it.header.is_some_and(|it| it.revision <= 1))
}

/// Adds the slash with which all v2 keys begin, as v2's own commands do.
pub(super) fn path(key: &[u8]) -> Vec<u8> {
    if key.starts_with(b"/") { key.to_vec() } else { [b"/", key].concat() }
}

impl Subject<'_> {
    /// Asks the cluster whether v2 has such keys.
    pub(super) async fn presence(self, client: &Client) -> Presence {
        tokio::time::timeout(PROBE_TIMEOUT, self.probe(client)).await.unwrap_or(Presence::Unknown)
    }

    async fn probe(self, client: &Client) -> Presence {
        let path = path(self.key);
        // The first entry may be the directory that the prefix names.
        let request =
            FindRequest { v2: true, prefix: path.clone().into(), limit: 2, ..Default::default() };
        let page = match client.find(request).await {
            Ok(Some(page)) => page,
            Ok(None) => return self.probe_go(client, &path).await,
            Err(error) if error.is_text(V2_IS_OFF) => return self.probe_off(client, &path).await,
            Err(_) => return Presence::Unknown,
        };
        if page.entries.iter().any(|entry| entry.key != "/" && self.covers(&path, &entry.key)) {
            return Presence::Found;
        }
        // The member has left out the keys that the user may not read.
        if is_partly_refused(client, true, &path).await {
            return Presence::Unknown;
        }
        if !self.includes_past {
            return Presence::Absent;
        }

        let request = ChangesRequest {
            key: path.into(),
            is_prefix: self.is_prefix,
            v2: true,
            ..ChangesRequest::default()
        };
        match has_changes(client, request).await {
            Some(true) => Presence::Found,
            Some(false) => Presence::Absent,
            None => Presence::Unknown,
        }
    }

    /// Keys remain after v2 is switched off, but the member tells only whether a whole name is used.
    async fn probe_off(self, client: &Client, path: &[u8]) -> Presence {
        let last_slash = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
        let is_whole_name = !self.is_prefix && !path.ends_with(b"/");
        let name = if is_whole_name { path } else { &path[..last_slash] };
        match client.v2_keys_exist(&String::from_utf8_lossy(name), false).await {
            Ok(Some(false) | None) => Presence::Absent,
            Ok(Some(true)) | Err(_) => Presence::Unknown,
        }
    }

    /// Lists the directory in which the keys would be.
    async fn probe_go(self, client: &Client, path: &[u8]) -> Presence {
        let Ok(v2) = client.v2_as_user() else { return Presence::Unknown };
        let directory = &path[..=path.iter().rposition(|byte| *byte == b'/').unwrap_or(0)];
        let nodes = match v2.keys().get(directory, etch_client::v2::Get::default()).await {
            Ok(response) => response.node.nodes.unwrap_or_default(),
            Err(error) if NOT_FOUND.iter().any(|code| error.is_code(*code)) => Vec::new(),
            // Without `--enable-v2`, the response is a page that says "not found". A gRPC proxy, for
            // which listing the members fails, sends the same page whatever the cluster has.
            Err(etch_client::v2::Error::InvalidJson)
                if client.cluster_members(false).await.is_ok() =>
            {
                return Presence::Absent;
            }
            Err(_) => return Presence::Unknown,
        };
        if nodes.iter().any(|node| self.covers(path, node.key.as_bytes())) {
            return Presence::OnGo;
        }
        // Go's etcd does not tell which keys were deleted.
        if self.includes_past { Presence::Unknown } else { Presence::Absent }
    }

    /// Whether a v2 key or directory belongs to the subject, whose v2 name is `path`.
    fn covers(self, path: &[u8], key: &[u8]) -> bool {
        key.strip_prefix(path).is_some_and(|rest| self.is_prefix || matches!(rest, b"" | b"/"))
    }
}

/// Whether the member says that the user may not read all keys under a prefix.
pub(super) async fn is_partly_refused(client: &Client, is_v2: bool, prefix: &[u8]) -> bool {
    let Ok(Some(rights)) = client.rights(is_v2).await else { return false };
    let store = if is_v2 { rights.v2 } else { rights.v3 };
    store.is_some_and(|store| !browse::covers(&store.readable, prefix))
}

/// Whether the cluster knows a change that matches; `None` if it cannot tell.
pub(super) async fn has_changes(client: &Client, mut request: ChangesRequest) -> Option<bool> {
    request.limit = 1;
    loop {
        let page = client.changes(request.clone()).await.ok()??;
        if !page.changes.is_empty() || page.next.is_none() {
            return Some(!page.changes.is_empty());
        }
        request.before = page.next;
    }
}

/// Reads v2 keys in pages, in order and without directories. v2 has no revisions, so each page
/// shows the keys at the time of its request.
pub(super) struct Pages<'a> {
    client: &'a Client,
    /// The request for the next page; `None` after the last one.
    next: Option<FindRequest>,
}

impl<'a> Pages<'a> {
    /// Reads the keys under `prefix`. `request` says which of them, and whether with their values.
    /// As with a range of v3, the user must be allowed to read them all.
    pub(super) async fn open(
        client: &'a Client,
        prefix: &[u8],
        request: FindRequest,
    ) -> Result<Self, Stop> {
        let prefix = path(prefix);
        if is_partly_refused(client, true, &prefix).await {
            let text = format!("permission denied for v2 keys under {}", escape(&prefix));
            let remedy = "log in with --user as a v2 user who may read them all, or, while only v3 \
                          auth is on, as v3's root";
            return Err(Stop::error(FAILED, text).with_hint(remedy));
        }

        let request =
            FindRequest { v2: true, prefix: prefix.into(), limit: PAGE_ENTRIES, ..request };
        Ok(Self { client, next: Some(request) })
    }

    /// Returns the next page, which may be empty; `None` after the last one.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<PageEntry>>, Stop> {
        let Some(request) = self.next.take() else { return Ok(None) };
        let Some(mut page) = self.client.find(request.clone()).await.map_err(failed)? else {
            let stop = Stop::error(FAILED, "--v2 needs an endpoint that runs etch");
            return Err(stop.with_hint("on Go's etcd, `etcdctl ls --recursive` lists the v2 keys"));
        };
        if !page.next.is_empty() {
            self.next = Some(FindRequest { from: page.next, ..request });
        }
        page.entries.retain(|entry| !entry.is_folder);
        Ok(Some(page.entries))
    }
}
