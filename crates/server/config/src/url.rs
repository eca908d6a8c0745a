//! The URLs in flags, which `gourl` parses.

pub use gourl::{EndpointUrl, Scheme, UrlError, without_password};

/// Joins URLs with commas.
#[must_use]
pub fn join(urls: &[EndpointUrl]) -> String {
    texts(urls).join(",")
}

/// Returns the URLs as strings.
#[must_use]
pub fn texts(urls: &[EndpointUrl]) -> Vec<String> {
    urls.iter().map(|url| url.as_str().to_owned()).collect()
}
