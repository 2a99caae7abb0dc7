//! Replicas with SSE-C, which arrive and are compared in their encrypted form: see `SealedHeaders`.

use std::sync::Arc;

use cairn_cluster_client::uploads::Completion;
use cairn_crypto::DataKey;
use cairn_engine::{Engine, ObjectMetadata, StageOptions, StagedBody, Target};
use cairn_s3::body::BodyDeclaration;
use cairn_s3::code::Code;
use cairn_s3::input::{
    CompleteUploadInput, CreateUploadInput, ObjectSettingsInput, PutObjectInput, ReadObjectInput,
    UploadInput, UploadPartInput,
};
use cairn_s3::operations::Operation;
use cairn_s3::output::{
    object_head, object_stored, part_stored, set_legal_hold, set_retention, upload_created,
};
use cairn_s3::replication::SealedHeaders;
use cairn_s3::xml::complete_upload::parse_complete;
use cairn_types::checksum::{ChecksumKind, ObjectChecksum};
use cairn_types::encryption::{Encryption, EncryptionMode, decrypted_len};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{ObjectHeaders, ObjectVersion};
use cairn_types::settings::ObjectSettings;
use cairn_types::storage_class::StorageClass;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderMap, Response, header};

use super::{check_sender, invalid};
use crate::api_error::ApiError;
use crate::authorize::{SettingsRetries, upload_key};
use crate::cold_tier::check_readable;
use crate::encryption::check_upload_not_blocked;
use crate::ops::commit::commit_part;
use crate::ops::complete_multipart_upload::completed;
use crate::ops::{OperationContext, OperationResult, quota, with_index};
use crate::request_body::RequestBody;
use crate::request_log::note;
use crate::request_url::request_url;
use crate::response_body::{ResponseBody, StreamError};

/// Request without its header of SSE-C, and the attributes of its body.
struct SealedRequest<'a> {
    context: OperationContext<'a>,
    sent: SealedHeaders,
}

/// Serves a request that has `SealedHeaders`.
pub(in crate::ops) fn serve(
    context: OperationContext<'_>,
    body: RequestBody,
) -> BoxFuture<'_, OperationResult> {
    Box::pin(async move {
        check_sender(context).await?;
        let mut parts = context.parts.clone();
        let sent = SealedHeaders::take(&mut parts.headers)?;
        let request = SealedRequest {
            context: OperationContext {
                parts: &parts,
                ..context
            },
            sent,
        };
        match context.route.operation {
            Operation::PutObject => request.put(body).boxed().await,
            Operation::CreateMultipartUpload => request.create_upload().boxed().await,
            Operation::UploadPart => request.put_part(body).boxed().await,
            Operation::CompleteMultipartUpload => request.complete(body).boxed().await,
            Operation::GetObject | Operation::HeadObject => request.read().boxed().await,
            _ => Err(invalid("This operation cannot transfer a replica.")),
        }
    })
}

impl SealedRequest<'_> {
    async fn put(&self, body: RequestBody) -> OperationResult {
        let context = self.context;
        let access = self.context.bucket_access()?;
        let mut input = context.parse_write(PutObjectInput::parse).await?;
        input.headers.encryption = Some(Box::new(self.encryption()));
        let mut metadata = ObjectMetadata {
            headers: input.headers,
            settings: self.settings(&input.settings).await?,
            announced_id: None,
        };
        let target = context.target(&input.key)?;
        let class = metadata.headers.storage_class;
        let mut staged = self.stage(&target, body, input.body, class, 0).await?;
        let mut retries = SettingsRetries::default();
        loop {
            let (engine, bucket) = access.guarded_engine();
            let target = Target {
                bucket,
                key: input.key.clone(),
            };
            match engine
                .commit(&target, &mut staged, &metadata, &input.condition)
                .await
            {
                Ok(stored) => return Ok(with_index(stored.index, object_stored(&stored.value))),
                Err(error) => retries.reauthorize(access, error.into()).await?,
            }
            metadata.settings = self.settings(&input.settings).await?;
        }
    }

    async fn create_upload(&self) -> OperationResult {
        let access = self.context.bucket_access()?;
        let input = &self.context.parse_write(CreateUploadInput::parse).await?;
        let create = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            let mut upload = input.upload.clone();
            upload.settings = self.settings(&input.settings).await?;
            upload.initiator = access
                .caller()
                .writer(&access.rules())
                .filter(|account| account.as_str() != bucket.owner)
                .cloned();
            upload.headers.encryption = Some(Box::new(self.encryption()));
            Ok(engine
                .uploads()
                .create(&bucket, &input.key, &upload)
                .await?)
        };
        let created = access.retry_on_settings_change(create).await?;
        let target = UploadInput {
            bucket: input.bucket.clone(),
            key: input.key.clone(),
            upload: created.value.upload,
        };
        Ok(with_index(
            created.index,
            upload_created(&target, input.upload.checksum),
        ))
    }

    async fn put_part(&self, body: RequestBody) -> OperationResult {
        let context = self.context;
        let input = UploadPartInput::parse(&context.request())?;
        let upload = context.upload_info(&input.target).await?;
        self.check_key(&upload.headers)?;
        check_upload_not_blocked(context.bucket_access()?, &upload.headers).await?;
        let sent = self.sent.checksum.as_ref();
        if upload
            .checksum
            .is_some_and(|(algorithm, _)| sent.is_none_or(|sum| sum.algorithm() != algorithm))
        {
            return Err(invalid(
                "The part lacks the checksum that its upload requires.",
            ));
        }
        let target = context.target(&input.target.key)?;
        let class = upload.headers.storage_class;
        let staged = self
            .stage(&target, body, input.body, class, input.number)
            .await?;
        let stored = commit_part(
            &context.gateway.keys,
            context.bucket_access()?,
            &input.target,
            input.number,
            staged,
        )
        .await?;
        Ok(with_index(
            stored.index,
            part_stored(&stored.value.etag, None),
        ))
    }

    async fn complete(&self, body: RequestBody) -> OperationResult {
        let context = self.context;
        let parts = context.read_document(body, parse_complete).await?;
        let input = &CompleteUploadInput::parse(&context.request(), parts)?;
        let headers = context.upload_info(&input.target).await?.headers;
        self.check_key(&headers)?;
        check_upload_not_blocked(context.bucket_access()?, &headers).await?;
        let complete = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            let completion = Completion {
                parts: input.parts.clone(),
                condition: input.condition.clone(),
                checksum: input.checksum.clone(),
                declared_len: input.declared_len,
                slices: Vec::new(),
                announced_id: None,
            };
            let upload = upload_key(&bucket, &input.target);
            Ok(engine
                .uploads()
                .complete(&bucket, &upload, completion)
                .await?)
        };
        let committed = context
            .bucket_access()?
            .retry_on_settings_change(complete)
            .await?;
        let completed = completed(&request_url(context.parts), input, &committed);
        Ok(completed.into_response(HeaderMap::new()))
    }

    async fn read(&self) -> OperationResult {
        let context = self.context;
        let access = self.context.bucket_access()?;
        let input = ReadObjectInput::parse(&context.request())?;
        let with_content = context.route.operation == Operation::GetObject;
        let object = access
            .stored_version(&input.key, input.version, context.action(), with_content)
            .await?
            .value;
        self.check_key(&object.headers)?;
        if with_content {
            return self.read_range(&object).await;
        }
        let plan = input.plan(&object, context.gateway.clock.now())?;
        let mut head = object_head(&input, &plan, &object);
        let allows =
            |operation: Operation| access.allows(operation.row().action, &object, input.version);
        if allows(Operation::GetObjectRetention) {
            set_retention(head.headers_mut(), &object.settings.lock);
        }
        if allows(Operation::GetObjectLegalHold) {
            set_legal_hold(head.headers_mut(), &object.settings.lock);
        }
        Ok(head.map(|()| ResponseBody::empty()))
    }

    async fn read_range(&self, object: &ObjectVersion) -> OperationResult {
        check_readable(object)?;
        let range = self
            .context
            .parts
            .headers
            .get(header::RANGE)
            .and_then(|range| {
                let (first, last) = range
                    .to_str()
                    .ok()?
                    .strip_prefix("bytes=")?
                    .split_once('-')?;
                Some(first.parse().ok()?..last.parse::<u64>().ok()?.checked_add(1)?)
            });
        let range = range.ok_or(Code::InvalidRange)?;
        let engine = self.context.engine();
        let bucket = self.context.bucket_access()?.entry();
        let download = match engine.get_encrypted(&bucket, object, range.clone()).await {
            Err(cairn_engine::ReadError::Range { .. }) => return Err(Code::InvalidRange.into()),
            started => started?,
        };
        let stream = futures::stream::try_unfold(download, |mut download| async {
            let piece = download
                .next()
                .await
                .map_err(|error| StreamError(Box::new(error)))?;
            Ok(piece.map(|piece| (piece, download)))
        });
        Ok(Response::new(ResponseBody::sized(
            stream,
            range.end - range.start,
        )))
    }

    /// Returns the settings of the new version, if the bucket accepts it.
    async fn settings(&self, input: &ObjectSettingsInput) -> Result<ObjectSettings, ApiError> {
        let access = self.context.bucket_access()?;
        let requested = self.context.resolve_settings(input.clone()).await?;
        if requested.replication.is_none() {
            return Err(invalid("Only a replica can have a sealed key."));
        }
        let rules = access.fresh_rules().await?;
        rules.encryption.check_customer_keys()?;
        access.new_object_settings(&requested).await
    }

    async fn stage(
        &self,
        target: &Target,
        body: RequestBody,
        declared: BodyDeclaration,
        storage_class: StorageClass,
        part: u16,
    ) -> Result<StagedBody, ApiError> {
        let context = self.context;
        let len = declared.len().and_then(decrypted_len);
        let len = len.ok_or_else(|| invalid("No encrypted body has this length."))?;
        quota::check_len(context.bucket_access()?, Some(len)).await?;
        note::object_len(len);
        let options = StageOptions {
            storage_class,
            encryption: Some((DataKey::generate(), self.encryption())),
            part,
        };
        let source = context.verified_body(body, declared, None);
        let engine = &context.gateway.engine;
        let staging = engine.stage_encrypted(target, len, source, &options);
        let staging = std::pin::pin!(staging.map(|staged| staged.map_err(ApiError::from)));
        let mut staged = context.recheck().during(staging).await?;
        let checksum = self.sent.checksum.clone().map(|checksum| ObjectChecksum {
            checksum,
            kind: ChecksumKind::FullObject,
        });
        staged.set_checksums(checksum, self.sent.default_checksum.clone());
        Ok(staged)
    }

    fn encryption(&self) -> Encryption {
        Encryption {
            mode: EncryptionMode::Customer,
            sealed_key: self.sent.key.clone(),
        }
    }

    /// Checks that the sender has the original of a version or an upload. No response reveals a sealed key.
    fn check_key(&self, stored: &ObjectHeaders) -> Result<(), ApiError> {
        if stored.encryption.as_deref() == Some(&self.encryption()) {
            return Ok(());
        }
        Err(invalid(
            "The sealed key is not that of the version or upload.",
        ))
    }
}
