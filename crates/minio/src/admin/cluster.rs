//! Calls about the cluster, its restart, and the quotas of its buckets.

use std::path::PathBuf;

use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{MutateError, QueryError};
use cairn_identity::{DEFAULT_ACCOUNT, Directory, IdentityError};
use cairn_types::account::CanonicalId;
use cairn_types::name::BucketName;
use cairn_types::namespace::{Refusal, SettingsGuard};
use cairn_types::settings::SettingChange;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use serde_json::{Map, Value, json};

use super::input::Input;
use super::{AdminApi, Call, Reply, Result, error};

/// Number of buckets whose counters are read at the same time.
const READS_AT_ONCE: usize = 16;

/// Maximum number of attempts to change a quota while other clients change the bucket.
const ATTEMPTS: usize = 8;

/// Facts about the processes of the store.
pub trait Servers: Send + Sync {
    /// Returns the fields of `info` about nodes and disks.
    fn describe(&self) -> BoxFuture<'_, Map<String, Value>>;

    /// Returns the address at which clients reach this process.
    fn address(&self) -> &str;

    /// Returns a file of settings that has changed since this process started.
    fn changed_file(&self) -> BoxFuture<'_, Option<PathBuf>>;
}

/// Describes the cluster. Cost: one query for each bucket and each node.
pub(super) async fn info(api: &AdminApi) -> Result {
    let mut counted = (api.buckets.all(None))
        .map_ok(|entry| async move { api.buckets.counters(&entry).await })
        .try_buffer_unordered(READS_AT_ONCE);
    let [mut buckets, mut objects, mut versions, mut bytes] = [0_u64; 4];
    while let Some(counters) = counted.next().await {
        if !matches!(counters, Err(QueryError::Refused(Refusal::NoSuchBucket))) {
            let counters = counters?;
            buckets += 1;
            objects += counters.objects;
            versions += counters.versions;
            bytes += counters.version_bytes;
        }
    }
    let mut fields = api.servers.describe().await;
    for (name, value) in [
        ("mode", json!("online")),
        ("buckets", json!({"count": buckets})),
        ("objects", json!({"count": objects})),
        ("versions", json!({"count": versions})),
        ("usage", json!({"size": bytes})),
    ] {
        fields.insert(name.to_owned(), value);
    }
    Ok(Reply::Plain(fields.into()))
}

/// Reports a restart as done if it would change nothing. The process keeps running in any case.
pub(super) async fn restart(api: &AdminApi, call: &Call<'_>) -> Result {
    if call.query.get("action") != Some("restart") {
        let message =
            "Cairn cannot be stopped or frozen through this API. Use your service manager.";
        return Err(error::not_implemented(message));
    }
    if let Some(file) = api.servers.changed_file().await {
        return Err(error::not_implemented(&format!(
            "{} has changed since the start, and Cairn cannot restart itself. Restart it with your service manager.",
            file.display()
        )));
    }
    if call.query.get("type") != Some("2") {
        return Ok(Reply::Empty);
    }
    Ok(Reply::Plain(json!({
        "action": "restart",
        "dryRun": call.query.get("dry-run") == Some("true"),
        "results": [{"host": api.servers.address()}],
    })))
}

pub(super) async fn get_quota(api: &AdminApi, call: &Call<'_>, directory: &Directory) -> Result {
    let limit = bucket(api, call, directory).await?.settings.quota.bytes;
    Ok(Reply::Plain(match limit {
        Some(bytes) => {
            json!({"quota": bytes, "size": bytes, "rate": 0, "requests": 0, "quotatype": "hard"})
        }
        None => json!({"quota": 0, "size": 0, "rate": 0, "requests": 0}),
    }))
}

/// Sets the limit on a bucket's bytes, or removes it for the size 0. The other limits stay.
pub(super) async fn set_quota(
    api: &AdminApi,
    call: &Call<'_>,
    directory: &Directory,
    input: &Input,
) -> Result {
    if input.quotatype.get().is_some_and(|kind| kind != "hard") {
        return Err(error::invalid("The type of a quota must be hard."));
    }
    for _ in 0..ATTEMPTS {
        let current = bucket(api, call, directory).await?;
        let mut quota = current.settings.quota;
        quota.bytes = input.quota_bytes();
        let buckets = api.buckets.guarded(SettingsGuard {
            bucket: current.bucket.bucket,
            settings: current.settings.epoch,
        });
        let change = SettingChange::Quota(quota);
        match buckets.change_settings(&current.bucket, &change).await {
            Ok(_) => return Ok(Reply::Empty),
            Err(MutateError::Refused(Refusal::SettingsChanged)) => {}
            Err(error) => return Err(IdentityError::from(error).into()),
        }
    }
    Err(error::busy())
}

/// Reads the bucket of a call. Only the root reaches the buckets of other accounts.
async fn bucket(
    api: &AdminApi,
    call: &Call<'_>,
    directory: &Directory,
) -> Result<BucketWithSettings> {
    let name = BucketName::parse(call.required("bucket")?)
        .map_err(|_| QueryError::Refused(Refusal::NoSuchBucket))?;
    let entry = api.buckets.fetch(&name).await?.value;
    let current = api.buckets.settings(&entry).await?.value;
    let is_in_account = CanonicalId::parse(&current.bucket.owner).is_ok_and(|owner| {
        let user = directory.stored_user(&owner);
        owner == api.identities.config().root.identity.id
            || user.is_some_and(|user| user.entity.account == DEFAULT_ACCOUNT)
    });
    let is_allowed = is_in_account || call.signer.credential.identity.is_root;
    is_allowed
        .then_some(current)
        .ok_or_else(error::not_permitted)
}
