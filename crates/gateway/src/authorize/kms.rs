//! Decision about the use of a KMS key, for real requests and for hypothetical ones.
//!
//! Source: AWS, "Using server-side encryption with AWS KMS keys (SSE-KMS)", section "Permissions".

use cairn_identity::DEFAULT_ACCOUNT;
use cairn_keys::{KeyAdmission, Keys};
use cairn_policy::authorization::{
    Decision, DenyReason, Request as IamRequest, decide_action_for_object,
};
use cairn_policy::context::Context;
use cairn_policy::{Action, Identity, Resource, Subject};
use cairn_types::encryption::KmsParameters;
use cairn_types::key_names::DEFAULT_KEY;

/// Action for creating an object or an upload.
pub(crate) const GENERATE_DATA_KEY: Action = Action::new("kms:GenerateDataKey");

/// Action for reading an object, and for adding a part to an upload.
pub(crate) const DECRYPT: Action = Action::new("kms:Decrypt");

/// Account in the ARNs of KMS keys. Keys belong to the cluster, but clients expect twelve digits.
const KMS_ACCOUNT: &str = "000000000000";

/// Use of a KMS key by one caller.
#[derive(Clone)]
pub(crate) struct KeyUse {
    pub(super) action: Action,
    name: String,
    pub(super) key_arn: String,
    admission: KeyAdmission,
    /// Condition keys of KMS, such as the encryption context.
    pub(super) conditions: Context,
}

/// Reason why a caller may not use a KMS key.
pub(super) enum KeyDenial {
    /// The key belongs to others.
    OtherOwner,
    /// The caller's policies do not allow the action.
    Policy(DenyReason),
}

/// Returns the canonical ARN of a key.
pub(crate) fn key_arn(region: &str, name: &str) -> String {
    format!("arn:aws:kms:{region}:{KMS_ACCOUNT}:key/{name}")
}

/// Describes the change of `encryption.key_owners` that opens a key to an owner, and keeps it open to the default account.
pub(crate) fn opening_advice(keys: &Keys, name: &str, owner: &str) -> String {
    let kept = if keys.is_reserved(name) || owner == "*" {
        String::new()
    } else {
        format!(" and {name}={DEFAULT_ACCOUNT}")
    };
    format!("to open it, add {name}={owner}{kept} to the setting encryption.key_owners")
}

impl KeyUse {
    /// Describes the use of the key in `kms` for `object`. `identity` is `None` for an anonymous caller.
    pub(crate) fn new(
        keys: &Keys,
        region: &str,
        identity: Option<&Identity>,
        action: Action,
        kms: &KmsParameters,
        object: Resource<'_>,
    ) -> Self {
        let name = keys.name_of(&kms.key_id);
        let admission = if identity.is_some_and(Identity::acts_for_cluster_root) {
            KeyAdmission::Full
        } else {
            keys.admission(name, identity.map(owner_name))
        };
        let protected = match object {
            Resource::Object(bucket, _) if kms.is_bucket_key_enabled => Resource::Bucket(bucket),
            _ => object,
        };
        let mut conditions = Context::new();
        conditions.add_encryption_context(&protected.to_string(), &kms.context);
        conditions.add_text("kms:ViaService", &format!("s3.{region}.amazonaws.com"));
        if let Some(identity) = identity {
            conditions.add_text("kms:CallerAccount", identity.account().as_str());
        }
        Self {
            action,
            name: name.to_owned(),
            key_arn: key_arn(region, name),
            admission,
            conditions,
        }
    }

    /// Decides the use. `context` must include `conditions`, and `access` is the request for which the key is used.
    pub(super) fn decide(
        &self,
        identity: Option<&Identity>,
        bucket_owner: &str,
        context: &Context,
        access: Option<&IamRequest<'_>>,
    ) -> Result<(), KeyDenial> {
        let object = access.and_then(|request| request.object);
        let is_owner = identity.is_some_and(|identity| {
            identity.id.as_str() == bucket_owner
                || object.is_some_and(|object| *object.owner == identity.id)
        });
        match self.admission {
            KeyAdmission::Full => {}
            KeyAdmission::OwnObjects if self.action == DECRYPT && is_owner => {}
            KeyAdmission::OwnObjects | KeyAdmission::Refused => return Err(KeyDenial::OtherOwner),
        }
        let Some(identity) = identity else {
            return Ok(());
        };
        let action = self.action;
        let decision = decide_action_for_object(identity, action, &self.key_arn, context, access);
        tracing::debug!(%action, %decision, "authorization decided");
        match decision {
            // Like `aws/s3` on AWS, the built-in key is open to all who are not explicitly denied.
            Decision::Deny(reason) if self.name != DEFAULT_KEY || reason.is_final() => {
                Err(KeyDenial::Policy(reason))
            }
            Decision::Allow(_) | Decision::Deny(_) => Ok(()),
        }
    }

    /// Describes a denial and its cure for an administrator.
    pub(super) fn describe(
        &self,
        keys: &Keys,
        identity: Option<&Identity>,
        denial: &KeyDenial,
    ) -> String {
        let Self { name, key_arn, .. } = self;
        match denial {
            KeyDenial::OtherOwner => {
                let advice = opening_advice(keys, name, identity.map_or("*", owner_name));
                format!("the KMS key {name} belongs to others ({advice})")
            }
            KeyDenial::Policy(DenyReason::NotGranted | DenyReason::NotGrantedByOwnAccount) => {
                format!(
                    "no identity policy allows the KMS key {name} (allow {DECRYPT} to read, and {GENERATE_DATA_KEY} to write, on {key_arn})"
                )
            }
            KeyDenial::Policy(reason) => {
                format!("{} on the KMS key {name} is denied ({reason})", self.action)
            }
        }
    }
}

/// Returns the id of a standalone user, or else the number of the caller's account.
fn owner_name(identity: &Identity) -> &str {
    match identity.subject() {
        Subject::Standalone { id, .. } => id.as_str(),
        _ => identity.account().as_str(),
    }
}
