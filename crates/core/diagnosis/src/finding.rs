//! The kinds of problems, with the severity, cause and remedy of each.

use proto::etch::{ArchiveProgress, Certificate, Finding, MemberState, MembersResponse, Quorum};

use crate::waiting::{Peer, Waiting};

/// How urgent a finding is, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Requests fail now, or data is at risk.
    Critical,
    /// The cluster works, but needs attention.
    Warning,
    /// A check could not be made.
    Unknown,
}

use Severity::{Critical, Unknown, Warning};

impl Severity {
    /// Returns the severity of a finding. A name that this release does not know counts as
    /// [`Severity::Unknown`].
    #[must_use]
    pub fn of(finding: &Finding) -> Self {
        [Critical, Warning].into_iter().find(|it| it.name() == finding.severity).unwrap_or(Unknown)
    }

    /// Returns the value of [`Finding::severity`].
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Critical => "critical",
            Warning => "warning",
            Unknown => "unknown",
        }
    }
}

/// Sorts the findings, the most urgent first. If any finding is critical, this function also sets
/// `may_fail`, the number of members that may fail, to 0. A cluster that is already in trouble must
/// not be said to tolerate a failure.
pub(crate) fn conclude(cluster: &mut MembersResponse) {
    cluster.findings.sort_by_key(Severity::of);
    if let Some(quorum) = &mut cluster.quorum
        && cluster.findings.first().map(Severity::of) == Some(Critical)
    {
        quorum.may_fail = 0;
    }
}

type Member<'a> = &'a MemberState;

pub(crate) enum Problem<'a> {
    /// The number is that of the voters that are still available.
    NoQuorum(u32, Quorum),
    NoLeader,
    LoginBlocked,
    Stalled,
    Down(Member<'a>),
    /// A member is waiting to serve clients, and has no connection to the member given here.
    Missing(Member<'a>),
    Waiting {
        endpoint: &'a str,
        waiting: &'a Waiting,
        is_cluster_serving: bool,
    },
    /// A member that is waiting to serve clients has found another cluster ID at the address of the
    /// member given here. It is unknown which of the two members is in the wrong cluster.
    ClusterMismatch(Member<'a>),
    OpenV2(Vec<Member<'a>>),
    NoFsync(Vec<Member<'a>>),
    ForceNewCluster(Vec<Member<'a>>),
    NotStarted(Member<'a>),
    Foreign(Member<'a>, String),
    ForeignPeers(Member<'a>),
    Isolated(Member<'a>),
    Partition(Member<'a>, Vec<Member<'a>>),
    Lag(Member<'a>, u64),
    /// The member lags because the leader's snapshot fails with this error.
    SnapshotFailing(Member<'a>, &'a str),
    Unready(Member<'a>, &'a str),
    Unchecked(Member<'a>, String),
    /// Holds a learner that could be promoted to be the third voter, if there is any.
    TwoVoters(Option<Member<'a>>),
    Corrupt(Vec<Member<'a>>),
    /// Holds the members, grouped by the snapshot from which they were restored.
    DifferentSnapshots(Vec<Vec<Member<'a>>>),
    /// Holds a member, and the members whose data has another history than its own.
    TwoHistories(Member<'a>, Vec<Member<'a>>),
    /// The text names what takes the space. It is empty if that is unknown.
    NoSpace(Vec<Member<'a>>, &'a str),
    /// Holds the percentage, and the same text.
    Quota(Member<'a>, u64, &'a str),
    /// Holds a prefix, and the writers that its limit holds back.
    PrefixLimited(&'a str, Vec<&'a str>),
    KeyMemory(Member<'a>, u64),
    Damaged(Member<'a>),
    Panicked(Member<'a>, u64),
    SlowDisk(Member<'a>, u64),
    Elections(u64),
    ClockSkew(Member<'a>, Member<'a>, i64),
    Certificate {
        certificate: &'a Certificate,
        users: Vec<Member<'a>>,
        has_expired: bool,
    },
    ClientCertificate {
        certificate: &'a Certificate,
        members: Vec<Member<'a>>,
        has_expired: bool,
    },
    Archive(Member<'a>, &'a ArchiveProgress),
    NoArchiveWriter,
    EndpointDown {
        url: &'a str,
        error: &'a str,
        /// Whether the members' client URLs are known, and this URL is not among them.
        is_unlisted: bool,
    },
    ForeignEndpoint(&'a str),
}

const RESTORE_QUORUM: &str = "Start the members that are down, or repair the network. If a majority is \
    lost for good, stop the rest and run `etcdutl recover DATA_DIR`.";
const CHECK_PEERS: &str =
    "Check firewalls, routes, DNS and peer certificates between the members, in both directions.";
const LISTED_ENDPOINT: &str =
    "Read the end of its member's log, and check the way to it; or remove it from --endpoints.";
const UNLISTED_ENDPOINT: &str = "No member advertises it. If its member was removed, drop it from --endpoints, or \
    add the member again with an empty data directory. Otherwise read that server's log, and check the way to it.";
const FREE_SPACE: &str = "Delete keys, then run `etcdctl compaction REVISION` and `etcdctl defrag --cluster`; \
    or raise --quota-backend-bytes. On etch, `etcdctl du --history` shows what takes the space, and \
    --compact-before-quota keeps history from filling it.";

impl Problem<'_> {
    /// Whether this problem can appear briefly in a healthy cluster, and then go away by itself.
    pub(crate) fn may_pass(&self) -> bool {
        // A timeout may be a brief overload. Any other failure is a definite result.
        if let Self::Down(member) | Self::Unchecked(member, _) = self {
            return member.failure == "timeout";
        }

        matches!(
            self,
            Self::NoLeader
                | Self::Stalled
                | Self::NoArchiveWriter
                | Self::Isolated(_)
                | Self::Partition(..)
                | Self::Lag(..)
                | Self::SnapshotFailing(..)
                | Self::Unready(..)
        )
    }

    #[expect(clippy::too_many_lines, reason = "a table with one entry for each kind")]
    pub(crate) fn describe(&self) -> Finding {
        match self {
            Self::NoQuorum(available, Quorum { voters, needed, .. }) => draft("no-quorum", Critical, &[])
                .amount(*available)
                .cause(format!("only {available} of {voters} voters are available, and {needed} are needed"))
                .remedy(RESTORE_QUORUM),
            Self::NoLeader => draft("no-leader", Critical, &[])
                .cause("the members have not elected a leader")
                .remedy("Check the network between the members, and their disks."),
            Self::LoginBlocked => draft("no-leader", Critical, &[])
                .cause("no endpoint has a leader, so nobody can write or log in with a password")
                .remedy(RESTORE_QUORUM),
            Self::Stalled => draft("stalled", Critical, &[])
                .cause("the leader cannot commit its entries, so writes wait")
                .remedy("A majority must store each entry. Check the disks and the network."),
            Self::Down(it) => draft("down", Warning, &[it])
                .detail(&it.failure_text)
                .cause(unreachable(it))
                .remedy(format!("{} If its data is lost, {}", advice(&it.failure), replace(it))),
            Self::Missing(it) => missing(it),
            Self::Waiting { endpoint, waiting, is_cluster_serving } => {
                waits(endpoint, waiting, *is_cluster_serving)
            }
            Self::ClusterMismatch(it) => draft("cluster-mismatch", Critical, &[it])
                .detail(&it.failure_text)
                .cause(format!("{} and the waiting member belong to different clusters", name_of(it)))
                .remedy("A data directory is from another cluster, or the members were first started with \
                         different --initial-cluster lists or tokens. Run `etcdctl doctor` on each member, \
                         decide which data to keep, and replace the other members."),
            Self::OpenV2(members) => draft("open-v2", Warning, members)
                .cause(format!("v3 auth is on, but anybody can write v2 keys through {}", names(members)))
                .remedy("On etch, restart them without --enable-v2=true (ETCD_ENABLE_V2): v2 keys then need \
                         a login. Or enable v2 auth, and revoke the guest role's write access."),
            Self::NoFsync(members) => draft("no-fsync", Warning, members)
                .cause(format!("--unsafe-no-fsync is set on {}, so a power cut can lose acknowledged writes",
                               names(members)))
                .remedy("Remove the flag (ETCD_UNSAFE_NO_FSYNC), and restart one member at a time."),
            Self::ForceNewCluster(members) => draft("force-new-cluster", Warning, members)
                .cause(format!("--force-new-cluster is still set on {}, so a restart during an outage \
                                removes all other members", names(members)))
                .remedy("Remove the flag (ETCD_FORCE_NEW_CLUSTER) from the configuration. This finding \
                         ends with the next restart."),
            Self::NotStarted(it) => draft("not-started", Warning, &[it])
                .cause(format!("the new member at {} has not started", it.peer_urls.join(", ")))
                .remedy(format!("Start it with the settings that `etcdctl member add` printed; if it exits, \
                                 its log says why. Or run `etcdctl member remove {:x}`.", it.id)),
            Self::Foreign(it, detail) => draft("foreign", Critical, &[it])
                .detail(detail)
                .cause(format!("the server at {}'s address is not that member", name_of(it)))
                .remedy(format!(
                    "It was probably restarted without its data. Save what clients have written to it, \
                     stop it, {}", replace(it))),
            Self::ForeignPeers(it) => draft("foreign-peers", Warning, &[it])
                .cause(format!("another cluster takes {} for one of its members", name_of(it)))
                .remedy("If it was restarted without its data, stop it and run `etcdctl doctor` on the \
                         other members. Otherwise remove its address from that cluster."),
            Self::Isolated(it) => draft("isolated", Warning, &[it])
                .cause(format!("{} is cut off from the leader", name_of(it)))
                .remedy(CHECK_PEERS),
            Self::Partition(it, others) => draft("partition", Warning, &[&[*it], &others[..]].concat())
                .cause(format!("{} has no connection to {}", name_of(it), names(others)))
                .remedy(CHECK_PEERS),
            Self::Lag(it, entries) => draft("lag", Warning, &[it])
                .amount(*entries)
                .cause(format!("{} does not keep up (entries behind: {entries})", name_of(it)))
                .remedy("After a start, let it catch up. Otherwise check its disk, CPU and network."),
            Self::SnapshotFailing(it, error) => draft("snapshot-failing", Warning, &[it])
                .detail(error)
                .cause(format!("{} cannot catch up, because it fails to receive or store the leader's \
                                snapshot", name_of(it)))
                .remedy("Its disk must be writable, with room for the leader's database beside its own. \
                         Otherwise read its log and the leader's, and check any proxy between them."),
            Self::Unready(it, reason) => draft("unready", Warning, &[it])
                .detail(reason)
                .cause(format!("{} is not ready for clients", name_of(it)))
                .remedy("If this lasts, read its log."),
            Self::Unchecked(it, detail) => draft("unchecked", Unknown, &[it])
                .detail(detail)
                .cause(format!("{} cannot be checked from here", name_of(it)))
                .remedy("Run `etcdctl doctor` as root, with an endpoint for each member."),
            Self::TwoVoters(learner) => draft("two-voters", Warning, learner.as_slice())
                .cause("only two members vote, so any failure stops the cluster")
                .remedy(learner.map_or("Add a third one with `etcdctl member add`.".into(), |it| {
                    format!("Run `etcdctl member promote {:x}`.", it.id)
                })),
            Self::Corrupt(members) => draft("corrupt", Critical, members)
                .cause(format!("the data of {} differs, so writes are rejected", names(members)))
                .remedy("Run `etcdctl member replace` for the member with the wrong data, then \
                         `etcdctl alarm disarm`."),
            Self::DifferentSnapshots(groups) => draft("different-snapshots", Critical, &groups.concat())
                .cause(format!(
                    "the members were restored from different snapshots, so their data differs: {}",
                    groups.iter().map(|group| names(group)).collect::<Vec<_>>().join(" against ")))
                .remedy("Save a snapshot from a member with the right data, and restore that one file on \
                         all members."),
            Self::TwoHistories(it, rivals) => draft("two-histories", Critical, &[&[*it], &rivals[..]].concat())
                .cause(format!("{} and {} have data of different clusters with the same IDs, so they ignore \
                                each other", name_of(it), names(rivals)))
                .remedy("One side began empty or from a snapshot. Each may have acknowledged writes, so choose \
                         one. Stop the other side, keep its data directories, and replace its members."),
            Self::NoSpace(members, space) => draft("no-space", Critical, members)
                .detail(space)
                .cause(format!("the quota of {} is full, so puts are rejected", names(members)))
                .remedy(format!("{FREE_SPACE} Then run `etcdctl alarm disarm`.")),
            Self::Quota(it, percent, space) => draft("quota", Warning, &[it])
                .detail(space)
                .amount(*percent)
                .cause(format!("{} uses {percent}% of its quota", name_of(it)))
                .remedy(FREE_SPACE),
            Self::PrefixLimited(prefix, writers) => draft("prefix-limited", Warning, &[])
                .cause("a prefix's limit delays or refuses writes")
                .detail(&format!("\"{prefix}\" holds back {}", writers.join(", ").escape_debug()))
                .remedy("Make these writers write less or delete keys, or raise the limit. \
                         `etcdctl limit list` shows its use."),
            Self::KeyMemory(it, percent) => draft("key-memory", Warning, &[it])
                .amount(*percent)
                .cause(format!("the keys use {percent}% of the memory that {} has for them; from 100% on, \
                                it refuses new keys", name_of(it)))
                .remedy("Delete keys and compact, or raise its memory limit. Members that have more memory \
                         or run Go's etcd keep accepting keys, which can get this member killed."),
            Self::Damaged(it) => draft("damaged", Warning, &[it])
                .cause(format!("{} has a corrupt or unreadable file", name_of(it)))
                .remedy("Its log names the file. Check the disk, and replace the member if it does not \
                         repair itself."),
            Self::Panicked(it, count) => draft("panicked", Warning, &[it])
                .amount(*count)
                .cause(format!("{} has had an internal error, so its archive, DNS, console or tracing \
                                may have stopped", name_of(it)))
                .remedy("Find `panicked` in its log, and report it as a bug. Then restart the member."),
            Self::SlowDisk(it, ms) => draft("slow-disk", Warning, &[it])
                .amount(*ms)
                .cause(format!("{}'s disk is slow: a log sync takes {ms} ms", name_of(it)))
                .remedy("Stop other heavy users of that disk, or move the data to an SSD of its own."),
            Self::Elections(count) => draft("elections", Warning, &[])
                .amount(*count)
                .cause(format!("the leader has changed {count} times in 15 minutes"))
                .remedy("Look for restarts, slow disks, CPU limits and packet loss. On a slow network, \
                         raise --election-timeout."),
            Self::ClockSkew(it, other, ms) => draft("clock-skew", Warning, &[it, other])
                .amount(*ms)
                .cause(format!("{}'s clock is {ms} ms off {}'s", name_of(it), name_of(other)))
                .remedy("Synchronise the clocks with NTP."),
            Self::Certificate { certificate, users, has_expired } => expiry(certificate, users, *has_expired),
            Self::ClientCertificate { certificate, members, has_expired } => client_expiry(certificate, members, *has_expired),
            Self::Archive(writer, progress) => archive(writer, progress),
            Self::NoArchiveWriter => draft("no-archive-writer", Warning, &[])
                .cause("no member that responds writes the archive")
                .remedy("Check the leader's --archive-url and its log."),
            Self::EndpointDown { url, error, is_unlisted } => draft("endpoint-down", Warning, &[])
                .url(url)
                .detail(error)
                .cause(format!("the endpoint {url} does not respond"))
                .remedy(if *is_unlisted { UNLISTED_ENDPOINT } else { LISTED_ENDPOINT }),
            Self::ForeignEndpoint(url) => draft("foreign-endpoint", Critical, &[])
                .url(url)
                .cause(format!("the endpoint {url} belongs to another cluster"))
                .remedy("Remove it from the endpoints of all clients: they see other data there."),
        }
    }
}

/// Describes a member that runs but serves no clients yet. `is_cluster_serving` tells whether other
/// endpoints work.
fn waits(endpoint: &str, waiting: &Waiting, is_cluster_serving: bool) -> Finding {
    let remedy = match (waiting.missing().next(), is_cluster_serving) {
        // No voter is missing. For example, the member has a leader and is still catching up.
        (None, _) => "If this lasts, read its log.",
        // Other endpoints work, so the first suspect is this member's connection to its peers.
        (Some(_), true) => CHECK_PEERS,
        // No endpoint works. After a power cut, for example, the first member to start waits until
        // a majority has started.
        (Some(_), false) => {
            "Start the missing members. If they run, check their peer URLs and the findings about them."
        }
    };

    // If no endpoint works, clients get no service, which is critical. The connection errors are
    // then omitted here, because `waiting_cluster` reports each missing member, with its error, in
    // a separate finding.
    let (severity, detail) =
        if is_cluster_serving { (Warning, waiting.failures()) } else { (Critical, String::new()) };
    draft("waiting", severity, &[])
        .detail(&detail)
        .url(endpoint)
        .cause(format!(
            "the member at {endpoint} runs, but serves no clients: {}",
            waiting.summary()
        ))
        .remedy(remedy)
}

/// Describes a member to which a waiting member (one that serves no clients yet) has no connection.
/// Unlike [`Problem::Down`], the finding does not advise `member replace`, which needs a quorum.
fn missing(member: Member<'_>) -> Finding {
    if member.failure == Peer::UNCONNECTED {
        return draft("partition", Warning, &[member])
            .cause(format!(
                "{} responds, but has no connection to the waiting member",
                name_of(member)
            ))
            .remedy(CHECK_PEERS);
    }

    let remedy = match member.failure.as_str() {
        "refused" => {
            "Start it; if it exits, its log says why. If it runs, compare its --listen-peer-urls \
             with that URL."
        }
        failure => advice(failure),
    };
    draft("down", Warning, &[member])
        .detail(&member.failure_text)
        .cause(unreachable(member))
        .remedy(remedy)
}

/// Says how a member is unreachable. "Does not respond" would be wrong for a failed TLS handshake.
fn unreachable(member: Member<'_>) -> String {
    match member.failure.as_str() {
        "tls" => format!("the TLS handshake with {} fails", name_of(member)),
        _ => format!("{} does not respond", name_of(member)),
    }
}

fn expiry(certificate: &Certificate, users: &[Member<'_>], has_expired: bool) -> Finding {
    let Certificate { purpose, name, ends_unix_ms } = certificate;
    let (draft, verb) = if has_expired {
        (draft("certificate-expired", Critical, users), "expired")
    } else {
        (draft("certificate-expiring", Warning, users), "expires")
    };

    let users = names(users);
    let time = time(*ends_unix_ms);
    let finding = draft
        .cause(format!("the {purpose} certificate {name:?} of {users} {verb} at {time}"))
        .remedy("Replace the file; the member reads it again without a restart.");
    Finding { certificate: Some(certificate.clone()), ..finding }
}

/// An expired certificate is only a warning, because the client may have a new one for its next
/// connection.
fn client_expiry(certificate: &Certificate, members: &[Member<'_>], has_expired: bool) -> Finding {
    let Certificate { name, ends_unix_ms, .. } = certificate;
    let (kind, verb) = if has_expired {
        ("client-certificate-expired", "expired")
    } else {
        ("client-certificate-expiring", "expires")
    };

    let connected = names(members);
    let time = time(*ends_unix_ms);
    let finding = draft(kind, Warning, members)
        .cause(format!("the client {name:?} is connected to {connected} with a certificate that {verb} at {time}"))
        .remedy("Renew the client's certificate, and make the client reconnect. It cannot connect with an expired one.");
    Finding { certificate: Some(certificate.clone()), ..finding }
}

fn archive(writer: Member<'_>, progress: &ArchiveProgress) -> Finding {
    let ArchiveProgress { url, error, safe_unix_ms, .. } = progress;

    if progress.is_ambiguous {
        return draft("archive-ambiguous", Warning, &[writer])
            .cause("a restore from the archive would not take this cluster's history")
            .url(url)
            .detail(error)
            .remedy(format!("Compare the histories with `etcdutl archive list {url}`, then run `etcdutl archive choose`."));
    }

    let draft = if error.is_empty() {
        let cause = format!("the archive is safe only until {}", time(*safe_unix_ms));
        draft("archive-behind", Warning, &[writer]).cause(cause)
    } else {
        draft("archive-failing", Warning, &[writer]).cause("the archive cannot be written")
    };
    draft.url(url).detail(error).remedy(format!("Check that the members can write to {url}."))
}

fn advice(failure: &str) -> &'static str {
    match failure {
        "refused" => "Read the end of its log, and start it again.",
        "timeout" => {
            "Check that its machine runs and is not overloaded, its log, and the firewalls."
        }
        "unreachable" => "Check that its machine runs, and the route to it.",
        "name" => "Check the DNS record of its host name.",
        "tls" => "Check the dates, names and CA of the certificates.",
        // The failure is `other`, which covers every remaining error, such as a connection that
        // breaks or a response from the wrong server. An unknown failure name also gets this
        // advice.
        _ => "Read its log, and check that nothing else uses its port.",
    }
}

fn replace(member: Member<'_>) -> String {
    format!(
        "run `etcdctl member replace {:x}`, and start it with an empty data directory and the \
         printed settings.",
        member.id
    )
}

/// Formats a time in whole seconds.
fn time(unix_ms: i64) -> String {
    gojson::time::format((unix_ms / 1_000).saturating_mul(1_000_000_000))
}

/// Returns a member's name, or its ID if it has no name yet.
#[must_use]
pub fn name_of(member: &MemberState) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() }
}

fn names(members: &[Member<'_>]) -> String {
    let mut names: Vec<_> = members.iter().map(|it| name_of(it)).collect();
    names.sort();
    names.join(", ")
}

/// A finding that still lacks its remedy.
struct Draft(Finding);

fn draft(kind: &str, severity: Severity, members: &[Member<'_>]) -> Draft {
    Draft(Finding {
        kind: kind.to_owned(),
        severity: severity.name().to_owned(),
        member_ids: members.iter().map(|it| it.id).collect(),
        ..Finding::default()
    })
}

impl Draft {
    fn amount(self, amount: impl TryInto<i64>) -> Self {
        Self(Finding { amount: amount.try_into().unwrap_or(i64::MAX), ..self.0 })
    }

    fn url(self, url: &str) -> Self {
        Self(Finding { url: url.to_owned(), ..self.0 })
    }

    fn detail(self, detail: &str) -> Self {
        Self(Finding { detail: detail.to_owned(), ..self.0 })
    }

    fn cause(self, cause: impl Into<String>) -> Self {
        Self(Finding { cause: cause.into(), ..self.0 })
    }

    fn remedy(self, remedy: impl Into<String>) -> Finding {
        Finding { remedy: remedy.into(), ..self.0 }
    }
}
