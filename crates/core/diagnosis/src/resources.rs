//! Problems with data, disks, clocks, space, certificates and the archive.

use std::collections::{BTreeMap, BTreeSet};

use proto::etch::{ArchiveProgress, Certificate, MemberState, MembersResponse};

use crate::finding::Problem;
use crate::report::Report;
use crate::roster::{Roster, Seat};

/// This many recent leader changes are reported as a problem. A rolling restart of three members
/// causes fewer.
const FREQUENT_ELECTIONS: u64 = 4;
/// The largest difference between two members' clocks that is not reported. Go's etcd logs a
/// warning at the same limit.
const CLOCK_SKEW_MAX_MS: i64 = 1_000;
/// A member that uses this much of its quota is reported. Members log a warning at the same level.
const QUOTA_WARNING_PERCENT: u64 = 80;
/// A member whose keys use this much of their memory is reported.
const KEY_MEMORY_WARNING_PERCENT: u64 = 80;
/// A certificate with less than this time left (30 days) is reported. Members log a warning at the
/// same limit.
const CERTIFICATE_WARNING_MS: i64 = 30 * 86_400_000;
/// How far the archive may lag, if the member that writes it reports no limit of its own.
const ARCHIVE_LAG_MAX_MS: i64 = 60_000;

pub(crate) fn problems<'a>(cluster: &'a MembersResponse, roster: &Roster<'a>) -> Vec<Problem<'a>> {
    let responding = roster.seats.iter().filter(|seat| seat.observation.is_some());
    let members: Vec<_> = responding.map(|seat| seat.member).collect();
    let alarmed = |alarm: &str| {
        let found = cluster
            .members
            .iter()
            .filter(|member| member.alarms.iter().any(|raised| raised == alarm));
        Some(Vec::from_iter(found)).filter(|found| !found.is_empty())
    };

    let mut problems = Vec::from_iter(alarmed("CORRUPT").map(Problem::Corrupt));
    problems.extend(different_snapshots(roster));
    // The warning about a nearly full quota adds nothing once the alarm is raised.
    // All members hold the same keys, so any of them can name the cause.
    let cause =
        roster.reports().find_map(|report| report.quota_cause.as_deref()).unwrap_or_default();
    let no_space = alarmed("NOSPACE").map(|members| Problem::NoSpace(members, cause));
    problems.extend(no_space.or_else(|| quota(&members, cause)));
    problems.extend(limited_prefixes(roster));
    problems.extend(key_memory(roster));
    problems.extend(roster.seats.iter().flat_map(reported));

    let elections = roster.reports().map(|report| report.elections).max();
    problems.extend(elections.filter(|count| *count >= FREQUENT_ELECTIONS).map(Problem::Elections));
    problems.extend(reporting(roster, |report| report.has_open_v2).map(Problem::OpenV2));
    problems.extend(reporting(roster, |report| report.skips_syncs).map(Problem::NoFsync));
    problems.extend(reporting(roster, |it| it.forces_new_cluster).map(Problem::ForceNewCluster));
    problems.extend(clocks(roster));
    problems.extend(certificates(&members, cluster.unix_ms));
    problems.extend(archive(&members, roster));
    problems
}

fn reported<'a>(seat: &Seat<'a>) -> Vec<Problem<'a>> {
    let member = seat.member;
    let Some(report) = seat.report() else { return Vec::new() };
    let problems = [
        report.slow_sync_ms().map(|ms| Problem::SlowDisk(member, ms)),
        report.is_damaged.then_some(Problem::Damaged(member)),
        (report.panics > 0).then_some(Problem::Panicked(member, report.panics)),
        report.has_foreign_peers.then_some(Problem::ForeignPeers(member)),
        report.unready.as_deref().map(|reason| Problem::Unready(member, reason)),
    ];
    problems.into_iter().flatten().collect()
}

/// Finds members that were restored from different snapshots. Raft does not notice that their data
/// differs, because their logs are equal.
fn different_snapshots<'a>(roster: &Roster<'a>) -> Option<Problem<'a>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for seat in &roster.seats {
        if let Some(report) = seat.report().filter(|report| report.snapshot_fingerprint != 0) {
            groups.entry(report.snapshot_fingerprint).or_default().push(seat.member);
        }
    }
    (groups.len() > 1).then(|| Problem::DifferentSnapshots(groups.into_values().collect()))
}

/// Finds a member that ignores running peers because their data has another history.
pub(crate) fn two_histories<'a>(roster: &Roster<'a>) -> Option<Problem<'a>> {
    roster.seats.iter().find_map(|seat| {
        let ids = &seat.report()?.rivals;
        let running = roster.seats.iter().filter(|other| other.observation.is_some());
        let rivals = Vec::from_iter(running.map(|it| it.member).filter(|it| ids.contains(&it.id)));
        (!rivals.is_empty()).then_some(Problem::TwoHistories(seat.member, rivals))
    })
}

/// Returns the members whose reports meet a condition, if there are any.
fn reporting<'a>(roster: &Roster<'a>, meets: fn(&Report) -> bool) -> Option<Vec<&'a MemberState>> {
    let seats = roster.seats.iter().filter(|seat| seat.report().is_some_and(meets));
    Some(Vec::from_iter(seats.map(|seat| seat.member))).filter(|members| !members.is_empty())
}

fn quota<'a>(members: &[&'a MemberState], cause: &'a str) -> Option<Problem<'a>> {
    let fill = |member: &&'a MemberState| {
        // Go's etcd counts the whole database file against the quota, etch only the pages in use.
        let bytes = if member.is_go { member.database_bytes } else { member.used_bytes };

        // A member is skipped if its quota is negative, which means that it has none, or if its
        // quota is 0 because it could not be read.
        let percent = bytes.saturating_mul(100).checked_div(member.quota_bytes.try_into().ok()?)?;
        Some((*member, percent))
    };

    let (member, percent) = members.iter().filter_map(fill).max_by_key(|(_, percent)| *percent)?;
    (percent >= QUOTA_WARNING_PERCENT).then_some(Problem::Quota(member, percent, cause))
}

/// Finds the prefixes whose limits hold writers back at any member.
fn limited_prefixes<'a>(roster: &Roster<'a>) -> impl Iterator<Item = Problem<'a>> {
    let mut writers = BTreeMap::<&str, BTreeSet<&str>>::new();
    for held in roster.reports().flat_map(|report| &report.held_prefixes) {
        writers.entry(&held.prefix).or_default().extend(held.writers.iter().map(String::as_str));
    }
    writers
        .into_iter()
        .map(|(prefix, writers)| Problem::PrefixLimited(prefix, Vec::from_iter(writers)))
}

/// Finds the member that has the least room for keys. All members hold the same keys.
fn key_memory<'a>(roster: &Roster<'a>) -> Option<Problem<'a>> {
    let fill = |seat: &Seat<'a>| Some((seat.member, seat.report()?.key_memory_percent));
    let fills = roster.seats.iter().filter_map(fill);

    let (member, percent) = fills.max_by_key(|(_, percent)| *percent)?;
    (percent >= KEY_MEMORY_WARNING_PERCENT).then_some(Problem::KeyMemory(member, percent))
}

/// Compares each member's clock with the median clock.
///
/// A request takes time, so each clock's offset is known only as an interval. Only the gap between
/// two intervals counts as skew, so that a slow response is not mistaken for a wrong clock.
fn clocks<'a>(roster: &Roster<'a>) -> Vec<Problem<'a>> {
    let bounds = |seat: &Seat<'a>| {
        Some((seat.member, seat.observation?.clock_offset_ms.clone()?.into_inner()))
    };
    let mut clocks: Vec<_> = roster.seats.iter().filter_map(bounds).collect();
    clocks.sort_by_key(|(_, bounds)| *bounds);

    // The list is empty if no member's clock could be read.
    let Some(&(median, (low, high))) = clocks.get(clocks.len() / 2) else { return Vec::new() };

    let skew = |(member, (from, to)): (_, (i64, i64))| {
        // The member's clock is either ahead of the median or behind it. If the bounds overlap,
        // neither difference is positive.
        let ms = from.saturating_sub(high).max(low.saturating_sub(to));
        (ms > CLOCK_SKEW_MAX_MS).then_some(Problem::ClockSkew(member, median, ms))
    };
    clocks.into_iter().filter_map(skew).collect()
}

/// Finds the certificates of members and of their clients that have expired or expire soon.
fn certificates<'a>(members: &[&'a MemberState], now_ms: i64) -> Vec<Problem<'a>> {
    let mut problems = Vec::new();
    for (certificate, users) in by_certificate(members, |member| &member.certificates) {
        let left_ms = certificate.ends_unix_ms.saturating_sub(now_ms);
        if left_ms < CERTIFICATE_WARNING_MS {
            problems.push(Problem::Certificate { certificate, users, has_expired: left_ms <= 0 });
        }
    }

    // Members report only those certificates of their clients that are due.
    for (certificate, members) in by_certificate(members, |member| &member.client_certificates) {
        let has_expired = certificate.ends_unix_ms <= now_ms;
        problems.push(Problem::ClientCertificate { certificate, members, has_expired });
    }
    problems
}

/// Returns each certificate once, with the members that report it, in the order of expiry.
fn by_certificate<'a>(
    members: &[&'a MemberState],
    reported: fn(&MemberState) -> &Vec<Certificate>,
) -> impl Iterator<Item = (&'a Certificate, Vec<&'a MemberState>)> + use<'a> {
    let mut groups = BTreeMap::new();
    for member in members {
        for certificate in reported(member) {
            let key = (certificate.ends_unix_ms, &certificate.purpose, &certificate.name);
            let (_, reporters) = groups.entry(key).or_insert((certificate, Vec::new()));
            reporters.push(*member);
            reporters.dedup_by_key(|reporter| reporter.id);
        }
    }
    groups.into_values()
}

fn archive<'a>(members: &[&'a MemberState], roster: &Roster<'a>) -> Option<Problem<'a>> {
    let writers = members.iter().filter_map(|member| Some((*member, member.archive.as_ref()?)));
    // If the leader cannot write the archive, another member takes over, so there can be several
    // writers. Prefer a writer without an error.
    let Some((writer, progress)) = writers.min_by_key(|(_, progress)| !progress.error.is_empty())
    else {
        // A cluster without a leader takes no writes, so it needs no writer.
        let is_expected = roster.leader.is_some() && roster.reports().any(|it| it.has_archive);
        return is_expected.then_some(Problem::NoArchiveWriter);
    };

    let ArchiveProgress { safe_unix_ms, unix_ms, lag_max_ms, .. } = *progress;
    let limit_ms = if lag_max_ms > 0 { lag_max_ms } else { ARCHIVE_LAG_MAX_MS };
    // `safe_unix_ms` is 0 while the writer knows of no time that can be restored. There is then
    // no lag to measure.
    let is_behind = safe_unix_ms > 0 && unix_ms.saturating_sub(safe_unix_ms) > limit_ms;
    (is_behind || !progress.error.is_empty()).then_some(Problem::Archive(writer, progress))
}
