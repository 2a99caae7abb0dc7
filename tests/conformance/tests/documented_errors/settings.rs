//! Error cases of bucket configurations.

use cairn_conformance::{Bucket, unique_name};
use cairn_dev_tests::request::Request;

use super::{ErrorCase, ErrorsOf, MALFORMED, bucket_request};

const CORS: &str = "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>\
                    </CORSConfiguration>";
const CONTROLS: &str = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>";
const LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
const PAYMENT: &str =
    "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>";
const ACCELERATE: &str =
    "<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>";
const VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const BLOCK: &str = "<PublicAccessBlockConfiguration/>";
const TAGGING: &str = "<Tagging><TagSet/></Tagging>";
const LOGGING: &str = "<BucketLoggingStatus/>";

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let mut cases = missing_bucket_cases();
    cases.extend(missing_configuration_cases(bucket));
    cases.extend(wrong_document_cases(bucket));
    cases.extend(policy_cases(bucket));
    cases.extend(missing_resource_cases());
    cases.extend(super::feeds::cases(bucket));
    cases.extend(super::metrics::cases(bucket));
    cases.extend(super::unconfigured::cases(bucket));
    cases.extend(invalid_value_cases(bucket));
    cases
}

fn missing_resource_cases() -> [ErrorCase; 3] {
    let operations = [
        ("ListTagsForResource", "GET"),
        ("TagResource", "POST"),
        ("UntagResource", "DELETE"),
    ];
    operations.map(|(operation, method)| {
        let request = Request::resource_tags(method, &unique_name());
        let message = "The specified resource doesn't exist.";
        ErrorsOf(operation).error(request, 404, "NoSuchResource", message)
    })
}

fn missing_bucket_cases() -> Vec<ErrorCase> {
    let absent = unique_name();
    let request = |method, parameter, body: &str| {
        let request = bucket_request(method, &absent, parameter);
        if body.is_empty() {
            request
        } else {
            request.body(body.to_owned())
        }
    };
    [
        ("GetBucketAcl", "GET", "acl", ""),
        ("GetBucketCors", "GET", "cors", ""),
        ("PutBucketCors", "PUT", "cors", CORS),
        ("DeleteBucketCors", "DELETE", "cors", ""),
        ("DeleteBucketWebsite", "DELETE", "website", ""),
        ("GetBucketLogging", "GET", "logging", ""),
        ("PutBucketLogging", "PUT", "logging", LOGGING),
        ("GetBucketOwnershipControls", "GET", "ownershipControls", ""),
        (
            "PutBucketOwnershipControls",
            "PUT",
            "ownershipControls",
            CONTROLS,
        ),
        (
            "DeleteBucketOwnershipControls",
            "DELETE",
            "ownershipControls",
            "",
        ),
        ("GetBucketPolicy", "GET", "policy", ""),
        ("DeleteBucketPolicy", "DELETE", "policy", ""),
        ("GetBucketPolicyStatus", "GET", "policyStatus", ""),
        ("GetBucketRequestPayment", "GET", "requestPayment", ""),
        ("PutBucketRequestPayment", "PUT", "requestPayment", PAYMENT),
        ("GetBucketAccelerateConfiguration", "GET", "accelerate", ""),
        (
            "PutBucketAccelerateConfiguration",
            "PUT",
            "accelerate",
            ACCELERATE,
        ),
        ("GetBucketTagging", "GET", "tagging", ""),
        ("PutBucketTagging", "PUT", "tagging", TAGGING),
        ("DeleteBucketTagging", "DELETE", "tagging", ""),
        ("GetBucketVersioning", "GET", "versioning", ""),
        ("PutBucketVersioning", "PUT", "versioning", VERSIONING),
        ("GetObjectLockConfiguration", "GET", "object-lock", ""),
        ("PutObjectLockConfiguration", "PUT", "object-lock", LOCK),
        ("GetPublicAccessBlock", "GET", "publicAccessBlock", ""),
        ("PutPublicAccessBlock", "PUT", "publicAccessBlock", BLOCK),
        ("DeletePublicAccessBlock", "DELETE", "publicAccessBlock", ""),
    ]
    .into_iter()
    .map(|(operation, method, parameter, body)| {
        ErrorsOf(operation).no_such_bucket(request(method, parameter, body))
    })
    .collect()
}

fn missing_configuration_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    [
        (
            "GetBucketCors",
            "cors",
            "NoSuchCORSConfiguration",
            "The CORS configuration does not exist",
        ),
        (
            "GetBucketPolicy",
            "policy",
            "NoSuchBucketPolicy",
            "The bucket policy does not exist",
        ),
        (
            "GetBucketPolicyStatus",
            "policyStatus",
            "NoSuchBucketPolicy",
            "The bucket policy does not exist",
        ),
        (
            "GetBucketTagging",
            "tagging",
            "NoSuchTagSet",
            "The TagSet does not exist",
        ),
        (
            "GetObjectLockConfiguration",
            "object-lock",
            "ObjectLockConfigurationNotFoundError",
            "Object Lock configuration does not exist for this bucket",
        ),
        (
            "GetPublicAccessBlock",
            "publicAccessBlock",
            "NoSuchPublicAccessBlockConfiguration",
            "The public access block configuration was not found",
        ),
    ]
    .into_iter()
    .map(|(operation, parameter, code, message)| {
        ErrorsOf(operation).error(
            bucket_request("GET", bucket.name(), parameter),
            404,
            code,
            message,
        )
    })
    .collect()
}

/// Creates error cases whose request body is the wrong kind of XML document.
fn wrong_document_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let mut cases = Vec::new();
    for (operation, parameter) in [
        ("PutBucketCors", "cors"),
        ("PutBucketWebsite", "website"),
        ("PutBucketLogging", "logging"),
        ("PutBucketOwnershipControls", "ownershipControls"),
        ("PutBucketRequestPayment", "requestPayment"),
        ("PutBucketAccelerateConfiguration", "accelerate"),
        ("PutBucketTagging", "tagging"),
        ("PutBucketVersioning", "versioning"),
        ("PutObjectLockConfiguration", "object-lock"),
        ("PutPublicAccessBlock", "publicAccessBlock"),
    ] {
        for body in ["<Nonsense/>", "<", "nonsense"] {
            let put = bucket_request("PUT", bucket.name(), parameter).body(body);
            cases.push(ErrorsOf(operation).malformed(put));
        }
    }
    let acl = ErrorsOf("PutBucketAcl");
    let put = || bucket_request("PUT", bucket.name(), "acl");
    cases.push(acl.error(
        put().body("<Nonsense/>"),
        400,
        "MalformedACLError",
        MALFORMED,
    ));
    cases.push(acl.error(
        put().header("x-amz-acl", "public-read"),
        400,
        "AccessControlListNotSupported",
        "The bucket does not allow ACLs",
    ));
    cases.push(acl.invalid(put().header("x-amz-acl", "nonsense"), "Invalid Argument"));
    cases
}

fn policy_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let policy = ErrorsOf("PutBucketPolicy");
    let put = |text: String| bucket_request("PUT", bucket.name(), "policy").body(text);
    let statement = |resource: &str, action: &str| {
        format!(
            r#"{{"Version": "2012-10-17", "Statement": [{{"Effect": "Allow", "Principal": "*", "Action": "{action}",
                "Resource": "{resource}"}}]}}"#
        )
    };
    let own = format!("arn:aws:s3:::{}/*", bucket.name());
    let malformed_policy =
        |text: String, message| policy.error(put(text), 400, "MalformedPolicy", message);
    vec![
        policy.no_such_bucket(
            Request::new("PUT", format!("/{}", unique_name()))
                .query("policy", "")
                .body("{}"),
        ),
        malformed_policy(
            "nonsense".to_owned(),
            "Policies must be valid JSON and the first byte must be '{'",
        ),
        malformed_policy(statement(&own, "nonsense"), "Policy has invalid action"),
        malformed_policy(
            statement("nonsense", "s3:GetObject"),
            "Policy has invalid resource",
        ),
        malformed_policy(
            statement(&own, "s3:ListBucket"),
            "Action does not apply to any resource(s) in statement",
        ),
    ]
}

fn invalid_value_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let put = |parameter, body: &str| {
        bucket_request("PUT", bucket.name(), parameter).body(body.to_owned())
    };
    let delete = CORS.replace("GET", "PATCH");
    let lock = ErrorsOf("PutObjectLockConfiguration");
    vec![
        ErrorsOf("PutBucketCors").error(
            put("cors", &delete),
            400,
            "InvalidRequest",
            "Found unsupported HTTP method in CORS config. Unsupported method is PATCH",
        ),
        lock.error(
            put("object-lock", LOCK),
            409,
            "InvalidBucketState",
            "Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration",
        ),
        lock.invalid(
            put(
                "object-lock",
                &LOCK.replace(
                    "</ObjectLockConfiguration>",
                    "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>0</Days></DefaultRetention></Rule>\
                     </ObjectLockConfiguration>",
                ),
            ),
            "Default retention period must be a positive integer value.",
        ),
    ]
}
