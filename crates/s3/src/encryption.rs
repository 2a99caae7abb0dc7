//! Server-side encryption (SSE): its request headers, its response headers, and the default of a bucket.
//!
//! Source: AWS, "Protecting data with server-side encryption".

mod customer_key;
mod requested;

use cairn_types::encryption::{EncryptionMode, KmsParameters};
use http::{HeaderMap, HeaderName};

use crate::dialect::Dialect;
use crate::output::set;

pub use customer_key::{CustomerKey, CustomerKeyUse};
pub use requested::{BucketEncryption, RequestedEncryption};
pub(crate) use requested::{parse_key_id, refuse_algorithm};

/// Name of SSE-S3, and of the only algorithm of SSE-C.
pub const AES256: &str = "AES256";
/// Name of SSE-KMS.
pub const AWS_KMS: &str = "aws:kms";
/// Name of dual-layer encryption, which is not implemented.
pub(crate) const AWS_KMS_DSSE: &str = "aws:kms:dsse";

const ALGORITHM: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT: &str = "x-amz-server-side-encryption-context";
const BUCKET_KEY: &str = "x-amz-server-side-encryption-bucket-key-enabled";

/// Headers of an SSE-C key: algorithm, key, and MD5 of the key.
const CUSTOMER_HEADERS: [&str; 3] = [
    "x-amz-server-side-encryption-customer-algorithm",
    "x-amz-server-side-encryption-customer-key",
    "x-amz-server-side-encryption-customer-key-md5",
];

/// Counterparts of `CUSTOMER_HEADERS` for the source of a copy.
const SOURCE_CUSTOMER_HEADERS: [&str; 3] = [
    "x-amz-copy-source-server-side-encryption-customer-algorithm",
    "x-amz-copy-source-server-side-encryption-customer-key",
    "x-amz-copy-source-server-side-encryption-customer-key-md5",
];

/// Sets the response headers that describe the encryption of a version or an upload. `customer` is the
/// request's SSE-C key, which must have been verified. `reported_key_id` maps the stored id of a KMS key to
/// the id in the response.
pub fn set_encryption(
    headers: &mut HeaderMap,
    mode: &EncryptionMode,
    customer: Option<&CustomerKey>,
    dialect: Dialect,
    reported_key_id: impl FnOnce(&str) -> String,
) {
    let mut set = |name, text: &str| set(headers, HeaderName::from_static(name), text);
    match mode {
        EncryptionMode::ClusterDefault if !dialect.reports_cluster_encryption() => {}
        EncryptionMode::ClusterDefault | EncryptionMode::S3 => set(ALGORITHM, AES256),
        EncryptionMode::Kms(kms) => {
            set(ALGORITHM, AWS_KMS);
            set(KEY_ID, &reported_key_id(&kms.key_id));
            if kms.is_bucket_key_enabled {
                set(BUCKET_KEY, "true");
            }
        }
        EncryptionMode::Customer => {
            let [algorithm, _, md5] = CUSTOMER_HEADERS;
            set(algorithm, AES256);
            if let Some(customer) = customer {
                set(md5, &customer.md5());
            }
        }
    }
}

/// Sets the encryption context, which only the response to the request that has sent it contains.
pub fn set_encryption_context(headers: &mut HeaderMap, mode: &EncryptionMode) {
    if let EncryptionMode::Kms(KmsParameters { context, .. }) = mode
        && !context.is_empty()
    {
        set(headers, HeaderName::from_static(CONTEXT), context);
    }
}

/// Whether a request contains an SSE-C key, for its own object or for the source of a copy.
pub fn has_customer_key(headers: &HeaderMap) -> bool {
    [CUSTOMER_HEADERS, SOURCE_CUSTOMER_HEADERS]
        .into_iter()
        .any(|[_, key, _]| headers.contains_key(key))
}

/// Whether `name` is one of the encryption headers that requests may have.
pub(crate) fn is_request_header(name: &str) -> bool {
    [ALGORITHM, KEY_ID, CONTEXT, BUCKET_KEY].contains(&name)
        || CUSTOMER_HEADERS.contains(&name)
        || SOURCE_CUSTOMER_HEADERS.contains(&name)
}
