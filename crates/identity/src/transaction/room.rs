//! Limits on the size of records, and the reserve that keeps a revocation from failing at them.
//!
//! A change counts as a revocation if it enlarges only the parts of a record that can never give access. This
//! measures size, and authorizes nothing. The reserve lies beyond the limits, so records that earlier releases have
//! filled have it too.

use std::any::Any;

use cairn_cluster_client::MutateError;
use cairn_types::namespace::AccountRefusal;
use cairn_types::namespace::identity::{
    RecordKey, TOTAL_BYTES_MAX, VALUE_LEN_MAX, VALUE_RESERVE_LEN,
};
use prost::Message;
use serde_json::Value;

use super::Transaction;
use crate::{
    Directory, Group, IdentityError, Kind, ManagedPolicy, Permissions, Record, Role, Trust, User,
    limits,
};

/// Last part of a record's reserve, which denials cannot take from a suspension, an expiry or a boundary.
const LOCK_OUT_LEN: usize = 16 * 1024;

/// Reserve of an account for managed policies. The count of the other entities bounds their revocations.
const POLICY_RESERVE_BYTES: usize = 8 * 1024 * 1024;

impl Transaction<'_> {
    /// Checks the quotas on each part of a record that has grown.
    pub(super) fn check_quotas<R: Record>(
        &self,
        old: Option<&R>,
        record: &R,
    ) -> Result<(), IdentityError> {
        let empty = R::default();
        let before = old.unwrap_or(&empty);
        match self.limits.check_growth(before, record) {
            Err(_) if is_revocation(self.directory, old, record) => {
                self.limits.for_revocations().check_growth(before, record)
            }
            checked => checked,
        }
    }

    /// Checks that a record, its account and the cluster have room for a change.
    pub(super) fn check_room<R: Record>(
        &mut self,
        key: &RecordKey,
        old: Option<&R>,
        record: &R,
    ) -> Result<(), IdentityError> {
        let len = record.encoded_len();
        let growth = len.saturating_sub(self.directory.stored(key).1);
        if growth == 0 {
            return Ok(());
        }
        let account_len = self.directory.account_bytes(&record.entity().account) + growth;
        let is_cluster_full = (self.directory.total_bytes() + growth) as u64 > TOTAL_BYTES_MAX;
        let ordinary = limits::check(("BytesPerEntity", len, VALUE_LEN_MAX))
            .and_then(|()| {
                limits::check(("BytesPerAccount", account_len, self.limits.account_bytes))
            })
            .and_then(|()| {
                if is_cluster_full {
                    return Err(MutateError::Refused(AccountRefusal::RecordsFull.into()).into());
                }
                Ok(())
            });
        if ordinary.is_ok() || !is_revocation(self.directory, old, record) {
            return ordinary;
        }
        let mut len_max = VALUE_LEN_MAX + VALUE_RESERVE_LEN;
        if old.is_none_or(|old| denials(old) != denials(record)) {
            len_max -= LOCK_OUT_LEN;
        }
        limits::check(("BytesPerEntity", len, len_max))?;
        if R::KIND == Kind::Policy {
            let limit = self
                .limits
                .account_bytes
                .saturating_add(POLICY_RESERVE_BYTES);
            limits::check(("BytesPerAccount", account_len, limit))?;
        }
        Ok(())
    }
}

/// Returns the parts of a record in which revocations can pile up.
fn denials<R: Record>(record: &R) -> impl PartialEq + use<R> {
    let held = record.held_policies();
    let user = record.as_user();
    let role = <dyn Any>::downcast_ref::<Role>(record);
    (
        held.map(|held| (held.inline(), held.attached.clone())),
        user.map(|user| user.groups.clone()),
        user.map(|user| user.keys.iter().map(|key| key.sealed.len()).sum::<usize>()),
        role.map(|role| role.trust.clone()),
    )
}

fn is_revocation<R: Record>(directory: &Directory, old: Option<&R>, record: &R) -> bool {
    let policy = <dyn Any>::downcast_ref::<ManagedPolicy>(record);
    let Some(old) = old else {
        return policy.is_some_and(only_denies);
    };
    // A version that does not take effect revokes nothing.
    let is_in_effect = policy
        .zip(<dyn Any>::downcast_ref::<ManagedPolicy>(old))
        .is_none_or(|(new, old)| new.default_version != old.default_version);
    is_in_effect && ordinary_len(directory, record) <= ordinary_len(directory, old)
}

/// Measures a record without compression, and without the parts that only take access away.
fn ordinary_len<R: Record>(directory: &Directory, record: &R) -> usize {
    let mut rest = record.clone();
    let mut len = (record.held_policies()).map_or(0, |held| granting_len(directory, held));
    let any: &mut dyn Any = &mut rest;
    if let Some(user) = any.downcast_mut::<User>() {
        user.permissions = Permissions::default();
        user.is_suspended = false;
        // A new secret revokes the old one.
        for key in &mut user.keys {
            key.sealed.clear();
        }
        user.groups.retain(|id| !is_denying_group(directory, id));
        for (_, mut terms) in std::mem::take(&mut user.key_terms) {
            terms.expires_ms = None;
            len += terms.encoded_len();
        }
    } else if let Some(group) = any.downcast_mut::<Group>() {
        group.permissions = Permissions::default();
        group.is_disabled = false;
    } else if let Some(role) = any.downcast_mut::<Role>() {
        len += allowing_len(&role.trust.document);
        role.permissions = Permissions::default();
        role.trust = Trust::default();
    } else if let Some(policy) = any.downcast_mut::<ManagedPolicy>() {
        let version = policy.version(policy.default_version);
        len += version.map_or(0, |version| allowing_len(&version.document));
        *policy = ManagedPolicy {
            entity: policy.entity.clone(),
            description: policy.description.clone(),
            ..ManagedPolicy::default()
        };
    }
    len + rest.encoded_len()
}

/// Measures the grants, and the inline statements and attachments that can allow something.
fn granting_len(directory: &Directory, held: &Permissions) -> usize {
    let inline = held.inline().into_values();
    let inline_len: usize = inline.map(|document| allowing_len(&document)).sum();
    let attached = held.attached.iter();
    let granting = attached.filter(|id| !directory.get(id).is_some_and(only_denies));
    let grants_len: usize = held.grants.iter().map(Message::encoded_len).sum();
    inline_len + grants_len + granting.map(String::len).sum::<usize>()
}

fn is_denying_group(directory: &Directory, id: &str) -> bool {
    directory.get::<Group>(id).is_some_and(|group| {
        let has_policies = group.permissions != Permissions::default();
        group.is_disabled || (has_policies && granting_len(directory, &group.permissions) == 0)
    })
}

fn only_denies(policy: &ManagedPolicy) -> bool {
    let version = policy.version(policy.default_version);
    version.is_some_and(|version| allowing_len(&version.document) == 0)
}

/// Measures the statements of a policy that are no `Deny`.
fn allowing_len(document: &str) -> usize {
    let policy: Value = serde_json::from_str(document).unwrap_or_default();
    let statements = match policy.get("Statement") {
        Some(Value::Array(statements)) => statements.as_slice(),
        Some(statement) => std::slice::from_ref(statement),
        None => return document.len(),
    };
    statements
        .iter()
        .filter(|statement| statement.get("Effect").and_then(Value::as_str) != Some("Deny"))
        .map(|statement| statement.to_string().len())
        .sum()
}
