//! Router of the admin API: GET returns state, POST makes changes. All requests must be signed.
//!
//! The body of a change is JSON. Signatures cover the query but not the body, so the query contains the
//! SHA-256 of the body: `POST /admin/v1/add-node?sha256=<64 hexadecimal digits>`.

use bytes::Bytes;
use cairn_access_admin::users::Subject::{Account, User};
use cairn_access_admin::users::UserChangeResult;
use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::{POINTS_PATH, PRUNE_PATH, REVIEW_PRUNING_PATH};
use cairn_admin_api::bodies::{ErrorResponse, json_of, read};
use cairn_admin_api::peer::PING;
use cairn_provisioning::api::{self as provision, ProvisionCall};
use cairn_runtime::disk_sleep;
use futures::future::BoxFuture;
use http::{Method, Request};
use hyper::body::Incoming;
use serde::{Deserialize, Serialize};

use super::messages::{BODY_LIMIT, admit, read_signed_body};
use super::stop::{self, StopCall};
use super::users::{self, Change};
use crate::commands::census::{self, giving_up, outlook, strays, tiers};
use crate::commands::feeds::{self, cursor, limits};
use crate::commands::keys::{self, reseal};
use crate::commands::{
    Admin, access, accounts, activity, add_groups, alerting, backup, bucket_deletion,
    bucket_overview, clock, config, convert, disks, drain, events, expiry, explain, history, iam,
    import, links, log_level, move_group, orphan_collector, partial_restore, placement,
    public_access, quotas, rebalance, removal, repair, replication, requests, restore, rewind,
    scrub, storage_classes, top, upgrade_without, usage, website,
};
use crate::manage::ChangeResult;

/// Path that returns the `ClusterStatus`.
pub const STATUS: &str = "/admin/v1/status";

/// Path that adds a node to the cluster.
pub const ADD_NODE: &str = "/admin/v1/add-node";
/// Path that takes a [`removal::NodeRemoval`], and removes the node from the cluster.
pub const REMOVE_NODE: &str = "/admin/v1/remove-node";
/// Path that moves the leadership of a metadata group.
pub const TRANSFER_LEADER: &str = "/admin/v1/transfer-leader";
/// Path that lets a new metadata format become active although a storage node is down.
pub const UPGRADE_WITHOUT: &str = "/admin/v1/upgrade-without";

/// Path that lists the buckets of all owners.
pub const BUCKETS: &str = "/admin/v1/buckets";
/// Path that changes a bucket's quota.
pub const EDIT_QUOTA: &str = "/admin/v1/edit-quota";

/// Maximum length of a request body for the upkeep of a cluster, in bytes. It has room for long lists of
/// disks.
const UPKEEP_BODY_LIMIT: usize = 256 * 1024;

/// Maximum length of a step of a rewind, in bytes. It has room for the 10,000 parts of an unfinished copy.
const REWIND_BODY_LIMIT: usize = 2 * 1024 * 1024;

/// Maximum length of a body with a file of a website, in bytes.
const FILE_BODY_LIMIT: usize = website::FILE_LEN_MAX + 8 * 1024;

/// Maximum length of a body with entries of a provisioning file, in bytes. Such a body is read only after the
/// request's signature has been verified.
const PROVISIONING_BODY_LIMIT: usize = 64 * 1024 * 1024;

/// Body of a request about one node.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeReference {
    /// Name or id.
    pub node: String,
}

/// Body of a request to transfer the leadership of a group.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaderTransfer {
    /// Number of the group; 0 is the root group.
    pub group: u16,
    /// Name or id of the new leader; `None` selects any other voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// Handler of a path of the admin API.
#[derive(Clone, Copy)]
pub(super) enum Route {
    /// Available in all roles, and during the start.
    Stop(StopCall),
    /// Available in all roles, and during the start.
    OwnActivity,
    /// For one process, available in all roles and during the start.
    LogLevel(Reach),
    /// Available when the process has an [`Admin`].
    Command(Endpoint),
}

/// Processes that a request concerns.
#[derive(Clone, Copy)]
pub(super) enum Reach {
    Process,
    Cluster,
}

impl Route {
    /// Returns `None` if the path does not belong to the admin API.
    pub(super) fn of(path: &str) -> Option<Self> {
        match path {
            stop::STOP => Some(Self::Stop(StopCall::Status)),
            stop::PREPARE_STOP => Some(Self::Stop(StopCall::Prepare)),
            stop::CANCEL_STOP => Some(Self::Stop(StopCall::Cancel)),
            activity::PROCESS_PATH => Some(Self::OwnActivity),
            log_level::PROCESS_PATH => Some(Self::LogLevel(Reach::Process)),
            log_level::PATH => Some(Self::LogLevel(Reach::Cluster)),
            _ => Endpoint::of(path).map(Self::Command),
        }
    }
}

/// Output of an endpoint.
trait Output {
    fn into_json(self) -> String;
}

/// Output that is JSON already.
struct JsonText(String);

impl<T: Serialize> Output for T {
    fn into_json(self) -> String {
        json_of(&self)
    }
}

impl Output for JsonText {
    fn into_json(self) -> String {
        self.0
    }
}

/// Defines `Endpoint` from groups of rows `Variant = path => future`, so that no path can lack its handler. The
/// rows of a group share the method and the limit of the body. The output of the future is returned as JSON.
macro_rules! endpoints {
    (
        |$admin:ident, $called:ident, $body:ident|
        $($method:ident, $limit:tt { $($name:ident = $path:path => $future:expr,)* })*
    ) => {
        /// Endpoint that needs an [`Admin`].
        #[derive(Clone, Copy)]
        pub(super) enum Endpoint {
            $($($name,)*)*
        }

        impl Endpoint {
            pub(super) fn of(path: &str) -> Option<Self> {
                match path {
                    $($($path => Some(Self::$name),)*)*
                    _ => None,
                }
            }

            pub(super) const fn method(self) -> Method {
                match self {
                    $($(Self::$name)|* => Method::$method,)*
                }
            }

            /// Returns the maximum length of the request body, in bytes.
            pub(super) const fn body_limit(self) -> usize {
                match self {
                    $($(Self::$name)|* => $limit,)*
                }
            }

            /// Runs an authenticated call, and returns its JSON.
            pub(super) fn execute<'a>(
                self,
                $admin: &'a Admin,
                $called: &'a str,
                $body: &'a [u8],
            ) -> BoxFuture<'a, Result<String, ErrorResponse>> {
                Box::pin(async move {
                    if self.needs_disks() {
                        disk_sleep::wake().await;
                    }
                    Ok(match self {
                        $($(Self::$name => Box::pin($future).await?.into_json(),)*)*
                    })
                })
            }
        }
    };
}

endpoints! {
    |admin, path, body|
    GET, 0 {
        Ping = PING => async { Ok::<_, ChangeError>(serde_json::Map::new()) },
        Status = STATUS => async { Ok::<_, ChangeError>(admin.monitor.status().await) },
        Buckets = BUCKETS => admin.access.buckets.list(),
        Users = users::USERS => admin.access.users.list(),
        ImportedKeys = import::KEYS_PATH => import::keys(admin),
        Accounts = accounts::LIST_PATH => accounts::list(admin),
        Activity = activity::PATH => activity::show(admin),
        Alerts = alerting::PATH => alerting::show(admin),
        Backup = backup::STATUS_PATH => backup::show(admin),
        Barrier = provision::BARRIER_PATH => identity_barrier(admin),
        Capacity = usage::CAPACITY_PATH => usage::capacity(admin),
        Clock = clock::PATH => clock::show(admin),
        ClusterKeys = keys::LIST_PATH => keys::list(admin),
        Collector = orphan_collector::PATH => orphan_collector::show(admin),
        Config = config::PATH => config::show(admin),
        OwnConfig = config::PROCESS_PATH => async { Ok::<_, ChangeError>(config::own(admin)) },
        Conversions = convert::LIST_PATH => convert::list(admin),
        PlacementGroups = placement::PATH => placement::list(admin),
        Restore = restore::PATH => restore::show(admin),
        Scrub = scrub::STATUS_PATH => scrub::show(admin),
        Secrets = keys::secrets::PATH => keys::secrets::list(admin),
        StorageClasses = storage_classes::LIST_PATH => storage_classes::list(admin),
        TierContents = storage_classes::TIERS_PATH => storage_classes::tiers(admin),
        Targets = events::TARGETS_PATH => std::future::ready(events::targets(admin)),
    }
    POST, BODY_LIMIT {
        AddNode = ADD_NODE => change_cluster(admin.manager.add_node(&node(body)?)),
        RemoveNode = REMOVE_NODE => change_cluster(admin.manager.remove_node(read(body)?)),
        UpgradeWithout = UPGRADE_WITHOUT => change_cluster(upgrade_without::run(admin, &node(body)?)),
        TransferLeader = TRANSFER_LEADER => change_cluster(transfer_leader(admin, read(body)?)),
        EditQuota = EDIT_QUOTA => admin.access.buckets.edit_quota(&read(body)?),
        PlacementPage = placement::PAGE_PATH => placement::page(admin, read(body)?),
        TestAlerts = alerting::TEST_PATH => alerting::test(admin),
        Requests = requests::PATH => requests::show(admin, read(body)?),
        OwnRequests = requests::PROCESS_PATH => std::future::ready(requests::own(admin, &read(body)?)),
        Top = top::PATH => top::show(admin, read(body)?),
        OwnTop = top::PROCESS_PATH => std::future::ready(top::own(admin, read(body)?)),
        FinishImport = import::FINISH_PATH => import::finish(admin),
        CreateUser = users::CREATE_USER => change_user(admin, Change::CreateUser, path, body),
        AddUser = users::ADD_USER => change_user(admin, Change::Add(User), path, body),
        EditUser = users::EDIT_USER => change_user(admin, Change::Edit(User), path, body),
        RemoveUser = users::REMOVE_USER => change_user(admin, Change::RemoveUser, path, body),
        ProvisionUser = provision::APPLY_USER_PATH => call_provisioning(admin, ProvisionCall::ApplyUser, body),
        ManagedInventory = provision::INVENTORY_PATH => call_provisioning(admin, ProvisionCall::Inventory, body),
        AddKey = users::ADD_KEY => change_user(admin, Change::AddKey(User), path, body),
        RemoveKey = users::REMOVE_KEY => change_user(admin, Change::RemoveKey, path, body),
        AddAccount = users::ADD_ACCOUNT => change_user(admin, Change::Add(Account), path, body),
        EditAccount = users::EDIT_ACCOUNT => change_user(admin, Change::Edit(Account), path, body),
        RemoveAccount = users::REMOVE_ACCOUNT => change_user(admin, Change::RemoveAccount, path, body),
        AddAccountKey = users::ADD_ACCOUNT_KEY => change_user(admin, Change::AddKey(Account), path, body),
    }
    POST, UPKEEP_BODY_LIMIT {
        RequestBackup = backup::REQUEST_PATH => backup::request(admin, read(body)?),
        BackupPoints = POINTS_PATH => backup::points(admin, read(body)?),
        ReviewPruning = REVIEW_PRUNING_PATH => backup::review_pruning(admin, read(body)?),
        Prune = PRUNE_PATH => backup::prune(admin, read(body)?),
        DrillBackup = cairn_admin_api::backup::DRILL_PATH => backup::drill(admin, read(body)?),
        BrowseBackup = cairn_admin_api::partial_restore::LIST_PATH => partial_restore::list(admin, read(body)?),
        RestoreFromBackup = cairn_admin_api::partial_restore::STEP_PATH => partial_restore::step(admin, read(body)?),
        SwitchCollector = orphan_collector::SWITCH_PATH => orphan_collector::switch(admin, read(body)?),
        Promote = history::PROMOTE_PATH => history::promote(admin, read(body)?),
        AcceptPlace = history::ACCEPT_PLACE_PATH => history::accept_place(admin, read(body)?),
        ChangeConfig = config::CHANGE_PATH => config::change(admin, config::read_change(body)?),
        ConfirmClock = clock::CONFIRM_PATH => clock::confirm(admin, read(body)?),
        CensusStep = census::STEP_PATH => census::step(admin, read(body)?),
        FsckStep = strays::STEP_PATH => strays::step(admin, read(body)?),
        GiveUp = giving_up::PATH => giving_up::run(admin, read(body)?),
        CompareTiers = tiers::PATH => tiers::compare(admin, read(body)?),
        WhatIf = outlook::PATH => outlook::outlook(admin, read(body)?),
        Convert = convert::PATH => convert::run(admin, read(body)?),
        AddDisk = disks::ADD_PATH => disks::add(admin, read(body)?),
        ReplaceDisk = disks::REPLACE_PATH => disks::replace(admin, read(body)?),
        CheckAddDisk = disks::CHECK_ADD_PATH => disks::check_add(admin, read(body)?),
        CheckReplaceDisk = disks::CHECK_REPLACE_PATH => disks::check_replace(admin, read(body)?),
        Drain = drain::PATH => drain::run(admin, read(body)?),
        TestTarget = events::TEST_PATH => events::test(admin, read(body)?),
        Explain = explain::PATH => (admin.explainer)(read(body)?),
        Grant = access::GRANT_PATH => access::grant(admin, read(body)?),
        Revoke = access::REVOKE_PATH => access::revoke(admin, read(body)?),
        Access = access::LIST_PATH => access::list(admin, read(body)?),
        Consumers = feeds::CONSUMERS_PATH => feeds::list(admin, read(body)?),
        AcknowledgeMissedChanges = cursor::ACKNOWLEDGE_PATH => cursor::acknowledge(admin, read(body)?),
        MoveCursor = cursor::MOVE_PATH => cursor::change(admin, read(body)?),
        EditFeed = limits::EDIT_PATH => limits::edit(admin, read(body)?),
        Iam = iam::PATH => call_iam(admin, read(body)?),
        PlanImport = import::PLAN_PATH => import::plan(admin, read(body)?),
        SurveyImport = import::SURVEY_PATH => import::survey(admin, read(body)?),
        StartImport = import::START_PATH => import::start(admin, read(body)?),
        Imports = import::STATUS_PATH => import::status(admin, read(body)?),
        ChangeImport = import::CHANGE_PATH => import::change(admin, read(body)?),
        MakeBucketsOrdinary = import::ORDINARY_PATH => import::make_ordinary(admin, read(body)?),
        ChangeClusterKey = keys::CHANGE_PATH => keys::change(admin, read(body)?),
        SaveMasterKey = keys::SAVE_MASTER_PATH => keys::save_master(admin, read(body)?),
        ResealStep = reseal::STEP_PATH => reseal::step(admin, read(body)?),
        AddGroups = add_groups::PATH => add_groups::run(admin, read(body)?),
        MoveGroup = move_group::PATH => move_group::run(admin, read(body)?),
        EditOwnerQuota = quotas::EDIT_PATH => quotas::edit(admin, read(body)?),
        Rebalance = rebalance::PATH => rebalance::run(admin, read(body)?),
        SetWeight = rebalance::SET_WEIGHT_PATH => rebalance::set_weight(admin, read(body)?),
        CheckRemoveNode = removal::CHECK_NODE_PATH => removal::check_node(admin, read(body)?),
        RemoveDisk = removal::REMOVE_DISK_PATH => removal::remove_disks(admin, read(body)?),
        Repair = repair::PATH => repair::run(admin, read(body)?),
        CompareReplication = replication::COMPARE_PATH => replication::compare(admin, read(body)?),
        ResyncReplication = replication::RESYNC_PATH => replication::resync(admin, read(body)?),
        Replication = replication::STATUS_PATH => replication::status(admin, read(body)?),
        ChangeScrub = scrub::CHANGE_PATH => scrub::change(admin, read(body)?),
        MapStorageClass = storage_classes::MAP_PATH => storage_classes::map(admin, read(body)?),
        BucketUsage = usage::BUCKET_PATH => usage::bucket(admin, read(body)?),
        ShowBucket = bucket_overview::PATH => bucket_overview::show(admin, read(body)?),
        ChangeExpiry = expiry::CHANGE_PATH => expiry::change(admin, read(body)?),
        MakePublic = public_access::OPEN_PATH => public_access::open(admin, read(body)?),
        MakePrivate = public_access::CLOSE_PATH => public_access::close(admin, read(body)?),
        ReviewBucketDeletion = bucket_deletion::REVIEW_PATH => bucket_deletion::review(admin, read(body)?),
        DeleteBucket = bucket_deletion::STEP_PATH => bucket_deletion::step(admin, read(body)?),
        Link = links::PATH => links::create(admin, read(body)?),
        Publish = website::PUBLISH_PATH => website::publish(admin, read(body)?),
        Unpublish = website::UNPUBLISH_PATH => website::unpublish(admin, read(body)?),
    }
    POST, FILE_BODY_LIMIT {
        PublishFile = website::UPLOAD_PATH => website::upload(admin, body),
    }
    POST, REWIND_BODY_LIMIT {
        Rewind = rewind::STEP_PATH => rewind::step_as_root(admin, read(body)?),
    }
    POST, PROVISIONING_BODY_LIMIT {
        CheckProvisioning = provision::CHECK_PATH => call_provisioning(admin, ProvisionCall::Check, body),
        ImportIdentity = import::IDENTITY_PATH => import::identity(admin, read(body)?),
        PreviewProvisioning = provision::PREVIEW_PATH => call_provisioning(admin, ProvisionCall::Preview, body),
        Provision = provision::APPLY_PATH => call_provisioning(admin, ProvisionCall::Apply, body),
        ProvisionWithoutLosses = provision::APPLY_WITHOUT_LOSSES_PATH => call_provisioning(admin, ProvisionCall::ApplyWithoutLosses, body),
        ProvisionManaged = provision::MANAGE_PATH => call_provisioning(admin, ProvisionCall::Manage, body),
    }
}

impl Endpoint {
    /// Whether the call ends a sleep of the disks. Those that only show the state of the server do not.
    fn needs_disks(self) -> bool {
        // A change of repair ends the sleep by its mutation.
        let shows_state = matches!(
            self,
            Self::Requests | Self::OwnRequests | Self::Top | Self::OwnTop | Self::Repair
        );
        self.method() == Method::POST && !shows_state
    }

    /// Whether the call is served while the metadata format is too old for all others.
    pub(super) const fn works_in_old_format(self) -> bool {
        matches!(
            self,
            Self::Ping
                | Self::Status
                | Self::Restore
                | Self::UpgradeWithout
                | Self::CheckRemoveNode
                | Self::RemoveNode
        )
    }

    /// Checks the method and the signature of a request, and runs it.
    pub(super) async fn respond(
        self,
        admin: &Admin,
        request: Request<Incoming>,
    ) -> Result<String, ErrorResponse> {
        let (parts, body) = request.into_parts();
        admit(&parts, &self.method(), &admin.authenticate)?;
        let body = if self.method() == Method::POST {
            read_signed_body(&parts, body, self.body_limit()).await?
        } else {
            Bytes::new()
        };
        self.execute(admin, parts.uri.path(), &body).await
    }
}

fn node(body: &[u8]) -> Result<String, ErrorResponse> {
    Ok(read::<NodeReference>(body)?.node)
}

async fn call_iam(admin: &Admin, call: iam::IamCall) -> Result<iam::IamOutput, ChangeError> {
    admin.outbound()?.iam.call(call).await
}

async fn call_provisioning(
    admin: &Admin,
    call: ProvisionCall,
    body: &[u8],
) -> Result<JsonText, ErrorResponse> {
    Ok(JsonText(provision::serve(&admin.access, call, body).await?))
}

async fn identity_barrier(admin: &Admin) -> Result<(), ChangeError> {
    admin.access.users.barrier().await;
    Ok(())
}

async fn transfer_leader(admin: &Admin, to: LeaderTransfer) -> Result<ChangeResult, ChangeError> {
    admin
        .manager
        .transfer_leader(to.group, to.node.as_deref())
        .await
}

async fn change_cluster(
    change: impl Future<Output = Result<ChangeResult, ChangeError>>,
) -> Result<ChangeResult, ChangeError> {
    let done = change.await?;
    tracing::info!(done = done.done, "applied a change");
    Ok(done)
}

async fn change_user(
    admin: &Admin,
    change: Change,
    path: &str,
    body: &[u8],
) -> Result<UserChangeResult, ErrorResponse> {
    let done = change.apply(admin, body).await?;
    // The result's text (`done.done`) may contain a secret, so it is not logged.
    let id = &done.id;
    let changed = done.changed;
    tracing::info!(path, id, changed, "applied a user change");
    Ok(done)
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::ErrorCode;

    use super::*;

    #[test]
    fn bodies_with_missing_or_unknown_fields_are_rejected() {
        let one = read::<NodeReference>(br#"{"node": "meta-4"}"#).unwrap();
        assert_eq!(one.node, "meta-4");
        let any = read::<LeaderTransfer>(br#"{"group": 3}"#).unwrap();
        assert_eq!((any.group, any.node), (3, None));
        for wrong in [
            "",
            "{}",
            r#"{"node": 1}"#,
            r#"{"node": "a", "force": true}"#,
        ] {
            let error = read::<NodeReference>(wrong.as_bytes()).unwrap_err();
            assert_eq!(error.code, ErrorCode::InvalidBody);
            assert!(!error.text.contains('\n'), "{error:?}");
        }
        assert!(read::<LeaderTransfer>(br#"{"group": 65536}"#).is_err());
    }
}
