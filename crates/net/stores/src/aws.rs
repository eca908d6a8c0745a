//! Finds keys, region and endpoint where the AWS tools look: in environment variables, and then in
//! the files `~/.aws/credentials` and `~/.aws/config`. `object_store` handles container and
//! instance roles, which come last.

use std::collections::BTreeMap;
use std::io;

/// Profile settings that need an external program or another login, which etch does not support.
const UNSUPPORTED: [&str; 4] = ["credential_process", "role_arn", "sso_session", "sso_start_url"];
/// Environment variables that name a container role.
const ROLE_VARIABLES: [&str; 3] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// The access key, the secret key, and a session token.
    pub(crate) keys: Option<(String, String, Option<String>)>,
    pub(crate) region: Option<String>,
    pub(crate) endpoint: Option<String>,
    /// The contents of the file with additional CAs.
    pub(crate) ca_bundle: Option<String>,
}

type Profile = BTreeMap<String, String>;

impl Settings {
    /// Reads the variables of this process, and the files as they are now.
    pub(crate) fn current() -> Result<Self, String> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        Self::read(&variable, &|path| std::fs::read_to_string(path))
    }

    fn read(
        variable: &dyn Fn(&str) -> Option<String>,
        file: &dyn Fn(&str) -> io::Result<String>,
    ) -> Result<Self, String> {
        let profile = read_profile(variable, file)?;
        let setting = |variables: &[&str], name: &str| {
            variables.iter().find_map(|it| variable(it)).or_else(|| profile.get(name).cloned())
        };
        let keys = match keys_of(&|name| variable(&name.to_uppercase()))? {
            None => keys_of(&|name| profile.get(name).cloned())?,
            keys => keys,
        };
        let has_role = ROLE_VARIABLES.iter().any(|name| variable(name).is_some());
        if keys.is_none() && !has_role {
            const REMEDY: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            if let Some(name) = UNSUPPORTED.iter().find(|name| profile.contains_key(**name)) {
                return Err(format!(
                    "the AWS profile has {name}, which is not supported; {REMEDY}"
                ));
            }
            if variable("AWS_EC2_METADATA_DISABLED")
                .is_some_and(|it| it.eq_ignore_ascii_case("true"))
            {
                return Err(format!("there are no credentials for S3; {REMEDY}"));
            }
        }
        let ca_bundle = setting(&["AWS_CA_BUNDLE"], "ca_bundle")
            .map(|path| file(&path).map_err(|error| format!("read {path}: {error}")));
        Ok(Self {
            keys,
            region: setting(&["AWS_REGION", "AWS_DEFAULT_REGION"], "region"),
            endpoint: setting(
                &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"],
                "endpoint_url",
            ),
            ca_bundle: ca_bundle.transpose()?,
        })
    }
}

fn keys_of(
    get: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<(String, String, Option<String>)>, String> {
    match (get("aws_access_key_id"), get("aws_secret_access_key")) {
        (Some(id), Some(secret)) => Ok(Some((id, secret, get("aws_session_token")))),
        (None, None) => Ok(None),
        _ => Err("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set, or neither".into()),
    }
}

/// Returns the settings of the chosen profile. Those in the credentials file take precedence.
fn read_profile(
    variable: &dyn Fn(&str) -> Option<String>,
    file: &dyn Fn(&str) -> io::Result<String>,
) -> Result<Profile, String> {
    let (chosen, mut profile) = (variable("AWS_PROFILE"), Profile::new());
    let name = chosen.as_deref().unwrap_or("default");
    for (path, usual) in
        [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")]
    {
        let usual = || variable("HOME").map(|home| format!("{home}/.aws/{usual}"));
        let Some(path) = variable(path).or_else(usual) else { continue };
        match file(&path) {
            Ok(text) => profile.extend(section(&text, name)),
            // A service may not be allowed to read its home directory.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
                ) => {}
            Err(error) => return Err(format!("read {path}: {error}")),
        }
    }
    if chosen.is_some() && profile.is_empty() {
        return Err(format!(
            "AWS_PROFILE is {name:?}, but no readable AWS config or credentials file has that \
             profile"
        ));
    }
    Ok(profile)
}

/// Returns the settings under `[NAME]` or `[profile NAME]`.
fn section(text: &str, name: &str) -> Profile {
    let (mut is_wanted, mut profile) = (false, Profile::new());
    for line in text.trim_start_matches('\u{feff}').split(['\n', '\r']).map(str::trim) {
        if let Some((heading, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_wanted = heading.trim().trim_start_matches("profile ").trim() == name;
        } else if is_wanted && let Some((key, value)) = line.split_once('=') {
            // The values that etch uses never contain quotes, or a comment character after a space.
            let value =
                [" #", " ;"].iter().fold(value, |it, sign| it.split(sign).next().unwrap_or(it));
            profile.insert(
                key.trim().to_lowercase(),
                value.trim().trim_matches(['"', '\'']).to_owned(),
            );
        }
    }
    profile.retain(|key, value| !value.is_empty() && !key.starts_with(['#', ';']));
    profile
}

#[cfg(test)]
mod tests {
    use super::*;

    const CREDENTIALS: &str = "\u{feff}[default]\r\naws_access_key_id = A\r\naws_secret_access_key=a=\r\n\
        # aws_session_token = x\r\n[ops] ; note\r\nAWS_ACCESS_KEY_ID = 'B' # note\r\naws_secret_access_key = b";
    const CONFIG: &str =
        "[profile ops]\nregion = r\ns3 =\n  endpoint_url = e\n[profile sso]\nsso_session = s";

    fn read(variables: &str) -> String {
        let variable = |name: &str| {
            variables
                .split(' ')
                .find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
                .map(Into::into)
        };
        let file = |path: &str| match path {
            "/h/.aws/credentials" => Ok(CREDENTIALS.into()),
            "/h/.aws/config" => Ok(CONFIG.into()),
            _ => Err(io::ErrorKind::NotFound.into()),
        };
        Settings::read(&variable, &file).map_or_else(
            |error| error,
            |it| format!("{:?} {:?} {:?}", it.keys, it.region, it.endpoint),
        )
    }

    #[test]
    fn environment_variables_override_the_aws_config_files() {
        for (variables, expected) in [
            ("HOME=/h", r#"Some(("A", "a=", None)) None None"#),
            ("HOME=/h AWS_PROFILE=ops", r#"Some(("B", "b", None)) Some("r") Some("e")"#),
            (
                "HOME=/h AWS_PROFILE=ops AWS_ACCESS_KEY_ID=C AWS_SECRET_ACCESS_KEY=c AWS_REGION=s",
                r#"Some(("C", "c", None)) Some("s") Some("e")"#,
            ),
            ("HOME=/other", "None None None"),
            ("HOME=/h AWS_PROFILE=sso", "the AWS profile has sso_session"),
            ("HOME=/h AWS_PROFILE=typo", "AWS_PROFILE is \"typo\""),
            ("HOME=/h AWS_ACCESS_KEY_ID=C", "AWS_ACCESS_KEY_ID and"),
            ("AWS_EC2_METADATA_DISABLED=true", "there are no credentials"),
            ("AWS_CA_BUNDLE=/missing", "read /missing"),
        ] {
            assert!(read(variables).starts_with(expected), "{variables}: {}", read(variables));
        }
    }
}
