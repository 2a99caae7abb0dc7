//! Grants that are stored as statements of a bucket policy.

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::MutateError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_policy::Resource;
use cairn_policy::grants::inline::VERSION;
use cairn_policy::grants::statements;
use cairn_policy::policy::{Attachment, Policy};
use cairn_types::name::BucketName;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{Refusal, SettingsGuard};
use cairn_types::settings::{BucketPolicy, Document, SettingChange};
use serde_json::{Map, Value, json};

use super::caller::is_allowed;
use super::model::Entry;
use super::{Caller, GrantError, Grants, Level, released};

/// Maximum number of writes of one policy, including those that meet a concurrent change.
const ATTEMPTS: usize = 16;

/// Bucket policy with the grants that were recognized in it.
#[derive(Clone, PartialEq)]
pub(super) struct SharedGrants {
    /// Elements of the policy other than `Statement`.
    head: Map<String, Value>,
    statements: Vec<Value>,
    pub(super) grants: Vec<SharedGrant>,
}

#[derive(Clone, PartialEq)]
pub(super) struct SharedGrant {
    pub(super) arn: String,
    pub(super) entry: Entry,
    /// Positions of the grant's statements. Two grants can have one in common.
    positions: BTreeSet<usize>,
}

impl SharedGrants {
    /// Reads the policy of a bucket. One that is not plain JSON counts as empty, so that it cannot hold up the
    /// revocations in other buckets.
    ///
    /// Cost: quadratic in the number of statements.
    pub(super) fn of(read: &BucketWithSettings) -> Self {
        let policy = read.settings.policy.as_ref();
        let head = policy.and_then(|policy| serde_json::from_slice(policy.text.text()).ok());
        Self::new(&read.bucket.name, head.unwrap_or_default())
    }

    fn new(bucket: &BucketName, mut head: Map<String, Value>) -> Self {
        let statements = match head.remove("Statement") {
            Some(Value::Array(statements)) => statements,
            single => single.into_iter().collect(),
        };
        let mut policy = Self {
            head,
            statements,
            grants: Vec::new(),
        };
        if policy.has_variables() {
            let candidates: BTreeSet<(String, Entry)> =
                policy.statements.iter().flat_map(candidates).collect();
            policy.grants = candidates
                .into_iter()
                .filter(|(_, entry)| entry.bucket == bucket.as_str())
                .flat_map(|(arn, entry)| policy.recognize(&arn, &entry))
                .collect();
        }
        policy
    }

    /// Whether the statement at this position belongs to a grant.
    pub(super) fn is_of_grant(&self, position: usize) -> bool {
        self.grants
            .iter()
            .any(|grant| grant.positions.contains(&position))
    }

    pub(super) const fn statement_count(&self) -> usize {
        self.statements.len()
    }

    /// Removes grants with the statements that no other grant needs, and returns them.
    pub(super) fn take(
        &mut self,
        bucket: &BucketName,
        is_selected: impl Fn(&SharedGrant) -> bool,
    ) -> Vec<Entry> {
        let taken: Vec<_> = self
            .grants
            .extract_if(.., |grant| is_selected(grant))
            .collect();
        if !taken.is_empty() {
            let is_freed = |at: &usize| {
                taken.iter().any(|grant| grant.positions.contains(at)) && !self.is_of_grant(*at)
            };
            let statements = self.statements.iter().enumerate();
            let kept = statements.filter(|(at, _)| !is_freed(at));
            let kept = kept.map(|(_, statement)| statement.clone()).collect();
            *self = Self::new(bucket, self.with_statements(kept));
        }
        taken.into_iter().map(|grant| grant.entry).collect()
    }

    /// Adds the statements of a grant.
    ///
    /// # Errors
    /// The policy has text that the needed version of the language would turn into a variable.
    pub(super) fn add(
        &mut self,
        bucket: &BucketName,
        arn: &str,
        entry: &Entry,
    ) -> Result<(), GrantError> {
        if !self.has_variables() && json!(self.statements).to_string().contains("${") {
            return Err(ChangeError::Refused(format!(
                "a grant would change the meaning of \"${{\" in the policy of bucket {bucket}: set its Version to {VERSION} first"
            ))
            .into());
        }
        self.head.insert("Version".to_owned(), VERSION.into());
        let mut all = self.statements.clone();
        let own = naming(arn, statements(&entry.bucket, &entry.folder, entry.level));
        all.extend(own.into_iter().filter(|one| !self.statements.contains(one)));
        *self = Self::new(bucket, self.with_statements(all));
        Ok(())
    }

    /// Returns the document; `None` if no statement is left.
    fn text(&self) -> Option<String> {
        let document = Value::Object(self.with_statements(self.statements.clone()));
        (!self.statements.is_empty()).then(|| document.to_string())
    }

    fn with_statements(&self, statements: Vec<Value>) -> Map<String, Value> {
        let mut document = self.head.clone();
        document.insert("Statement".to_owned(), statements.into());
        document
    }

    fn has_variables(&self) -> bool {
        self.head
            .get("Version")
            .is_some_and(|version| version == VERSION)
    }

    /// Returns the grant once for each of its forms whose statements the policy has without exception.
    fn recognize(&self, arn: &str, entry: &Entry) -> Vec<SharedGrant> {
        let forms = [
            statements(&entry.bucket, &entry.folder, entry.level),
            released::form_statements(entry),
        ];
        let grant = |form: Vec<Value>| {
            let stored = self.statements.iter().enumerate();
            let positions = stored.filter(|(_, one)| form.contains(one));
            SharedGrant {
                arn: arn.to_owned(),
                entry: entry.clone(),
                positions: positions.map(|(at, _)| at).collect(),
            }
        };
        let forms = forms.into_iter().map(|form| naming(arn, form));
        forms
            .filter(|form| form.iter().all(|one| self.statements.contains(one)))
            .map(grant)
            .collect()
    }
}

impl Grants {
    /// Applies `edit` to the latest policy of a bucket, and stores the result if it differs.
    pub(super) async fn edit_policy(
        &self,
        bucket: &Arc<BucketEntry>,
        edit: impl Fn(&mut SharedGrants) -> Result<Vec<Entry>, GrantError> + Send + Sync,
    ) -> Result<Vec<Entry>, GrantError> {
        for _ in 0..ATTEMPTS {
            let read = self.buckets.settings(bucket).await?.value;
            let before = SharedGrants::of(&read);
            if read.settings.policy.is_some() && before.statements.is_empty() {
                let reason = format!(
                    "the policy of bucket {} is not plain JSON: replace it first",
                    bucket.name
                );
                return Err(ChangeError::Refused(reason).into());
            }
            let mut policy = before.clone();
            let taken = edit(&mut policy)?;
            if policy == before {
                return Ok(taken);
            }
            let stored = match policy.text() {
                Some(text) => Some(Self::checked_policy(&read, text)?),
                None => None,
            };
            let guarded = self.buckets.guarded(SettingsGuard {
                bucket: read.bucket.bucket,
                settings: read.settings.epoch,
            });
            match guarded
                .change_settings(&read.bucket, &SettingChange::Policy(stored))
                .await
            {
                Ok(_) => return Ok(taken),
                Err(MutateError::Refused(Refusal::SettingsChanged)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let reason = format!(
            "other requests keep changing bucket {}: try again",
            bucket.name
        );
        Err(ChangeError::Unavailable(reason).into())
    }

    fn checked_policy(read: &BucketWithSettings, text: String) -> Result<BucketPolicy, GrantError> {
        let name = &read.bucket.name;
        let full = || {
            ChangeError::Refused(format!(
                "the policy of bucket {name} has no room for another grant: revoke one, or let an administrator of the person's account give the grant"
            ))
        };
        let attachment = Attachment::Bucket { name, is_lax: true };
        Policy::parse(text.as_bytes(), attachment).map_err(|_| full())?;
        let old = read.settings.policy.as_ref();
        Ok(BucketPolicy {
            text: Document::new(text.into()).map_err(|_| full())?,
            is_owner_locked_out: old.is_some_and(|old| old.is_owner_locked_out),
        })
    }
}

/// Whether the caller may read and replace the policy of a bucket.
pub(super) async fn may_edit(caller: &dyn Caller, bucket: &BucketName) -> bool {
    may_read(caller, bucket).await
        && is_allowed(caller, "s3:PutBucketPolicy", Resource::Bucket(bucket)).await
}

pub(super) async fn may_read(caller: &dyn Caller, bucket: &BucketName) -> bool {
    is_allowed(caller, "s3:GetBucketPolicy", Resource::Bucket(bucket)).await
}

/// Returns the grants to which a statement about objects might belong, each with the ARN of its holder.
fn candidates(statement: &Value) -> Vec<(String, Entry)> {
    let candidate = |level| {
        let arn = statement.pointer("/Principal/AWS")?.as_str()?;
        let entry = released::entry_of(statement.get("Resource")?, level)?;
        (arn.contains(":user/") || arn.contains(":role/")).then(|| (arn.to_owned(), entry))
    };
    [Level::Read, Level::Write]
        .into_iter()
        .filter_map(candidate)
        .collect()
}

fn naming(arn: &str, mut statements: Vec<Value>) -> Vec<Value> {
    for elements in statements.iter_mut().filter_map(Value::as_object_mut) {
        elements.insert("Principal".to_owned(), json!({"AWS": arn}));
    }
    statements
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_keeps_other_grants_and_foreign_statements() {
        let bucket = BucketName::parse("photos").unwrap();
        let arn = "arn:aws:iam::000000000000:user/ann";
        let foreign = json!({"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/x"});
        let head = serde_json::from_value(json!({"Id": "mine", "Statement": foreign})).unwrap();
        let mut policy = SharedGrants::new(&bucket, head);
        let entries = [("a/", Level::Write), ("b*/", Level::Read)]
            .map(|(folder, level)| Entry::by_name("photos", folder, level));
        for entry in &entries {
            policy.add(&bucket, arn, entry).unwrap();
        }
        let attachment = Attachment::Bucket {
            name: &bucket,
            is_lax: false,
        };
        Policy::parse(policy.text().unwrap().as_bytes(), attachment).unwrap();
        assert_eq!(
            policy.take(&bucket, |grant| grant.entry.folder == "a/"),
            entries[..1]
        );
        assert_eq!(policy.take(&bucket, |_| true), entries[1..]);
        assert_eq!(policy.statements, [foreign]);
        assert_eq!(policy.head["Id"], "mine");
    }
}
