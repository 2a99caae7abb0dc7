//! Properties of the records that MinIO's admin API and the import of its identities create.

use std::borrow::Cow;

use super::{KeyTerms, PolicyVersion, User};

/// Name of the IAM user that holds the service accounts of the cluster's root, which has no record.
pub const ROOT_STAND_IN: &str = "minio-root";

/// Key of the tag on users from MinIO. Clients of IAM cannot set tags that begin with `aws:`.
pub const MINIO_TAG: &str = "aws:minio";

/// Statement with which a translated policy allows the use of KMS keys, which needs no permission on MinIO. It holds
/// only for an access that the same policy allows.
pub const KMS_STATEMENT: &str = r#"{"Action":["kms:Decrypt","kms:GenerateDataKey"],"Condition":{"BoolIfExists":{"cairn:PolicyAllowsObject":["true"]}},"Effect":"Allow","Resource":"*"}"#;

/// Form of `KMS_STATEMENT` in translations that were stored before format 10.
const UNLIMITED_KMS_STATEMENT: &str =
    r#"{"Action":["kms:Decrypt","kms:GenerateDataKey"],"Effect":"Allow","Resource":"*"}"#;

impl User {
    /// Whether the user was created by MinIO's admin API or by an import.
    pub fn is_from_minio(&self) -> bool {
        self.entity.tags.iter().any(|tag| tag.key == MINIO_TAG)
    }

    /// Whether the user's keys are the service accounts of the cluster's root.
    pub fn is_root_stand_in(&self) -> bool {
        self.entity.name == ROOT_STAND_IN && self.is_from_minio()
    }
}

impl PolicyVersion {
    /// Returns the document by which requests are decided.
    pub fn effective_document(&self) -> Cow<'_, str> {
        effective(&self.document, self.original.is_some())
    }
}

impl KeyTerms {
    /// Returns the policy by which requests are decided.
    pub fn effective_policy(&self) -> Option<Cow<'_, str>> {
        let document = self.policy.as_deref()?;
        Some(effective(document, self.original_policy.is_some()))
    }
}

/// Corrects an earlier translation. The record keeps its text, because a longer one might exceed a limit.
fn effective(document: &str, is_translated: bool) -> Cow<'_, str> {
    if is_translated && document.contains(UNLIMITED_KMS_STATEMENT) {
        Cow::Owned(document.replace(UNLIMITED_KMS_STATEMENT, KMS_STATEMENT))
    } else {
        Cow::Borrowed(document)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_translations_lose_the_unlimited_use_of_kms_keys() {
        let with = |statement: &str| format!(r#"{{"Statement":[{statement}]}}"#);
        let stored = with(UNLIMITED_KMS_STATEMENT);
        for (original, expected) in [(None, stored.clone()), (Some("{}"), with(KMS_STATEMENT))] {
            let version = PolicyVersion {
                document: stored.clone(),
                original: original.map(str::to_owned),
                ..PolicyVersion::default()
            };
            assert_eq!(version.effective_document(), expected);
            let terms = KeyTerms {
                policy: Some(version.document),
                original_policy: version.original,
                ..KeyTerms::default()
            };
            assert_eq!(terms.effective_policy().unwrap(), expected);
        }
    }
}
