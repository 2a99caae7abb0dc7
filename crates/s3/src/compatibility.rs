//! Answers that depend on the server's mode, its dialect, the bucket's origin or the client: one
//! function per decision.
//!
//! A handler calls a decision of its request's [`Compatibility`], which reveals neither the mode
//! nor the origin nor the client. A decision that depends on the dialect alone is a function of
//! [`Dialect`]. A new decision here needs a row in the test.

mod client;

use cairn_types::mode::Mode;
use http::{HeaderMap, StatusCode};

use crate::code::Code;
use crate::dialect::{BucketRecreation, Dialect};
pub use client::IMPORT_USER_AGENT;
use client::{Client, LikenessToMc};

/// Everything that selects between the behaviours of S3 servers for one request.
///
/// A gateway has one value for the server. It adds the client when a request arrives, and the
/// bucket's origin from the rules that the request is authorized with. No step allocates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Compatibility {
    mode: Mode,
    dialect: Dialect,
    client: Client,
    origin: BucketOrigin,
}

/// Way in which a bucket has come to this cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BucketOrigin {
    /// The bucket was created here, and has had no import.
    #[default]
    Created,
    /// The bucket was imported, or its import still runs. Both fields are false once an operator
    /// has made the bucket an ordinary one.
    Imported {
        /// Whether the source is a MinIO.
        is_minio: bool,
        /// Whether the source has accepted uploads with an ACL without having ownership controls.
        accepts_acls: bool,
    },
}

impl Compatibility {
    /// Returns the value of a server: for an unknown client, and a bucket that was created here.
    pub fn new(mode: Mode, dialect: Dialect) -> Self {
        Self {
            mode,
            dialect,
            ..Self::default()
        }
    }

    /// Returns the value for the client that has sent these headers.
    #[must_use]
    pub fn for_client(self, headers: &HeaderMap) -> Self {
        Self {
            client: Client::of(headers),
            ..self
        }
    }

    /// Returns the value for a bucket with this origin.
    #[must_use]
    pub const fn for_bucket(self, origin: BucketOrigin) -> Self {
        Self { origin, ..self }
    }

    /// Returns the dialect, for the decisions that depend on nothing else.
    pub const fn dialect(self) -> Dialect {
        self.dialect
    }

    const fn has_minio_client(self) -> bool {
        self.mode.expects_only_minio_clients() || self.client.is_minio_sdk
    }

    const fn has_minio_bucket(self) -> bool {
        matches!(self.origin, BucketOrigin::Imported { is_minio: true, .. })
    }
}

/// Decisions that are the same for all requests to a server.
impl Compatibility {
    /// Whether the health paths of other servers than MinIO are served.
    pub const fn serves_foreign_health_paths(self) -> bool {
        self.mode.serves_foreign_health_paths()
    }

    /// Whether a bucket may be named like the start of a health path.
    pub const fn accepts_reserved_bucket_names(self) -> bool {
        self.mode.accepts_reserved_bucket_names()
    }

    /// Whether the paths of MinIO's metrics return an error that names Cairn's own.
    pub const fn rejects_minio_metrics_paths(self) -> bool {
        self.mode.rejects_minio_metrics_paths()
    }

    /// Whether every bucket without ACLs accepts a canned ACL, which grants nothing there.
    pub const fn tolerates_canned_acls(self) -> bool {
        self.mode.tolerates_canned_acls()
    }

    /// Returns the outcome of `CreateBucket` for a bucket that the caller already owns.
    pub fn recreate_owned_bucket(self, region: &str) -> BucketRecreation {
        if self.mode.rejects_recreated_buckets() {
            BucketRecreation::Fails(Code::BucketAlreadyOwnedByYou)
        } else {
            self.dialect.recreate_owned_bucket(region)
        }
    }

    /// Whether `PutBucketPolicy` drops white space before the policy.
    pub const fn trims_bucket_policies(self) -> bool {
        self.mode.accepts_minio_bucket_policies()
    }

    /// Whether a new bucket policy may name other buckets, and have statements that never apply.
    /// `is_valid_on_minio` is called only if the result depends on it.
    pub fn accepts_lax_bucket_policy(self, is_valid_on_minio: impl FnOnce() -> bool) -> bool {
        self.dialect.accepts_lax_policies()
            || (self.mode.accepts_minio_bucket_policies() && is_valid_on_minio())
    }

    /// Whether the principals in a new bucket policy must exist.
    pub const fn requires_existing_principals(self) -> bool {
        !self.dialect.accepts_lax_policies()
    }
}

/// Decisions that depend on the client.
impl Compatibility {
    /// Whether `?events` and headers such as `x-minio-extract` mean MinIO's extensions. If not, they
    /// mean nothing, as on AWS.
    pub const fn recognizes_minio_extensions(self) -> bool {
        self.has_minio_client()
    }

    /// Whether an empty checksum or ownership counts as absent.
    pub const fn accepts_empty_checksum_and_ownership(self) -> bool {
        self.dialect.accepts_empty_checksum_and_ownership() || self.has_minio_client()
    }

    /// Whether an empty legal hold counts as absent, and in a read also an empty version id or
    /// encoding type.
    pub const fn accepts_empty_values_as_minio(self) -> bool {
        self.has_minio_client()
    }

    /// Returns the status of a successful `PutBucketTagging`. MinIO's SDK for Node.js takes that of
    /// AWS for an error.
    pub const fn bucket_tagging_status(self) -> StatusCode {
        if self.has_minio_client() {
            StatusCode::OK
        } else {
            self.dialect.bucket_tagging_status()
        }
    }

    /// Whether the source of `RenameObject` is a bare key even if its first directory has the
    /// bucket's name. Mountpoint never sends the bucket.
    pub const fn takes_rename_source_as_key(self) -> bool {
        self.client.is_mountpoint
    }

    /// Whether a bucket that is being imported refuses the request, because that comes from an
    /// import. Reads would otherwise go round in a circle once the source's address leads here.
    pub const fn refuses_during_import(self) -> bool {
        self.client.is_import
    }
}

/// Decisions that depend on the bucket. `cairn admin import make-ordinary` must describe each one
/// that it changes: see `import::control::ordinary`.
impl Compatibility {
    /// Whether a public grant allows `CreateMultipartUpload` without a signature.
    pub const fn allows_anonymous_multipart_uploads(self) -> bool {
        self.dialect.allows_anonymous_multipart_uploads()
            || self.mode.allows_anonymous_multipart_uploads()
            || self.has_minio_bucket()
    }

    /// Whether a missing object is `NoSuchKey` for every caller who could read it. If not, the
    /// caller needs the permission to list.
    pub const fn reports_missing_objects_without_listing(self) -> bool {
        self.mode.reports_missing_objects_without_listing() || self.has_minio_bucket()
    }

    /// Whether a request without a signature may have parameters such as
    /// `response-content-disposition`, apart from `response-content-type`.
    pub const fn accepts_anonymous_response_overrides(self) -> bool {
        self.mode.accepts_anonymous_response_overrides() || self.has_minio_bucket()
    }

    /// Whether a request without a signature may have `response-content-type`. No origin allows
    /// that, because a stranger could turn any public object into a web page.
    pub const fn accepts_anonymous_content_type_override(self) -> bool {
        self.mode.accepts_anonymous_response_overrides()
    }

    /// Whether such parameters may have any text in UTF-8. If not, they are limited to ISO 8859-1.
    pub const fn accepts_any_text_in_response_overrides(self) -> bool {
        !self.dialect.restricts_response_overrides()
            || self.mode.accepts_any_text_in_response_overrides()
            || self.has_minio_bucket()
    }

    /// Whether the bucket drops the ACLs of uploads while it has ACLs disabled. If not, it rejects
    /// them.
    pub const fn drops_acls_of_uploads(self) -> bool {
        matches!(
            self.origin,
            BucketOrigin::Imported {
                accepts_acls: true,
                ..
            }
        )
    }

    /// Whether the ACL `private` can be set for the bucket and its objects while ACLs are disabled.
    pub const fn accepts_private_acl(self) -> bool {
        self.mode.tolerates_canned_acls() || self.drops_acls_of_uploads()
    }

    /// Whether the client gets a translated bucket policy in a form that `mc anonymous` can edit.
    pub const fn adapts_policy_to_mc(self) -> bool {
        !matches!(self.client.mc, LikenessToMc::None) && self.has_minio_bucket()
    }

    /// Whether the client gets an error if `mc anonymous` fails to withdraw a translated grant or a
    /// public ACL. A bucket keeps such grants when it is made an ordinary one.
    pub const fn reports_failed_withdrawals(self) -> bool {
        !matches!(self.client.mc, LikenessToMc::None)
    }

    /// Whether the client gets an error if `mc anonymous set none` leaves any other public grant. Other
    /// programs on MinIO's SDK for Go may send the same request to keep a bucket public.
    pub const fn reports_remaining_public_grants(self) -> bool {
        matches!(self.client.mc, LikenessToMc::SdkAndVersion)
    }

    /// Whether deleting a missing version succeeds if its id is another server's. In an imported
    /// bucket, such a deletion may be the repetition of one that has succeeded.
    pub const fn accepts_missing_foreign_versions(self) -> bool {
        matches!(self.origin, BucketOrigin::Imported { .. })
    }
}

#[cfg(test)]
mod tests;
