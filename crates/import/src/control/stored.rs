//! Reads and writes of the job in a bucket's settings.

use bytes::Bytes;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{MutateError, QueryError};
use cairn_engine::Engine;
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::{ConsumerId, ConsumerKind, Subscription};
use cairn_types::namespace::{Refusal, RootMutation, SettingsGuard};
use cairn_types::settings::{Document, DocumentKind, SettingChange};

use super::messages::ImportStatus;
use crate::{ImportError, Job, Phase, Progress};

/// Name of the consumer that runs the passes.
const CONSUMER: &str = "source";

/// Maximum number of attempts to store a job while other clients change the bucket's settings.
const ATTEMPTS: usize = 8;

/// Reads the current settings of a bucket; `None` if the bucket does not exist.
pub(super) async fn find(
    engine: &Engine,
    bucket: &BucketName,
) -> Result<Option<BucketWithSettings>, ImportError> {
    let buckets = engine.buckets();
    let reading = async { buckets.settings(&buckets.fetch(bucket).await?.value).await };
    match reading.await {
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => Ok(None),
        read => Ok(Some(read?.value)),
    }
}

/// Reads the job and the progress of a bucket.
pub(super) async fn status(
    engine: &Engine,
    bucket: &BucketName,
) -> Result<ImportStatus, ImportError> {
    let current = find(engine, bucket).await?.ok_or_else(no_import)?;
    let job = Job::of(&current.settings)?.ok_or_else(no_import)?;
    let id = ConsumerId {
        bucket: current.bucket.bucket,
        kind: ConsumerKind::Import,
        name: CONSUMER.to_owned(),
    };
    let batch = engine
        .buckets()
        .feeds()
        .batch(current.bucket.group_of(""), &id, 0)
        .await?;
    let consumer = batch.map(|batch| batch.consumer);
    let progress = consumer.as_ref().map_or_default(Progress::of);
    let error = consumer.and_then(|consumer| Some(consumer.progress.failure?.message));
    let mut status = ImportStatus::new(bucket.to_string(), job, progress, error);
    if status.current.is_some() {
        let counters = engine.buckets().counters(&current.bucket).await?;
        status.add_running_step(&counters, engine.buckets().meta().clock().now().as_millis());
    }
    Ok(status)
}

/// Changes the job of a bucket by compare-and-swap, and returns the result.
pub(crate) async fn update(
    engine: &Engine,
    bucket: &BucketName,
    edit: impl Fn(&mut Job) -> Result<(), ImportError> + Send + Sync,
) -> Result<Job, ImportError> {
    store(engine, bucket, None, &edit).await
}

/// Like [`update`], but begins with `first` if the bucket has no job.
pub(super) async fn store(
    engine: &Engine,
    bucket: &BucketName,
    first: Option<&Job>,
    edit: &(dyn Fn(&mut Job) -> Result<(), ImportError> + Send + Sync),
) -> Result<Job, ImportError> {
    for _ in 0..ATTEMPTS {
        let current = find(engine, bucket).await?.ok_or_else(no_import)?;
        let before = Job::of(&current.settings)?;
        let mut job = before.as_ref().or(first).ok_or_else(no_import)?.clone();
        edit(&mut job)?;
        if job.has_ended() {
            job.source.sealed_secret.clear();
            job.source.sealed_token.clear();
        }
        if before.as_ref() == Some(&job) {
            return Ok(job);
        }
        let guard = SettingsGuard {
            bucket: current.bucket.bucket,
            settings: current.settings.epoch,
        };
        match engine
            .buckets()
            .guarded(guard)
            .change_settings(&current.bucket, &change(&job)?)
            .await
        {
            Ok(_) => return Ok(job),
            Err(MutateError::Refused(Refusal::SettingsChanged | Refusal::NoSuchBucket)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(ImportError::Unavailable(
        "other clients keep changing the bucket: try again".to_owned(),
    ))
}

/// Deletes the bucket of a cancelled import. The catalog removes the copies in such a bucket, also locked ones.
pub(super) async fn delete_cancelled(
    engine: &Engine,
    name: &BucketName,
) -> Result<(), ImportError> {
    if let Some(BucketWithSettings { bucket, settings }) = find(engine, name).await?
        && Job::of(&settings)?.is_some_and(|job| job.phase == Phase::Cancelled)
    {
        // `Buckets::delete` continues any deletion, but begins only that of an empty bucket.
        let begin = RootMutation::BeginDeleteBucket {
            bucket: bucket.bucket,
            epoch: bucket.epoch,
        };
        engine.buckets().meta().mutate_root(begin).await?;
        match engine.buckets().delete(name).await {
            Err(MutateError::Refused(Refusal::NoSuchBucket)) => {}
            deleted => deleted?,
        }
    }
    Ok(())
}

fn change(job: &Job) -> Result<SettingChange, ImportError> {
    let rules =
        Bytes::from(serde_json::to_vec(job).map_err(|error| ImportError::unavailable(&error))?);
    let document =
        Document::new(rules.clone()).map_err(|error| ImportError::Refused(error.to_string()))?;
    let subscription = Subscription {
        kind: ConsumerKind::Import,
        name: CONSUMER.to_owned(),
        rules,
    };
    Ok(SettingChange::Subscribed {
        kind: DocumentKind::Import,
        document: Some(document),
        subscriptions: if job.has_ended() {
            Vec::new()
        } else {
            vec![subscription]
        },
    })
}

pub(super) fn no_import() -> ImportError {
    ImportError::Refused("no bucket of this name is being imported".to_owned())
}
