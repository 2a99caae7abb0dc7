//! Grants that are stored with a user or a role: in the record's list, or in an inline policy of an earlier release.

use cairn_identity::{Permissions, StoredGrant};
use cairn_policy::grants::inline::{GrantsPolicy, POLICY_NAME};
use cairn_types::id::BucketId;
use serde_json::Value;

use super::model::Entry;
use super::released::{self, FORM_POLICY_PREFIX};
use super::{Level, Scope};

/// Returns all grants of a holder, also those for deleted buckets.
pub(super) fn entries(permissions: &Permissions) -> Vec<Entry> {
    let inline = permissions.inline();
    let in_policies = inline
        .iter()
        .filter_map(|(name, document)| in_policy(name, document));
    let listed = permissions.grants.iter().map(entry_of);
    listed.chain(in_policies.flatten()).collect()
}

/// Returns the grants in an inline policy; `None` unless an earlier release has written exactly this policy.
pub(super) fn in_policy(name: &str, document: &str) -> Option<Vec<Entry>> {
    if name == POLICY_NAME {
        let policy = GrantsPolicy::parse(document);
        let entries = policy
            .grants()
            .map(|(bucket, folder, level)| Entry::by_name(bucket, folder, level));
        return (!policy.is_edited()).then(|| Entry::merge(entries.collect()));
    }
    let bucket = name.strip_prefix(FORM_POLICY_PREFIX)?;
    let policy: Value = serde_json::from_str(document).ok()?;
    let resource = policy.pointer("/Statement/1/Resource")?;
    [Level::Read, Level::Write]
        .into_iter()
        .filter_map(|level| released::entry_of(resource, level))
        .find(|entry| entry.bucket == bucket && released::form_policy(entry) == policy)
        .map(|entry| vec![entry])
}

/// Removes grants, and returns them. The other grants in an old policy keep their form, and so their effect.
pub(super) fn take(permissions: &mut Permissions, scope: &Scope) -> Vec<Entry> {
    let mut taken = Vec::new();
    let mut inline = permissions.inline();
    inline.retain(|name, document| {
        let entries = in_policy(name, document).unwrap_or_default();
        let (selected, kept): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|entry| scope.includes(entry));
        if selected.is_empty() {
            return true;
        }
        taken.extend(selected);
        *document = policy_with(&kept);
        !kept.is_empty()
    });
    if !taken.is_empty() {
        permissions.set_inline(&inline);
    }
    let listed = permissions
        .grants
        .extract_if(.., |grant| scope.includes(&entry_of(grant)));
    taken.extend(listed.map(|grant| entry_of(&grant)));
    taken
}

/// Adds a grant for a location that has none.
pub(super) fn add(permissions: &mut Permissions, entry: &Entry, id: BucketId) {
    permissions.grants.push(StoredGrant {
        bucket: entry.bucket.clone(),
        bucket_id: id.get(),
        folder: entry.folder.clone(),
        may_write: entry.level == Level::Write,
        owner: entry.owner.clone(),
    });
    // With a fixed order, repeating a grant changes nothing.
    permissions
        .grants
        .sort_by(|a, b| (&a.bucket, &a.folder).cmp(&(&b.bucket, &b.folder)));
}

/// Returns the document of the policy with these grants; empty if there are none.
fn policy_with(entries: &[Entry]) -> String {
    let mut policy = GrantsPolicy::default();
    for entry in entries {
        policy.insert(&entry.bucket, &entry.folder, entry.level);
    }
    policy.document().unwrap_or_default()
}

fn entry_of(grant: &StoredGrant) -> Entry {
    Entry {
        bucket_id: Some(BucketId::new(grant.bucket_id)),
        owner: grant.owner.clone(),
        ..Entry::by_name(&grant.bucket, &grant.folder, Level::of(grant.may_write))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grants::BucketFolder;

    #[test]
    fn grants_in_a_stored_policy_are_listed_and_can_be_removed() {
        let entries_of = |folders: &[(&str, Level)]| -> Vec<Entry> {
            let entry = |(folder, level): &(&str, Level)| Entry::by_name("photos", folder, *level);
            folders.iter().map(entry).collect()
        };
        let all = entries_of(&[
            ("", Level::Read),
            ("a*${?}/", Level::Write),
            ("日本/", Level::Read),
        ]);
        let mut permissions = Permissions::default();
        let mut inline = permissions.inline();
        inline.insert(POLICY_NAME.to_owned(), policy_with(&all));
        permissions.set_inline(&inline);
        assert_eq!(entries(&permissions), all);
        let scope = Scope::Within(BucketFolder::new("photos", "a*${?}").unwrap());
        assert_eq!(take(&mut permissions, &scope), all[1..2]);
        assert_eq!(take(&mut permissions, &Scope::All).len(), 2);
        assert_eq!(permissions, Permissions::default());
    }
}
