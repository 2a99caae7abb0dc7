//! Commands of the admin API. Each module has the paths, the JSON types and the handlers of one subject.

pub mod access;
pub mod accounts;
pub mod activity;
pub mod add_groups;
pub mod alerting;
pub mod backup;
pub mod bucket_deletion;
pub mod bucket_overview;
pub mod census;
pub mod clock;
pub mod config;
pub mod convert;
pub mod disks;
pub mod drain;
pub mod events;
pub mod expiry;
pub mod explain;
pub mod feeds;
mod gather;
pub mod history;
pub mod iam;
pub mod import;
pub mod keys;
pub mod links;
pub mod log_level;
pub mod move_group;
pub mod orphan_collector;
pub(crate) mod partial_restore;
pub mod placement;
pub mod public_access;
pub mod quotas;
pub mod rebalance;
pub mod removal;
pub mod repair;
pub mod replication;
pub mod requests;
pub mod restore;
pub mod rewind;
pub mod scrub;
pub mod storage_classes;
pub mod top;
pub mod trace;
pub(crate) mod upgrade_without;
pub mod usage;
pub mod website;

use std::sync::Arc;

use cairn_access_admin::AccessAdmin;
use cairn_admin_api::ChangeError;
use cairn_admin_api::bodies::ErrorResponse;
use cairn_keys::Keys;
use cairn_master_key::MasterKeys;
use cairn_replication::Replication;
use cairn_request_log::Recorder;
use cairn_settings::Keeper;
use cairn_status::monitor::Monitor;
use cairn_targets::Targets;
use futures::future::BoxFuture;

use crate::manage::ClusterManager;

use explain::Explainer;
pub use gather::MissingProcess;
use iam::IamHandler;

/// Function that verifies the signature of an admin request.
pub type Authenticate =
    Arc<dyn Fn(&http::request::Parts) -> Result<(), ErrorResponse> + Send + Sync + 'static>;

/// Function from the name of a bucket to the address of its website; `None` if the gateway serves no websites.
pub type WebsiteUrl = Box<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// Function that makes a single server check its shared places now. Ends within seconds.
pub type PlaceChecker = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Components that implement the admin API.
#[derive(Clone)]
pub struct Admin {
    /// Verifies the signatures of requests.
    pub authenticate: Authenticate,
    /// Reports the state of the cluster.
    pub monitor: Monitor,
    /// Changes nodes and leaders.
    pub manager: ClusterManager,
    /// Manages users, grants and buckets.
    pub access: AccessAdmin,
    /// Decides requests as a gateway does.
    pub explainer: Explainer,
    /// Manages the cluster keys, and reseals data keys.
    pub keys: Keys,
    /// Master keys of this process, if it has any.
    pub master_keys: Option<MasterKeys>,
    /// Writes those keys to a file.
    pub master_key_saver: Option<keys::MasterKeySaver>,
    /// Follows and changes the settings that the store keeps.
    pub settings: Arc<Keeper>,
    /// `None` in a cluster, whose metadata nodes check the places.
    pub place_checker: Option<PlaceChecker>,
    /// `None` in a process without a gateway.
    pub outbound: Option<Arc<Outbound>>,
}

/// A gateway's clients of the receivers of events and replicas, its imports, its failed requests, and its APIs.
pub struct Outbound {
    /// Targets of events.
    pub targets: Targets,
    /// Access to the destinations of replication.
    pub replication: Replication,
    /// Commands for the import of buckets.
    pub imports: cairn_import::control::Control,
    /// Client of the gateway, as the root user.
    pub s3: cairn_s3_client::Client,
    /// Canonical id of the root user.
    pub root_id: String,
    /// Scheme, host and port at which clients reach S3.
    pub s3_url: String,
    /// Region in signatures.
    pub region: String,
    /// Returns the address of a bucket's website.
    pub website_url: WebsiteUrl,
    /// Recent requests of the gateway.
    pub recorder: Recorder,
    /// Runs the actions of IAM.
    pub iam: Box<dyn IamHandler>,
}

impl Admin {
    /// Returns the gateway's clients. The error lets `cairn admin` try its next console.
    pub(crate) fn outbound(&self) -> Result<&Outbound, ChangeError> {
        self.outbound.as_deref().ok_or(ChangeError::NeedsGateway)
    }
}
