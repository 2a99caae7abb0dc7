//! The API on metadata in memory and a paused clock, and its callers.

use std::rc::Rc;
use std::sync::Arc;

use cairn_cluster_client::MetaClient;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::{policy, xml};
use cairn_federation::{Federation, FederationConfig};
use cairn_identity::{IdentityConfig, IdentityService, KeyPair, Limits, ReplacedPolicy};
use cairn_identity_api::sts::Sts;
use cairn_identity_api::{ApiAction, Call, IdentityApi, Params, QueryError};
use cairn_keys::{Keys, KeysConfig, MasterKeys};
use cairn_policy::context::Context;
use cairn_policy::{AccessKey, CanonicalId, Credential, Identity, SecretKey};
use cairn_runtime::{Metrics, SharedClock, Tasks};
use cairn_s3::dialect::Dialect;
use cairn_testkit::catalog_node::TimerClock;
use cairn_testkit::cluster;
use cairn_testkit::topology::CLUSTER;
use cairn_types::account::Account;
use cairn_types::namespace::AccountMutation;
use futures::future::BoxFuture;
use tokio::runtime::{Builder, Runtime};

use crate::script::expand;

const ROOT_KEY: &str = "root";

/// Cluster with its root user.
pub(crate) struct Iam {
    pub(crate) root: Caller,
}

/// Holder of an access key or of a session. Its methods block.
#[derive(Clone)]
pub(crate) struct Caller {
    process: Rc<Process>,
    access_key: String,
    token: Option<String>,
    replaced: Option<ReplacedPolicy>,
}

struct Process {
    api: IdentityApi,
    identities: IdentityService,
    clock: SharedClock,
    runtime: Runtime,
}

struct OneMasterKey(KeyRing);

impl Iam {
    pub(crate) fn start() -> Self {
        let mut builder = Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        let _entered = runtime.enter();
        let clock = TimerClock::shared();
        let tasks = Tasks::new();
        let meta = runtime.block_on(cluster::start(clock.clone(), &tasks));
        let identities = identity_service(meta);
        let federation = Federation::new(FederationConfig::default(), clock.clone(), tasks);
        let sts = Sts::new(federation.unwrap(), clock.clone());
        let process = Process {
            api: IdentityApi::new(identities.clone(), sts, Dialect::Aws),
            identities,
            clock,
            runtime,
        };
        let root = Caller {
            process: Rc::new(process),
            access_key: ROOT_KEY.to_owned(),
            token: None,
            replaced: None,
        };
        Self { root }
    }

    /// Creates a user whose inline policy has these statements.
    pub(crate) fn user_with(&self, name: &str, statements: &[String]) -> Caller {
        let user = self.root.create_user(name);
        let document = expand(&policy::document(statements));
        self.root.put_policy("User", name, &document);
        user
    }

    /// Creates an account, and returns its root.
    pub(crate) fn add_account(&self, number: &str) -> Caller {
        let process = &self.root.process;
        let id = CanonicalId::parse(number).unwrap();
        let account = Account {
            id: id.clone(),
            tenant: String::new(),
            display_name: "other".to_owned(),
            email: None,
            created: process.clock.now(),
            is_suspended: false,
            is_account_root: true,
        };
        let is_new = true;
        let put = AccountMutation::Put { account, is_new };
        let pair = KeyPair {
            id: AccessKey::parse(number).unwrap(),
            secret: SecretKey::new("secret of the account"),
        };
        process.runtime.block_on(async {
            let identities = &process.identities;
            let added = identities.change(|change| change.change_account(put.clone()));
            added.await.unwrap();
            let added = identities.change(|change| {
                let root = change.directory().stored_user(&id).unwrap().clone();
                change.add_key(root, &pair).map(drop)
            });
            added.await.unwrap();
        });
        Caller {
            access_key: number.to_owned(),
            ..self.root.clone()
        }
    }
}

impl Caller {
    /// Calls an action of IAM.
    pub(crate) fn iam(&self, action: &str, parameters: &[(&str, &str)]) -> Response {
        self.send("iam", action, parameters)
    }

    /// Calls an action of STS.
    pub(crate) fn sts(&self, action: &str, parameters: &[(&str, &str)]) -> Response {
        self.send("sts", action, parameters)
    }

    /// Returns a caller with the credentials in a response of `CreateAccessKey` or of STS.
    pub(crate) fn with_credentials(&self, issued: &Response) -> Self {
        Self {
            process: Rc::clone(&self.process),
            access_key: issued.field("AccessKeyId"),
            token: xml::text(&issued.body, "SessionToken"),
            replaced: None,
        }
    }

    /// Returns a caller whose writes of a policy replace only `document`, which is empty for a new policy.
    pub(crate) fn replacing(&self, document: &str) -> Self {
        let document = expand(document).parse().unwrap_or_default();
        Self {
            replaced: Some(ReplacedPolicy(document)),
            ..self.clone()
        }
    }

    pub(crate) fn arn(&self) -> String {
        self.sts("GetCallerIdentity", &[]).field("Arn")
    }

    /// Creates a user with an access key and without permissions.
    pub(crate) fn create_user(&self, name: &str) -> Self {
        self.iam("CreateUser", &[("UserName", name)]).ok();
        self.with_credentials(&self.iam("CreateAccessKey", &[("UserName", name)]))
    }

    /// Creates a role without permissions that `trusted` may assume. Returns the role's ARN.
    pub(crate) fn create_role(&self, name: &str, trusted: &Self) -> String {
        let trust = policy::trust(&trusted.arn());
        let parameters = [("RoleName", name), ("AssumeRolePolicyDocument", &trust)];
        self.iam("CreateRole", &parameters).field("Arn")
    }

    /// Sets the inline policy named `inline`. `kind` is `User`, `Group` or `Role`.
    pub(crate) fn put_policy(&self, kind: &str, name: &str, document: &str) {
        let parameters = [
            (&*format!("{kind}Name"), name),
            ("PolicyName", "inline"),
            ("PolicyDocument", document),
        ];
        self.iam(&format!("Put{kind}Policy"), &parameters).ok();
    }

    /// Starts a session. `further` has other parameters of `AssumeRole`, such as `Policy`.
    pub(crate) fn assume_role(&self, role_arn: &str, further: &[(&str, &str)]) -> Self {
        let parameters = [("RoleArn", role_arn), ("RoleSessionName", "session")];
        self.with_credentials(&self.sts("AssumeRole", &[&parameters, further].concat()))
    }

    fn send(&self, service: &str, action: &str, parameters: &[(&str, &str)]) -> Response {
        let action = ApiAction::by_permission(&format!("{service}:{action}")).unwrap();
        let mut form = form_urlencoded::Serializer::new(String::new());
        let form = form.extend_pairs(parameters).finish();
        let process = &self.process;
        let result: Result<_, QueryError> = process.runtime.block_on(async {
            let token = self.token.as_deref();
            let signer = process.identities.signer(&self.access_key, token).await?;
            let call = Call {
                action,
                params: &Params::parse(None, form.as_bytes())?,
                signer: Some(&signer),
                context: &Context::new(),
                now: process.clock.now(),
                request_id: "request",
                replaced: self.replaced.as_ref(),
            };
            process.api.handle(&call).await
        });
        let response =
            result.unwrap_or_else(|error| error.to_response(action.service(), "request"));
        Response {
            status: response.status().as_u16(),
            headers: Vec::new(),
            body: response.into_body().into(),
        }
    }
}

impl MasterKeys for OneMasterKey {
    fn ring(&self) -> &KeyRing {
        &self.0
    }

    fn sealing_key(&self) -> BoxFuture<'_, Option<MasterKey>> {
        Box::pin(async { self.0.keys().pop() })
    }

    fn is_shared(&self) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async { Some(true) })
    }
}

fn identity_service(meta: MetaClient) -> IdentityService {
    let ring = KeyRing::new(vec![MasterKey::parse(&"0f".repeat(32)).unwrap()]);
    let master = Arc::new(OneMasterKey(ring));
    let metrics = Metrics::new();
    let keys = Keys::new(meta.clone(), Some(master), KeysConfig::default(), &metrics);
    let root_id = CanonicalId::parse(&format!("{CLUSTER}{CLUSTER}")).unwrap();
    let config = IdentityConfig {
        root_key: ROOT_KEY.to_owned(),
        root: Credential {
            secret: SecretKey::new("secret of the root"),
            identity: Arc::new(Identity::root(root_id)),
        },
        further_root_keys: Vec::new(),
        is_ceph: false,
        limits: Limits::default(),
        configured_providers: Vec::new(),
    };
    IdentityService::new(meta, keys, config)
}
