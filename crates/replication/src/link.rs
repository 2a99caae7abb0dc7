//! A source with one of its destinations, and the lookup of a version on the other side.

pub(crate) mod copy_reader;

use std::sync::Arc;
use std::time::Duration;

use cairn_s3::replication::accepts_replicas;
use cairn_s3_client::{
    Cause, Client, Error as RequestError, Listing, ListingKind, Marker, Object, Page, Rejection,
    Request, Response,
};
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::ListedVersion;
use cairn_types::namespace::feed::{Consumer, ConsumerPeriod};
use cairn_types::object::ObjectVersion;
use cairn_types::replication::CopyState;
use http::{HeaderMap, Method};

use crate::error::{CopyError, if_present};
use crate::rules::RuleSet;
use crate::source::{Source, Version};
use crate::{Dependencies, Destination, Sender, Transfer, headers, refill};

/// Maximum wait for a setting of the destination. The client's own timeouts suit transfers, and would hide a
/// silent server for minutes.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// Source bucket and a destination that has just responded.
pub(crate) struct Link {
    pub(crate) source: Source,
    /// Name of the destination.
    pub(crate) name: String,
    pub(crate) destination: Destination,
    pub(crate) sender: Sender,
    /// See `Remote::sse_s3`.
    pub(crate) sse_s3: Option<bool>,
    pub(crate) client: Client,
    pub(crate) capabilities: Capabilities,
    pub(crate) rules: RuleSet,
}

/// Properties of a destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub(crate) struct Capabilities {
    /// Whether it keeps the ids and times of versions.
    pub(crate) is_native: bool,
    /// Whether it checks its copies on request, and replaces lost data in place.
    pub(crate) accepts_refills: bool,
    /// Whether both sides have Object Lock.
    pub(crate) has_lock: bool,
    /// Whether it also gives a retention to versions that have none.
    pub(crate) has_default_retention: bool,
}

impl Capabilities {
    /// Queries a destination. The error is `Refused` if the server works, but the bucket cannot take replicas.
    pub(crate) async fn probe(
        client: &Client,
        bucket: &str,
        has_lock: bool,
    ) -> Result<Self, CopyError> {
        let get = |name| get_setting(client, bucket, name);
        let refused = |reason: &str| Err(CopyError::Refused(reason.to_owned()));
        let versioning = get("versioning").await.map_err(probe_error)?;
        if versioning.field("Status").as_deref() != Some("Enabled") {
            return refused("the destination bucket does not have versioning enabled");
        }
        let is_native = accepts_replicas(&versioning.headers);
        // Otherwise a version would arrive twice: now with a new id, and after the upgrade with its own.
        if !is_native && versioning.header("server") == Some("Cairn") {
            return refused("the destination needs an upgrade to metadata format 8");
        }
        let mut has_default_retention = false;
        if has_lock {
            let Some(lock) = if_present(get("object-lock").await).map_err(probe_error)? else {
                return refused(
                    "the source bucket has Object Lock, but the destination bucket does not",
                );
            };
            has_default_retention = lock.field("Mode").is_some();
        }
        Ok(Self {
            is_native,
            accepts_refills: is_native && refill::is_announced(&versioning.headers),
            has_lock,
            has_default_retention,
        })
    }
}

impl Link {
    pub(crate) async fn open(
        services: &Arc<Dependencies>,
        consumer: &Consumer,
        periods: &[ConsumerPeriod],
    ) -> Result<Self, CopyError> {
        let buckets = services.engine.buckets();
        let bucket = buckets.lookup(&consumer.bucket_name).await?;
        let current = buckets.settings(&bucket).await?.value;
        let name = consumer.id.name.clone();
        let destination =
            Destination::named(&name).filter(|_| current.bucket.bucket == consumer.id.bucket);
        let destination = destination.ok_or_else(|| {
            CopyError::Unavailable("the bucket no longer has this destination".to_owned())
        })?;
        let rules = RuleSet::of(periods)?;
        let sender = Sender {
            bucket: Arc::clone(&current.bucket),
            actor: rules.actor(),
        };
        services.rights.authorize(&sender, None).await?;
        let client = destination.client(services, &sender)?;
        // Somebody else may have taken the name of a deleted destination.
        let account = rules
            .iter()
            .find_map(|rule| rule.destination.account.as_deref());
        if let (Some(account), None) = (account, &destination.remote) {
            let request = Request::bucket(Method::GET, &destination.bucket)
                .flag("versioning")
                .header("x-amz-expected-bucket-owner", account);
            client.send(request).await?;
        }
        let has_lock = current.settings.lock.is_some();
        Ok(Self {
            rules,
            capabilities: Capabilities::probe(&client, &destination.bucket, has_lock).await?,
            source: Source::new(Arc::clone(services), current, sender.actor.as_ref()),
            sse_s3: services.remotes.sse_s3(&destination),
            name,
            destination,
            sender,
            client,
        })
    }

    /// Checks the sender's current rights for a version, or without `object` for a delete marker or a deletion.
    pub(crate) async fn authorize(
        &self,
        key: &ObjectKey,
        object: Option<&ObjectVersion>,
    ) -> Result<(), CopyError> {
        let transfer = Transfer {
            destination: &self.destination,
            key,
            object,
        };
        let rights = &self.source.services.rights;
        rights.authorize(&self.sender, Some(transfer)).await
    }

    /// Runs the transfer of a version, and cancels it when the sender loses the right to it.
    pub(crate) async fn while_authorized<T>(
        &self,
        key: &ObjectKey,
        object: Option<&ObjectVersion>,
        work: impl Future<Output = Result<T, CopyError>> + Unpin,
    ) -> Result<T, CopyError> {
        let transfer = Transfer {
            destination: &self.destination,
            key,
            object,
        };
        tokio::select! {
            biased;
            result = work => result,
            error = self.source.services.rights.revocation(&self.sender, transfer) => Err(error),
        }
    }

    /// Returns the id that a version has at the destination, if it is known.
    pub(crate) fn remote_id(&self, version: VersionId, copy: Option<&CopyState>) -> Option<String> {
        if self.capabilities.is_native {
            // The destination may not have kept the foreign id.
            return Some(version.with_foreign(None).to_string());
        }
        copy?.foreign_version.clone()
    }

    /// Whether the destination has accepted a version, but keeps nothing that could be looked up.
    pub(crate) fn has_copy_without_id(&self, version: &Version) -> bool {
        let copy = version.state.copy(&self.name);
        copy.is_some_and(|copy| copy.failure.is_none())
            && self.remote_id(version.id, copy).is_none()
    }

    /// Returns the address of a key at the destination.
    pub(crate) fn object<'a>(&'a self, key: &'a ObjectKey) -> Object<'a> {
        Object::new(&self.destination.bucket, key.as_str())
    }

    /// Returns the address of the copy with the id `id` at the destination.
    pub(crate) fn version<'a>(&'a self, key: &'a ObjectKey, id: &'a str) -> Object<'a> {
        self.object(key).version(Some(id))
    }

    /// Lists up to `limit` versions at the destination whose keys begin with `prefix`.
    pub(crate) async fn list(
        &self,
        prefix: &str,
        after: &Marker,
        limit: u32,
    ) -> Result<Page, CopyError> {
        let listing = Listing {
            prefix: Some(prefix).filter(|prefix| !prefix.is_empty()),
            limit: Some(limit),
            ..Listing::new(&self.destination.bucket, ListingKind::Versions)
        };
        Ok(self.client.list(&listing, after).await?)
    }

    /// Returns the headers of a version at the destination, if it exists. A delete marker has no headers.
    pub(crate) async fn head(
        &self,
        key: &ObjectKey,
        id: &str,
        original: Option<&ObjectVersion>,
    ) -> Result<Option<HeaderMap>, CopyError> {
        let request = headers::with_sealed_key(self.version(key, id).head(), original);
        let is_marker =
            |rejection: &Rejection| rejection.status() == 405 || rejection.is_delete_marker();
        match self.client.send(request).await {
            Err(error) if error.rejection().is_some_and(is_marker) => Ok(Some(HeaderMap::new())),
            result => Ok(if_present(result)?.map(|response| response.headers)),
        }
    }

    /// Finds the version of the source whose copy has the id `id`.
    pub(crate) async fn original(
        &self,
        key: &ObjectKey,
        id: &str,
    ) -> Result<Option<ListedVersion>, CopyError> {
        if self.capabilities.is_native
            && let Ok(id) = VersionId::parse(id)
            && let Some(found) = self.source.listed(key, id).await?
        {
            return Ok(Some(found));
        }
        let has_id = |version: &ListedVersion| {
            version
                .version
                .foreign()
                .is_some_and(|own| own.as_str() == id)
                || self
                    .copy_of(version)
                    .is_some_and(|copy| copy.foreign_version.as_deref() == Some(id))
        };
        let mut after = None;
        loop {
            let (versions, next) = self.source.list_key(key, after).await?;
            let found = versions.into_iter().find(has_id);
            if found.is_some() || next.is_none() {
                return Ok(found);
            }
            after = next;
        }
    }

    /// Finds the version here that is a replica of another Cairn's null version, whose id no listing shows.
    pub(crate) async fn replica_of_null_version(
        &self,
        key: &ObjectKey,
    ) -> Result<Option<ListedVersion>, CopyError> {
        let mut after = None;
        loop {
            let (versions, next) = self.source.list_key(key, after).await?;
            for listed in versions {
                let Some(version) = self
                    .source
                    .version(key, listed.version, listed.is_null)
                    .await?
                else {
                    continue;
                };
                let id = listed.version.with_foreign(None).to_string();
                if version.state.origin.is_replicated()
                    && let Some(found) = self.head(key, &id, version.object.as_deref()).await?
                    && headers::text(&found, "x-amz-version-id") == Some("null")
                {
                    return Ok(Some(listed));
                }
            }
            if next.is_none() {
                return Ok(None);
            }
            after = next;
        }
    }

    pub(crate) fn copy_of<'a>(&self, version: &'a ListedVersion) -> Option<&'a CopyState> {
        version.replication.as_ref()?.copy(&self.name)
    }
}

async fn get_setting(client: &Client, bucket: &str, name: &str) -> Result<Response, RequestError> {
    let request = Request::bucket(Method::GET, bucket).flag(name);
    tokio::time::timeout(PROBE_TIMEOUT, client.send(request))
        .await
        .unwrap_or_else(|_| Err(RequestError::new(Method::GET, Cause::TimedOut)))
}

fn probe_error(error: RequestError) -> CopyError {
    let is_refusal = error
        .status()
        .is_some_and(|status| matches!(status.as_u16(), 300..=405 | 501));
    let text = CopyError::from(error).to_string();
    if is_refusal {
        CopyError::Refused(text)
    } else {
        CopyError::Unavailable(format!("the destination is unavailable: {text}"))
    }
}
