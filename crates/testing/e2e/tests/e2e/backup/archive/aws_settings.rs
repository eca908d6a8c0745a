//! Wrong AWS settings are found at startup, and no failure of the S3 client stops a member.
//! Every address here belongs to a mock.

use e2e::{Exit, Sandbox, TIMEOUT};

use super::mock_s3::{Behaviour, MockS3};
use super::s3::site;
use crate::observability::doctor;

#[test]
fn a_line_end_in_a_variable_fails_the_start_and_the_check() {
    let (s3, sandbox) = (MockS3::start(), Sandbox::new("aws-line-end"));
    let file = sandbox.directory.join("etcd.yml");
    std::fs::write(&file, "archive-url: s3://backups/prod\n").expect("write");
    let good = [
        ("AWS_ENDPOINT_URL", s3.url.as_str()),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test-secret"),
        ("AWS_SESSION_TOKEN", "test-token"),
        ("AWS_REGION", "here"),
    ];

    for (name, value) in good {
        let spec = sandbox.single(name).current_dir(sandbox.directory.path());
        let spec = good.iter().fold(spec, |spec, (name, value)| spec.env(name, *value));
        let spec = spec.env(name, format!("{value}\n"));
        let cause = format!("{name} contains a line end");

        let (exit, log) = spec.clone().set("archive-url", "s3://backups/prod").run_to_end(TIMEOUT);
        assert!(exit == Exit::Code(1) && log.contains(&cause), "{exit:?} {log}");
        assert!(!log.contains("test-secret") && !log.contains("test-token"), "{log}");

        let mut check =
            e2e::Spec::new(e2e::Program::Ours).current_dir(sandbox.directory.path()).command();
        check.arg("check-config").arg(&file).envs(good).env(name, format!("{value}\n"));
        let checked = e2e::etcdctl::run(check, "", TIMEOUT);
        assert!(checked.exit == Exit::Code(1) && checked.stderr.contains(&cause), "{checked:?}");
    }
}

#[test]
fn empty_variables_and_a_stale_token_do_not_override_the_files() {
    let s3 = MockS3::start();
    let mut site = site("aws-files", &s3.url, &[]);
    let config = site.cluster.directory().join("config");
    let text = format!(
        "[profile ops]\naws_access_key_id = ops\naws_secret_access_key = s\nservices = local\n\
         [services local]\ns3 =\n  endpoint_url = {}\n",
        s3.url
    );
    std::fs::write(&config, text).expect("write");

    site.restart(|spec| {
        s3.state().required = Some(("InvalidAccessKeyId", "Credential=ops/"));
        s3.state().forbidden = Some(("InvalidToken", "stale"));
        let empty = ["ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "ENDPOINT_URL", "ENDPOINT_URL_S3"];
        let spec = empty.iter().fold(spec, |spec, name| spec.env(&format!("AWS_{name}"), ""));
        spec.env("AWS_SESSION_TOKEN", "stale")
            .env("AWS_DEFAULT_PROFILE", "ops")
            .env("AWS_CONFIG_FILE", config.to_string_lossy())
            .env("AWS_EC2_METADATA_DISABLED", "true")
    });
    site.wait_archived();
}

#[test]
fn a_malformed_token_is_reported_and_stops_neither_the_member_nor_its_archive() {
    let (s3, agent) = (MockS3::start(), MockS3::start());
    let mut site = site("aws-panic", &s3.url, &[]);

    // The agent of an EKS pod is played by an object in a second mock.
    let serve_token = |token: &str| {
        let response = serde_json::json!({
            "AccessKeyId": "pod",
            "SecretAccessKey": "s",
            "Token": token,
            // Credentials that expire this soon are fetched again for each request.
            "Expiration": "2000-01-01T00:00:00Z",
        });
        agent.state().behaviour = Behaviour::Distant(std::time::Duration::ZERO);
        agent.state().objects.insert("credentials".to_owned(), response.to_string().into());
    };
    serve_token("with a line end\n");
    let token_file = site.cluster.directory().join("token");
    std::fs::write(&token_file, "token").expect("write");
    site.restart(|spec| {
        spec.env("AWS_ACCESS_KEY_ID", "")
            .env("AWS_SECRET_ACCESS_KEY", "")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("{}/backups/credentials", agent.url))
            .env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token_file.to_string_lossy())
    });

    site.ok("etcdctl put /k v");
    doctor::expect(&site.cluster.endpoints(), &[], 1, &["archive-failing"]);

    serve_token("valid");
    site.wait_archived();
}
