//! Lists the secrets that the store keeps. A master key opens them in every backup and database file of its time.

use cairn_admin_api::ChangeError;
use cairn_identity::{Topic, User};
use cairn_import::Phase;
use cairn_import::control::StatusRequest;
use serde::{Deserialize, Serialize};

use crate::commands::{Admin, accounts, import};

/// Path of a gateway's endpoint that returns a [`SecretGroup`] for each kind of which the store has secrets.
pub const PATH: &str = "/admin/v1/secrets";

/// Maximum number of names in a group.
const NAMES_MAX: usize = 32;

/// Secrets of one kind, in the format of `cairn admin key secrets --json`. Has only their names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretGroup {
    /// Origin that all secrets of the group share.
    pub kind: SecretKind,
    /// Number of the secrets.
    pub count: usize,
    /// Names of the first ones.
    pub names: Vec<String>,
}

/// Kind of secrets that are replaced in the same way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecretKind {
    /// Keys that seal data keys and the other secrets, by name.
    ClusterKeys,
    /// Access keys that were made for the root user through MinIO's API.
    RootAccessKeys,
    /// Access keys of users and accounts.
    AccessKeys,
    /// Secrets in the store's settings, by the name of the setting.
    Settings,
    /// URLs to which topics send their events, by the ARN of the topic.
    Topics,
    /// Keys of the sources of unfinished imports, by bucket.
    Imports,
}

pub(crate) async fn list(admin: &Admin) -> Result<Vec<SecretGroup>, ChangeError> {
    let buckets = Vec::new();
    let imports = import::status(admin, StatusRequest { buckets }).await?;
    let imports = imports.buckets.into_iter();
    let imports = imports.filter(|import| import.phase != Phase::Finished);

    let directory = admin.access.users.directory().await?;
    let stand_ins = directory
        .all::<User>()
        .filter(|user| user.is_root_stand_in());
    let of_root = stand_ins.flat_map(|user| &user.keys);
    let of_root: Vec<String> = of_root.map(|key| key.id.clone()).collect();
    let topics = directory.all::<Topic>();
    let topics = topics.filter(|topic| topic.endpoint.is_some());
    let topics: Vec<String> = topics.map(Topic::arn).collect();

    let users = admin.access.users.list().await?;
    let accounts = accounts::list(admin).await?;
    let cluster_keys = super::list(admin).await?;
    let settings = admin.settings.secret_names().await?;
    let of_users = users.into_iter().flat_map(|user| user.keys);
    let of_accounts = accounts.into_iter().flat_map(|account| account.keys);
    let access_keys = of_users.chain(of_accounts).map(|key| key.access_key);
    let access_keys: Vec<String> = access_keys.filter(|key| !of_root.contains(key)).collect();

    let groups = [
        group(
            SecretKind::ClusterKeys,
            cluster_keys.into_iter().map(|key| key.name),
        ),
        group(SecretKind::RootAccessKeys, of_root),
        group(SecretKind::AccessKeys, access_keys),
        group(SecretKind::Settings, settings),
        group(SecretKind::Topics, topics),
        group(SecretKind::Imports, imports.map(|import| import.bucket)),
    ];
    Ok(groups.into_iter().flatten().collect())
}

/// Returns `None` if there are no names.
fn group(kind: SecretKind, names: impl IntoIterator<Item = String>) -> Option<SecretGroup> {
    let mut names = Vec::from_iter(names);
    let count = names.len();
    names.sort_unstable();
    names.truncate(NAMES_MAX);
    (count > 0).then_some(SecretGroup { kind, count, names })
}
