//! Headers, documents and assertions that the tests of server-side encryption share.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_conformance::{Bucket, Dialect, endpoint_with_dialect, unique_name};
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use crate::upload_requests::{Upload, succeed};

pub(crate) const SSE: &str = "x-amz-server-side-encryption";
pub(crate) const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
pub(crate) const CONTEXT: &str = "x-amz-server-side-encryption-context";
pub(crate) const BUCKET_KEY: &str = "x-amz-server-side-encryption-bucket-key-enabled";
pub(crate) const CUSTOMER_ALGORITHM: &str = "x-amz-server-side-encryption-customer-algorithm";
pub(crate) const CUSTOMER_KEY: &str = "x-amz-server-side-encryption-customer-key";
pub(crate) const CUSTOMER_MD5: &str = "x-amz-server-side-encryption-customer-key-md5";

/// Id of the KMS key that every account has.
pub(crate) const MANAGED_KEY: &str = "alias/aws/s3";

/// Form of server-side encryption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sse {
    S3,
    Kms,
    /// SSE-C with a key that repeats this byte.
    Customer(u8),
}

impl Sse {
    pub(crate) const ALL: [Self; 3] = [Self::S3, Self::Kms, Self::Customer(1)];

    /// Returns the headers that select this form for a new object.
    pub(crate) fn headers(self) -> Vec<(&'static str, String)> {
        match self {
            Self::S3 => vec![(SSE, "AES256".to_owned())],
            Self::Kms => vec![
                (SSE, "aws:kms".to_owned()),
                (KEY_ID, MANAGED_KEY.to_owned()),
            ],
            Self::Customer(byte) => vec![
                (CUSTOMER_ALGORITHM, "AES256".to_owned()),
                (CUSTOMER_KEY, customer_key(byte)),
                (CUSTOMER_MD5, md5_base64(&[byte; 32])),
            ],
        }
    }

    /// Adds the headers for a new object.
    pub(crate) fn select(self, request: Request) -> Request {
        let headers = self.headers().into_iter();
        headers.fold(request, |request, (name, value)| {
            request.header(name, value)
        })
    }

    /// Adds the headers for an existing object or upload, which only SSE-C has.
    pub(crate) fn unlock(self, request: Request) -> Request {
        match self {
            Self::S3 | Self::Kms => request,
            Self::Customer(_) => self.select(request),
        }
    }

    /// Like `unlock`, for the source of a copy.
    pub(crate) fn unlock_source(self, mut request: Request) -> Request {
        if let Self::Customer(_) = self {
            for (name, value) in self.headers() {
                request = request.header(&name.replace("x-amz-", "x-amz-copy-source-"), value);
            }
        }
        request
    }

    pub(crate) fn create_upload(self, bucket: &Bucket) -> Upload<'_> {
        let headers = self.headers();
        let headers = headers.iter().map(|(name, value)| (*name, value.as_str()));
        Upload::create(bucket, &headers.collect::<Vec<_>>())
    }

    /// Asserts that a response reports this form and no other.
    #[track_caller]
    pub(crate) fn assert_reported(self, response: &Response) {
        assert!(response.status < 300, "{}", response.text());
        let (algorithm, md5) = match self {
            Self::S3 => (Some("AES256"), None),
            Self::Kms => (Some("aws:kms"), None),
            Self::Customer(byte) => (None, Some(md5_base64(&[byte; 32]))),
        };
        assert_eq!(response.header(SSE), algorithm);
        assert_eq!(response.header(KEY_ID).is_some(), self == Self::Kms);
        assert_eq!(response.header(CUSTOMER_MD5), md5.as_deref());
        assert_eq!(response.header(CUSTOMER_ALGORITHM), md5.and(Some("AES256")));
        assert_eq!(response.header(CUSTOMER_KEY), None);
    }

    /// Sends a request, and asserts that it succeeds and reports this form.
    #[track_caller]
    pub(crate) fn succeed(self, bucket: &Bucket, request: Request) -> Response {
        let response = succeed(bucket, request);
        self.assert_reported(&response);
        response
    }
}

pub(crate) fn customer_key(byte: u8) -> String {
    STANDARD.encode([byte; 32])
}

/// Creates a bucket in each dialect that has an endpoint.
pub(crate) fn buckets_of_both_dialects() -> impl Iterator<Item = (Dialect, Bucket)> {
    [Dialect::Aws, Dialect::Ceph]
        .into_iter()
        .filter_map(|dialect| {
            let bucket = Bucket::named(unique_name(), endpoint_with_dialect(dialect)?);
            succeed(&bucket, Request::new("PUT", format!("/{}", bucket.name())));
            Some((dialect, bucket))
        })
}

/// Returns a request for the encryption configuration of a bucket.
pub(crate) fn configuration(method: &'static str, bucket: &str) -> Request {
    Request::new(method, format!("/{bucket}")).query("encryption", "")
}

/// Returns a `PutBucketEncryption` request whose rule has this content.
pub(crate) fn put_rule(bucket: &str, rule: &str) -> Request {
    configuration("PUT", bucket).body(format!(
        "<ServerSideEncryptionConfiguration><Rule>{rule}</Rule></ServerSideEncryptionConfiguration>"
    ))
}

/// Returns the content of a rule that sets a default.
pub(crate) fn default_rule(algorithm: &str, key_id: &str) -> String {
    format!(
        "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>{algorithm}</SSEAlgorithm>\
         <KMSMasterKeyID>{key_id}</KMSMasterKeyID></ApplyServerSideEncryptionByDefault>"
    )
}

/// Returns the request that completes an upload with one part, whose ETag need not be an MD5.
pub(crate) fn completion(upload: &Upload<'_>, etag: &str) -> Request {
    upload.request("POST").body(format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>\
         </CompleteMultipartUpload>"
    ))
}

pub(crate) fn etag(response: &Response) -> &str {
    response.header("etag").unwrap().trim_matches('"')
}
