//! Errors that a request can fail with. This is the only place that maps cluster errors to S3 error codes.

use std::panic::AssertUnwindSafe;

use cairn_cluster_client::{MutateError, QueryError};
use cairn_engine::{ReadError, StageError};
use cairn_identity::IdentityError;
use cairn_keys::KeyError;
use cairn_runtime::error_chain;
use cairn_s3::code::Code;
use cairn_s3::date::format_http_date;
use cairn_s3::error::S3Error;
use cairn_s3::input::CopySource;
use cairn_s3::operations::TargetKind;
use cairn_s3::output::{set_delete_marker, set_version};
use cairn_s3::route::Route;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::DeleteRefusal;
use cairn_types::outcome::Outcome;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use futures::FutureExt;
use http::{HeaderMap, HeaderValue, header};

use crate::upload_body::UploadBodyError;

/// Error response to a request, with details for the log.
#[derive(Debug)]
pub struct ApiError {
    /// Error that the client receives.
    pub s3_error: S3Error,
    /// Whether the request certainly had no effect.
    pub outcome: Outcome,
    /// Machine-readable reason for a temporary error.
    pub reason: Option<UnavailableReason>,
    /// Cause for the log, with details that the client must not see.
    pub cause: Option<String>,
    /// Delete marker that hides the requested object.
    pub delete_marker: Option<Box<DeleteMarkerInfo>>,
    /// Reason for a denial, if the caller may see it.
    pub denied_by: Option<Box<HeaderValue>>,
    /// Whether a fault rule caused the error on purpose.
    pub is_injected: bool,
}

/// Details of a delete marker, for the headers of an error response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeleteMarkerInfo {
    version: NamedVersion,
    last_modified: Timestamp,
    /// Whether the request addressed the delete marker by its version id.
    is_named: bool,
}

impl DeleteMarkerInfo {
    /// Adds the marker's headers to the error response.
    pub(crate) fn add_headers(&self, headers: &mut HeaderMap) {
        set_delete_marker(headers);
        set_version(headers, self.version);
        if self.is_named {
            let date = format_http_date(self.last_modified);
            let date = HeaderValue::try_from(date).expect("a date is header text");
            headers.insert(header::LAST_MODIFIED, date);
            headers.insert(header::ALLOW, HeaderValue::from_static("DELETE"));
        }
    }
}

/// Cause of a temporary error, in a form that clients and monitoring can match on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnavailableReason {
    /// A metadata group has no leader, or no metadata node is reachable.
    NoMetadataLeader,
    /// A change was sent to a metadata group, which did not reply in time. It may have taken effect.
    Unconfirmed,
    /// Too few disks accept shards.
    NoWriteQuorum,
    /// Too few shards of the object are readable.
    TooFewShards,
    /// A concurrent change invalidated the request; a retry starts from the new state.
    Overtaken,
    /// The bucket's settings have changed since the request was authorized.
    SettingsChanged,
    /// The gateway has no memory left for the request.
    Busy,
    /// The request has waited too long for its turn. Clients get the same name as for `Busy`.
    Overload,
    /// An account or a bucket has exceeded its limit on requests or bytes per second.
    RateLimit,
    /// The process has not joined its cluster yet.
    Starting,
    /// The process is stopping.
    Stopping,
    /// The secret key of a user cannot be decrypted: the master key is missing or wrong.
    SealedSecret,
    /// The disk of a metadata node is full, so no new data is accepted.
    MetadataDiskFull,
    /// Too few storage disks have room for new data.
    StorageDiskFull,
    /// Stored metadata that the request needs is damaged, and no intact copy has taken over.
    MetadataDamaged,
    /// The external provider of KMS keys is unreachable, sealed or not configured.
    KeyProvider,
    /// A cluster key cannot be decrypted: the master key is missing or wrong.
    MasterKey,
    /// The directory that must confirm the user of a session is unreachable.
    IdentityProvider,
    /// The source of a bucket's import is unreachable, or does not hand out the key.
    ImportSource,
}

impl UnavailableReason {
    /// Value of the header `x-cairn-reason` and of the XML element `Reason`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::NoMetadataLeader => "no-metadata-leader",
            Self::Unconfirmed => "unconfirmed",
            Self::NoWriteQuorum => "no-write-quorum",
            Self::TooFewShards => "too-few-shards",
            Self::Overtaken => "overtaken",
            Self::SettingsChanged => "settings-changed",
            Self::Busy | Self::Overload => "busy",
            Self::RateLimit => "rate-limit",
            Self::Starting => "starting",
            Self::Stopping => "stopping",
            Self::SealedSecret => "sealed-secret",
            Self::MetadataDiskFull => "metadata-disk-full",
            Self::StorageDiskFull => "storage-disk-full",
            Self::MetadataDamaged => "metadata-damaged",
            Self::KeyProvider => "key-provider",
            Self::MasterKey => "master-key",
            Self::IdentityProvider => "identity-provider",
            Self::ImportSource => "import-source",
        }
    }
}

impl ApiError {
    /// Code of the S3 error that the client receives.
    pub const fn code(&self) -> Code {
        self.s3_error.code()
    }

    /// Creates an error with a message that is more specific than the default one of the code. The request
    /// certainly had no effect.
    fn with_message(code: Code, message: &'static str) -> Self {
        S3Error::with_message(code, message).into()
    }

    /// Creates a temporary error (503). The request certainly had no effect.
    pub fn unavailable(reason: UnavailableReason, cause: &impl ToString) -> Self {
        let error = S3Error::new(Code::ServiceUnavailable).detail("Reason", reason.name());
        Self {
            reason: Some(reason),
            cause: Some(cause.to_string()),
            ..error.into()
        }
    }

    /// Replaces the message that the client receives.
    pub(crate) fn replace_message(mut self, message: &'static str) -> Self {
        self.s3_error = self.s3_error.replace_message(message);
        self
    }

    fn metadata_disk_full() -> Self {
        let error = Self::unavailable(
            UnavailableReason::MetadataDiskFull,
            &Refusal::MetadataDiskFull,
        );
        let message =
            "The server's metadata disk is full. Objects can be read and deleted, but not added.";
        error.replace_message(message)
    }

    fn metadata_damaged(cause: &impl ToString) -> Self {
        let error = Self::unavailable(UnavailableReason::MetadataDamaged, cause);
        let message = "The server's metadata for this request is damaged. Its log names the place and the remedy.";
        error.replace_message(message)
    }

    /// Creates an error (500) for a request that may have taken effect, or may yet do so.
    pub fn unknown_outcome(cause: &impl ToString) -> Self {
        Self {
            outcome: Outcome::Unknown,
            ..Self::internal(cause.to_string())
        }
    }

    /// Creates the error (500) for a change that the metadata nodes have neither confirmed nor refused.
    fn unconfirmed(cause: &MutateError) -> Self {
        let reason = UnavailableReason::Unconfirmed;
        let message =
            "The change was not confirmed in time. It may have taken effect. Please try again.";
        let error = S3Error::with_message(Code::InternalError, message);
        Self {
            s3_error: error.detail("Reason", reason.name()),
            reason: Some(reason),
            ..Self::unknown_outcome(cause)
        }
    }

    /// Creates the error for an overloaded gateway (`SlowDown`). The request certainly had no effect.
    pub fn slow_down() -> Self {
        let reason = UnavailableReason::Busy;
        let error = S3Error::new(Code::SlowDown).detail("Reason", reason.name());
        Self {
            reason: Some(reason),
            ..error.into()
        }
    }

    /// Creates the error for a request that has not started because the store is overloaded (`SlowDown`).
    pub(crate) fn overloaded() -> Self {
        Self {
            reason: Some(UnavailableReason::Overload),
            ..Self::slow_down()
        }
    }

    /// Creates the error that a fault rule injects. The request certainly had no effect.
    pub(crate) fn injected(code: Code) -> Self {
        Self {
            is_injected: true,
            ..Self::from(code)
        }
    }

    /// Creates the error for a key whose newest version is a delete marker: `NoSuchKey`. If the request names
    /// the marker's version, `with_resource` changes it to `MethodNotAllowed`.
    fn delete_marker(version: NamedVersion, last_modified: Timestamp) -> Self {
        let marker = DeleteMarkerInfo {
            version,
            last_modified,
            is_named: false,
        };
        Self {
            delete_marker: Some(Box::new(marker)),
            ..Self::from(Code::NoSuchKey)
        }
    }

    /// Creates an internal error (500), for example for a malformed record. The request certainly had no
    /// effect.
    pub(crate) fn internal(cause: String) -> Self {
        Self {
            cause: Some(cause),
            ..Code::InternalError.into()
        }
    }

    /// Adds the name of the missing bucket, key, version or upload, as S3 does.
    #[must_use]
    pub fn with_resource(mut self, route: &Route) -> Self {
        if self.code() == Code::NoSuchBucket
            && route.operation.row().kind == TargetKind::ControlTags
        {
            self.s3_error = Code::NoSuchResource.into();
        }
        let version = route.query.get("versionId");
        if let Some(marker) = self.delete_marker.as_mut().filter(|_| version.is_some()) {
            marker.is_named = true;
            self.s3_error = S3Error::new(Code::MethodNotAllowed)
                .detail("Method", route.operation.row().method.as_str())
                .detail("ResourceType", "DeleteMarker");
        }
        self.with_details(&ResourceNames {
            bucket: route.target.bucket(),
            key: route.target.key(),
            version,
            upload: route.query.get("uploadId"),
        })
    }

    /// Adds the name of the failed condition, such as `If-Match`, to a `PreconditionFailed` error that has no
    /// details yet.
    #[must_use]
    pub(crate) fn with_condition(mut self, condition: Option<&'static str>) -> Self {
        if let Some(condition) = condition
            && self.code() == Code::PreconditionFailed
            && self.s3_error.details().is_empty()
        {
            self.s3_error = self.s3_error.detail("Condition", condition);
        }
        self
    }

    /// Adds the name of the bucket, key or version to an error about a missing copy source.
    #[must_use]
    pub fn with_copy_source(mut self, source: &CopySource) -> Self {
        // Delete marker headers would describe the request's target, not the copy source, so they are
        // omitted.
        if self.delete_marker.take().is_some() && source.version.is_some() {
            self.s3_error = S3Error::with_message(
                Code::InvalidRequest,
                "The source of a copy request may not specifically refer to a delete marker by version id.",
            );
        }
        let version = source.version.map(|version| version.to_string());
        self.with_details(&ResourceNames {
            bucket: Some(&source.bucket),
            key: Some(&source.key),
            version: version.as_deref(),
            upload: None,
        })
    }

    fn with_details(mut self, names: &ResourceNames<'_>) -> Self {
        if !self.s3_error.details().is_empty() {
            return self;
        }
        let bucket = names.bucket.map(|bucket| ("BucketName", bucket.as_str()));
        let key = names.key.map(|key| ("Key", key.as_str()));
        let missing = match self.s3_error.code() {
            Code::NoSuchBucket
            | Code::BucketNotEmpty
            | Code::NoSuchBucketPolicy
            | Code::NoSuchCORSConfiguration
            | Code::NoSuchLifecycleConfiguration
            | Code::NoSuchChangeFeed
            | Code::ReplicationConfigurationNotFoundError
            | Code::NoSuchPublicAccessBlockConfiguration
            | Code::NoSuchWebsiteConfiguration
            | Code::NoSuchTagSet
            | Code::OwnershipControlsNotFoundError
            | Code::ServerSideEncryptionConfigurationNotFoundError => [bucket, None],
            Code::NoSuchKey => [key, None],
            Code::NoSuchVersion => [key, names.version.map(|id| ("VersionId", id))],
            Code::NoSuchUpload | Code::InvalidPartOrder => {
                [None, names.upload.map(|id| ("UploadId", id))]
            }
            _ => [None, None],
        };
        for (name, value) in missing.into_iter().flatten() {
            let value: String = value.chars().take(1024).collect();
            self.s3_error = self.s3_error.detail(name, value);
        }
        self
    }
}

/// Bucket, key, version and upload that a request addresses, for the details of an error response.
struct ResourceNames<'a> {
    bucket: Option<&'a BucketName>,
    key: Option<&'a ObjectKey>,
    version: Option<&'a str>,
    upload: Option<&'a str>,
}

/// Runs `work` and turns a panic into an error with an unknown outcome.
pub(crate) async fn catch_panic<T, E: From<ApiError>>(
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    match AssertUnwindSafe(work).catch_unwind().await {
        Ok(result) => result,
        Err(panic) => {
            let message = panic
                .downcast_ref::<&str>()
                .map(|message| (*message).to_owned())
                .or_else(|| panic.downcast_ref::<String>().cloned());
            let panic_message = message.unwrap_or_default();
            tracing::error!(panic_message, "request panicked");
            Err(ApiError::unknown_outcome(&"the request panicked").into())
        }
    }
}

impl From<S3Error> for ApiError {
    fn from(error: S3Error) -> Self {
        Self {
            s3_error: error,
            outcome: Outcome::Refused,
            reason: None,
            cause: None,
            delete_marker: None,
            denied_by: None,
            is_injected: false,
        }
    }
}

impl From<Code> for ApiError {
    fn from(code: Code) -> Self {
        S3Error::new(code).into()
    }
}

impl From<MutateError> for ApiError {
    fn from(error: MutateError) -> Self {
        match error {
            MutateError::Refused(refusal) => refusal.into(),
            MutateError::Unavailable { .. } => {
                Self::unavailable(UnavailableReason::NoMetadataLeader, &error)
            }
            MutateError::OtherGroup { .. } => {
                Self::unavailable(UnavailableReason::Overtaken, &error)
            }
            MutateError::Damaged { .. } => Self::metadata_damaged(&error),
            MutateError::Unknown { .. } => Self::unconfirmed(&error),
        }
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Refused(refusal) => refusal.into(),
            QueryError::Unavailable { .. } => {
                Self::unavailable(UnavailableReason::NoMetadataLeader, &error)
            }
            QueryError::Damaged { .. } => Self::metadata_damaged(&error),
            QueryError::Malformed { .. } => Self::internal(error.to_string()),
        }
    }
}

impl From<KeyError> for ApiError {
    fn from(error: KeyError) -> Self {
        let unavailable =
            |reason, message| Self::unavailable(reason, &error).replace_message(message);
        match &error {
            KeyError::NotFound(id) => {
                S3Error::with_message(Code::KmsNotFound, format!("Invalid keyId '{id:.256}'"))
                    .into()
            }
            KeyError::Disabled(name) => {
                S3Error::with_message(Code::KmsDisabled, format!("{name} is disabled.")).into()
            }
            KeyError::Unavailable(_) => unavailable(
                UnavailableReason::KeyProvider,
                "The key provider is unavailable. The server's log names the cause.",
            ),
            KeyError::NoMasterKey => unavailable(
                UnavailableReason::MasterKey,
                "Encryption needs a master key, and the server has none (setting cluster.master_key_file).",
            ),
            KeyError::OtherMasterKey(_) => unavailable(
                UnavailableReason::MasterKey,
                "The server does not have the master key that protects the encryption key.",
            ),
            // The unknown outcome concerns the creation of a key. The S3 request has had no effect.
            KeyError::Metadata(MutateError::Unknown { .. }) => {
                Self::unavailable(UnavailableReason::NoMetadataLeader, &error)
            }
            KeyError::Metadata(error) => error.clone().into(),
            // `Gateway::open_data_key` answers the errors of SSE-C, which depend on operation and dialect.
            KeyError::NoCustomerKey
            | KeyError::WrongCustomerKey
            | KeyError::Damaged
            | KeyError::Exists(_)
            | KeyError::InvalidName
            | KeyError::Reserved
            | KeyError::BuiltIn => Self::internal(error.to_string()),
        }
    }
}

impl From<IdentityError> for ApiError {
    fn from(error: IdentityError) -> Self {
        match error {
            IdentityError::Metadata(error) => error.into(),
            IdentityError::Key(cause) => {
                let cause = format!("decrypt the secret of an access key: {cause}");
                Self::unavailable(UnavailableReason::SealedSecret, &cause)
            }
            // An unreadable record; the other errors concern changes, which S3 requests do not make.
            other => Self::internal(other.to_string()),
        }
    }
}

impl From<UploadBodyError> for ApiError {
    fn from(error: UploadBodyError) -> Self {
        S3Error::from(error).into()
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Busy(_) => Self::slow_down(),
            ReadError::Metadata(error) => error.into(),
            ReadError::Range { .. } => Code::InvalidRange.into(),
            ReadError::Superseded => Self::unavailable(UnavailableReason::Overtaken, &error),
            ReadError::Stopping => Self::unavailable(UnavailableReason::Stopping, &error),
            ReadError::Stripe { .. } => {
                Self::unavailable(UnavailableReason::TooFewShards, &error_chain(&error))
            }
            ReadError::Archived => Code::InvalidObjectState.into(),
            ReadError::Record { .. } | ReadError::KeyRequired | ReadError::Decrypt(_) => {
                Self::internal(error_chain(&error))
            }
        }
    }
}

impl<E> From<StageError<E>> for ApiError
where
    E: std::error::Error + Send + Sync + Into<ApiError> + 'static,
{
    fn from(error: StageError<E>) -> Self {
        match error {
            StageError::Source(error) => error.into(),
            StageError::Length { .. } => Code::IncompleteBody.into(),
            StageError::DigestMismatch { declared, computed } => {
                S3Error::bad_md5(declared, computed).into()
            }
            StageError::Busy(_) | StageError::TooSlow => Self::slow_down(),
            StageError::Spool(_) => Self::internal(error_chain(&error)),
            StageError::Full { .. } => {
                let full = Self::unavailable(UnavailableReason::StorageDiskFull, &error);
                let message =
                    "The server's disks are full. Objects can be read and deleted, but not added.";
                full.replace_message(message)
            }
            StageError::NoPool => {
                let early = Self::unavailable(UnavailableReason::NoWriteQuorum, &error);
                let message = "The cluster is new, and waits for its storage nodes. \
                               Repeat the request when they have joined.";
                early.replace_message(message)
            }
            StageError::Unavailable { .. } => {
                Self::unavailable(UnavailableReason::NoWriteQuorum, &error_chain(&error))
            }
        }
    }
}

impl From<DeleteRefusal> for ApiError {
    fn from(refusal: DeleteRefusal) -> Self {
        match refusal {
            DeleteRefusal::Locked => S3Error::with_message(
                Code::AccessDenied,
                "Access Denied because object protected by object lock.",
            )
            .into(),
            DeleteRefusal::PreconditionFailed => Code::PreconditionFailed.into(),
        }
    }
}

impl From<cairn_import::ImportError> for ApiError {
    fn from(error: cairn_import::ImportError) -> Self {
        if error == cairn_import::ImportError::Archived {
            let message = "The object is archived at the source of the bucket's import, and must be restored there.";
            return Self::with_message(Code::InvalidObjectState, message);
        }
        let message = "The bucket is being imported, and the request needs data that its source does not provide now.";
        Self::unavailable(UnavailableReason::ImportSource, &error).replace_message(message)
    }
}

impl From<Refusal> for ApiError {
    #[expect(clippy::too_many_lines, reason = "one arm per refusal")]
    fn from(refusal: Refusal) -> Self {
        let code = match &refusal {
            Refusal::BucketExists => Code::BucketAlreadyExists,
            Refusal::NoSuchBucket => Code::NoSuchBucket,
            Refusal::BucketInTransition { .. } => Code::OperationAborted,
            Refusal::BucketNotEmpty => Code::BucketNotEmpty,
            Refusal::InvalidBucketState => Code::InvalidBucketState,
            Refusal::ObjectLocked => return DeleteRefusal::Locked.into(),
            Refusal::NoObjectLock => {
                return Self::with_message(
                    Code::InvalidRequest,
                    "Bucket is missing Object Lock Configuration",
                );
            }
            Refusal::NoSuchKey => Code::NoSuchKey,
            Refusal::DeleteMarker {
                version,
                is_null,
                last_modified,
            } => return Self::delete_marker(NamedVersion::of(*version, *is_null), *last_modified),
            Refusal::NoSuchVersion => Code::NoSuchVersion,
            Refusal::PreconditionFailed => Code::PreconditionFailed,
            Refusal::NoSuchUpload => Code::NoSuchUpload,
            Refusal::InvalidPart { .. } => Code::InvalidPart,
            Refusal::InvalidPartOrder => Code::InvalidPartOrder,
            Refusal::PartTooSmall { number, len } => {
                return S3Error::new(Code::EntityTooSmall)
                    .detail("ProposedSize", len.to_string())
                    .detail("MinSizeAllowed", "5242880")
                    .detail("PartNumber", number.to_string())
                    .into();
            }
            Refusal::QuotaExceeded => {
                return Self::with_message(
                    Code::QuotaExceeded,
                    "The bucket's quota on stored bytes or objects is exceeded.",
                );
            }
            Refusal::OwnerQuotaExceeded { .. } => {
                return Self::with_message(
                    Code::QuotaExceeded,
                    "The quota on the bytes or objects in all buckets of this bucket's owner is exceeded.",
                );
            }
            Refusal::InvalidObjectState => {
                return Self::with_message(
                    Code::InvalidObjectState,
                    "Restore is not allowed for the object's current storage class",
                );
            }
            Refusal::ReplicaConflict => Code::ReplicaConflict,
            Refusal::ReplicaFromFuture => Code::ReplicaFromFuture,
            Refusal::NotShareable => Code::InvalidObjectState,
            Refusal::TokenMismatch => Code::IdempotencyParameterMismatch,
            Refusal::ObjectTooLarge => Code::EntityTooLarge,
            Refusal::ChecksumMismatch => {
                return Self::with_message(
                    Code::BadDigest,
                    "The checksum you specified did not match the calculated checksum.",
                );
            }
            Refusal::ChecksumKindMismatch => {
                return Self::with_message(
                    Code::InvalidRequest,
                    "The checksum is not of the algorithm and type that the upload was created with.",
                );
            }
            Refusal::Malformed { reason } => {
                return S3Error::with_message(Code::InvalidRequest, reason.clone()).into();
            }
            Refusal::SettingsChanged => {
                return Self::unavailable(UnavailableReason::SettingsChanged, &refusal);
            }
            Refusal::ChangedDuringUpload => Code::ConditionalRequestConflict,
            Refusal::UpgradeIncomplete => {
                return Self::with_message(
                    Code::NotImplemented,
                    "This feature becomes available once all processes of the cluster run the new release.",
                );
            }
            Refusal::MetadataDiskFull => {
                return Self::metadata_disk_full();
            }
            // These refusals are not the client's fault, so they are temporary errors. A retry starts from
            // the current state.
            Refusal::BlobCondemned { .. }
            | Refusal::DataKeyChanged
            | Refusal::UnwrittenSlices
            | Refusal::RequestTooOld { .. }
            | Refusal::RequestTooNew { .. }
            | Refusal::GenesisConflict
            | Refusal::Account(_)
            | Refusal::TopologyConflict { .. } => {
                return Self::unavailable(UnavailableReason::Overtaken, &refusal);
            }
        };
        code.into()
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::GroupId;

    use super::*;

    fn summary(error: &ApiError) -> (Code, Outcome, Option<&'static str>) {
        let reason = error.reason.map(UnavailableReason::name);
        // The error document contains the reason too.
        let in_document = error
            .s3_error
            .details()
            .iter()
            .find(|(name, _)| *name == "Reason");
        assert_eq!(in_document.map(|(_, value)| value.as_str()), reason);
        (error.code(), error.outcome, reason)
    }

    #[test]
    fn only_unanswered_mutation_has_unknown_outcome() {
        let group = GroupId::ROOT;
        let reason = "no leader".to_owned();
        let unavailable = MutateError::Unavailable {
            group,
            reason: reason.clone(),
        };
        let no_leader = Some("no-metadata-leader");
        assert_eq!(
            summary(&unavailable.into()),
            (Code::ServiceUnavailable, Outcome::Refused, no_leader)
        );
        let unanswered = QueryError::Unavailable {
            group,
            reason: reason.clone(),
        };
        assert_eq!(
            summary(&unanswered.into()),
            (Code::ServiceUnavailable, Outcome::Refused, no_leader)
        );
        let unknown = MutateError::Unknown { group, reason };
        assert_eq!(
            summary(&unknown.into()),
            (Code::InternalError, Outcome::Unknown, Some("unconfirmed"))
        );
        let put: StageError<ReadError> = StageError::Unavailable {
            reason: "no disks".to_owned(),
        };
        assert_eq!(
            summary(&put.into()),
            (
                Code::ServiceUnavailable,
                Outcome::Refused,
                Some("no-write-quorum")
            )
        );
        assert_eq!(
            summary(&MutateError::Refused(Refusal::NoSuchKey).into()),
            (Code::NoSuchKey, Outcome::Refused, None)
        );
    }

    #[tokio::test]
    async fn panic_becomes_error_with_unknown_outcome() {
        let broken = catch_panic::<(), ApiError>(async { panic!("on purpose") }).await;
        assert_eq!(
            summary(&broken.unwrap_err()),
            (Code::InternalError, Outcome::Unknown, None)
        );
        assert_eq!(
            catch_panic(async { Ok::<_, ApiError>(7) }).await.unwrap(),
            7
        );
    }

    #[test]
    fn missing_copy_source_is_named_in_error() {
        let source = CopySource {
            bucket: BucketName::parse("source").unwrap(),
            key: ObjectKey::parse("original").unwrap(),
            version: None,
            conditions: cairn_s3::input::ReadConditions::default(),
            customer_key: None,
        };
        for (code, detail) in [
            (Code::NoSuchBucket, ("BucketName", "source")),
            (Code::NoSuchKey, ("Key", "original")),
        ] {
            let error = ApiError::from(code).with_copy_source(&source);
            let (name, value) = detail;
            assert_eq!(error.s3_error.details(), [(name, value.to_owned())]);
        }
    }

    #[test]
    fn delete_marker_is_method_not_allowed_only_if_named() {
        let marker = || Refusal::DeleteMarker {
            version: cairn_types::id::VersionId::new(cairn_types::id::Order::new(1), 2),
            is_null: false,
            last_modified: Timestamp::default(),
        };
        let route = |target: &str| {
            let request = http::Request::get(target).body(()).unwrap();
            let addressing = cairn_s3::route::Addressing::default();
            addressing.route(&request.into_parts().0).unwrap()
        };
        let headers_of = |error: &ApiError| {
            let mut headers = HeaderMap::new();
            if let Some(marker) = &error.delete_marker {
                marker.add_headers(&mut headers);
            }
            headers
        };
        let id = "00000000000000010000000000000002";
        let current = ApiError::from(marker()).with_resource(&route("/bucket/key"));
        assert_eq!(current.code(), Code::NoSuchKey);
        let headers = headers_of(&current);
        assert_eq!(headers["x-amz-delete-marker"], "true");
        assert_eq!(headers["x-amz-version-id"], id);
        assert_eq!(headers.len(), 2);
        let named =
            ApiError::from(marker()).with_resource(&route(&format!("/bucket/key?versionId={id}")));
        assert_eq!(named.code(), Code::MethodNotAllowed);
        let headers = headers_of(&named);
        assert_eq!(headers["allow"], "DELETE");
        assert_eq!(headers["last-modified"], "Thu, 01 Jan 1970 00:00:00 GMT");
        assert_eq!(headers.len(), 4);

        let mut source = CopySource {
            bucket: BucketName::parse("source").unwrap(),
            key: ObjectKey::parse("original").unwrap(),
            version: None,
            conditions: cairn_s3::input::ReadConditions::default(),
            customer_key: None,
        };
        let absent = ApiError::from(marker()).with_copy_source(&source);
        assert_eq!(absent.code(), Code::NoSuchKey);
        assert_eq!(headers_of(&absent).len(), 0);
        source.version = Some(NamedVersion::parse(id).unwrap());
        let refused = ApiError::from(marker()).with_copy_source(&source);
        assert_eq!(refused.code(), Code::InvalidRequest);
    }
}
