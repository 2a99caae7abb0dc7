//! Bucket policies. A grant that cannot be evaluated here is left out; such a denial stops the import.

use cairn_minio::dialect::translate_bucket_policy;
use cairn_policy::policy::{Attachment, NamedPrincipal, Policy, PolicyError};
use cairn_s3::encryption::AWS_KMS;
use cairn_s3::xml::public_access_block::parse_public_access_block;
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketPolicy, Document, DocumentKind, SettingChange};
use serde_json::{Value, json};

use super::read::{Reading, Setting};
use super::translation::{Translation, Untranslatable};

pub(super) fn translate(
    translation: &mut Translation<'_>,
    text: &str,
) -> Result<(), Untranslatable> {
    let mut text = text.trim_start().to_owned();
    if translation.source.is_minio {
        let translated = translate_bucket_policy(&text, translation.bucket)?;
        for change in translated.changes {
            translation.note(format!("policy: {change}"));
        }
        text = translated.document;
    }
    let Some(text) = without_unusable_grants(translation, text)? else {
        translation.remove(Setting::Policy);
        return Ok(());
    };
    let policy = parse(&text, translation.bucket, true)?;
    if let Err(error) = parse(&text, translation.bucket, false) {
        translation.note(format!(
            "policy: it applies as it is, but a later edit must correct this: {error}"
        ));
    }
    if policy
        .principals()
        .any(|principal| *principal != NamedPrincipal::Everyone)
    {
        translation.note("policy: it names principals, which now mean the accounts, users and roles of this cluster");
    }
    if let Some(Reading::Present(_, encryption)) =
        translation.source.readings.get(&Setting::Encryption)
        && encryption.find("SSEAlgorithm") == Some(AWS_KMS)
        && translation.source.is_minio
        && policy.is_public()
    {
        translation.note("policy: differs: unsigned requests cannot use objects with SSE-KMS; to keep them public, make SSE-S3 \
             the default at the source before the start");
    }
    check_block(translation, &policy)?;
    let policy = Some(BucketPolicy {
        text: Document::new(text.into())?,
        is_owner_locked_out: false,
    });
    translation.is_policy_settled = true;
    if translation.here.policy != policy {
        if translation.here.policy.is_some() {
            translation
                .note("policy: the one here is replaced, because that of the source differs");
        }
        translation.changes.push(SettingChange::Policy(policy));
    }
    Ok(())
}

/// Returns a usable policy unchanged, and `None` if no statement remains.
fn without_unusable_grants(
    translation: &mut Translation<'_>,
    text: String,
) -> Result<Option<String>, Untranslatable> {
    if parse(&text, translation.bucket, true).is_ok() {
        return Ok(Some(text));
    }
    let mut document: serde_json::Map<String, Value> = serde_json::from_str(&text)?;
    let statements = match document
        .remove("Statement")
        .ok_or(PolicyError::Missing("Statement"))?
    {
        Value::Array(statements) => statements,
        statement => vec![statement],
    };
    let mut with = |statements: Value| {
        document.insert("Statement".to_owned(), statements);
        json!(document).to_string()
    };
    let mut kept = Vec::new();
    for (statement, number) in statements.into_iter().zip(1..) {
        let parsed = parse(&with(statement.clone()), translation.bucket, true);
        match parsed.map_err(PolicyError::without_position) {
            Ok(_) => kept.push(statement),
            Err(error)
                if statement
                    .get("Effect")
                    .is_some_and(|effect| effect == "Allow") =>
            {
                translation.note(format!(
                    "policy: the grant in statement {number} is left out: {error}"
                ));
            }
            Err(error) => {
                return Err(Untranslatable(format!(
                    "change the Deny in statement {number} at the source: {error}"
                )));
            }
        }
    }
    Ok((!kept.is_empty()).then(|| with(kept.into())))
}

/// Respects a public access block that only the bucket here has.
fn check_block(translation: &mut Translation<'_>, policy: &Policy) -> Result<(), Untranslatable> {
    let is_replaced = matches!(
        translation.source.readings.get(&Setting::PublicAccess),
        Some(Reading::Present(..))
    );
    let block = translation
        .here
        .documents
        .get(&DocumentKind::PublicAccessBlock);
    let Some(block) = block.filter(|_| !is_replaced) else {
        return Ok(());
    };
    let block = parse_public_access_block(block.text())?;
    if block.restricts(Some(policy)) {
        translation.note("policy: its public grants have no effect until you remove the public access block here");
    } else if block.check_policy(policy).is_err() {
        return Err(Untranslatable(
            "it is public, and the bucket here blocks public policies".to_owned(),
        ));
    }
    Ok(())
}

/// Parses a policy. Gateways read a stored one with `is_lax`.
fn parse(text: &str, name: &BucketName, is_lax: bool) -> Result<Policy, PolicyError> {
    let policy = Policy::parse(text.as_bytes(), Attachment::Bucket { name, is_lax })?;
    policy.check_keys()?;
    Ok(policy)
}
