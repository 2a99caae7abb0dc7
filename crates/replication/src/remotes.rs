//! Servers that the operator has configured, and the destinations that rules name.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::RwLock;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::replication::Configuration;
use cairn_s3_client::Client;
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::{ConsumerKind, Subscription};
use cairn_types::namespace::root::BucketEntry;
use futures::future::try_join_all;

use crate::error::CopyError;
use crate::link::Capabilities;
use crate::{Actor, Dependencies, Sender, rules};

/// Maximum wait for a remote while a configuration is checked.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// S3 server to which buckets may be replicated.
#[derive(Debug, Clone)]
pub struct Remote {
    /// Client with the keys for the server, and the limits of background work.
    pub client: Client,
    /// Canonical ids of those whose buckets may use the server, in addition to the root user; `*` for all.
    pub owners: Vec<String>,
    /// Whether copies without SSE-KMS or SSE-C request SSE-S3; `None` if that depends on their source.
    pub sse_s3: Option<bool>,
}

/// Configured servers by name. Clones share the set and its connections.
#[derive(Debug, Clone, Default)]
pub struct Remotes(Arc<RwLock<BTreeMap<String, Remote>>>);

/// Bucket that receives replicas. Its text, `BUCKET` or `REMOTE/BUCKET`, is the name of its consumer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    /// Name of the server; `None` for this cluster.
    pub remote: Option<String>,
    /// Name of the bucket.
    pub bucket: String,
}

impl Destination {
    /// Parses `arn:aws:s3:::BUCKET`, `arn:aws:s3:::REMOTE/BUCKET` or `arn:minio:replication::REMOTE:BUCKET`.
    pub fn parse(arn: &str) -> Option<Self> {
        match arn.splitn(6, ':').collect::<Vec<_>>().as_slice() {
            ["arn", "aws", "s3", "", "", name] => Self::named(name),
            ["arn", "minio", "replication", _, remote, bucket] => {
                Self::named(&format!("{remote}/{bucket}"))
            }
            _ => None,
        }
    }

    /// Parses the name of a consumer.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let (remote, bucket) = name
            .split_once('/')
            .map_or((None, name), |(remote, bucket)| (Some(remote), bucket));
        (remote != Some("") && BucketName::parse(bucket).is_ok()).then(|| Self {
            remote: remote.map(str::to_owned),
            bucket: bucket.to_owned(),
        })
    }

    /// Creates the client with which a sender reaches the destination.
    pub(crate) fn client(
        &self,
        services: &Dependencies,
        sender: &Sender,
    ) -> Result<Client, CopyError> {
        if let Some(name) = &self.remote {
            let owner = &sender.bucket.owner;
            let remote = services
                .remotes
                .permitted(name, owner, *owner == services.root_owner);
            return Ok(remote?.client);
        }
        let client = Arc::clone(&services.rights).client(sender.clone());
        Ok(client.for_background_work())
    }
}

impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.remote {
            Some(remote) => write!(f, "{remote}/{}", self.bucket),
            None => f.write_str(&self.bucket),
        }
    }
}

impl Remotes {
    /// Creates the set. Sends no request.
    pub fn new(remotes: BTreeMap<String, Remote>) -> Self {
        Self(Arc::new(RwLock::new(remotes)))
    }

    /// Gives this value and its clones other servers. Running copies end with their former one.
    pub fn replace(&self, remotes: BTreeMap<String, Remote>) {
        *self.0.write() = remotes;
    }

    /// Checks a configuration, and returns a subscription for each destination of its enabled rules. The caller
    /// checks the destinations in this cluster. A remote that does not respond passes, so that rules can be changed
    /// during its outage.
    ///
    /// # Errors
    /// A destination is malformed, is not permitted to the bucket's owner, or cannot take replicas.
    pub async fn subscriptions(
        &self,
        source: &BucketEntry,
        is_root_owned: bool,
        has_lock: bool,
        configuration: &Configuration,
        actor: &Actor,
    ) -> Result<Vec<Subscription>, S3Error> {
        let mut destinations = rules::by_destination(configuration)?;
        let mut checks = Vec::new();
        let mut subscriptions = Vec::new();
        for (destination, rules) in &mut destinations {
            rules.set_actor(actor);
            if let Some(name) = &destination.remote {
                let remote = self.permitted(name, &source.owner, is_root_owned);
                let remote = remote.map_err(|error| unusable(destination, &error))?;
                checks.push(Box::pin(check(remote, destination, has_lock)));
            }
            subscriptions.push(Subscription {
                kind: ConsumerKind::Replication,
                name: destination.to_string(),
                rules: rules.encode(),
            });
        }
        try_join_all(checks).await?;
        Ok(subscriptions)
    }

    /// Returns [`Remote::sse_s3`] for a destination.
    pub(crate) fn sse_s3(&self, destination: &Destination) -> Option<bool> {
        self.0.read().get(destination.remote.as_ref()?)?.sse_s3
    }

    /// Returns a remote that `owner` may use. The error does not reveal whether the name exists.
    fn permitted(&self, name: &str, owner: &str, is_root: bool) -> Result<Remote, CopyError> {
        let is_listed = |remote: &&Remote| {
            is_root
                || remote
                    .owners
                    .iter()
                    .any(|listed| listed == "*" || listed == owner)
        };
        let remote = self.0.read().get(name).filter(is_listed).cloned();
        remote.ok_or_else(|| {
            CopyError::Unavailable(format!("[replication.remotes.{name}] is not configured, or its owners do not include the bucket's owner"))
        })
    }
}

async fn check(remote: Remote, destination: &Destination, has_lock: bool) -> Result<(), S3Error> {
    let probe = Capabilities::probe(&remote.client, &destination.bucket, has_lock);
    match tokio::time::timeout(CHECK_TIMEOUT, probe).await {
        Ok(Err(error @ CopyError::Refused(_))) => Err(unusable(destination, &error)),
        _ => Ok(()),
    }
}

fn unusable(destination: &Destination, error: &CopyError) -> S3Error {
    S3Error::with_message(
        Code::InvalidRequest,
        format!("Cannot replicate to {destination}: {error}"),
    )
}

#[cfg(test)]
mod tests {
    use cairn_s3_client::{ByteStream, Cause, Request, Response, Transport};
    use futures::future::BoxFuture;

    use super::*;

    /// Server that never responds.
    struct SilentServer;

    impl Transport for SilentServer {
        fn send(&self, _: Request, _: usize) -> BoxFuture<'_, Result<Response, Cause>> {
            Box::pin(std::future::pending())
        }

        fn upload(
            &self,
            _: Request,
            _: u64,
            _: ByteStream,
            _: usize,
        ) -> BoxFuture<'_, Result<Response, Cause>> {
            Box::pin(std::future::pending())
        }

        fn download(&self, _: Request) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>> {
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silent_destination_is_unavailable_within_half_a_minute() {
        let client = Client::new(Arc::new(SilentServer)).for_background_work();
        let probe = Capabilities::probe(&client, "copy", false);
        let result = tokio::time::timeout(Duration::from_secs(30), probe).await;
        let reason = "the destination is unavailable: no response in time".to_owned();
        assert_eq!(result.unwrap(), Err(CopyError::Unavailable(reason)));
    }

    #[test]
    fn all_forms_of_a_destination_have_one_name() {
        for (arn, name) in [
            ("arn:aws:s3:::copy", Some("copy")),
            ("arn:aws:s3:::west/copy", Some("west/copy")),
            ("arn:minio:replication:eu:west:copy", Some("west/copy")),
            ("arn:minio:replication:::copy", None),
            ("arn:aws:s3:::west/copy/folder", None),
            ("arn:aws:s3:::west/copy?acl", None),
            ("arn:aws:sqs:::copy", None),
            ("copy", None),
        ] {
            let parsed = Destination::parse(arn).map(|parsed| parsed.to_string());
            assert_eq!(parsed.as_deref(), name, "{arn}");
        }
    }
}
