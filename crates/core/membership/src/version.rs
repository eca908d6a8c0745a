//! The cluster version, which all members support (internals/peer-protocol.md).

use std::fmt;

/// A cluster version; the patch level is always 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterVersion {
    /// Major version, such as 3 in `3.5`.
    pub major: u16,
    /// Minor version, such as 5 in `3.5`.
    pub minor: u16,
}

impl ClusterVersion {
    /// The oldest release that can share a cluster with etch or take over its files.
    pub const V3_4: Self = Self { major: 3, minor: 4 };
    /// The last release with the v2 API.
    pub const V3_5: Self = Self { major: 3, minor: 5 };
    /// The first release that records the version of the database's layout (the *storage version*).
    /// It has no v2 store, but is the last release to apply the v2 log entries that publish a
    /// member or set the cluster version.
    pub const V3_6: Self = Self { major: 3, minor: 6 };
    /// The first release that cannot apply any log entry with a v2 request.
    pub const V3_7: Self = Self { major: 3, minor: 7 };
    /// The highest cluster version that etch serves.
    pub const NEWEST: Self = Self { major: 3, minor: 8 };

    /// Whether Go etcd of this version has the v2 store.
    #[must_use]
    pub fn has_v2(self) -> bool {
        self <= Self::V3_5
    }

    /// Returns the next minor version.
    #[must_use]
    pub fn next(self) -> Self {
        Self { minor: self.minor.saturating_add(1), ..self }
    }

    /// Returns the storage version (the version of the database's layout) that belongs to the
    /// cluster version `cluster`. All versions before 3.6 have the same layout, which is reported
    /// as 3.5. The result is also 3.5 if the cluster has no version yet.
    #[must_use]
    pub fn storage(cluster: Option<Self>) -> Self {
        cluster.map_or(Self::V3_5, |version| version.max(Self::V3_5))
    }

    /// Builds a cluster version from its major and minor version.
    #[must_use]
    pub fn new(major: u16, minor: u16) -> Self {
        Self { major, minor }
    }

    /// Parses `major.minor.patch`, optionally followed by `-pre` or `+build`. The patch level is
    /// ignored. `None` for any other text.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let core = text.split(['-', '+']).next()?;
        let mut parts = core.split('.');
        let major = parts.next()?;
        let minor = parts.next()?;
        let patch = parts.next()?;
        if parts.next().is_some() {
            return None;
        }

        number(patch)?;
        Some(Self { major: number(major)?, minor: number(minor)? })
    }
}

fn number(digits: &str) -> Option<u16> {
    // `str::parse` alone would accept a plus sign.
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.0", self.major, self.minor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_parse_and_print() {
        let cases = [
            ("3.4.0", Some((3, 4))),
            ("3.5.12", Some((3, 5))),
            ("3.6.0-rc.1", Some((3, 6))),
            ("3.6.0+git", Some((3, 6))),
            ("3.4", None),
            ("3.4.0.1", None),
            ("", None),
            ("a.b.c", None),
            ("+3.4.0", None),
            ("3..0", None),
            ("99999.0.0", None),
        ];
        for (text, expected) in cases {
            let expected = expected.map(|(major, minor)| ClusterVersion::new(major, minor));
            assert_eq!(ClusterVersion::parse(text), expected, "{text:?}");
        }
        assert_eq!(ClusterVersion::new(3, 4).to_string(), "3.4.0");
        assert!(ClusterVersion::new(3, 10) > ClusterVersion::new(3, 9));
    }
}
