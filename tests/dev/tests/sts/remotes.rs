//! A server that uses temporary credentials of another one.

use std::fs;
use std::time::Duration;

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;
use serde_json::json;
use tempfile::NamedTempFile;

use super::issuer::Issuer;
use super::{Fixture, trust};

fn configure(site: &Fixture, subresource: &str, body: &str) {
    let request = Request::new("PUT", "/data")
        .query(subresource, "")
        .header("content-md5", md5_base64(body.as_bytes()));
    site.root.send(request.body(body.to_owned())).ok();
}

#[test]
fn replication_waits_for_a_valid_web_identity_and_for_a_credentials_file() {
    let issuer = Issuer::start();
    let far = issuer.start_server(&[]);
    let role = far.role("role", &trust(&far.register(&issuer.url), "sts:*", ""));
    let rights = ["s3:*", "s3:ReplicateObject"].map(|action| statement("Allow", action, "*"));
    far.root.put_policy("Role", "role", &document(&rights));
    let [token, profile] = [(); 2].map(|()| NamedTempFile::new().unwrap());
    fs::write(&token, issuer.token(&json!({"exp": 1}))).unwrap();
    let endpoint = format!("http://{}", far.server.options().s3);
    let near = Fixture::start(&[
        ("CAIRN_REPLICATION_REMOTES_WEB_ENDPOINT", &endpoint),
        ("CAIRN_REPLICATION_REMOTES_WEB_ROLE_ARN", &role),
        (
            "CAIRN_REPLICATION_REMOTES_WEB_WEB_IDENTITY_TOKEN_FILE",
            token.path().to_str().unwrap(),
        ),
        ("CAIRN_REPLICATION_REMOTES_FILE_ENDPOINT", &endpoint),
        (
            "CAIRN_REPLICATION_REMOTES_FILE_CREDENTIALS_FILE",
            profile.path().to_str().unwrap(),
        ),
    ]);
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    configure(&near, "versioning", versioning);
    configure(&far, "versioning", versioning);
    let rules = [(1, "web"), (2, "file")].map(|(priority, name)| format!(
            "<Rule><Status>Enabled</Status><Priority>{priority}</Priority><Filter><Prefix>{name}</Prefix></Filter>\
             <DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>\
             <Destination><Bucket>arn:aws:s3:::{name}/data</Bucket></Destination></Rule>")).concat();
    configure(
        &near,
        "replication",
        &format!("<ReplicationConfiguration><Role>{role}</Role>{rules}</ReplicationConfiguration>"),
    );
    let paths = ["/data/web-copy", "/data/file-copy"];
    for path in paths {
        near.root.send(Request::new("PUT", path)).ok();
    }
    let status = || {
        near.server
            .admin(&["replication", "status", "--json"])
            .stdout
    };
    let expect = |condition: &dyn Fn() -> bool| {
        assert!(
            wait::until(Duration::from_mins(1), condition),
            "{}",
            status()
        );
    };
    expect(&|| status().contains("token has expired"));
    expect(&|| status().contains("credentials_file needs"));

    let valid = issuer.token(&json!({}));
    fs::write(&token, &valid).unwrap();
    let session = far.login(&role, &valid);
    let [id, secret, session] =
        ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| session.field(name));
    fs::write(&profile, format!("[default]\naws_access_key_id={id}\naws_secret_access_key={secret}\naws_session_token={session}")).unwrap();
    for path in paths {
        expect(&|| far.root.send(Request::new("HEAD", path)).status == 200);
    }
    let log = near.server.log();
    assert!(
        ![valid, secret, session]
            .iter()
            .any(|text| log.contains(text))
    );
}
