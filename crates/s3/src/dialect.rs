//! Differences between S3 servers: one function per decision where AWS and Ceph behave differently.
//!
//! A function that is private to the crate is only one input of a decision in `compatibility`.
//!
//! Source: AWS, "Amazon S3 API Reference", and responses recorded from S3 and from Ceph's gateway.

use cairn_policy::Convention;
use cairn_policy::ownership::Ownership;
use http::StatusCode;

use crate::code::Code;
use crate::encoded_word;

/// S3 server whose behaviour Cairn follows where AWS and Ceph differ. The dialect is set for the whole
/// cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Dialect {
    /// Behaviour of AWS.
    #[default]
    Aws,
    /// Behaviour of Ceph's gateway.
    Ceph,
}

/// Encoding of non-ASCII metadata in response headers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum HeaderEncoding {
    /// RFC 2047 encoded word in UTF-8.
    ///
    /// Source: RFC 2047; AWS, "Working with object metadata".
    #[default]
    EncodedWord,
    /// ISO 8859-1, the historical encoding of HTTP headers. Text with other characters is sent in UTF-8.
    Latin1,
}

/// Outcome of `CreateBucket` for a bucket that the caller already owns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketRecreation {
    /// The request succeeds and the bucket stays as it is.
    Succeeds,
    /// The request succeeds if its ACL is the same as the bucket's. Otherwise it fails with
    /// `BucketAlreadyOwnedByYou`.
    NeedsSameAcl,
    /// The request fails with this error.
    Fails(Code),
}

impl Dialect {
    /// Returns the name of the dialect in the configuration.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Aws => "aws",
            Self::Ceph => "ceph",
        }
    }

    /// Returns the dialect with this name.
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Aws, Self::Ceph]
            .into_iter()
            .find(|dialect| dialect.as_str() == text)
    }

    /// Returns the ownership setting of a new bucket if the `CreateBucket` request contains none.
    ///
    /// - AWS: `BucketOwnerEnforced`, which disables ACLs.
    /// - Ceph: none. ACLs then work as under `ObjectWriter`.
    pub const fn ownership_of_new_bucket(self) -> Option<Ownership> {
        match self {
            Self::Aws => Some(Ownership::BucketOwnerEnforced),
            Self::Ceph => None,
        }
    }

    /// Returns the outcome of `CreateBucket` for a bucket that the caller already owns.
    ///
    /// - AWS: an error, except in `us-east-1`.
    /// - Ceph: success if the ACL in the request is the same as the bucket's.
    pub(crate) fn recreate_owned_bucket(self, region: &str) -> BucketRecreation {
        match self {
            Self::Aws if region == "us-east-1" => BucketRecreation::Succeeds,
            Self::Aws => BucketRecreation::Fails(Code::BucketAlreadyOwnedByYou),
            Self::Ceph => BucketRecreation::NeedsSameAcl,
        }
    }

    /// Whether error documents repeat the path of the request in `Resource` (Ceph).
    pub const fn names_resource_in_errors(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether owners and grantees have a `DisplayName` (Ceph). On AWS, only initiators of uploads have one.
    pub const fn shows_display_names(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether an empty `encoding-type` counts as absent (Ceph). On AWS it is an error.
    pub const fn accepts_empty_encoding_type(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether an empty checksum or ownership counts as absent (Ceph). On AWS it is an error. Ceph's own response
    /// has not been recorded.
    pub(crate) const fn accepts_empty_checksum_and_ownership(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether `GetBucketPolicyStatus` derives `IsPublic` from the ACL if the bucket has no policy (Ceph).
    /// AWS returns `NoSuchBucketPolicy`.
    pub const fn derives_policy_status_from_acl(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Error for reading a part that the object does not have.
    pub const fn part_out_of_range(self) -> Code {
        match self {
            Self::Aws => Code::InvalidPartNumber,
            Self::Ceph => Code::InvalidPart,
        }
    }

    /// Whether writes support `If-Match: *` and `If-None-Match: <etag>` (Ceph). AWS rejects them.
    pub const fn evaluates_every_write_condition(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Error if `X-Amz-Expires` is negative or above 604800 (a week in seconds).
    pub const fn presigned_expiry_out_of_range(self) -> Code {
        match self {
            Self::Aws => Code::AuthorizationQueryParametersError,
            Self::Ceph => Code::AccessDenied,
        }
    }

    /// Whether deletions support conditions on size and time (Ceph). AWS has them in directory buckets only.
    pub const fn evaluates_delete_conditions_on_size_and_time(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Error code for reading an object with a customer-provided key that differs from the key it was
    /// encrypted with.
    pub const fn wrong_customer_key(self) -> Code {
        match self {
            Self::Aws => Code::AccessDenied,
            Self::Ceph => Code::InvalidRequest,
        }
    }

    /// Whether objects and buckets report `AES256` for encryption that only the cluster's default calls for
    /// (AWS). Ceph reports only what a client has requested or configured.
    pub const fn reports_cluster_encryption(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether responses name a KMS key by its ARN (AWS). Ceph repeats the id as it was sent.
    pub const fn reports_kms_key_as_arn(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether a request for SSE-KMS must name its key (Ceph). AWS has a default key.
    pub const fn requires_kms_key_id(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether the headers of SSE-S3 and SSE-KMS are ignored in the request for a part (Ceph). AWS rejects
    /// them.
    pub const fn ignores_encryption_of_parts(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether completing an SSE-C upload always needs the key (Ceph). AWS requires the key only if the
    /// upload has a checksum algorithm.
    pub const fn requires_customer_key_to_complete(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether SSE-C keys are rejected on a connection without TLS (AWS).
    pub const fn requires_tls_for_customer_keys(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether several conditions directly in the `Filter` of a lifecycle rule must all hold (Ceph). AWS
    /// returns `MalformedXML` unless they are in `And`.
    pub const fn combines_sibling_lifecycle_filters(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether lifecycle rules with a `Prefix` in place of a `Filter` must not overlap, and must not be mixed
    /// with other rules (AWS).
    pub const fn restricts_lifecycle_rules_without_filter(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether transitions lead only to colder classes, and have minimum ages and sizes (AWS).
    pub const fn restricts_transitions(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Error for more than ten tags on an object.
    pub const fn too_many_tags(self) -> Code {
        match self {
            Self::Aws => Code::BadRequest,
            Self::Ceph => Code::InvalidTag,
        }
    }

    /// Whether an empty `continuation-token` of `ListObjectsV2` counts as absent (Ceph). On AWS it is an error.
    pub const fn accepts_empty_token(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether a `ListObjectsV2` response repeats `StartAfter` even if the request also has a continuation
    /// token, which takes precedence (Ceph).
    pub const fn echoes_start_after_beside_token(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Encoding of a space in URL-encoded keys.
    pub const fn space_in_encoded_keys(self) -> &'static str {
        match self {
            Self::Aws => "+",
            Self::Ceph => "%20",
        }
    }

    /// Whether `ListObjects` (version 1) URL-encodes the prefix in its response if `encoding-type` is set
    /// (AWS). Ceph repeats the prefix as it was sent.
    pub const fn encodes_prefix_in_list_v1(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether ACLs list the grants of groups first (Ceph). AWS lists all grants in their stored order.
    pub const fn lists_group_grants_first(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Encoding of non-ASCII metadata in response headers.
    pub const fn metadata_encoding(self) -> HeaderEncoding {
        match self {
            Self::Aws => HeaderEncoding::EncodedWord,
            Self::Ceph => HeaderEncoding::Latin1,
        }
    }

    /// Error for a default retention period whose number of days or years is below 1.
    pub const fn retention_below_one(self) -> Code {
        match self {
            Self::Aws => Code::InvalidArgument,
            Self::Ceph => Code::InvalidRetentionPeriod,
        }
    }

    /// Error for a checksum value that is malformed or has the wrong length for its algorithm.
    pub const fn bad_checksum_value(self) -> Code {
        match self {
            Self::Aws => Code::InvalidRequest,
            Self::Ceph => Code::BadDigest,
        }
    }

    /// Whether `CompleteMultipartUpload` accepts a part that is listed repeatedly, and uses its last entry
    /// (Ceph). AWS returns `InvalidPartOrder`.
    pub const fn accepts_repeated_parts(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Error for an `UploadPartCopy` range beyond the end of the source.
    pub const fn copy_range_beyond_end(self) -> Code {
        match self {
            Self::Aws => Code::InvalidArgument,
            Self::Ceph => Code::InvalidRange,
        }
    }

    /// Whether an `UploadPartCopy` range that starts behind the source has an error of its own (AWS).
    pub const fn distinguishes_copy_range_behind_end(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether `response-*` parameters are limited to the characters of ISO 8859-1 (AWS).
    pub(crate) const fn restricts_response_overrides(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether a preflight request without `Access-Control-Request-Method` is a `BadRequest` (Ceph). On AWS,
    /// such a request matches no rule.
    pub const fn requires_method_in_preflight(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether `GetObjectAttributes` lists the parts of every multipart object, and reads of a part return
    /// its checksum (Ceph). AWS does both only for objects with a composite checksum.
    pub const fn describes_parts_of_every_object(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether a composite checksum in `GetObjectAttributes` ends with the number of parts (Ceph). AWS omits
    /// the number in this response.
    pub const fn counts_parts_in_attribute_checksum(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether the client must send the checksum of each part if the upload has a composite checksum (AWS).
    /// It must then send it twice: in `UploadPart` and in `CompleteMultipartUpload`.
    pub const fn requires_composite_part_checksums(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether `CompleteMultipartUpload` without a document is `MalformedXML` (Ceph). AWS looks up the
    /// upload, and then returns `InvalidRequest`.
    pub const fn treats_missing_part_list_as_malformed(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether a deletion with an ETag condition fails if there is nothing to delete (AWS). On Ceph it
    /// succeeds.
    pub const fn conditional_delete_requires_object(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether a bucket policy may name other buckets (`arn:aws:s3:::*`) and principals that do not exist,
    /// and contain statements that can never apply (Ceph). AWS rejects such policies.
    pub const fn accepts_lax_policies(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether `GetBucketLogging` also returns the elements that have their default values.
    pub const fn shows_logging_defaults(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether access logs have 26 fields instead of 27, and Ceph's names for copies and bulk deletions.
    pub const fn writes_rgw_log_lines(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether the first request after the roll time closes an access log, rather than a timer.
    pub const fn closes_logs_by_requests(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether flushing or reconfiguring a log writes a log object even if there are no lines (Ceph).
    pub const fn writes_empty_log_objects(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether Ceph's permissions and errors apply to logging: only the bucket's owner configures it, the
    /// target may have another owner, and the target's policy has to name the service and the bare prefix.
    pub const fn checks_logging_as_rgw(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Returns the spelling of ARNs, and the other conventions of identities.
    pub const fn convention(self) -> Convention {
        match self {
            Self::Aws => Convention::Aws,
            Self::Ceph => Convention::Ceph,
        }
    }

    /// Whether a bucket or an IAM entity may have several tags with the same key (Ceph).
    pub const fn accepts_repeated_tag_keys(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Returns the status of a successful `PutBucketTagging`.
    pub(crate) const fn bucket_tagging_status(self) -> StatusCode {
        match self {
            Self::Aws => StatusCode::NO_CONTENT,
            Self::Ceph => StatusCode::OK,
        }
    }

    /// Whether `GetOpenIDConnectProvider` returns the URL with its scheme (Ceph).
    pub const fn reports_provider_url_with_scheme(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether `CreateBucket` with `x-amz-object-ownership` needs `s3:PutBucketOwnershipControls` (AWS).
    pub const fn authorizes_ownership_of_new_bucket(self) -> bool {
        matches!(self, Self::Aws)
    }

    /// Whether the ACL permission `WRITE` allows replacing and deleting the objects of other owners (Ceph).
    pub const fn grants_write_on_foreign_objects(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether an ACL may name an IAM user by its unique id (Ceph). On AWS, grantees are accounts.
    pub const fn accepts_grants_to_iam_users(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether a bucket owner can lock itself out of changing the bucket policy, by sending
    /// `x-amz-confirm-remove-self-bucket-access` with `PutBucketPolicy` (Ceph). On AWS, the owner can always
    /// change the policy.
    pub const fn allows_policies_to_lock_out_owner(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether a policy or an ACL can allow `CreateMultipartUpload` without a signature (Ceph). AWS returns
    /// `AccessDenied`.
    pub(crate) const fn allows_anonymous_multipart_uploads(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether `ListBuckets` without a signature returns an empty list (Ceph). AWS returns `AccessDenied`.
    pub const fn lists_no_buckets_to_anonymous(self) -> bool {
        matches!(self, Self::Ceph)
    }

    /// Whether Ceph's extensions work: `/tenant:bucket`, `?usage`, `X-RGW-` headers, `allow-unordered`.
    pub const fn serves_rgw_extensions(self) -> bool {
        matches!(self, Self::Ceph)
    }
}

impl HeaderEncoding {
    /// Returns stored metadata as the value of a header. Encoded words are stored as they were sent, and decoded
    /// here if a header can carry their text.
    pub fn encode(self, text: &str) -> Vec<u8> {
        let fits = |plain: &String| {
            plain.trim() == plain && plain.bytes().all(|byte| matches!(byte, b' '..=b'~'))
        };
        match self {
            Self::EncodedWord if text.is_ascii() => encoded_word::decode(text)
                .filter(fits)
                .map_or_else(|| text.into(), String::into_bytes),
            Self::EncodedWord => encoded_word::encode(text).into_bytes(),
            Self::Latin1 => {
                let letters = text.chars().map(|letter| u8::try_from(u32::from(letter)));
                let letters: Result<Vec<u8>, _> = letters.collect();
                letters.unwrap_or_else(|_| text.as_bytes().to_vec())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Decision = fn(Dialect) -> Code;

    #[test]
    fn non_ascii_metadata_is_encoded_per_dialect() {
        let encode = |dialect: Dialect, text: &str| dialect.metadata_encoding().encode(text);
        for dialect in [Dialect::Aws, Dialect::Ceph] {
            assert_eq!(encode(dialect, "plain"), b"plain");
        }
        assert_eq!(encode(Dialect::Aws, "Zo\u{eb}"), b"=?UTF-8?Q?Zo=C3=AB?=");
        assert_eq!(encode(Dialect::Ceph, "Zo\u{eb}"), b"Zo\xeb");
        assert_eq!(encode(Dialect::Ceph, "\u{20ac}"), "\u{20ac}".as_bytes());
    }

    #[test]
    fn dialect_names_parse_and_aws_is_the_default() {
        for dialect in [Dialect::Aws, Dialect::Ceph] {
            assert_eq!(Dialect::parse(dialect.as_str()), Some(dialect));
        }
        assert_eq!(Dialect::parse("AWS"), None);
        assert_eq!(Dialect::default(), Dialect::Aws);
    }

    #[test]
    fn error_codes_have_the_status_that_clients_of_each_dialect_expect() {
        let rows: [(Decision, u16, u16); 7] = [
            (Dialect::part_out_of_range, 416, 400),
            (Dialect::presigned_expiry_out_of_range, 400, 403),
            (Dialect::wrong_customer_key, 403, 400),
            (Dialect::too_many_tags, 400, 400),
            (Dialect::retention_below_one, 400, 400),
            (Dialect::bad_checksum_value, 400, 400),
            (Dialect::copy_range_beyond_end, 400, 416),
        ];
        for (decision, aws, ceph) in rows {
            assert_ne!(decision(Dialect::Aws), decision(Dialect::Ceph));
            assert_eq!(decision(Dialect::Aws).status(), aws);
            assert_eq!(decision(Dialect::Ceph).status(), ceph);
        }
    }
}
