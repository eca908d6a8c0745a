//! The URL of an archive.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

/// Where an archive is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// `file:///DIR`.
    Directory(PathBuf),
    /// `s3://BUCKET/PREFIX`.
    S3 {
        /// The name of the bucket.
        bucket: String,
        /// The prefix in the bucket, without leading or trailing slashes; may be empty.
        prefix: String,
    },
}

impl FromStr for Location {
    type Err = &'static str;

    /// The text after the scheme is taken literally: `%` escapes nothing.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let url = gourl::Url::split(text);
        if url.query.or(url.fragment).is_some() || text.contains(char::is_control) {
            return Err(
                "the URL takes no parameters; select the server with AWS_ENDPOINT_URL and AWS_REGION",
            );
        }

        if url.scheme() == Some("file") {
            if !url.rest.starts_with('/') {
                return Err("the directory must be absolute, as in file:///var/backups/etcd");
            }
            return Ok(Self::Directory(url.rest.into()));
        }

        if url.scheme() != Some("s3") {
            return Err("expected file:///DIR or s3://BUCKET/PREFIX");
        }
        let bucket = url.host;
        let is_name = |letter: char| letter.is_ascii_alphanumeric() || ".-_".contains(letter);
        if url.user.is_some() || bucket.is_empty() || !bucket.chars().all(is_name) {
            return Err(
                "s3:// must be followed by a bucket name; set the server in AWS_ENDPOINT_URL, and \
                the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            );
        }

        let prefix = url.path.trim_matches('/');
        if !prefix.is_empty() && prefix.split('/').any(|name| matches!(name, "" | "." | "..")) {
            return Err("the prefix must not contain //, /./ or /../");
        }
        Ok(Self::S3 { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => write!(f, "file://{}", path.display()),
            Self::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_parsed_from_urls() {
        for (url, expected) in [
            ("file:///var/my backups", Some("file:///var/my backups")),
            ("s3://backups/prod/", Some("s3://backups/prod")),
            ("s3://backups", Some("s3://backups/")),
            ("file://backups", None),
            ("/var/backups", None),
            ("s3://key:secret@backups/prod", None),
            ("s3://localhost:9000/backups", None),
            ("s3://backups/prod?region=x", None),
            ("s3://backups/a/../b", None),
            ("s3:///prod", None),
        ] {
            let parsed = url.parse::<Location>().ok().map(|it| it.to_string());
            assert_eq!(parsed.as_deref(), expected, "{url}");
        }
    }
}
