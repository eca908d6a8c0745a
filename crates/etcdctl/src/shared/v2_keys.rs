//! Finds and reads v2 keys for the commands that have the flag `--v2`. Without that flag,
//! `ETCDCTL_API` selects the API.
//!
//! Invariants: no command shows an empty v3 for keys that are in v2, unless the user chose v3.
//! Source:     decision 0042.

use cli::{Flag, Kind, Stop, escape};
use discovery::{UnreadV2, V2Holds, Verdict, has_changes, is_refusal, v3_has_keys};
use etch_client::browse::{self, FindRequest, PageEntry};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::history::ChangesRequest;
use etch_client::{Client, Code, HiddenNames};

use super::range::Range;
use super::session::{FAILED, Session, failed};
use crate::choose::by_data;

pub(crate) const V2: Flag = Flag::new(&["v2"], Kind::Switch, "read the keys of the v2 API");

/// The keys that a command is about.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) is_prefix: bool,
    /// Whether deleted keys count too.
    pub(crate) includes_past: bool,
}

/// Adds the slash with which all v2 keys begin, as v2's own commands do.
pub(crate) fn path(key: &[u8]) -> Vec<u8> {
    if key.starts_with(b"/") { key.to_vec() } else { [b"/", key].concat() }
}

impl Subject<'_> {
    /// Whether a command that only reads takes these keys from v2.
    pub(crate) async fn is_read_from_v2(self, session: &Session) -> Result<bool, Stop> {
        let (flags, client) = (&session.call.flags, &session.client);
        if flags.is_given("v2") || !self.is_only_in_v2(client).await? {
            return Ok(flags.is("v2"));
        }

        let v3_has_keys = v3_has_keys(client).await.map_err(failed)?;
        if Verdict::of(v3_has_keys, V2Holds::OtherAnswer) == Verdict::Conflict {
            return Err(by_data::conflict(self.key));
        }
        by_data::note_v2();
        Ok(true)
    }

    /// Whether v3 has no such keys, although v2 has some or may have them.
    pub(crate) async fn is_only_in_v2(self, client: &Client) -> Result<bool, Stop> {
        let Range { key, end } = match self.is_prefix {
            true => Range::with_prefix(self.key),
            false => Range { key: self.key.to_vec(), end: Vec::new() },
        };
        let (key, range_end) = (key.into(), end.into());
        let request = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
        match client.range(request).await {
            Ok(found) if found.count == 0 => {}
            Err(error) if !is_refusal(&error) => return Err(failed(error)),
            // The command itself reports a refusal.
            _ => return Ok(false),
        }
        if self.includes_past && self.has_past(client, self.key, false).await? {
            return Ok(false);
        }

        let path = path(self.key);
        if self.is_live_in_v2(client, &path).await? {
            return Ok(true);
        }
        Ok(self.includes_past && self.has_past(client, &path, true).await?)
    }

    async fn has_past(self, client: &Client, key: &[u8], v2: bool) -> Result<bool, Stop> {
        let (key, is_prefix) = (key.to_vec().into(), self.is_prefix);
        let request = ChangesRequest { key, is_prefix, v2, ..ChangesRequest::default() };
        Ok(has_changes(client, request, |_| true).await.map_err(failed)? == Some(true))
    }

    async fn is_live_in_v2(self, client: &Client, path: &[u8]) -> Result<bool, Stop> {
        // The keys with a prefix are in the directory before its last slash.
        let last_slash = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
        let name = if self.is_prefix { &path[..=last_slash] } else { path };

        match by_data::read_v2(client, name).await {
            Ok(Some(directory)) if self.is_prefix => {
                let mut nodes = directory.nodes.iter().flatten();
                if nodes.any(|node| node.key.as_bytes().starts_with(path)) {
                    return Ok(true);
                }

                // A listing omits the names that begin with an underscore.
                let hidden = client.v2_hidden_names(&String::from_utf8_lossy(name)).await;
                Ok(match hidden.map_err(failed)? {
                    HiddenNames::Listed(all) => {
                        all.iter().any(|it| it.as_bytes().starts_with(path))
                    }
                    HiddenNames::Withheld => name == path,
                    HiddenNames::Unknown => false,
                })
            }
            Ok(node) => Ok(node.is_some()),
            Err(failure) => {
                let state = UnreadV2::under(client, &by_data::name(name), &failure).await;
                Ok(state.map_err(failed)?.may_differ(false))
            }
        }
    }
}

/// Whether the member says that the user may not read all keys under a prefix.
pub(crate) async fn is_partly_refused(client: &Client, is_v2: bool, prefix: &[u8]) -> bool {
    let Ok(Some(rights)) = client.rights(is_v2).await else { return false };
    let store = if is_v2 { rights.v2 } else { rights.v3 };
    store.is_some_and(|store| !browse::covers(&store.readable, prefix))
}

/// Reads v2 keys in pages, in order and without directories. v2 has no revisions, so each page
/// shows the keys at the time of its request.
pub(crate) struct Pages(browse::FindPages);

impl Pages {
    /// Reads the keys under `prefix`. `request` says which of them, and whether with their values.
    /// As with a range of v3, the user must be allowed to read them all.
    pub(crate) async fn open(
        client: &Client,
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

        Ok(Self(client.find_all(FindRequest { v2: true, prefix: prefix.into(), ..request })))
    }

    /// Returns the next page, which may be empty; `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<PageEntry>>, Stop> {
        let page = self.0.next().await.map_err(|error| match error.code() {
            Some(Code::Unimplemented) => {
                let remedy =
                    "on Go's etcd, `ETCDCTL_API=2 etcdctl ls --recursive` lists the v2 keys";
                Stop::error(FAILED, "--v2 needs an endpoint that runs etch").with_hint(remedy)
            }
            _ => failed(error),
        })?;
        Ok(page.map(|entries| entries.into_iter().filter(|entry| !entry.is_folder).collect()))
    }
}
