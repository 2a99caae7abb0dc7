//! Dispatches requests to the handlers of S3 operations. Each operation, or group of similar operations, has
//! its own file.

mod abort_multipart_upload;
pub(crate) mod account_limits;
mod announcement;
mod bucket_acl;
mod bucket_cors;
mod bucket_encryption;
mod bucket_lifecycle;
mod bucket_logging;
mod bucket_metrics;
mod bucket_notification;
mod bucket_object_lock;
mod bucket_ownership_controls;
mod bucket_policy;
mod bucket_replication;
mod bucket_settings;
mod bucket_switches;
mod bucket_tagging;
mod bucket_versioning;
mod bucket_website;
pub(crate) mod change_feed;
mod commit;
mod complete_multipart_upload;
mod copy_object;
pub(crate) mod create_bucket;
mod create_multipart_upload;
mod delete_bucket;
mod delete_object;
mod delete_objects;
pub(crate) mod event_stream;
mod get_bucket_location;
pub(crate) mod get_object;
mod get_object_attributes;
mod head_bucket;
mod list_buckets;
mod list_multipart_uploads;
mod list_object_versions;
mod list_objects;
mod list_parts;
mod object_acl;
mod object_lock;
mod object_tagging;
pub(crate) mod post_object;
mod public_access_block;
mod put_object;
pub(crate) mod quota;
mod rename_object;
mod replica;
mod resource_tags;
mod restore_object;
mod unconfigured;
mod upload_part;
mod upload_part_copy;

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use cairn_engine::{Engine, Target};
use cairn_policy::acl::Acl;
use cairn_policy::{Action, CanonicalId, Identity};
use cairn_s3::auth::Verified;
use cairn_s3::body::{BodyDeclaration, VerifiedBody};
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::dialect::Dialect;
use cairn_s3::error::{ErrorFormat, S3Error};
use cairn_s3::input::{ObjectSettingsInput, Request, UploadInput, write_condition_name};
use cairn_s3::operations::{BodyKind, Operation};
use cairn_s3::output::{Owner, Owners};
use cairn_s3::route::Route;
use cairn_s3::xml::access_control::write_access_control;
use cairn_s3::xml::explain_encoding;
use cairn_types::checksum::ChecksumAlgorithm;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::UploadInfo;
use cairn_types::namespace::root::BucketEntry;
use futures::future::{self, BoxFuture};
use futures::{FutureExt, TryFutureExt};
use http::request::Parts;
use http::{HeaderValue, Response};
use http_body::Body;

use crate::Gateway;
use crate::acl::RequestedSettings;
use crate::api_error::ApiError;
use crate::authorize::{AuthorizedRequest, BucketAccess, upload_key};
use crate::delayed_response::{self, SlowOperation};
use crate::document_body;
use crate::faults::Fault;
use crate::faults::cut::UploadCut;
use crate::faults::late_listing::LateListing;
use crate::pipeline::delayed_error_element;
use crate::recheck::Recheck;
use crate::request_body::RequestBody;
use crate::request_id::HttpRequestId;
use crate::response_body::ResponseBody;
use crate::upload_body::UploadBody;
pub use bucket_settings::SettingMode;

/// Authorized request, with everything that an operation's handler needs to serve it.
#[derive(Clone, Copy)]
pub(crate) struct OperationContext<'a> {
    pub(crate) gateway: &'a Gateway,
    /// Head of the request.
    pub(crate) parts: &'a Parts,
    /// Operation, bucket and key.
    pub(crate) route: &'a Route,
    /// Verified signature.
    pub(crate) verified: &'a Verified,
    /// Caller of the request, and the permission checker for the addressed bucket.
    pub(crate) authorized: &'a AuthorizedRequest,
    /// Id in `x-amz-request-id`.
    pub(crate) request_id: HttpRequestId,
    /// Fault that `cairn dev` has selected for the request.
    pub(crate) fault: Option<&'a Arc<Fault>>,
}

pub(crate) type OperationResult = Result<Response<ResponseBody>, ApiError>;

/// Calls the handler of the request's operation, and returns the handler's future.
///
/// This function is not `async` on purpose. In an unoptimized build, its stack frame has room for the futures of
/// all handlers, and a handler that ran on top of that frame would overflow the stack.
#[expect(clippy::too_many_lines, reason = "one line per operation")]
pub(crate) fn dispatch(
    context: OperationContext<'_>,
    body: RequestBody,
) -> BoxFuture<'_, OperationResult> {
    if cairn_replication::refill::RefillRequest::is_in(&context.parts.headers) {
        return replica::refill::serve(context, body);
    }
    if cairn_s3::replication::is_sealed_request(&context.parts.headers) {
        return replica::sealed::serve(context, body);
    }
    match context.route.operation {
        Operation::ListBuckets => list_buckets::serve(context).boxed(),
        Operation::CreateBucket => create_bucket::serve(context, body).boxed(),
        Operation::DeleteBucket => delete_bucket::serve(context).boxed(),
        Operation::HeadBucket => head_bucket::serve(context).boxed(),
        Operation::GetBucketLocation => get_bucket_location::serve(context).boxed(),
        Operation::ListObjects => list_objects::serve_v1(context).boxed(),
        Operation::ListObjectsV2 => list_objects::serve_v2(context).boxed(),
        Operation::ListObjectVersions => list_object_versions::serve(context).boxed(),
        Operation::ListMultipartUploads => list_multipart_uploads::serve(context).boxed(),

        Operation::GetBucketAccelerateConfiguration => {
            bucket_switches::get_acceleration(context).boxed()
        }
        Operation::PutBucketAccelerateConfiguration => {
            bucket_switches::put_acceleration(context, body).boxed()
        }
        Operation::GetBucketAcl => bucket_acl::get(context).boxed(),
        Operation::PutBucketAcl => bucket_acl::put(context, body).boxed(),
        Operation::ListBucketChanges => change_feed::list(context).boxed(),
        Operation::GetBucketChangeFeed => change_feed::get(context).boxed(),
        Operation::PutBucketChangeFeed => change_feed::put(context, body).boxed(),
        Operation::DeleteBucketChangeFeed => change_feed::delete(context).boxed(),
        Operation::GetBucketCors => bucket_cors::get(context).boxed(),
        Operation::PutBucketCors => bucket_cors::put(context, body).boxed(),
        Operation::DeleteBucketCors => bucket_cors::delete(context).boxed(),
        Operation::GetBucketEncryption => bucket_encryption::get(context).boxed(),
        Operation::PutBucketEncryption => bucket_encryption::put(context, body).boxed(),
        Operation::DeleteBucketEncryption => bucket_encryption::delete(context).boxed(),
        Operation::GetBucketLifecycleConfiguration => bucket_lifecycle::get(context).boxed(),
        Operation::PutBucketLifecycleConfiguration => bucket_lifecycle::put(context, body).boxed(),
        Operation::DeleteBucketLifecycle => bucket_lifecycle::delete(context).boxed(),
        Operation::GetBucketLogging => bucket_logging::get(context).boxed(),
        Operation::PutBucketLogging => bucket_logging::put(context, body).boxed(),
        Operation::PostBucketLogging => bucket_logging::post(context).boxed(),
        Operation::ListBucketMetricsConfigurations => bucket_metrics::list(context).boxed(),
        Operation::GetBucketMetricsConfiguration => bucket_metrics::get(context).boxed(),
        Operation::PutBucketMetricsConfiguration => bucket_metrics::put(context, body).boxed(),
        Operation::DeleteBucketMetricsConfiguration => bucket_metrics::delete(context).boxed(),
        Operation::GetBucketNotificationConfiguration => bucket_notification::get(context).boxed(),
        Operation::PutBucketNotificationConfiguration => {
            bucket_notification::put(context, body).boxed()
        }
        Operation::GetBucketOwnershipControls => bucket_ownership_controls::get(context).boxed(),
        Operation::PutBucketOwnershipControls => {
            bucket_ownership_controls::put(context, body).boxed()
        }
        Operation::DeleteBucketOwnershipControls => {
            bucket_ownership_controls::delete(context).boxed()
        }
        Operation::GetBucketPolicy => bucket_policy::get(context).boxed(),
        Operation::PutBucketPolicy => bucket_policy::put(context, body).boxed(),
        Operation::DeleteBucketPolicy => bucket_policy::delete(context).boxed(),
        Operation::GetBucketPolicyStatus => bucket_policy::status(context).boxed(),
        Operation::GetBucketReplication => bucket_replication::get(context).boxed(),
        Operation::PutBucketReplication => bucket_replication::put(context, body).boxed(),
        Operation::DeleteBucketReplication => bucket_replication::delete(context).boxed(),
        Operation::GetBucketRequestPayment => bucket_switches::get_payment(context).boxed(),
        Operation::PutBucketRequestPayment => bucket_switches::put_payment(context, body).boxed(),
        Operation::GetBucketTagging => bucket_tagging::get(context).boxed(),
        Operation::PutBucketTagging => bucket_tagging::put(context, body).boxed(),
        Operation::DeleteBucketTagging => bucket_tagging::delete(context).boxed(),
        Operation::ListTagsForResource => resource_tags::list(context).boxed(),
        Operation::TagResource => resource_tags::tag(context, body).boxed(),
        Operation::UntagResource => resource_tags::untag(context).boxed(),
        Operation::GetBucketVersioning => bucket_versioning::get(context).boxed(),
        Operation::PutBucketVersioning => bucket_versioning::put(context, body).boxed(),
        Operation::GetBucketWebsite => bucket_website::get(context).boxed(),
        Operation::PutBucketWebsite => bucket_website::put(context, body).boxed(),
        Operation::DeleteBucketWebsite => bucket_website::delete(context).boxed(),
        Operation::GetObjectLockConfiguration => bucket_object_lock::get(context).boxed(),
        Operation::PutObjectLockConfiguration => bucket_object_lock::put(context, body).boxed(),
        Operation::GetPublicAccessBlock => public_access_block::get(context).boxed(),
        Operation::PutPublicAccessBlock => public_access_block::put(context, body).boxed(),
        Operation::DeletePublicAccessBlock => public_access_block::delete(context).boxed(),

        Operation::GetBucketAbac
        | Operation::GetBucketDefaultStorageClass
        | Operation::ListBucketAnalyticsConfigurations
        | Operation::ListBucketIntelligentTieringConfigurations
        | Operation::ListBucketInventoryConfigurations
        | Operation::GetBucketAnalyticsConfiguration
        | Operation::GetBucketIntelligentTieringConfiguration
        | Operation::GetBucketInventoryConfiguration
        | Operation::GetBucketMetadataConfiguration => unconfigured::get(context).boxed(),

        Operation::PutObject => put_object::serve(context, body).boxed(),
        Operation::CopyObject => copy_object::serve(context).boxed(),
        Operation::RenameObject => rename_object::serve(context).boxed(),
        Operation::GetObject | Operation::HeadObject => get_object::serve(context).boxed(),
        Operation::DeleteObject => delete_object::serve(context).boxed(),
        Operation::DeleteObjects => delete_objects::serve(context, body).boxed(),
        Operation::GetObjectAcl => object_acl::get(context).boxed(),
        Operation::PutObjectAcl => object_acl::put(context, body).boxed(),
        Operation::GetObjectAttributes => get_object_attributes::serve(context).boxed(),
        Operation::GetObjectLegalHold => object_lock::get_legal_hold(context).boxed(),
        Operation::PutObjectLegalHold => object_lock::put_legal_hold(context, body).boxed(),
        Operation::GetObjectRetention => object_lock::get_retention(context).boxed(),
        Operation::PutObjectRetention => object_lock::put_retention(context, body).boxed(),
        Operation::GetObjectTagging => object_tagging::get(context).boxed(),
        Operation::PutObjectTagging => object_tagging::put(context, body).boxed(),
        Operation::DeleteObjectTagging => object_tagging::delete(context).boxed(),
        Operation::RestoreObject => restore_object::serve(context, body).boxed(),

        Operation::CreateMultipartUpload => create_multipart_upload::serve(context).boxed(),
        Operation::UploadPart => upload_part::serve(context, body).boxed(),
        Operation::UploadPartCopy => upload_part_copy::serve(context).boxed(),
        Operation::CompleteMultipartUpload => {
            complete_multipart_upload::serve(context, body).boxed()
        }
        Operation::AbortMultipartUpload => abort_multipart_upload::serve(context).boxed(),
        Operation::ListParts => list_parts::serve(context).boxed(),

        // Not dispatched: `pipeline` answers preflight requests itself, and turns a form into a `PutObject`.
        Operation::OptionsBucket | Operation::OptionsObject | Operation::PostObject => future::err(
            ApiError::internal("the operation has no handler".to_owned()),
        )
        .boxed(),

        Operation::ListDirectoryBuckets
        | Operation::WriteGetObjectResponse
        | Operation::CreateSession
        | Operation::PutBucketAbac
        | Operation::PutBucketDefaultStorageClass
        | Operation::PutBucketAnalyticsConfiguration
        | Operation::DeleteBucketAnalyticsConfiguration
        | Operation::PutBucketIntelligentTieringConfiguration
        | Operation::DeleteBucketIntelligentTieringConfiguration
        | Operation::PutBucketInventoryConfiguration
        | Operation::DeleteBucketInventoryConfiguration
        | Operation::CreateBucketMetadataConfiguration
        | Operation::DeleteBucketMetadataConfiguration
        | Operation::CreateBucketMetadataTableConfiguration
        | Operation::GetBucketMetadataTableConfiguration
        | Operation::DeleteBucketMetadataTableConfiguration
        | Operation::UpdateBucketMetadataAnnotationTableConfiguration
        | Operation::UpdateBucketMetadataInventoryTableConfiguration
        | Operation::UpdateBucketMetadataJournalTableConfiguration
        | Operation::ListObjectAnnotations
        | Operation::GetObjectAnnotation
        | Operation::PutObjectAnnotation
        | Operation::DeleteObjectAnnotation
        | Operation::UpdateObjectEncryption
        | Operation::GetPart
        | Operation::SelectObjectContent
        | Operation::GetObjectTorrent => {
            future::err(not_implemented(context.route.operation)).boxed()
        }
    }
}

/// Returns the error for an operation that Cairn does not implement.
pub(crate) fn not_implemented(operation: Operation) -> ApiError {
    let message = format!("The operation {} is not implemented", operation.name());
    S3Error::with_message(Code::NotImplemented, message).into()
}

impl<'a> OperationContext<'a> {
    /// Returns the view of the request that the operations' input parsers take.
    pub(crate) fn request(&self) -> Request<'a> {
        Request {
            parts: self.parts,
            route: self.route,
            verified: self.verified,
            compatibility: self.compatibility(),
        }
    }

    /// Returns the decisions in which S3 servers differ, for this request and its bucket.
    pub(crate) fn compatibility(&self) -> Compatibility {
        self.authorized.compatibility()
    }

    /// Returns the dialect, for the decisions that depend on nothing else.
    pub(crate) const fn dialect(&self) -> Dialect {
        self.gateway.config.compatibility.dialect()
    }

    /// Returns the engine without a settings guard.
    pub(crate) const fn engine(&self) -> &'a Engine {
        &self.gateway.engine
    }

    /// Returns the permission checker for the bucket that the request addresses.
    ///
    /// # Errors
    /// An internal error if the operation does not address an existing bucket.
    pub(crate) fn bucket_access(&self) -> Result<&'a Arc<BucketAccess>, ApiError> {
        self.authorized.bucket_access()
    }

    /// Returns the repeated authorization, for a step of the request that can take long.
    pub(crate) fn recheck(&self) -> Recheck {
        let authorized = self.authorized;
        self.gateway
            .recheck(&authorized.caller, authorized.bucket.as_ref())
    }

    /// Subjects the body of the response to the limits on bytes per second, and to a revocation. The result of a change
    /// is never held back.
    pub(crate) fn supervise(&self, body: ResponseBody) -> ResponseBody {
        let AuthorizedRequest { caller, bucket } = self.authorized;
        let body = if self.parts.method.is_safe() {
            body.paced(|| self.gateway.response_pace(caller, bucket.as_deref()))
        } else {
            body
        };
        body.guarded(|| self.recheck())
    }

    /// Returns a delegation of the caller's permissions, for work that happens after the request.
    ///
    /// # Errors
    /// `AccessDenied` for an anonymous caller, or the metadata is unavailable.
    pub(crate) async fn delegation(&self) -> Result<String, ApiError> {
        let gateway = self.gateway;
        let claim = gateway
            .authenticator
            .parse_claim(self.parts, &self.route.query)?;
        let key = claim.access_key().ok_or(Code::AccessDenied)?;
        let signer = gateway.signer(key, claim.session_token()).await?;
        Ok(signer.ok_or(Code::AccessDenied)?.delegation())
    }

    /// Returns the IAM action of the operation.
    pub(crate) fn action(&self) -> Action {
        self.route.operation.row().action
    }

    /// Returns the engine's write target for `key` in the request's bucket.
    pub(crate) fn target(&self, key: &ObjectKey) -> Result<Target, ApiError> {
        Ok(Target {
            bucket: self.bucket_access()?.entry(),
            key: key.clone(),
        })
    }

    /// Returns a body that is verified while the engine reads it. If the client declared no checksum, one is
    /// computed with the algorithm `default_checksum`.
    pub(crate) fn verified_body<B>(
        &self,
        body: B,
        declaration: BodyDeclaration,
        default_checksum: Option<ChecksumAlgorithm>,
    ) -> UploadBody<B>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let body = VerifiedBody::new(body, declaration, self.verified, default_checksum);
        UploadBody::new(body, self.fault.and_then(UploadCut::of))
    }

    /// Returns the filter for a listing that a `list-late` fault rule has selected.
    pub(crate) fn late_listing(&self) -> Option<LateListing> {
        LateListing::of(self.fault?, self.gateway.clock.now())
    }

    /// Reads, verifies and parses the document in the request's body. All documents share a memory budget.
    pub(crate) async fn read_document<T: Send + 'static>(
        &self,
        body: RequestBody,
        parse: impl FnOnce(&[u8]) -> Result<T, S3Error> + Send + 'static,
    ) -> Result<T, ApiError> {
        let declaration = self.body_declaration()?;
        self.read_declared_document(body, declaration, parse).await
    }

    /// Like `read_document`, for an operation that checks the declaration first.
    async fn read_declared_document<T: Send + 'static>(
        &self,
        body: RequestBody,
        declaration: BodyDeclaration,
        parse: impl FnOnce(&[u8]) -> Result<T, S3Error> + Send + 'static,
    ) -> Result<T, ApiError> {
        let len_max = match self.route.operation.row().body {
            BodyKind::Document(len_max) => len_max,
            BodyKind::None | BodyKind::Object => 0,
        };
        let receiving = document_body::receive(
            self.gateway,
            &self.gateway.documents,
            body,
            declaration.len(),
            len_max,
        );
        let (body, _memory) = self.recheck().during(pin!(receiving)).await?;
        let body = self.verified_body(document_body::frames(body), declaration, None);
        let document = body.read_document(len_max).await?;
        let parse = move |document: &[u8]| {
            parse(document).map_err(|error| explain_encoding(error, document))
        };
        let parsed = self.gateway.process_document(document, parse).await;
        Ok(parsed?)
    }

    /// Responds with the result of an operation, and begins the response early if it is slow: see
    /// `delayed_response`.
    pub(crate) async fn respond_delayed(&self, mut operation: SlowOperation) -> OperationResult {
        let format = ErrorFormat::of(self.parts, self.dialect());
        let condition = write_condition_name(&self.parts.headers);
        let request_id = self.request_id;
        let work = operation.work;
        operation.work = Box::pin(work.map_err(move |error| error.with_condition(condition)));
        let error_element =
            move |error: &ApiError| delayed_error_element(error, &format, request_id);
        delayed_response::respond(&self.gateway.tasks, operation, error_element).await
    }

    /// Parses the headers that describe the body: length, encoding and checksums.
    pub(crate) fn body_declaration(&self) -> Result<BodyDeclaration, ApiError> {
        let operation = self.route.operation;
        let headers = &self.parts.headers;
        Ok(BodyDeclaration::parse(
            operation,
            headers,
            self.verified,
            self.dialect(),
        )?)
    }

    /// Parses the input of an operation that creates an object or an upload. A policy can deny the very
    /// value that is malformed, such as an unknown encryption. That denial comes first, also if the request
    /// was authorized with cached rules that lack the policy.
    pub(crate) async fn parse_write<T>(
        &self,
        parse: fn(&Request<'_>) -> Result<T, S3Error>,
    ) -> Result<T, ApiError> {
        let input = parse(&self.request());
        if input.is_err() {
            self.bucket_access()?.fresh_rules().await?;
        }
        Ok(input?)
    }

    /// Looks up an open multipart upload.
    pub(crate) async fn upload_info(&self, input: &UploadInput) -> Result<UploadInfo, ApiError> {
        let look_up = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            let upload = upload_key(&bucket, input);
            Ok(engine.uploads().info(&bucket, &upload).await?)
        };
        let access = self.bucket_access()?;
        let info = access.retry_on_settings_change(look_up).await?.value;
        if info.settings.replication.is_some() && !self.parts.method.is_safe() {
            replica::check_sender(*self).await?;
        }
        Ok(info)
    }

    /// Returns an ACL as XML, with the display names of all accounts if the dialect shows them.
    pub(crate) fn acl_document(&self, owner: &CanonicalId, acl: &Acl) -> Bytes {
        let dialect = self.dialect();
        let text = write_access_control(dialect, owner, acl, |id| {
            let display_name = self.gateway.identities.owner(id.as_str()).display_name;
            Some(display_name).filter(|name| dialect.shows_display_names() && !name.is_empty())
        });
        Bytes::from(text)
    }

    /// Resolves the grantees in a new object's ACL to accounts, and checks the object's retention.
    ///
    /// # Errors
    /// See `RequestedSettings::resolve`.
    pub(crate) async fn resolve_settings(
        &self,
        input: ObjectSettingsInput,
    ) -> Result<RequestedSettings, ApiError> {
        let now = self.gateway.clock.now();
        let replica = replica::headers(*self).await?;
        RequestedSettings::resolve(self.gateway, input, replica, now).await
    }

    /// Returns the user or session that signed the request.
    ///
    /// # Errors
    /// `AccessDenied` for an anonymous caller.
    pub(crate) fn signer(&self) -> Result<&'a Identity, ApiError> {
        let identity = self.verified.identity();
        identity.ok_or_else(|| Code::AccessDenied.into())
    }

    /// Returns the id and display name of the account `id`, or of the bucket's owner if `id` is `None` or anonymous.
    pub(crate) fn owner(&self, id: Option<&CanonicalId>) -> Result<Owner, ApiError> {
        let bucket = self.bucket_access()?.entry();
        let id = id.filter(|id| !id.is_anonymous());
        let id = id.map_or(bucket.owner.as_str(), CanonicalId::as_str);
        Ok(self.gateway.identities.owner(id))
    }

    /// Returns the owners of the rows in a listing. Rows without an owner belong to the bucket's owner.
    pub(crate) fn row_owners<'r>(
        &self,
        ids: impl Iterator<Item = &'r CanonicalId>,
    ) -> Result<Owners, ApiError> {
        let mut ids: Vec<&CanonicalId> = ids.collect();
        ids.sort_unstable_by_key(|id| id.as_str());
        ids.dedup();
        let owners = ids.into_iter().map(|id| self.owner(Some(id)));
        let owners = owners.collect::<Result<Vec<_>, _>>()?;
        Ok(Owners::new(self.owner(None)?, owners, self.dialect()))
    }
}

/// Creates a response with `x-cairn-index`: the log index of the commit that the response reflects.
pub(crate) fn with_index(index: u64, response: Response<Bytes>) -> Response<ResponseBody> {
    let mut response = response.map(ResponseBody::full);
    let headers = response.headers_mut();
    headers.insert("x-cairn-index", HeaderValue::from(index));
    response
}

#[cfg(test)]
mod tests;
