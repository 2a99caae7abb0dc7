//! `CopyObject`.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;

use cairn_cluster_client::Indexed;
use cairn_engine::{
    CopyFrom, CopySource as CopyBytes, READ_ATTEMPTS_MAX, ReadError, StageOptions, Target,
};
use cairn_policy::Action;
use cairn_runtime::SharedClock;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::{
    CopyObjectInput, CopySource, MetadataDirective, TaggingDirective, check_expected_source_owner,
};
use cairn_s3::operations::Operation;
use cairn_s3::output::{object_copied, set_committed_version, set_copied_version, set_version};
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};
use cairn_types::encryption::EncryptionMode;
use cairn_types::namespace::data::Committed;
use cairn_types::object::{Content, ObjectHeaders, ObjectVersion};
use cairn_types::version::{NamedVersion, Versioning};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use http::HeaderMap;

use super::announcement::Announcement;
use super::commit::{NewObject, commit, commit_shared, make_room_for_sharers};
use super::{OperationContext, OperationResult, quota};
use crate::api_error::ApiError;
use crate::authorize::BucketAccess;
use crate::bucket_headers::add_bucket_charge;
use crate::cold_tier::check_readable;
use crate::copy_body::CopyBody;
use crate::delayed_response::{CompletedWork, SlowOperation};
use crate::encryption::ChosenEncryption;
use crate::recheck::Recheck;
use crate::request_log::note;
use crate::rules::BucketRules;

/// Maximum length of a copied object: 5 GiB. Larger ones need `UploadPartCopy`.
const COPY_LEN_MAX: u64 = 5 << 30;

/// Length up to which the bytes are copied if a reference would have another ETag or checksum than a copy on AWS.
const CHEAP_COPY_LEN_MAX: u64 = 16 << 20;

/// Permission needed for the copy source.
const GET_OBJECT: Action = Action::new("s3:GetObject");

/// Looks up a copy source: authorizes the caller to read the object and checks the request's conditions. The
/// callback `range` maps the object's length to the byte range to copy. With `copies_tags`, reading the
/// object's tags is authorized too.
///
/// Also returns the response headers for the source: its version id, and whether the caller pays for reading it.
pub(super) async fn find_source(
    context: OperationContext<'_>,
    source: &CopySource,
    copies_tags: bool,
    range: impl Fn(u64) -> Result<Range<u64>, S3Error>,
) -> Result<(CopyFrom, HeaderMap), ApiError> {
    let with_source = |error: ApiError| error.with_copy_source(source);
    let authorizer = &context.gateway.authorizer;
    let caller = &context.authorized.caller;
    let access = authorizer.bucket_access(caller, &source.bucket, context.engine());
    let access = access.await.map_err(with_source)?;
    context.bucket_access()?.set_copy_source(&access);
    note::copy_source(&access, source, None);
    check_expected_source_owner(&context.parts.headers, &access.owner_ids(&access.entry()))?;
    access.check_payer().await.map_err(with_source)?;
    let found = access.stored_version(&source.key, source.version, GET_OBJECT, true);
    let version = found.await.map_err(with_source)?.value;
    note::copy_source(&access, source, Some(version.len));
    if copies_tags && !version.settings.tags.is_empty() {
        let action = Operation::GetObjectTagging.row().action;
        access
            .authorize(access.check_on(action, &version, source.version))
            .await?;
    }
    check_readable(&version)?;
    let gateway = context.gateway;
    let customer = source.customer_key.as_ref();
    let key = gateway.open_source_key(&access, &version, customer).await?;
    let now = context.gateway.clock.now();
    source.conditions.check_copy_source(&version, now)?;
    let range = range(version.len)?;
    let from = CopyFrom {
        bucket: access.entry(),
        version,
        range: Some(range),
        key,
    };
    let mut response_headers = HeaderMap::new();
    set_copied_version(&mut response_headers, source.version, &from.version);
    add_bucket_charge(&mut response_headers, &access);
    Ok((from, response_headers))
}

/// Opens the bytes of a source. Returns `None` if the version was replaced before its parts were looked up.
pub(super) async fn open_source(
    context: OperationContext<'_>,
    from: &CopyFrom,
) -> Result<Option<CopyBytes>, ApiError> {
    match context.engine().copy_source(from).await {
        Ok(bytes) => Ok(Some(bytes)),
        Err(ReadError::Superseded) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Admits a copy that has to move `len` bytes, and returns its wait for the limits on bytes per second. The wait belongs
/// in the slow part of the operation, whose response keeps the connection alive.
///
/// # Errors
/// `SlowDown`.
pub(super) async fn admit_copy(
    context: OperationContext<'_>,
    len: u64,
) -> Result<BoxFuture<'static, Result<(), ApiError>>, ApiError> {
    let access = context.bucket_access()?;
    let source = access.copy_source();
    if len > 0
        && let Some(pace) = context
            .gateway
            .admit_transfer(access, source.as_deref())
            .await?
    {
        let mut recheck = context.recheck();
        let wait = pace.wait_for(len).map(Ok).boxed();
        return Ok(async move { recheck.during(wait).await }.boxed());
    }
    Ok(std::future::ready(Ok(())).boxed())
}

/// Copies an object, by reference if possible. A copy of the bytes gets a new full-object checksum.
pub(super) async fn serve(context: OperationContext<'_>) -> OperationResult {
    for _ in 0..READ_ATTEMPTS_MAX {
        if let Some(operation) = begin(context).boxed().await? {
            return context.respond_delayed(operation).await;
        }
    }
    Err(ReadError::Superseded.into())
}

/// Commits a copy by reference, or else opens the source. Returns the remaining work, or `None` if the source was
/// replaced meanwhile and nothing was written.
async fn begin(context: OperationContext<'_>) -> Result<Option<SlowOperation>, ApiError> {
    let input = context.parse_write(CopyObjectInput::parse).await?;
    let access = Arc::clone(context.bucket_access()?);
    // The response can begin before the commit, so its encryption must not depend on outdated rules.
    let change = input.check_against(&access.fresh_rules().await?.encryption);
    let target = context.target(&input.key)?;
    let mut settings = context.resolve_settings(input.settings).await?;
    access.new_object_settings(&settings).await?;
    let checks_tags = input.tagging == TaggingDirective::Copy;
    let (from, mut response_headers) =
        find_source(context, &input.source, checks_tags, full_range).await?;
    // The encryption is not copied, so a version with SSE-KMS changes even if the request names none.
    if !has_kms_key(&from.version) {
        change?;
    }
    let len = from.version.len;
    quota::check_len(&access, Some(len)).await?;
    let headers = match input.metadata {
        MetadataDirective::Copy => ObjectHeaders {
            website_redirect: input.website_redirect,
            storage_class: input.storage_class,
            ..from.version.headers.clone()
        },
        MetadataDirective::Replace(headers) => *headers,
    };
    settings.tags = match input.tagging {
        TaggingDirective::Copy => from.version.settings.tags.clone(),
        TaggingDirective::Replace(tags) => tags,
    };
    if checks_tags {
        access
            .authorize_copied_tags(&input.key, &settings.tags)
            .await?;
    }
    let algorithm = checksum_algorithm(&from.version, input.checksum);
    // A copy onto itself is the way to get an MD5 as ETag, or a new data key after a leak.
    let is_shared =
        input.key != from.version.key && prefers_reference(&from.version, input.checksum);
    let encryption =
        ChosenEncryption::choose(context.gateway, &access, &input.encryption, Some(len));
    let mut encryption = encryption.await?;
    encryption.report(context.gateway, &mut response_headers);
    let options = encryption.stage_options(headers.storage_class);
    let object = NewObject {
        key: input.key,
        headers,
        encryption,
        settings,
        condition: input.condition,
        announcement: None,
    };
    if is_shared && let Some(result) = commit_shared(&access, &object, &from).await.transpose() {
        let result = result.map(|stored| completed(&access.rules(), &object, &stored));
        let work = std::future::ready(result).boxed();
        return Ok(Some(SlowOperation::new(work, response_headers)));
    }
    let Some(bytes) = open_source(context, &from).await? else {
        return Ok(None);
    };
    let body = CopyBody::new(bytes, algorithm, context.engine().cpu().clone());
    let copy = SlowCopy {
        turn: admit_copy(context, len).await?,
        access,
        recheck: context.recheck(),
        target,
        object,
        shared_source: is_shared.then_some(from),
    };
    let clock = &context.gateway.clock;
    let operation = copy.into_operation(clock, len, body, options, response_headers);
    Ok(Some(operation))
}

/// Copy that has to write bytes, so that its response may begin early.
struct SlowCopy {
    /// Result of `admit_copy`.
    turn: BoxFuture<'static, Result<(), ApiError>>,
    access: Arc<BucketAccess>,
    recheck: Recheck,
    target: Target,
    object: NewObject,
    /// Source, if the copy should share its blobs.
    shared_source: Option<CopyFrom>,
}

impl SlowCopy {
    /// Returns the copy of `len` bytes, whose response describes the new version also if it begins early.
    fn into_operation(
        mut self,
        clock: &SharedClock,
        len: u64,
        body: CopyBody,
        options: StageOptions,
        headers: HeaderMap,
    ) -> SlowOperation {
        let announcement = Announcement::of_copy();
        self.object.announcement = Some(announcement.clone());
        let access = Arc::clone(&self.access);
        let clock = Arc::clone(clock);
        let key = self.object.key.clone();
        let tags = self.object.settings.tags.clone();
        let early_headers = async move {
            let mut headers = announcement.publish(&access).await;
            let rules = access.rules();
            rules.report_expiration(&mut headers, &key, len, &tags, clock.now());
            headers
        };
        SlowOperation {
            work: self.run(len, body, options).boxed(),
            headers,
            early_headers: early_headers.boxed(),
        }
    }

    /// Commits a reference to new blobs of the source if the old ones have too many sharers, or else copies `body`.
    async fn run(
        mut self,
        len: u64,
        body: CopyBody,
        options: StageOptions,
    ) -> Result<CompletedWork, ApiError> {
        (&mut self.turn).await?;
        let access = &self.access;
        if let Some(from) = &self.shared_source
            && self.object.can_share(access, from)
            && make_room_for_sharers(access, &mut self.recheck, from, None).await?
            && let Some(stored) = commit_shared(access, &self.object, from).await?
        {
            return Ok(completed(&access.rules(), &self.object, &stored));
        }
        let staging = access.engine().stage(&self.target, len, body, &options);
        let staging = pin!(staging.err_into::<ApiError>());
        let staged = self.recheck.during(staging).await?;
        let stored = commit(access, &mut self.object, staged).await?;
        Ok(completed(&access.rules(), &self.object, &stored))
    }
}

fn has_kms_key(version: &ObjectVersion) -> bool {
    let encryption = version.headers.encryption.as_ref();
    encryption.is_some_and(|stored| matches!(stored.mode, EncryptionMode::Kms(_)))
}

/// Returns the requested algorithm, or else that of the source, or else CRC-64/NVME.
fn checksum_algorithm(
    source: &ObjectVersion,
    requested: Option<ChecksumAlgorithm>,
) -> ChecksumAlgorithm {
    let stored = source.checksum.as_ref().map(|sum| sum.checksum.algorithm());
    requested.or(stored).unwrap_or(ChecksumAlgorithm::DEFAULT)
}

/// Whether the copy should keep the blobs of its source, and with them the parts, the ETag and the checksum.
fn prefers_reference(source: &ObjectVersion, requested: Option<ChecksumAlgorithm>) -> bool {
    let algorithm = checksum_algorithm(source, requested);
    let has_checksum = source.checksum.as_ref().is_some_and(|sum| {
        sum.kind == ChecksumKind::FullObject && sum.checksum.algorithm() == algorithm
    });
    if source.len > CHEAP_COPY_LEN_MAX {
        return has_checksum || requested.is_none();
    }
    has_checksum && matches!(source.content, Content::Extents(_)) && source.etag.part_count() == 0
}

/// Returns the end of the response for a committed copy.
fn completed(
    rules: &BucketRules,
    object: &NewObject,
    stored: &Indexed<Committed>,
) -> CompletedWork {
    let mut headers = HeaderMap::new();
    set_committed_version(&mut headers, &stored.value);
    object.report_expiration(&mut headers, rules, &stored.value);
    // With versioning suspended, S3 returns the version id `null` for a copy, but not for `PutObject`.
    if rules.settings.versioning == Some(Versioning::Suspended) {
        set_version(&mut headers, NamedVersion::Null);
    }
    CompletedWork {
        index: stored.index,
        element: object_copied(&stored.value),
        headers,
    }
}

/// Selects all bytes of an object.
///
/// # Errors
/// The object is longer than `COPY_LEN_MAX`.
fn full_range(len: u64) -> Result<Range<u64>, S3Error> {
    if len > COPY_LEN_MAX {
        return Err(S3Error::with_message(
            Code::InvalidRequest,
            "The specified copy source is larger than the maximum allowable size for a copy source: 5368709120",
        ));
    }
    Ok(0..len)
}
