//! Splits a URL into its parts.

/// The characters that Go allows in a host and in user info, besides letters and digits.
const HOST_SYMBOLS: &str = "-._~!$&'()*+,;=:%[]<>\"";
const USER_SYMBOLS: &str = "-._~!$&'()*+,;=:%@";

/// The parts of `scheme://user@host/path?query#fragment` as they are written, with their escapes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Url<'a> {
    scheme: Option<String>,
    /// Everything after `scheme://`.
    pub rest: &'a str,
    /// `name` or `name:password`.
    pub user: Option<&'a str>,
    /// The host with its port, as in Go.
    pub host: &'a str,
    /// The path with its first slash.
    pub path: &'a str,
    /// The query without its `?`.
    pub query: Option<&'a str>,
    /// The fragment without its `#`.
    pub fragment: Option<&'a str>,
}

impl<'a> Url<'a> {
    /// Splits an endpoint, whose scheme is optional: `a:1` is a host with a port. Checks nothing.
    #[must_use]
    pub fn split(text: &'a str) -> Self {
        // gRPC also writes sockets as `unix:path`, but `unix:2379` is a host with that name.
        let socket = text.split_once(':').filter(|(scheme, path)| {
            matches!(*scheme, "unix" | "unixs") && path.parse::<u16>().is_err()
        });

        match text.split_once("://").filter(|_| !text.starts_with('/')).or(socket) {
            Some((scheme, rest)) => Self::of(Some(scheme), rest, true),
            None => Self::of(None, text, true),
        }
    }

    /// Parses a URL as Go does: `a:1` is a scheme with a path. Brackets may hold any host, as in
    /// the Go releases that built etcd 3.4.
    ///
    /// # Errors
    /// Go's description of what is wrong.
    pub fn parse(text: &'a str) -> Result<Self, String> {
        if text.contains(|it: char| it.is_ascii_control()) {
            return Err("net/url: invalid control character in URL".to_owned());
        }
        if text.starts_with(':') {
            return Err("missing protocol scheme".to_owned());
        }

        let (scheme, rest) = match text.split_once(':') {
            Some((scheme, rest)) if is_scheme(scheme) => (Some(scheme), rest),
            _ => (None, text),
        };
        let url = match rest.strip_prefix("//") {
            Some(rest) if scheme.is_some() || !rest.starts_with('/') => {
                Self::of(scheme, rest, true)
            }
            _ => Self::of(scheme, rest, false),
        };
        url.check().map(|()| url)
    }

    fn of(scheme: Option<&str>, rest: &'a str, has_authority: bool) -> Self {
        let cut = |text: &'a str, at| match text.split_once(at) {
            Some((before, behind)) => (before, Some(behind)),
            None => (text, None),
        };
        let (before, fragment) = cut(rest, '#');
        let (before, query) = cut(before, '?');

        let path_start = if has_authority { before.find('/').unwrap_or(before.len()) } else { 0 };
        let (authority, path) = before.split_at(path_start);
        let (user, host) = match authority.rsplit_once('@') {
            Some((user, host)) => (Some(user), host),
            None => (None, authority),
        };
        Self {
            scheme: scheme.map(str::to_ascii_lowercase),
            rest,
            user,
            host,
            path,
            query,
            fragment,
        }
    }

    fn check(&self) -> Result<(), String> {
        check_host(self.host)?;

        let user = self.user.unwrap_or_default();
        if !user.chars().all(|it| it.is_ascii_alphanumeric() || USER_SYMBOLS.contains(it)) {
            return Err("net/url: invalid userinfo".to_owned());
        }
        check_escapes(user)?;

        let first_segment = self.path.split('/').next().unwrap_or_default();
        if self.scheme.is_none() && first_segment.contains(':') {
            return Err("first path segment in URL cannot contain colon".to_owned());
        }

        // Go does not look into the opaque part of a URL such as `mailto:a`.
        if self.scheme.is_none() || first_segment.is_empty() {
            check_escapes(self.path)?;
        }
        check_escapes(self.fragment.unwrap_or_default())
    }

    /// Returns the scheme in lower case.
    #[must_use]
    pub fn scheme(&self) -> Option<&str> {
        self.scheme.as_deref()
    }

    /// Returns the host without port and brackets. The `%25` before a zone is unescaped (RFC 6874).
    #[must_use]
    pub fn hostname(&self) -> String {
        split_host(self.host).0.replace("%25", "%")
    }

    /// Returns what follows the host's colon, which may be nothing.
    #[must_use]
    pub fn port(&self) -> Option<&'a str> {
        split_host(self.host).1
    }

    /// Returns the port, or `default` if there is none. Returns `None` for an invalid port.
    #[must_use]
    pub fn port_or(&self, default: u16) -> Option<u16> {
        self.port().map_or(Some(default), |port| port.parse().ok())
    }

    /// Returns the user's name and password.
    #[must_use]
    pub fn credentials(&self) -> Option<(&'a str, Option<&'a str>)> {
        let user = self.user?;
        Some(user.split_once(':').map_or((user, None), |(name, password)| (name, Some(password))))
    }

    /// Whether there is user info, a query or a fragment.
    #[must_use]
    pub fn has_extras(&self) -> bool {
        self.user.or(self.query).or(self.fragment).is_some()
    }
}

/// Returns a setting without the password, if it is a URL with one, so that it can be logged.
#[must_use]
pub fn without_password(text: &str) -> String {
    let url = Url::split(text);
    match (url.scheme(), url.credentials()) {
        (Some(_), Some((name, Some(password)))) => {
            text.replacen(&format!("{name}:{password}@"), &format!("{name}:xxxxx@"), 1)
        }
        _ => text.to_owned(),
    }
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "+-.".contains(it))
}

/// Splits `host:port` or `host`, and removes the brackets of an IPv6 address. Checks nothing.
#[must_use]
pub fn split_host(text: &str) -> (&str, Option<&str>) {
    let (name, port) = match text.rsplit_once(':') {
        Some((name, port)) if !port.contains(']') => (name, Some(port)),
        _ => (text, None),
    };
    (name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name), port)
}

fn check_host(host: &str) -> Result<(), String> {
    let (name, behind) = match host.strip_prefix('[') {
        Some(bracketed) => bracketed.rsplit_once(']').ok_or("missing ']' in host")?,
        None => host.split_at(host.rfind(':').unwrap_or(host.len())),
    };
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    if !behind.is_empty() && !behind.strip_prefix(':').is_some_and(is_port) {
        return Err(format!("invalid port {behind:?} after host"));
    }

    // Only a zone begins with `%`, and it belongs in brackets.
    let is_allowed = |it: char| match it {
        '%' => host.starts_with('['),
        _ => !it.is_ascii() || it.is_ascii_alphanumeric() || HOST_SYMBOLS.contains(it),
    };
    match name.chars().find(|it| !is_allowed(*it)) {
        Some(bad) => Err(format!("invalid character {:?} in host name", bad.to_string())),
        None => Ok(()),
    }
}

fn check_escapes(text: &str) -> Result<(), String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    match text.split('%').skip(1).find(|rest| !is_escape(rest)) {
        Some(rest) => Err(format!("invalid URL escape \"%{rest:.2}\"")),
        None => Ok(()),
    }
}
