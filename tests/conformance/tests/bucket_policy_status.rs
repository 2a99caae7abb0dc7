//! Whether a bucket's policy makes it public, and the error messages for invalid policies.

use cairn_conformance::{Bucket, assert_refused, endpoint, sdk_client, unique_name};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

fn policy_allowing(bucket: &Bucket, principal: &str) -> String {
    format!(
        "{{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": [{{\"Effect\": \"Allow\", \"Principal\": {principal}, \
         \"Action\": \"s3:GetObject\", \"Resource\": \"arn:aws:s3:::{}/*\"}}]\n}} ",
        bucket.name()
    )
}

/// Returns the `Principal` element that names the bucket's owner.
pub(crate) async fn owner_principal(bucket: &Bucket) -> String {
    let owner = bucket.get_bucket_acl().send().await.unwrap().owner.unwrap();
    format!(r#"{{"CanonicalUser": "{}"}}"#, owner.id.unwrap())
}

fn put(bucket: &Bucket, policy: &str) -> Response {
    let put = Request::new("PUT", format!("/{}", bucket.name())).query("policy", "");
    endpoint().exchange(put.body(policy.to_owned()))
}

#[test]
fn policy_put_and_delete_return_empty_body() {
    let bucket = Bucket::create_blocking();
    let response = put(&bucket, &policy_allowing(&bucket, "\"*\""));
    assert_eq!((response.status, response.body.len()), (204, 0));
    let path = format!("/{}", bucket.name());
    let get = endpoint().exchange(Request::new("GET", path.clone()).query("policy", ""));
    assert_eq!(get.header("content-type"), Some("application/json"));
    let delete = endpoint().exchange(Request::new("DELETE", path).query("policy", ""));
    assert_eq!((delete.status, delete.body.len()), (204, 0));
}

#[test]
fn invalid_policy_is_rejected_with_reason() {
    let bucket = Bucket::create_blocking();
    let other = unique_name();
    let statement = |inner: &str| format!("{{\"Statement\": [{{{inner}}}]}}");
    let of = |action: &str, resource: &str| {
        statement(&format!(
            "\"Effect\": \"Allow\", \"Principal\": \"*\", \"Action\": \"{action}\", \"Resource\": \"{resource}\""
        ))
    };
    let own = format!("arn:aws:s3:::{}", bucket.name());
    for (policy, message) in [
        (
            "x".to_owned(),
            "Policies must be valid JSON and the first byte must be '{'",
        ),
        (
            "{".to_owned(),
            "This policy contains invalid Json: line 1, column 1: EOF while parsing an object",
        ),
        ("{}".to_owned(), "Missing required field Statement"),
        (of("s3:GetEverything", &own), "Policy has invalid action"),
        (
            of("s3:ListBucket", &format!("arn:aws:s3:::{other}")),
            "Policy has invalid resource",
        ),
        (
            of("s3:GetObject", &own),
            "Action does not apply to any resource(s) in statement",
        ),
        (
            statement(&format!(
                "\"Effect\": \"Allow\", \"NotPrincipal\": \"*\", \"Action\": \"s3:ListBucket\", \"Resource\": \"{own}\""
            )),
            "Allow with NotPrincipal is not allowed.",
        ),
    ] {
        let response = put(&bucket, &policy);
        assert_eq!(
            response.status_and_code(),
            (400, "MalformedPolicy".to_owned()),
            "{policy}"
        );
        let found = xml::text(&response.body, "Message").unwrap_or_default();
        assert!(found.starts_with(message), "{policy}: {found}");
    }
    let long = format!("{{\"Id\": \"{}\"}}", "x".repeat(30_000));
    assert_eq!(
        put(&bucket, &long).status_and_code(),
        (400, "MalformedPolicy".to_owned())
    );
}

#[tokio::test]
async fn policy_status_shows_whether_bucket_is_public() {
    let bucket = Bucket::create().await;
    let status = || bucket.get_bucket_policy_status().send();
    assert_refused(status().await, 404, "NoSuchBucketPolicy");
    for (principal, is_public) in [
        ("\"*\"", true),
        (owner_principal(&bucket).await.as_str(), false),
    ] {
        let put = bucket.put_bucket_policy();
        put.policy(policy_allowing(&bucket, principal))
            .send()
            .await
            .unwrap();
        let policy_status = status().await.unwrap().policy_status.unwrap();
        assert_eq!(policy_status.is_public, Some(is_public), "{principal}");
    }
}

#[tokio::test]
async fn policy_status_and_delete_of_missing_bucket_return_no_such_bucket() {
    let client = sdk_client();
    let status = client.get_bucket_policy_status().bucket(unique_name());
    assert_refused(status.send().await, 404, "NoSuchBucket");
    let delete = client.delete_bucket_policy().bucket(unique_name());
    assert_refused(delete.send().await, 404, "NoSuchBucket");
}
