//! Trust policy of a manager's role.

use cairn_admin_api::ChangeError;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, Role, Trust};
use serde_json::{Value, json};

use super::model::TokenTrust;

impl TokenTrust {
    /// Returns the claims that a role accepts; `None` unless [`Self::bind`] has written exactly its policy.
    pub(super) fn of(directory: &Directory, role: &Role) -> Option<Self> {
        let policy: Value = serde_json::from_str(&directory.trust_document(role)).ok()?;
        let statement = policy.pointer("/Statement/0")?;
        let claim = |operator: &str| {
            let claims = statement.get("Condition")?.get(operator)?.as_object()?;
            Some(claims.values().next()?.as_str()?.to_owned())
        };
        let arn = statement.pointer("/Principal/Federated")?.as_str()?;
        let trust = Self {
            provider: arn.split_once('/')?.1.to_owned(),
            subject: claim("StringEquals")?,
            audience: claim("ForAnyValue:StringEquals")?,
        };
        (trust.policy() == policy).then_some(trust)
    }

    /// Validates the claims, and returns the stored form of the policy.
    pub(super) fn bind(&self, directory: &Directory) -> Result<Trust, ChangeError> {
        // In a policy, `$` can begin a variable.
        let is_plain = |text: &str| !text.is_empty() && !text.contains('$');
        if !(is_plain(&self.provider) && is_plain(&self.subject) && is_plain(&self.audience)) {
            let reason = "provider, subject and audience must not be empty or contain $";
            return Err(ChangeError::refused(reason));
        }
        Ok(directory.bind_trust(self.policy().to_string())?)
    }

    fn policy(&self) -> Value {
        let provider = &self.provider;
        let arn = format!("arn:aws:iam::{DEFAULT_ACCOUNT}:oidc-provider/{provider}");
        let subject_key = format!("{provider}:sub");
        let audience_key = format!("{provider}:aud");
        json!({"Version": "2012-10-17", "Statement": [{
            "Effect": "Allow",
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Principal": {"Federated": arn},
            "Condition": {
                "StringEquals": {subject_key: self.subject},
                "ForAnyValue:StringEquals": {audience_key: self.audience},
            },
        }]})
    }
}
