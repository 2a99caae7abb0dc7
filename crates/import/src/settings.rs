//! Settings of an imported bucket: read from the source, translated, and stored here.
//!
//! Most settings go directly into the metadata. So a plan predicts them exactly, and an imported policy cannot deny
//! the import its own work. Those that need a gateway's keys, targets or defaults go through the S3 API.

mod leftovers;
mod lifecycle;
mod notifications;
mod policy;
mod read;
#[cfg(test)]
mod tests;
mod traits;
mod translation;
mod xml;

use std::sync::{Arc, OnceLock};

use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{QueryError, SealedKeys};
use cairn_engine::Engine;
use cairn_policy::CanonicalId;
use cairn_s3::xml::encryption::write_encryption;
use cairn_s3_client::{Client, Request};
use cairn_types::encryption::EncryptionMode;
use cairn_types::key_names::{DEFAULT_KEY, key_name};
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::settings::{DocumentKind, InitialSettings};
use http::Method;

use crate::plan::BucketPlan;
use crate::{ImportError, Server};
use read::SourceSettings;
pub use traits::SourceTraits;
use translation::Translation;

/// Words in the note about a setting that waits for [`Stage::End`]. Jobs store them, so they must not change.
pub(crate) const HELD_BACK: &str = "held back until the import is finished";

/// Result of a stage.
pub(crate) struct Applied {
    /// Settings that were changed, held back or left out.
    pub(crate) notes: Vec<String>,
    /// Complete only at the start and at the switch, which read all settings.
    pub(crate) traits: SourceTraits,
}

/// Extension of a `CreateBucket` that passes all checks, but creates nothing. It receives the settings that the bucket
/// would have got. No request from the network has it.
#[derive(Debug, Clone, Default)]
pub struct TrialCreation(pub Arc<OnceLock<InitialSettings>>);

/// Point of an import at which settings are carried over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Creation of the bucket, with all settings but those of `End`.
    Start,
    /// Start of a pass before the switch: only versioning and Object Lock.
    Pass,
    /// Switch of the clients: the settings of `Start` again.
    Switch,
    /// End of the import: lifecycle rules and the quota, which would have acted on an incomplete history.
    End,
}

/// Stores the source's present settings for a stage. Can be repeated.
pub(crate) async fn apply(
    engine: &Engine,
    local: &Client,
    server: &Server,
    bucket: &BucketName,
    stage: Stage,
) -> Result<Applied, ImportError> {
    let source = SourceSettings::read(server, bucket, stage).await?;
    let found = stored(engine, bucket).await;
    let has_existed = found.is_ok();
    let here = match found {
        Err(QueryError::Refused(Refusal::NoSuchBucket)) if stage == Stage::Start => {
            send(local, bucket, "", creation(bucket)).await?;
            stored(engine, bucket).await?
        }
        here => here?,
    };
    let mut translation = Translation::new(&source, bucket, &here.settings, stage);
    if !translation.plan.obstacles.is_empty() {
        return Err(ImportError::Refused(translation.plan.obstacles.join("; ")));
    }
    check_key(engine, &mut translation).await?;
    if let Some(document) = translation.encryption.as_ref().map(write_encryption)
        && !translation.is_stored(DocumentKind::Encryption, &document)
    {
        put(local, bucket, "encryption", document).await?;
    }
    notifications::store(local, &mut translation).await?;
    if has_existed && matches!(stage, Stage::Start | Stage::Switch) {
        leftovers::review(&mut translation, &owner(&here)?);
    }
    let traits = SourceTraits::of(&source);
    let changes = if stage == Stage::End {
        translation.held_back
    } else {
        traits.describe(&mut translation);
        translation.changes
    };
    for change in &changes {
        engine
            .buckets()
            .change_settings(&here.bucket, change)
            .await?;
    }
    Ok(Applied {
        notes: translation.plan.notes,
        traits,
    })
}

/// Returns the notes and obstacles of all stages for a bucket. `here` is `None` if this cluster lacks it.
pub(crate) async fn preview(
    engine: &Engine,
    local: &Client,
    server: &Server,
    bucket: &BucketName,
    here: Option<&BucketWithSettings>,
) -> Result<BucketPlan, ImportError> {
    let source = SourceSettings::read(server, bucket, Stage::Start).await?;
    let trial = TrialCreation::default();
    if here.is_none() {
        send(local, bucket, "", creation(bucket).extension(trial.clone())).await?;
    }
    let initial = trial.0.get().cloned().unwrap_or_default().into();
    let settings = here.map_or(&initial, |here| &here.settings);
    let mut translation = Translation::new(&source, bucket, settings, Stage::Start);
    check_key(engine, &mut translation).await?;
    for rule in std::mem::take(&mut translation.notifications) {
        translation.settled.insert(DocumentKind::Notification);
        let arn = rule.destination.arn;
        translation.note(format!(
            "notifications: those to {arn} are kept only if this cluster has that target"
        ));
    }
    if let Some(here) = here {
        leftovers::review(&mut translation, &owner(here)?);
    }
    let traits = SourceTraits::of(&source);
    traits.describe(&mut translation);
    translation.plan.traits = traits;
    Ok(translation.plan)
}

fn owner(here: &BucketWithSettings) -> Result<CanonicalId, ImportError> {
    CanonicalId::parse(&here.bucket.owner).map_err(|error| ImportError::unavailable(&error))
}

/// Reads the current settings of a bucket of this cluster.
pub(crate) async fn stored(
    engine: &Engine,
    bucket: &BucketName,
) -> Result<BucketWithSettings, QueryError> {
    let entry = engine.buckets().fetch(bucket).await?.value;
    Ok(engine.buckets().settings(&entry).await?.value)
}

/// Adds a note if the default encryption names a key that the cluster does not store.
async fn check_key(engine: &Engine, translation: &mut Translation<'_>) -> Result<(), ImportError> {
    let mode = translation
        .encryption
        .as_ref()
        .and_then(|encryption| encryption.default.as_ref());
    if let Some(EncryptionMode::Kms(kms)) = mode
        && let Some(name) = key_name(&kms.key_id).filter(|name| *name != DEFAULT_KEY)
    {
        let keys = SealedKeys::new(engine.buckets().meta().clone());
        if !keys
            .cluster_keys(name, 1)
            .await?
            .iter()
            .any(|key| key.name == name)
        {
            translation.advise(format!(
                "encryption: nothing can be copied without the key {name}; unless Vault has it, run \
                 `cairn admin key create {name}`"
            ));
        }
    }
    Ok(())
}

fn creation(bucket: &BucketName) -> Request {
    Request::bucket(Method::PUT, bucket.as_str()).plain_body(String::new())
}

/// Stores the document of a bucket's setting in this cluster.
async fn put(
    local: &Client,
    bucket: &BucketName,
    setting: &str,
    document: String,
) -> Result<(), ImportError> {
    let request = Request::bucket(Method::PUT, bucket.as_str()).flag(setting);
    send(
        local,
        bucket,
        &format!("?{setting}"),
        request.plain_body(document),
    )
    .await
}

/// Sends a PUT request for a bucket to this cluster. `query` is for the text of a rejection.
async fn send(
    local: &Client,
    bucket: &BucketName,
    query: &str,
    request: Request,
) -> Result<(), ImportError> {
    let Err(error) = local.send(request).await else {
        return Ok(());
    };
    let Some(rejection) = error.rejection() else {
        return Err(error.into());
    };
    let cause = xml::hint(&rejection.response.headers).unwrap_or(&rejection.message);
    let reason = format!("this cluster rejects PUT /{bucket}{query}: {cause}");
    Err(match rejection.status().as_u16() {
        400..=405 | 501 => ImportError::Refused(reason),
        _ => ImportError::Unavailable(reason),
    })
}
