//! Error cases of server-side encryption.

use cairn_conformance::{Bucket, unique_name};
use cairn_dev_tests::checksum::md5_base64;

use super::{ErrorCase, ErrorsOf, key_request};
use crate::encryption_requests::{
    CONTEXT, CUSTOMER_ALGORITHM, CUSTOMER_KEY, CUSTOMER_MD5, KEY_ID, SSE, Sse, configuration,
    default_rule, put_rule,
};
use crate::upload_requests::{object, succeed};

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let mut cases = configuration_cases(bucket.name());
    cases.extend(form_cases(bucket));
    cases.extend(customer_key_cases(bucket));
    cases.extend(read_cases(bucket));
    cases
}

fn configuration_cases(bucket: &str) -> Vec<ErrorCase> {
    let errors = ErrorsOf("PutBucketEncryption");
    let valid = default_rule("AES256", "");
    vec![
        ErrorsOf("GetBucketEncryption").no_such_bucket(configuration("GET", &unique_name())),
        ErrorsOf("DeleteBucketEncryption").no_such_bucket(configuration("DELETE", &unique_name())),
        errors.no_such_bucket(put_rule(&unique_name(), &valid)),
        errors.malformed(put_rule(bucket, "")),
        errors.malformed(put_rule(bucket, &format!("{valid}</Rule><Rule>{valid}"))),
        errors.malformed(put_rule(bucket, &default_rule("AES128", ""))),
        errors.invalid(
            put_rule(bucket, &default_rule("AES256", "key")),
            "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms or aws:kms:dsse",
        ),
    ]
}

fn form_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let errors = ErrorsOf("PutObject");
    let put = |sse: Sse| sse.select(object("PUT", bucket));
    let unsupported = "The encryption method specified is not supported";
    let needs_kms = "Server Side Encryption with AWS KMS managed key requires HTTP header \
                     x-amz-server-side-encryption : aws:kms";
    let absent_key = put(Sse::Kms).with(KEY_ID, "absent");
    vec![
        errors.invalid(put(Sse::S3).with(SSE, "aes256"), unsupported),
        errors.invalid(put(Sse::S3).with(SSE, ""), unsupported),
        errors.invalid(put(Sse::Kms).with(SSE, "AES256"), needs_kms),
        errors.invalid(put(Sse::Kms).without(SSE), needs_kms),
        errors.error(absent_key, 400, "KMS.NotFoundException", "Invalid keyId 'absent'"),
        errors.invalid(
            put(Sse::Kms).header(CONTEXT, "W10="),
            "The header 'x-amz-server-side-encryption-context' shall be Base64-encoded UTF-8 string holding \
             JSON which represents a string-string map",
        ),
        errors.invalid(
            put(Sse::Customer(1)).header(SSE, "AES256"),
            "Server Side Encryption with Customer provided key is incompatible with the encryption method \
             specified",
        ),
    ]
}

fn customer_key_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let errors = ErrorsOf("PutObject");
    let put = || Sse::Customer(1).select(object("PUT", bucket));
    vec![
        errors.invalid(
            put().without(CUSTOMER_ALGORITHM),
            "Requests specifying Server Side Encryption with Customer provided keys must provide a valid \
             encryption algorithm.",
        ),
        errors.invalid(
            put().without(CUSTOMER_KEY),
            "Requests specifying Server Side Encryption with Customer provided keys must provide an \
             appropriate secret key.",
        ),
        errors.invalid(
            put().with(CUSTOMER_KEY, "c2hvcnQ="),
            "The secret key was invalid for the specified algorithm.",
        ),
        errors.invalid(
            put().with(CUSTOMER_MD5, md5_base64(b"other")),
            "The calculated MD5 hash of the key did not match the hash that was provided.",
        ),
        errors.error(
            put().with(CUSTOMER_ALGORITHM, "AES128"),
            400,
            "InvalidEncryptionAlgorithmError",
            "The Encryption request you specified is not valid. Supported value: AES256.",
        ),
    ]
}

fn read_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let errors = ErrorsOf("GetObject");
    let request = |method, key| key_request(method, bucket, key, "");
    succeed(bucket, Sse::Customer(1).select(request("PUT", "sse-c")));
    succeed(bucket, Sse::S3.select(request("PUT", "sse-s3")));
    vec![
        errors.invalid(
            Sse::S3.select(request("GET", "sse-s3")),
            "x-amz-server-side-encryption header is not supported for this operation.",
        ),
        errors.error(
            Sse::Customer(1).unlock(request("GET", "sse-s3")),
            400,
            "InvalidRequest",
            "The encryption parameters are not applicable to this object.",
        ),
        errors.error(
            request("GET", "sse-c"),
            400,
            "InvalidRequest",
            "The object was stored using a form of Server Side Encryption. The correct parameters must be \
             provided to retrieve the object.",
        ),
        errors.error(
            Sse::Customer(2).unlock(request("GET", "sse-c")),
            403,
            "AccessDenied",
            "Requests specifying Server Side Encryption with Customer provided keys must provide the correct \
             secret key.",
        ),
    ]
}
