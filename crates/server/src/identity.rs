//! Start of identity management: the service that holds all identities, its APIs, and the root user.

use std::sync::Arc;

use cairn_admin::Authenticate;
use cairn_config::Config;
use cairn_federation::Federation;
use cairn_gateway::Identities;
use cairn_identity::{IdentityConfig, IdentityService};
use cairn_identity_api::IdentityApi;
use cairn_identity_api::sts::Sts;
use cairn_keys::Keys;
use cairn_policy::{CanonicalId, Credential, Identity};
use cairn_runtime::SharedClock;
use cairn_s3::auth::{Authenticator, Caller};
use cairn_s3::dialect::Dialect;
use cairn_s3::query::Query;
use cairn_types::id::ClusterId;

use crate::clients::{Clients, key_pair};
use crate::master_key::Secrets;

impl Clients {
    /// Creates the identity service, without any request. `federation` is `None` in a process that serves no
    /// sessions.
    pub(crate) fn identities(
        &self,
        config: &Config,
        secrets: &Secrets,
        cluster: ClusterId,
        keys: Keys,
        federation: Option<&Federation>,
    ) -> IdentityService {
        let (root_key, secret) = key_pair(&secrets.root.primary);
        let identity = Arc::new(Identity::root(root_id(cluster)));
        let identity_config = IdentityConfig {
            root_key,
            root: Credential { secret, identity },
            further_root_keys: secrets.root.further.iter().map(key_pair).collect(),
            is_ceph: Dialect::from(config.s3.dialect) == Dialect::Ceph,
            limits: config.iam.limits(),
            configured_providers: federation
                .map(Federation::provider_names)
                .unwrap_or_default(),
        };
        IdentityService::new(self.meta.clone(), keys, identity_config)
    }

    /// Returns the parts with which a gateway authenticates requests, and serves IAM and STS.
    pub(crate) fn gateway_identities(
        &self,
        config: &Config,
        service: IdentityService,
        federation: Federation,
    ) -> Identities {
        let sts = Sts::new(federation, Arc::clone(self.meta.clock()));
        let api = IdentityApi::new(service.clone(), sts, config.s3.dialect.into());
        Identities { service, api }
    }
}

/// Returns the canonical id of a cluster's root user.
pub(crate) fn root_id(cluster: ClusterId) -> CanonicalId {
    let id = format!("{cluster}{cluster}");
    CanonicalId::parse(&id).expect("a cluster id has 32 hexadecimal digits")
}

/// Finds a configured root key. No stored key and no session counts, whatever their policies.
pub(crate) fn root_credential(
    identities: &IdentityService,
    access_key: &str,
) -> Option<Credential> {
    let config = identities.config();
    if access_key == config.root_key {
        return Some(config.root.clone());
    }
    let (_, secret) = config
        .further_root_keys
        .iter()
        .find(|(key, _)| key == access_key)?;
    // As in S3 requests, an additional root key stops working when a stored user has the same key.
    let is_free = identities.last_known().key(access_key).is_none();
    is_free.then(|| Credential {
        secret: secret.clone(),
        identity: Arc::clone(&config.root.identity),
    })
}

/// Creates the check that an admin request is signed with a key that `root_credential` finds.
pub(crate) fn root_check(
    region: &str,
    clock: SharedClock,
    root_credential: impl Fn(&str) -> Option<Credential> + Send + Sync + 'static,
) -> Authenticate {
    let authenticator =
        Authenticator::new(region.to_owned(), true).of_service(cairn_admin::peer::SERVICE);
    Arc::new(move |parts| {
        let query = Query::parse(parts.uri.query()).map_err(|error| error.to_string())?;
        let verified = authenticator.verify(parts, &query, clock.now(), &root_credential);
        // Presigned URLs are refused: a leaked URL must not grant admin access.
        match verified.map_err(|error| error.to_string())?.caller() {
            Caller::Signed(_, identity) if identity.is_root => Ok(()),
            Caller::Signed(..) | Caller::Presigned(..) | Caller::Anonymous => {
                Err("AccessDenied: sign with the root key, in the Authorization header".to_owned())
            }
        }
    })
}
