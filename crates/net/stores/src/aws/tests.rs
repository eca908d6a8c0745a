//! The expected identities and endpoints are those that botocore chooses, except where noted.

use std::io::ErrorKind;

use super::*;

const CREDENTIALS: &str = "[default]\r
aws_access_key_id = A\r
aws_secret_access_key=a=\r
# aws_session_token = x\r
[ops] ; note\r
AWS_ACCESS_KEY_ID = 'B' # note\r
aws_secret_access_key: b
[role]
aws_access_key_id = R
aws_secret_access_key = r
[half]
aws_access_key_id = H
[leftover]
aws_secret_access_key = x
[profile twice]
aws_access_key_id = X
aws_secret_access_key = x
[profile swapped]
aws_access_key_id = S
aws_secret_access_key = s
[process]
aws_access_key_id = P
aws_secret_access_key = p
";

const CONFIG: &str = "
[default]
aws_session_token = stale
dynamodb =
  endpoint_url = http://dynamo
region = home
[profile ops]
services = local
endpoint_url = http://all
[services local]
sqs =
  endpoint_url = http://queue
s3 =
  endpoint_url = http://s3
[profile \"two words\"]
  aws_access_key_id = W
  aws_secret_access_key = w
  aws_session_token = own
  s3 =
    endpoint_url = http://plugin
[profile role]
role_arn = arn
source_profile = role
[profile web]
role_arn = arn
web_identity_token_file = /token
[profile half]
aws_secret_access_key = h
[profile process]
credential_process = program
[profile process-first]
credential_process = program
aws_access_key_id = P
aws_secret_access_key = p
[profile sso]
sso_session = s
[profile lost]
services = missing
[profile empty]
[profile leftover]
aws_access_key_id = L
aws_secret_access_key = l
[profile twice]
aws_access_key_id = T
aws_secret_access_key = t
[twice]
aws_session_token = ignored
[swapped]
region = there
[missing]
s3 =
  endpoint_url = http://ignored
";

const KEYS: &str = "AWS_ACCESS_KEY_ID=C,AWS_SECRET_ACCESS_KEY=c";

/// Reads the settings with these comma-separated variables, and describes them or the error.
fn read(variables: &str) -> String {
    let variable = |name: &str| {
        let mut all = variables.split(',').chain(["HOME=/h"]);
        all.find_map(|it| it.strip_prefix(name)?.strip_prefix('=')).map(Into::into)
    };
    let file = |path: &str| match path {
        "/h/.aws/credentials" => Ok(CREDENTIALS.into()),
        "/h/.aws/config" | "/h/other" => Ok(CONFIG.into()),
        "/echoed" => Ok("hidden\n".into()),
        _ => Err(ErrorKind::NotFound.into()),
    };
    let settings = match Settings::read(Machine { variable: &variable, file: &file }) {
        Ok(settings) => settings,
        Err(error) => return error,
    };

    let text = |value: Option<String>| value.unwrap_or_else(|| "-".into());
    let identity = match settings.identity {
        Identity::Keys { id, secret, token } => format!("keys {id} {secret} {}", text(token)),
        Identity::Web { token_file, role, .. } => format!("web {token_file} {role}"),
        Identity::Task { relative_uri } => format!("task {relative_uri}"),
        Identity::Pod { uri, token_file } => format!("pod {uri} {token_file}"),
        Identity::Machine { endpoint } => format!("machine {}", text(endpoint)),
    };
    format!("{identity}, {}, {}", text(settings.region), text(settings.endpoint))
}

#[track_caller]
fn check(table: &[(&str, &str)]) {
    for (variables, expected) in table {
        let found = read(&variables.replace("KEYS", KEYS));
        assert!(found.starts_with(expected), "{variables:?}: {found}");
    }
}

#[test]
fn the_identity_is_the_one_that_botocore_chooses() {
    const POD: &str = "HOME=/none,AWS_CONTAINER_CREDENTIALS_FULL_URI=http://agent/v1";
    check(&[
        ("", "keys A a= -"),
        ("AWS_SESSION_TOKEN=stale", "keys A a= -"),
        ("AWS_ACCESS_KEY_ID=,AWS_SECRET_ACCESS_KEY=,AWS_PROFILE=", "keys A a= -"),
        ("KEYS,AWS_SESSION_TOKEN=", "keys C c -"),
        ("KEYS,AWS_SESSION_TOKEN=t,AWS_PROFILE=role", "keys C c t"),
        ("AWS_PROFILE=ops", "keys B b -"),
        ("AWS_DEFAULT_PROFILE=ops", "keys B b -"),
        ("AWS_DEFAULT_PROFILE=ops,AWS_PROFILE=default", "keys B b -"),
        ("AWS_PROFILE=two words", "keys W w own"),
        ("AWS_PROFILE=two words,AWS_CONFIG_FILE=~/other", "keys W w own"),
        ("AWS_PROFILE=two words,AWS_CONFIG_FILE=$HOME/other", "keys W w own"),
        ("AWS_PROFILE=leftover", "keys L l -"),
        ("AWS_PROFILE=twice", "keys T t -"),
        // botocore does not find this profile.
        ("AWS_PROFILE=swapped", "keys S s -, there"),
        ("AWS_PROFILE=process", "keys P p -"),
        ("AWS_PROFILE=web", "web /token arn"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE=/t,AWS_ROLE_ARN=r", "web /t r"),
        ("HOME=/none,AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2", "task /v2"),
        (&format!("{POD},AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=/t"), "pod http://agent/v1 /t"),
        ("AWS_PROFILE=empty", "machine -"),
        ("HOME=/none,AWS_EC2_METADATA_SERVICE_ENDPOINT=http://mock/", "machine http://mock,"),
    ]);
}

#[test]
fn the_endpoint_is_the_most_specific_one_for_s3() {
    check(&[
        ("", "keys A a= -, home, -"),
        ("AWS_ENDPOINT_URL=,AWS_ENDPOINT_URL_S3=,AWS_REGION=", "keys A a= -, home, -"),
        ("AWS_PROFILE=ops", "keys B b -, -, http://s3"),
        ("AWS_PROFILE=ops,AWS_ENDPOINT_URL=http://a,AWS_REGION=r", "keys B b -, r, http://a"),
        (
            "AWS_ENDPOINT_URL=http://a,AWS_ENDPOINT_URL_S3=http://[::1]:9",
            "keys A a= -, home, http://[::1]:9",
        ),
        ("AWS_PROFILE=ops,AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=True", "keys B b -, -, -"),
        ("AWS_PROFILE=lost,AWS_ENDPOINT_URL=http://a,KEYS", "keys C c -, -, http://a"),
        // botocore needs a plugin for this one.
        ("AWS_PROFILE=two words", "keys W w own, -, http://plugin"),
    ]);
}

#[test]
fn what_is_unsupported_or_incomplete_is_named() {
    check(&[
        ("AWS_PROFILE=role", "the AWS profile has role_arn"),
        (
            "AWS_PROFILE=role,AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/",
            "the AWS profile has role_arn",
        ),
        ("AWS_PROFILE=process-first", "the AWS profile has credential_process"),
        ("AWS_PROFILE=sso", "the AWS profile has sso_session"),
        ("AWS_PROFILE=half", "the profile in the AWS credentials file has aws_access_key_id, but"),
        ("AWS_PROFILE=lost", "the AWS config file lacks the section [services missing]"),
        ("AWS_PROFILE=typo", "AWS_PROFILE is \"typo\""),
        ("AWS_DEFAULT_PROFILE=typo", "AWS_DEFAULT_PROFILE is \"typo\""),
        ("AWS_ACCESS_KEY_ID=C", "AWS_ACCESS_KEY_ID and"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE=/t", "a web identity token needs AWS_ROLE_ARN"),
        (
            "HOME=/none,AWS_CONTAINER_CREDENTIALS_FULL_URI=http://a",
            "AWS_CONTAINER_CREDENTIALS_FULL",
        ),
        ("HOME=/none,AWS_EC2_METADATA_DISABLED=true", "there are no credentials"),
        ("AWS_CA_BUNDLE=/missing", "read /missing"),
    ]);
}

#[test]
fn a_value_that_cannot_be_part_of_a_request_is_rejected_without_being_shown() {
    let names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_REGION"];
    for name in names.into_iter().chain(["AWS_ENDPOINT_URL"]).chain(REQUEST_VARIABLES) {
        for end in ["\n", "\r\n", "\u{7f}"] {
            let error = read(&format!("{name}=hidden{end},{KEYS}"));
            assert!(error.starts_with(&format!("{name} contains a")), "{error}");
            assert!(!error.contains("hidden"), "{error}");
        }
    }

    check(&[("AWS_REGION=eu west", "\"eu west\" is not an AWS region")]);
    for url in [
        "host:9000",
        "http://",
        "http://a b",
        "http://a:port",
        "http://a:99999",
        "http://:1",
        "http://1.2.3.256",
        "http://[::1::]",
        "http://a:+1",
        "http://a?x",
        "http://a#x",
    ] {
        assert!(read(&format!("AWS_ENDPOINT_URL={url}")).starts_with("the S3 endpoint"), "{url}");
    }
}

#[test]
fn a_token_file_with_a_line_end_is_rejected_without_being_shown() {
    let error = read(
        "HOME=/none,AWS_CONTAINER_CREDENTIALS_FULL_URI=http://agent,\
         AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=/echoed",
    );
    assert!(error.starts_with("the token in /echoed contains a line end"), "{error}");
    assert!(!error.contains("hidden"), "{error}");
}

#[test]
fn a_virtual_hosted_request_names_its_bucket_exactly_once() {
    for (endpoint, bucket, expected, is_virtual_hosted) in [
        ("https://s3.test:9000/", "backups", "https://backups.s3.test:9000", true),
        ("https://backups.s3.test/", "backups", "https://backups.s3.test", true),
        ("https://s3.test/backups", "backups", "https://s3.test/backups", true),
        ("https://s3.test", "my.backups", "https://s3.test", false),
        ("http://127.0.0.1:9000", "backups", "http://127.0.0.1:9000", false),
        ("http://[::1]", "backups", "http://[::1]", false),
    ] {
        let variable = |name: &str| match name {
            "AWS_ENDPOINT_URL" => Some(endpoint.into()),
            "AWS_VIRTUAL_HOSTED_STYLE_REQUEST" => Some("True".into()),
            _ => None,
        };
        let machine = Machine { variable: &variable, file: &|_| Err(ErrorKind::NotFound.into()) };
        let address = Settings::read(machine).unwrap().address_of(bucket);
        assert_eq!(address, (Some(expected.to_owned()), is_virtual_hosted));
    }
}
