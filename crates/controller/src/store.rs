//! Client of Cairn's admin API, which leaves out calls that would change nothing.

use std::collections::HashMap;
use std::mem;
use std::path::PathBuf;

use anyhow::Context;
use cairn_admin_api::peer::{AdminClient, CommandError, Console, Signer};
use cairn_provisioning::api::{INVENTORY_PATH, MANAGE_PATH};
use cairn_provisioning::managed::{
    Applied, Change, ChangeRequest, Inventory, InventoryRequest, Outcome,
};
use http::{StatusCode, Uri};
use serde::Serialize;
use serde_json::json;

use crate::names::digest;
use crate::resource::status::{Problem, Reason};

/// Number of passes after which all calls are repeated, in case of a change that the inventory does not show.
const MEMORY_PASSES: u64 = 120;

/// Number of refused calls that a pass repeats, so that many bad resources do not delay the others.
const RETRIES_PER_PASS: usize = 10;

/// Connection to a store.
#[derive(Debug)]
pub struct Store {
    url: Uri,
    ca_file: PathBuf,
    client: AdminClient,
    /// Number of the current pass.
    pass: u64,
    /// Calls of this pass that changed nothing.
    current: Calls,
    /// The same for the pass before.
    earlier: Calls,
    /// Number of passes after which a refused call is repeated.
    retry_passes: u64,
    /// Whether a connection has failed in this pass, so that further attempts would only take time.
    is_away: bool,
}

/// Results by the hash of the call and of its subject's state.
#[derive(Debug, Default)]
struct Calls {
    confirmed: HashMap<String, Applied>,
    /// Problems, each with the number of the pass that made the call.
    refused: HashMap<String, (Problem, u64)>,
}

/// Reason why a change does not hold.
pub(crate) enum StoreError {
    /// Nothing was changed.
    Refused(Problem),
    /// The change may have been made.
    Unavailable(String),
}

impl Store {
    /// Creates a client for the console at `address`, which is `HOST:PORT` or a URL. HTTPS trusts the certificates in
    /// `ca_file`, by default those of the system. Blocks.
    ///
    /// # Errors
    /// When the address is invalid, or no CA certificate can be read.
    pub fn new(address: &str, ca_file: Option<PathBuf>, signer: Signer) -> anyhow::Result<Self> {
        let scheme = if address.contains("://") {
            ""
        } else {
            "http://"
        };
        let url: Uri = format!("{scheme}{address}")
            .parse()
            .context("--console-address must be HOST:PORT or a URL")?;
        let ca_file = ca_file.unwrap_or_default();
        let console =
            Console::new(url.clone(), &ca_file).context("cannot use --console-address")?;
        Ok(Self {
            url,
            ca_file,
            client: AdminClient {
                consoles: vec![console],
                signers: vec![signer],
                are_keys_guessed: false,
            },
            pass: 0,
            current: Calls::default(),
            earlier: Calls::default(),
            retry_passes: 0,
            is_away: false,
        })
    }

    /// Begins the pass with this number, and returns all that `manager` holds.
    pub(crate) async fn inventory(
        &mut self,
        manager: &str,
        pass: u64,
    ) -> Result<Inventory, CommandError> {
        self.pass = pass;
        self.earlier = mem::take(&mut self.current);
        self.retry_passes = self.earlier.refused.len().div_ceil(RETRIES_PER_PASS) as u64;
        if pass.is_multiple_of(MEMORY_PASSES) {
            self.earlier.confirmed.clear();
        }
        self.is_away = false;
        let request = InventoryRequest {
            manager: manager.to_owned(),
        };
        let inventory = self.client.post(INVENTORY_PATH, &request).await;
        // The CA may have been renewed.
        if inventory.is_err()
            && let Ok(console) = Console::new(self.url.clone(), &self.ca_file)
        {
            self.client.consoles = vec![console];
        }
        inventory
    }

    /// Makes a change hold. `held` is the inventory's entry of its subject: as long as neither differs, a call that has
    /// changed nothing is not repeated.
    pub(crate) async fn ensure(
        &mut self,
        manager: &str,
        change: Change,
        held: Option<&impl Serialize>,
    ) -> Result<Applied, StoreError> {
        let key = digest(&json!([change, held]).to_string());
        if let Some((problem, pass)) = self.earlier.refused.remove(&key)
            && self.pass - pass < self.retry_passes
        {
            self.current.refused.insert(key, (problem.clone(), pass));
            return Err(StoreError::Refused(problem));
        }
        let result = match self.earlier.confirmed.remove(&key) {
            Some(applied) => Ok(applied),
            None => self.apply(manager, change).await,
        };
        match &result {
            Ok(applied)
                if held.is_some() && !applied.changed && applied.missing_buckets.is_empty() =>
            {
                self.current.confirmed.insert(key, applied.clone());
            }
            Err(StoreError::Refused(problem)) => {
                self.current
                    .refused
                    .insert(key, (problem.clone(), self.pass));
            }
            _ => {}
        }
        result
    }

    /// Sends a change, and logs it if it had an effect.
    pub(crate) async fn apply(
        &mut self,
        manager: &str,
        change: Change,
    ) -> Result<Applied, StoreError> {
        if self.is_away {
            return Err(StoreError::Unavailable("Cairn is unreachable".to_owned()));
        }
        let request = ChangeRequest {
            manager: manager.to_owned(),
            change,
        };
        let outcome = self.client.post::<Outcome>(MANAGE_PATH, &request).await;
        let (kind, name) = match &request.change {
            Change::Owner(owner) => ("owner", &owner.id),
            Change::Bucket(bucket) => ("bucket", &bucket.name),
            Change::Principal(principal) => ("access", &principal.name),
            Change::AbsentPrincipal(name) => ("deleted access", name),
        };
        let problem = match outcome {
            Ok(Outcome::Applied(applied)) => {
                if applied.changed {
                    tracing::info!(kind, name, "changed the store");
                }
                return Ok(applied);
            }
            Ok(Outcome::BucketTaken) => Problem::bucket_taken(name),
            Ok(Outcome::NameInUse { manager }) => name_in_use(name, manager.as_deref()),
            Err(CommandError::Refused {
                status:
                    StatusCode::BAD_REQUEST | StatusCode::CONFLICT | StatusCode::PAYLOAD_TOO_LARGE,
                text,
                ..
            }) => Problem::new(Reason::Refused, text),
            Err(error) => {
                self.is_away = matches!(error, CommandError::Unreachable { .. });
                return Err(StoreError::Unavailable(format!("{kind} {name}: {error}")));
            }
        };
        Err(StoreError::Refused(problem))
    }
}

fn name_in_use(name: &str, manager: Option<&str>) -> Problem {
    let message = match manager.and_then(|manager| manager.split_once('.')) {
        Some((controller, cluster_id)) => format!(
            "{name} in Cairn belongs to the controller {controller} of the cluster with the id {cluster_id}: the administrator must give this controller another name, or that id if this cluster replaces the other"
        ),
        None => format!(
            "{name} exists in Cairn, but the controller has not created it: the administrator must remove it, or give the controller another name"
        ),
    };
    Problem::new(Reason::NameInUse, message)
}
