//! Predicts the effect of a provisioning file on the users, without changing the cluster.

use std::collections::HashMap;

use cairn_client::Identities;
use cairn_types::account::{AccessKeyId, CanonicalId, EmailAddress};

use super::{UserSpec, Users, account, key_in_use, parse_id, random_id};
use crate::provision::{Conflict, ProvisionError, Tenants, tenants};

/// Users as they will be after the entries that have been checked so far.
pub(crate) struct UserForecast<'a> {
    users: &'a Users,
    /// Users as they are now.
    identities: &'a Identities,
    tenants: Tenants,
    key_owners: HashMap<AccessKeyId, CanonicalId>,
    /// Owner of each e-mail address. The addresses are in lowercase.
    email_owners: HashMap<String, CanonicalId>,
}

impl<'a> UserForecast<'a> {
    pub(crate) fn new(users: &'a Users, identities: &'a Identities) -> Self {
        let (mut key_owners, mut email_owners) = (HashMap::new(), HashMap::new());
        for entry in identities.entries() {
            let id = &entry.account.id;
            key_owners.extend(entry.keys.iter().map(|key| (key.id.clone(), id.clone())));
            if let Some(email) = &entry.account.email {
                email_owners.insert(email.to_lowercase(), id.clone());
            }
        }
        Self {
            users,
            identities,
            tenants: tenants(identities),
            key_owners,
            email_owners,
        }
    }

    /// Returns the users that will exist.
    pub(crate) fn tenants(&self) -> &Tenants {
        &self.tenants
    }

    /// Checks that `Users::provision` would succeed, and records its effect.
    pub(crate) fn provision(&mut self, spec: &UserSpec) -> Result<(), ProvisionError> {
        spec.check()?;
        self.users.checked_master_key(self.identities)?;
        let account = account(spec, random_id)?;
        let id = account.id;
        let key_pair = self
            .users
            .key(spec.access_key.as_deref(), spec.secret_key.as_deref());
        let (key, _) = key_pair.map_err(|error| Conflict::of("access_key", error))?;
        if self.key_owners.get(&key).is_some_and(|owner| *owner != id) {
            return Err(Conflict::of("access_key", key_in_use(&key)).into());
        }
        self.key_owners.insert(key, id.clone());
        self.release_email(&id);
        if let Some(email) = account.email.as_ref().map(EmailAddress::to_lowercase)
            && let Some(owner) = self.email_owners.insert(email, id.clone())
        {
            let reason = format!("the e-mail address belongs to user {owner}");
            return Err(Conflict::of("email", reason).into());
        }
        self.tenants.insert(id, account.tenant);
        Ok(())
    }

    /// Records the deletion of a user with its access keys.
    pub(crate) fn remove(&mut self, id: &str) -> Result<(), ProvisionError> {
        let id = parse_id(id)?;
        self.tenants.remove(&id);
        self.key_owners.retain(|_, owner| *owner != id);
        self.release_email(&id);
        Ok(())
    }

    /// Makes the e-mail address that a user has now available to other users.
    fn release_email(&mut self, id: &CanonicalId) {
        let entry = self.identities.account(id);
        if let Some(email) = entry.and_then(|entry| entry.account.email.as_ref()) {
            self.email_owners.remove(&email.to_lowercase());
        }
    }
}
