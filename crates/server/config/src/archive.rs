//! The settings of the archive.

use std::ops::RangeInclusive;
use std::time::Duration;

use archive::{Location, Recipient};
use goflag::duration::parse_with_days;

use crate::flags::{FLAG, Flags};
use crate::load::{ConfigError, Note, Settings};

const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(3_600);

/// `--archive-url`, and the flags that go with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Archive {
    /// `--archive-url`.
    pub location: Location,
    /// `--archive-interval`.
    pub interval: Duration,
    /// `--archive-retention`; `None` keeps everything.
    pub retention: Option<Duration>,
    /// `--archive-recipient`; empty for no encryption.
    pub recipients: Vec<Recipient>,
}

impl Archive {
    /// Returns `None` without `--archive-url`. No error repeats a URL or a key, which may be secret.
    pub(crate) fn read(
        flags: &Flags,
        settings: &Settings,
        notes: &mut Vec<Note>,
    ) -> Result<Option<Self>, ConfigError> {
        let invalid = |flag: &str, why: &str| {
            ConfigError::Verify(format!("invalid value for --{flag}: {why}"))
        };
        let recipients =
            flags.archive_recipient.iter().map(|key| key.parse()).collect::<Result<_, _>>();
        let recipients = recipients.map_err(|why| invalid("archive-recipient", why))?;
        let retention = parse_with_days(&flags.archive_retention).ok_or_else(|| {
            invalid(
                "archive-retention",
                "expected a duration such as 36h or 7d, or 0 to keep everything",
            )
        })?;
        let interval = parse_with_days(&flags.archive_interval).filter(|it| INTERVALS.contains(it));
        let interval = interval
            .ok_or_else(|| invalid("archive-interval", "expected a duration from 100ms to 1h"))?;
        let url = flags.archive_url.as_str();
        if url.is_empty() {
            let others = [FLAG.archive_interval, FLAG.archive_retention, FLAG.archive_recipient];
            let message = "setting has no effect without --archive-url";
            notes.extend(settings.warn_if_given(&others, message));
            return Ok(None);
        }
        let location = url.parse().map_err(|why| invalid("archive-url", why))?;
        let count = flags.archive_retention.strip_suffix(['m', 'M']);
        if let Some(count @ 1..) = count.and_then(|count| count.parse::<u16>().ok()) {
            let note = Note::advice("the unit m in --archive-retention means minutes, not months");
            notes.push(note.with("hint", format!("for months, write {}d", 30 * u32::from(count))));
        }
        Ok(Some(Self {
            location,
            interval,
            retention: Some(retention).filter(|it| !it.is_zero()),
            recipients,
        }))
    }
}
