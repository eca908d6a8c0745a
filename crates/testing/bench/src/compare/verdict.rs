//! Decides whether a row has reached its required result.

use serde::Serialize;

/// A result is near the floor if it is at most this many times the floor.
const NEAR_FLOOR: f64 = 1.5;
/// A latency is the disk's fault if it is at most this many times that of the disk alone.
const NEAR_DISK: f64 = 2.0;

/// The required result of a row.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Bar {
    /// The median of our server is at most this many times the smallest median of the other
    /// servers.
    Ratio(f64),
    /// Like [`Bar::Ratio`], but the verdict says if a missed result is near the floor.
    RatioOrFloor(f64),
    /// The median of our server is at most this value, or near that of the disk alone.
    OwnOrDisk(f64),
    /// The median of our server is at most this value, whatever the other servers reach.
    Own(f64),
    /// The median of our server is at least this value, whatever the other servers reach.
    AtLeast(f64),
}

/// Whether a row of the results table reached its required result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Verdict {
    /// The required result was reached.
    Holds,
    /// The required result was missed.
    Missed,
    /// The required result was missed, but no server could do much better.
    NearFloor,
    /// The row has no required result, or there was no server to compare with.
    Unjudged,
}

impl Bar {
    /// Decides whether the required result was reached. `ours` is the median of our server, and
    /// `ratio` is this median divided by the smallest median of the other servers.
    pub(super) fn judge(self, ours: f64, ratio: Option<f64>) -> Verdict {
        let holds = match self {
            Self::Ratio(bar) | Self::RatioOrFloor(bar) => ratio.map(|ratio| ratio <= bar),
            Self::Own(bar) | Self::OwnOrDisk(bar) => Some(ours <= bar),
            Self::AtLeast(bar) => Some(ours >= bar),
        };
        match holds {
            Some(true) => Verdict::Holds,
            Some(false) => Verdict::Missed,
            None => Verdict::Unjudged,
        }
    }

    /// Returns the verdict for a missed result when the floor is known.
    pub(super) fn excuse(self, ours: f64, floor: f64) -> Verdict {
        match self {
            Self::RatioOrFloor(_) if ours <= floor * NEAR_FLOOR => Verdict::NearFloor,
            Self::OwnOrDisk(_) if ours <= floor * NEAR_DISK => Verdict::Holds,
            _ => Verdict::Missed,
        }
    }

    /// Formats the required result, for example as `<= 1/2.5`, `<= 45 %` or `own <= 4`.
    pub(super) fn text(self) -> String {
        match self {
            Self::Ratio(bar) | Self::RatioOrFloor(bar) => format!("<= {}", ratio_text(bar)),
            Self::OwnOrDisk(bar) => format!("own <= {bar} or {NEAR_DISK} x floor"),
            Self::Own(bar) => format!("own <= {bar}"),
            Self::AtLeast(bar) => format!("own >= {bar}"),
        }
    }
}

impl Verdict {
    /// The verdict as text.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Holds => "holds",
            Self::Missed => "MISSED",
            Self::NearFloor => "MISSED, near the floor",
            Self::Unjudged => "-",
        }
    }
}

/// Formats a ratio: as `1/4.2` if it is below about a third, and otherwise as `0.75` or `1.20`.
pub(super) fn ratio_text(ratio: f64) -> String {
    if ratio > 0.0 && ratio <= 0.42 {
        let text = format!("{:.2}", 1.0 / ratio);
        format!("1/{}", text.trim_end_matches('0').trim_end_matches('.'))
    } else {
        format!("{ratio:.2}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requirements_are_inclusive_and_need_a_baseline() {
        let cases = [
            (Bar::Ratio(0.4), 7.0, Some(0.4), Verdict::Holds),
            (Bar::Ratio(0.4), 7.0, Some(0.41), Verdict::Missed),
            (Bar::Ratio(0.4), 0.1, None, Verdict::Unjudged),
            (Bar::Own(4.0), 4.0, None, Verdict::Holds),
            (Bar::Own(4.0), 4.1, Some(0.1), Verdict::Missed),
            (Bar::AtLeast(4.0), 4.0, None, Verdict::Holds),
            (Bar::AtLeast(4.0), 3.9, Some(9.0), Verdict::Missed),
        ];
        for (bar, ours, ratio, verdict) in cases {
            assert_eq!(bar.judge(ours, ratio), verdict, "{bar:?} {ours} {ratio:?}");
        }
    }

    #[test]
    fn ratios_are_formatted() {
        let cases = [
            (0.4, "1/2.5"),
            (0.25, "1/4"),
            (0.02, "1/50"),
            (0.237, "1/4.22"),
            (0.45, "0.45"),
            (1.0, "1.00"),
            (1.234, "1.23"),
            (0.0, "0.00"),
        ];
        for (ratio, text) in cases {
            assert_eq!(ratio_text(ratio), text);
        }
        assert_eq!(Bar::Ratio(0.2).text(), "<= 1/5");
        assert_eq!(Bar::Own(4.0).text(), "own <= 4");
    }
}
