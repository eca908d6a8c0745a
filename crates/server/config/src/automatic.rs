//! The settings that go with `--initial-cluster-state=auto`.

use std::path::PathBuf;

use archive::HistoryId;
use chrono::DateTime;

use crate::flags::{FLAG, Flag};
use crate::load::{ConfigError, Note, Settings};
use crate::settings::{ClusterState, Config};

/// `--archive-restore`: what members do if none of them has data, but the archive does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ArchiveRestore {
    /// They wait for the operator.
    #[default]
    Wait,
    /// They restore the archive's newest state.
    Auto,
    /// They start empty.
    Never,
}

/// How members bootstrap, join and recover by themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Automatic {
    /// `--join-secret-file`.
    pub secret_file: Option<PathBuf>,
    /// `--recover-from`: a member ID.
    pub recover_from: Option<u64>,
    /// `--set-aside`: member IDs.
    pub set_aside: Vec<u64>,
    /// `--rejoin-after-removal=false`.
    pub stays_removed: bool,
    /// `--archive-restore`.
    pub restore: ArchiveRestore,
    /// `--restore-snapshot`.
    pub restore_snapshot: Option<PathBuf>,
    /// `--archive-restore-time`, in milliseconds since the Unix epoch.
    pub restore_unix_ms: Option<u64>,
    /// `--archive-restore-history`.
    pub restore_history: Option<HistoryId>,
    /// `--archive-identity-file`.
    pub identity_file: Option<PathBuf>,
}

impl Automatic {
    /// Returns the flag that asks for a particular state to be restored, if one is set.
    #[must_use]
    pub fn restore_flag(&self) -> Option<&'static str> {
        let snapshot = self.restore_snapshot.as_ref().map(|_| "--restore-snapshot");
        snapshot
            .or(self.restore_unix_ms.map(|_| "--archive-restore-time"))
            .or(self.restore_history.map(|_| "--archive-restore-history"))
    }

    pub(crate) fn read(
        settings: &Settings,
        config: &Config,
        notes: &mut Vec<Note>,
    ) -> Result<Self, ConfigError> {
        let flags = &config.flags;
        let automatic = Self {
            secret_file: flags.join_secret_file.clone(),
            recover_from: parsed(
                settings,
                &FLAG.recover_from,
                "a member ID in hexadecimal",
                |id| u64::from_str_radix(id, 16).ok(),
            )?,
            set_aside: parsed(
                settings,
                &FLAG.set_aside,
                "comma-separated member IDs in hexadecimal",
                |ids| ids.split(',').map(|id| u64::from_str_radix(id.trim(), 16).ok()).collect(),
            )?
            .unwrap_or_default(),
            stays_removed: !flags.rejoin_after_removal,
            restore_snapshot: flags.restore_snapshot.clone(),
            restore_unix_ms: parsed(
                settings,
                &FLAG.archive_restore_time,
                "a time with a zone, such as 2026-12-24T17:59:00Z",
                |time| DateTime::parse_from_rfc3339(time).ok()?.timestamp_millis().try_into().ok(),
            )?,
            restore_history: parsed(
                settings,
                &FLAG.archive_restore_history,
                "a history as `etcdutl archive list` shows it",
                HistoryId::parse,
            )?,
            restore: flags.archive_restore,
            identity_file: flags.archive_identity_file.clone(),
        };
        if config.flags.initial_cluster_state == ClusterState::Auto {
            let error =
                automatic.error(config).map(|text| format!("--initial-cluster-state=auto {text}"));
            return error.map_or(Ok(automatic), |text| Err(ConfigError::Verify(text)));
        }
        if let Some(flag) = automatic.restore_flag() {
            return Err(ConfigError::Verify(format!("{flag} needs --initial-cluster-state=auto")));
        }
        let others = [
            FLAG.join_secret_file,
            FLAG.recover_from,
            FLAG.set_aside,
            FLAG.rejoin_after_removal,
            FLAG.archive_restore,
            FLAG.archive_identity_file,
        ];
        let message = "setting has no effect without --initial-cluster-state=auto";
        notes.extend(settings.warn_if_given(&others, message));
        Ok(Self::default())
    }

    fn error(&self, config: &Config) -> Option<&'static str> {
        let checks_certificates =
            config.flags.listen_peer_urls.iter().all(|url| url.scheme().is_tls())
                && config.security.peers.as_ref().is_some_and(|tls| tls.trusted_ca.is_some());
        let restores = self.restore == ArchiveRestore::Auto;
        let has_target = self.restore_unix_ms.is_some() || self.restore_history.is_some();
        let is_encrypted = config.archive.as_ref().is_some_and(|it| !it.recipients.is_empty());
        let errors = [
            (
                !checks_certificates && self.secret_file.is_none(),
                "needs a way to authorise members: set --peer-trusted-ca-file and https peer URLs, or --join-secret-file",
            ),
            (
                config.flags.initial_cluster.is_empty(),
                "does not work with discovery; list the members in --initial-cluster",
            ),
            (
                config.flags.wal_dir.is_some(),
                "needs the WAL inside the data directory; move it to member/wal and remove --wal-dir",
            ),
            (
                config.flags.force_new_cluster,
                "does not work with --force-new-cluster; use --recover-from or `etcdutl recover`",
            ),
            (
                config.learners_max() == 0,
                "adds members as learners; set --max-learners to 1 or more",
            ),
            (
                restores && config.archive.is_none(),
                "with --archive-restore=auto needs --archive-url",
            ),
            (
                restores && is_encrypted && self.identity_file.is_none(),
                "with --archive-restore=auto needs --archive-identity-file, because the archive is encrypted",
            ),
            (
                has_target && self.restore_snapshot.is_some(),
                "restores either --restore-snapshot or a time or history of the archive; remove one",
            ),
            (
                has_target && config.archive.is_none(),
                "with --archive-restore-time or --archive-restore-history needs --archive-url",
            ),
            (
                has_target && is_encrypted && self.identity_file.is_none(),
                "needs --archive-identity-file to restore a time or history, because the archive is encrypted",
            ),
        ];
        errors.into_iter().find_map(|(applies, text)| applies.then_some(text))
    }
}

/// Parses a flag, unless it is empty.
fn parsed<T>(
    settings: &Settings,
    flag: &Flag,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, ConfigError> {
    let invalid =
        || ConfigError::Verify(format!("invalid value for --{}: expected {expected}", flag.name));
    let text = Some(settings.text(flag)).filter(|text| !text.is_empty());
    text.map(|text| parse(text).ok_or_else(invalid)).transpose()
}
