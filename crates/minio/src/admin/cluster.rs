//! Calls about the cluster and the quotas of its buckets.

use std::sync::Arc;

use cairn_client::settings::BucketWithSettings;
use cairn_client::{MutateError, QueryError};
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

/// Function that returns the fields of `info` about nodes and disks.
pub type DescribeServers = Arc<dyn Fn() -> BoxFuture<'static, Map<String, Value>> + Send + Sync>;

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
    let mut fields = (api.describe_servers)().await;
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

pub(super) async fn get_quota(api: &AdminApi, call: &Call<'_>, directory: &Directory) -> Result {
    let limit = bucket(api, call, directory).await?.settings.quota.bytes;
    Ok(Reply::Plain(match limit {
        Some(bytes) => json!({"quota": bytes, "size": bytes, "quotatype": "hard"}),
        None => json!({"quota": 0, "size": 0}),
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
