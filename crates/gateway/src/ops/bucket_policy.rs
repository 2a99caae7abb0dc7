//! `GetBucketPolicy`, `PutBucketPolicy`, `DeleteBucketPolicy` and `GetBucketPolicyStatus`.

use bytes::Bytes;
use cairn_identity::Directory;
use cairn_minio::dialect::{
    adds_no_statement, is_bucket_policy, is_failed_withdrawal, leaves_public_grant, policy_for_mc,
};
use cairn_policy::policy::{Attachment, NamedPrincipal, Policy, PolicyError};
use cairn_policy::{AccountNumber, Arn, CanonicalId};
use cairn_runtime::text;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::input::PutBucketPolicyInput;
use cairn_s3::output::{
    bucket_policy, bucket_policy_status, bucket_policy_stored, setting_removed,
};
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketPolicy, Document, SettingChange};

use super::bucket_settings;
use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::identities::{Identities, search_directory};
use crate::request_body::RequestBody;

const STAYS_PUBLIC: &str = "The policy was stored, but the bucket stays public: `mc anonymous set` cannot withdraw its \
                            imported grants. Run `cairn admin bucket private BUCKET`, or edit the policy in the console.";

const GRANT_STAYS_PUBLIC: &str = "The policy was stored, but another of its statements still allows public access: `mc anonymous \
                                  set` withdraws only its own grants, for exactly the given prefix. Run `cairn admin bucket \
                                  private BUCKET`, or edit the policy.";

const ACL_STAYS_PUBLIC: &str = "The policy was changed, but the bucket stays public through its ACL, which `mc anonymous set` \
                                cannot withdraw. Run `cairn admin bucket private BUCKET`, or set the ACL `private`.";

/// Reason why a bucket stays public after a withdrawal by `mc`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StaysPublic {
    ImportedGrant,
    OtherStatement,
    Acl,
}

impl StaysPublic {
    fn error(self) -> ApiError {
        let message = match self {
            Self::ImportedGrant => STAYS_PUBLIC,
            Self::OtherStatement => GRANT_STAYS_PUBLIC,
            Self::Acl => ACL_STAYS_PUBLIC,
        };
        S3Error::with_message(Code::InvalidBucketState, message).into()
    }
}

/// Returns the bucket policy, byte for byte as it was stored. Only `mc` gets one from MinIO in a form that it can edit.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let policy = current.value.settings.policy.as_ref();
    let policy = policy.ok_or(Code::NoSuchBucketPolicy)?;
    let mut text = policy.text.text().clone();
    if context.compatibility().adapts_policy_to_mc()
        && let Some(editable) = policy_for_mc(&String::from_utf8_lossy(&text))
    {
        text = editable.into();
    }
    Ok(with_index(current.index, bucket_policy(text)))
}

/// Sets the bucket policy. Rejects a public policy if the bucket blocks public policies.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let mut text = context.read_document(body, decode).await?;
    if context.compatibility().trims_bucket_policies() {
        text = text.trim_start().to_owned();
    }
    let request = context.request();
    let input = PutBucketPolicyInput::parse(&request)?;
    let mut stored = BucketPolicy {
        is_owner_locked_out: input.confirms_lock_out
            && request.dialect().allows_policies_to_lock_out_owner(),
        // A text that is too long for a `Document` gets the same error as a policy that exceeds the parser's
        // size limit.
        text: Document::new(Bytes::from(text.clone()))
            .map_err(|_| malformed(&PolicyError::Size))?,
    };
    let policy = parse(context, &input.bucket, &text)?;
    if request.compatibility.requires_existing_principals() {
        let rules = context.bucket_access()?.rules();
        let replaced = rules.as_iam_bucket().policy;
        check_principals(&context.gateway.identities, &policy, replaced).await?;
    }
    let failure =
        withdrawal_failure(context, Some((&input.bucket, text.as_str(), &policy))).await?;
    if failure == Some(StaysPublic::OtherStatement) {
        // Without the line break, a second `set none` would send the stored text, and pass for a repeated `set-json`.
        text.push('\n');
        if parse(context, &input.bucket, &text).is_ok()
            && let Ok(document) = Document::new(Bytes::from(text))
        {
            stored.text = document;
        }
    }
    let index = bucket_settings::change(context, |rules| {
        let checked = rules.public_access.check_policy(&policy);
        checked.map_err(|_| ApiError::from(Code::AccessDenied))?;
        Ok(SettingChange::Policy(Some(stored.clone())))
    })
    .await?;
    // The error follows the change, so that the grants which `mc` could withdraw are gone.
    if let Some(reason) = failure {
        return Err(reason.error());
    }
    Ok(with_index(index, bucket_policy_stored()))
}

/// Removes the bucket policy. Succeeds if there is none.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    let failure = withdrawal_failure(context, None).await?;
    let index = bucket_settings::change(context, |_| Ok(SettingChange::Policy(None))).await?;
    if let Some(reason) = failure {
        return Err(reason.error());
    }
    Ok(with_index(index, setting_removed()))
}

/// Returns whether the bucket's policy makes it public. In the Ceph dialect, a public ACL counts too.
pub(super) async fn status(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let rules = context.bucket_access()?.rules();
    let by_acl = context.dialect().derives_policy_status_from_acl();
    let is_public = match rules.as_iam_bucket().policy {
        Some(policy) => policy.is_public(),
        None if by_acl => false,
        None => return Err(Code::NoSuchBucketPolicy.into()),
    };
    let response = bucket_policy_status(is_public || by_acl && rules.acl.is_public());
    Ok(with_index(current.index, response))
}

/// Returns the reason if `mc` would report success for a withdrawal after which the bucket stays public. `sent`
/// is the bucket with the text and the parsed form of its new policy, or `None` for a deletion.
async fn withdrawal_failure(
    context: OperationContext<'_>,
    sent: Option<(&BucketName, &str, &Policy)>,
) -> Result<Option<StaysPublic>, ApiError> {
    if !context.compatibility().reports_failed_withdrawals() {
        return Ok(None);
    }
    let current = bucket_settings::read(context).await?;
    let stored = current.value.settings.policy.as_ref();
    let stored = stored.map(|policy| String::from_utf8_lossy(policy.text.text()));
    let rules = context.bucket_access()?.rules();
    let reports_grants = context.compatibility().reports_remaining_public_grants()
        && !rules.public_access.restrict_public_buckets;
    let closes_policy = match (sent, stored.as_deref()) {
        (None, _) => true,
        (Some(_), None) => false,
        (Some((_, text, _)), Some(stored)) if is_failed_withdrawal(stored, text) => {
            return Ok(Some(StaysPublic::ImportedGrant));
        }
        (Some((bucket, text, _)), Some(stored))
            if reports_grants && leaves_public_grant(stored, text, bucket) =>
        {
            return Ok(Some(StaysPublic::OtherStatement));
        }
        (Some((_, text, policy)), Some(stored)) => {
            !policy.is_public() && adds_no_statement(stored, text)
        }
    };
    let has_public_acl = rules.ownership.has_acls()
        && rules.acl.is_public()
        && !rules.public_access.ignore_public_acls;
    Ok((closes_policy && has_public_acl).then_some(StaysPublic::Acl))
}

/// Decodes a policy from UTF-8 or UTF-16. The policy is stored as UTF-8 without a byte-order mark.
fn decode(document: &[u8]) -> Result<String, S3Error> {
    text::decode(document).map_err(|error| {
        let message = format!("This policy contains invalid Json: {error}");
        S3Error::with_message(Code::MalformedPolicy, message)
    })
}

/// Parses a new policy, and checks its condition keys.
fn parse(
    context: OperationContext<'_>,
    bucket: &BucketName,
    text: &str,
) -> Result<Policy, S3Error> {
    let attachment = Attachment::Bucket {
        name: bucket,
        is_lax: context
            .compatibility()
            .accepts_lax_bucket_policy(|| is_bucket_policy(text, bucket)),
    };
    let policy = Policy::parse(text.as_bytes(), attachment).map_err(|error| {
        if let PolicyError::Json { line, .. } = error
            && let Some(hint) = text::hint(text, line)
        {
            return S3Error::with_message(Code::MalformedPolicy, format!("{error}; {hint}"));
        }
        malformed(&error)
    })?;
    policy.check_keys().map_err(|error| malformed(&error))?;
    Ok(policy)
}

/// Checks that all principals in a policy exist, except those that the replaced policy names. So a policy can
/// still be edited after one of its users is deleted.
async fn check_principals(
    identities: &Identities,
    policy: &Policy,
    replaced: Option<&Policy>,
) -> Result<(), ApiError> {
    let mut named_ids = Vec::new();
    let mut named_arns = Vec::new();
    for principal in replaced.into_iter().flat_map(Policy::principals) {
        match principal {
            NamedPrincipal::CanonicalUser(id) => named_ids.push(id.clone()),
            NamedPrincipal::Account(number) => {
                named_arns.extend(AccountNumber::parse(number).as_ref().map(Arn::root));
            }
            NamedPrincipal::Arn(text) => {
                named_arns.extend(Arn::parse(text));
                let with_tenant = text
                    .trim_start_matches("arn:aws:iam::")
                    .replacen(":user/", "$", 1);
                named_ids.extend(CanonicalId::parse(&with_tenant));
            }
            _ => {}
        }
    }
    let check = |directory: &Directory| {
        let entries = directory.accounts().entries().iter();
        let users = entries.map(|entry| (&entry.account.id, entry.account.tenant.as_str()));
        let users = users.chain(
            named_ids
                .iter()
                .chain([identities.root_id()])
                .map(|id| (id, "")),
        );
        policy.check_principals_with(users, |arn| {
            directory.has_principal(arn) || named_arns.contains(arn)
        })
    };
    let checked = search_directory(&identities.service, check).await?;
    checked.map_err(|error| malformed(&error).into())
}

fn malformed(error: &PolicyError) -> S3Error {
    S3Error::with_message(Code::MalformedPolicy, error.to_string())
}
