//! The list of grants, and all else that lets a person into a bucket.
//!
//! The admin API, the console and provisioning all use [`Grants`]. A grant is stored with its user or role
//! (`held`), or as statements of a bucket policy (`shared`) if only the bucket's side can give it. Both modules
//! also recognize what earlier releases wrote.

mod caller;
mod edit;
mod error;
mod held;
mod holder;
mod model;
mod name;
mod new_readers;
mod probe;
mod released;
mod shared;
mod source;
mod survey;

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{Buckets, QueryError};
use cairn_identity::IdentityService;
use cairn_policy::Action;
use cairn_policy::authorization::{BucketFacts, ObjectFacts, Request};
use cairn_policy::context::Context;
use cairn_runtime::Mutex;
use cairn_types::encryption::KmsParameters;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;
use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};

pub use cairn_policy::grants::Level;
pub use caller::{Caller, Operator};
pub use edit::StoredChange;
pub use error::{Field, GrantError};
pub use holder::Holder;
pub use model::{
    Access, AccessSource, BucketFolder, Creation, Grant, GrantSpec, Granted, NewKey, OtherAccess,
    Person, PersonKind, Revoked, Right, Scope,
};
pub use name::check_name;
pub use new_readers::{FileLocation, NewReaders, ReaderComparison};

/// Inputs of decisions that only the gateway's code can supply.
pub trait RuleSource: Send + Sync {
    /// Parses the settings of a bucket, and looks up the object with this key.
    fn rules<'a>(
        &'a self,
        bucket: &'a BucketWithSettings,
        key: Option<&'a ObjectKey>,
    ) -> BoxFuture<'a, Result<Box<dyn Rules>, ChangeError>>;

    /// Returns the condition keys of an ordinary request, which `cairn admin explain` assumes too.
    ///
    /// # Errors
    /// The clock has an impossible time.
    fn usual_conditions(&self, action: Action, is_signed: bool) -> Result<Context, ChangeError>;
}

/// Parsed rules of one bucket.
pub trait Rules: Send + Sync {
    /// Returns the bucket's owner, policy, ACL and block of public access.
    fn bucket(&self) -> BucketFacts<'_>;

    /// Returns the attributes of the object that was looked up, if they count for this action.
    fn object(&self, action: Action) -> Option<ObjectFacts<'_>>;

    /// Describes why the KMS key of the object that was looked up, or else the bucket's default key, refuses a request.
    fn key_obstacle(&self, request: &Request<'_>) -> Option<String>;

    /// Whether the sender of a read may use the key in `kms`, whichever object was looked up.
    fn may_decrypt(&self, request: &Request<'_>, kms: &KmsParameters) -> bool;
}

/// Editor and reader of the grants of a cluster. Each method checks the rights of its [`Caller`].
#[derive(Clone)]
pub struct Grants {
    identities: IdentityService,
    buckets: Buckets,
    source: Arc<dyn RuleSource>,
    /// ARNs and paths of the grants that provisioning has given since this process started.
    provisioned: Arc<Mutex<BTreeSet<(String, String)>>>,
}

impl Grants {
    /// Creates the editor, without any request.
    pub fn new(identities: IdentityService, source: Arc<dyn RuleSource>) -> Self {
        Self {
            buckets: identities.buckets(),
            identities,
            source,
            provisioned: Arc::default(),
        }
    }

    /// Records whether a provisioning file has a grant, so that its revocation can warn of the file.
    pub fn set_provisioned(&self, who: &Person, location: &BucketFolder, is_provisioned: bool) {
        let entry = (who.arn.clone(), location.to_string());
        let mut provisioned = self.provisioned.lock();
        if is_provisioned {
            provisioned.insert(entry);
        } else {
            provisioned.remove(&entry);
        }
    }

    /// Returns the paths of those grants that a provisioning file has.
    fn provisioned_among(&self, grants: &[Grant]) -> Vec<String> {
        let provisioned = self.provisioned.lock();
        let entries = grants
            .iter()
            .map(|grant| (grant.who.arn.clone(), grant.path()));
        entries
            .filter(|entry| provisioned.contains(entry))
            .map(|(_, path)| path)
            .collect()
    }

    /// Returns the current entry of a bucket; `None` if the bucket does not exist.
    ///
    /// # Errors
    /// When the root group is unreachable.
    pub async fn find_bucket(
        &self,
        name: &BucketName,
    ) -> Result<Option<Arc<BucketEntry>>, QueryError> {
        match self.buckets.fetch(name).await {
            Err(QueryError::Refused(Refusal::NoSuchBucket)) => Ok(None),
            found => Ok(Some(found?.value)),
        }
    }

    /// Returns the settings of the named bucket if it exists, or else of all buckets.
    fn settings_of<'a>(
        &'a self,
        name: Option<&'a BucketName>,
    ) -> BoxStream<'a, Result<BucketWithSettings, QueryError>> {
        let Some(name) = name else {
            return self.buckets.all_settings(None);
        };
        let read = async move {
            match self.find_bucket(name).await? {
                Some(bucket) => Ok(Some(self.buckets.settings(&bucket).await?.value)),
                None => Ok::<_, QueryError>(None),
            }
        };
        stream::once(read).try_filter_map(future::ok).boxed()
    }
}
