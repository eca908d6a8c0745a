//! Chooses the identity for requests, in the order of botocore, the library of the AWS tools.
//!
//! Invariants: if botocore would take its credentials from a source that etch does not support, such
//!             as SSO, that is an error. Falling back to the next source would sign the requests
//!             with another identity than the user has configured.

use super::ini::Section;
use super::sources::{Sources, is_true};

const REMEDY: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";

/// Who signs the requests. It has no `Debug`, because that would show the secret key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Identity {
    /// An access key. Its session token comes from the same variables or file as the key, because
    /// a token is valid only with the key that it was issued for.
    Keys { id: String, secret: String, token: Option<String> },
    /// A role that the token in a file may assume, as with Kubernetes' service accounts.
    Web { token_file: String, role: String, session: Option<String>, endpoint: Option<String> },
    /// The role of an ECS task.
    Task { relative_uri: String },
    /// The role of an EKS pod.
    Pod { uri: String, token_file: String },
    /// The role of the machine.
    Machine { endpoint: Option<String> },
}

impl Identity {
    pub(super) fn choose(sources: &Sources<'_>) -> Result<Self, String> {
        if let Some(keys) = Self::from_variables(sources)? {
            return Ok(keys);
        }

        // With `role_arn`, any keys in the profile are only the means to assume that role.
        if sources.in_profile("web_identity_token_file").is_none() {
            reject(sources, &["role_arn"])?;
        }
        if let Some(web) = Self::web(sources)? {
            return Ok(web);
        }

        reject(sources, &["sso_account_id", "sso_role_name"])?;
        if let Some(keys) = Self::from_file(&sources.credentials, "credentials")? {
            return Ok(keys);
        }

        reject(sources, &["login_session", "credential_process"])?;
        if let Some(keys) = Self::from_file(&sources.config, "config")? {
            return Ok(keys);
        }

        if let Some(container) = Self::container(sources)? {
            return Ok(container);
        }

        // botocore ignores an incomplete SSO profile, but its user does not expect the machine's role.
        reject(sources, &["sso_session", "sso_start_url"])?;
        Self::machine(sources)
    }

    fn from_variables(sources: &Sources<'_>) -> Result<Option<Self>, String> {
        let variable = |names| sources.machine.first_variable(names);
        match (variable(&["AWS_ACCESS_KEY_ID"])?, variable(&["AWS_SECRET_ACCESS_KEY"])?) {
            (Some(id), Some(secret)) => {
                let token = variable(&["AWS_SECURITY_TOKEN", "AWS_SESSION_TOKEN", "AWS_TOKEN"])?;
                Ok(Some(Self::Keys { id, secret, token }))
            }
            (None, None) => Ok(None),
            _ => {
                Err("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set, or neither"
                    .into())
            }
        }
    }

    fn from_file(profile: &Section, file: &str) -> Result<Option<Self>, String> {
        let get = |name: &str| profile.get(name).cloned();
        match (get("aws_access_key_id"), get("aws_secret_access_key")) {
            (Some(id), Some(secret)) => {
                let token = get("aws_security_token").or_else(|| get("aws_session_token"));
                Ok(Some(Self::Keys { id, secret, token }))
            }
            (None, _) => Ok(None),
            (Some(_), None) => Err(format!(
                "the profile in the AWS {file} file has aws_access_key_id, but no \
                 aws_secret_access_key"
            )),
        }
    }

    fn web(sources: &Sources<'_>) -> Result<Option<Self>, String> {
        let file = sources.setting(&["AWS_WEB_IDENTITY_TOKEN_FILE"], "web_identity_token_file")?;
        let Some(token_file) = file else { return Ok(None) };

        let role = sources.setting(&["AWS_ROLE_ARN"], "role_arn")?;
        let role = role.ok_or("a web identity token needs AWS_ROLE_ARN")?;
        let session = sources.setting(&["AWS_ROLE_SESSION_NAME"], "role_session_name")?;
        let endpoint = match sources.machine.first_variable(&["AWS_ENDPOINT_URL_STS"])? {
            None => sources.service_endpoint("sts")?,
            endpoint => endpoint,
        };
        Ok(Some(Self::Web { token_file, role, session, endpoint }))
    }

    fn container(sources: &Sources<'_>) -> Result<Option<Self>, String> {
        let variable = |name| sources.machine.first_variable(&[name]);
        if let Some(relative_uri) = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")? {
            return Ok(Some(Self::Task { relative_uri }));
        }

        let Some(uri) = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")? else { return Ok(None) };
        let token_file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?.ok_or(
            "AWS_CONTAINER_CREDENTIALS_FULL_URI is supported only with \
             AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
        )?;

        // The file is read again for each login, so it may appear later.
        if (sources.machine.file)(&token_file).is_ok_and(|it| it.contains(char::is_control)) {
            return Err(format!(
                "the token in {token_file} contains a line end or a control character; remove it"
            ));
        }
        Ok(Some(Self::Pod { uri, token_file }))
    }

    fn machine(sources: &Sources<'_>) -> Result<Self, String> {
        if is_true(sources.machine.first_variable(&["AWS_EC2_METADATA_DISABLED"])?) {
            return Err(format!("there are no credentials for S3; {REMEDY}"));
        }

        let variables = ["AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_METADATA_ENDPOINT"];
        let endpoint = sources.setting(&variables, "ec2_metadata_service_endpoint")?;
        Ok(Self::Machine { endpoint: endpoint.map(|url| url.trim_end_matches('/').to_owned()) })
    }
}

/// Fails if the profile has one of these settings, which need another program or another login.
fn reject(sources: &Sources<'_>, unsupported: &[&str]) -> Result<(), String> {
    match unsupported.iter().find(|name| sources.in_profile(name).is_some()) {
        Some(name) => Err(format!("the AWS profile has {name}, which is not supported; {REMEDY}")),
        None => Ok(()),
    }
}
