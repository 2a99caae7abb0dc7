//! Runs `request_members.py`, which generates its cases from botocore's model of S3.

use std::process::Command;
use std::time::Duration;

use cairn_conformance::endpoint;
use cairn_dev_tests::{skip, tool};

#[test]
fn every_member_of_a_request_has_an_effect_or_is_refused() {
    let endpoint = endpoint();
    if endpoint.server().is_none() {
        skip::report("the test needs a server of its own");
        return;
    }
    let configure = |command: &mut Command| {
        command
            .env_clear()
            .env("AWS_CONFIG_FILE", "/dev/null")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("AWS_ENDPOINT_URL", format!("http://{}", endpoint.host))
            .env("AWS_ACCESS_KEY_ID", &endpoint.signer.access_key)
            .env("AWS_SECRET_ACCESS_KEY", &endpoint.signer.secret_key)
            .args([
                "-c",
                include_str!("request_members.py"),
                include_str!("../OPERATIONS.md"),
            ]);
    };
    let output = tool::run(&tool::python(), configure, Duration::from_mins(4));
    assert!(output.status.success(), "{}", output.stderr);
}
