//! Limits and denials that the administrator has put on a manager's bucket. No change of the manager removes them.

use cairn_access_admin::buckets::public::with_denials_of;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_types::settings::{BucketPolicy, BucketSettings, Document, Quota, SettingChange};
use serde_json::Value;

use crate::conflict::Conflict;

/// Returns a change with the restrictions of `bucket`; `None` if nothing else differs.
///
/// A manager decides only about the bytes and objects of a quota, and about the statements of a policy that allow.
pub(super) fn keep(
    change: SettingChange,
    bucket: &BucketWithSettings,
) -> Result<Option<SettingChange>, Conflict> {
    let current = &bucket.settings;
    match change {
        SettingChange::Quota(required) => {
            let quota = Quota {
                bytes: required.bytes,
                objects: required.objects,
                ..current.quota
            };
            Ok((quota != current.quota).then_some(SettingChange::Quota(quota)))
        }
        SettingChange::Policy(required) => keep_denials(required, current.policy.as_ref()),
        other => Ok(Some(other)),
    }
}

/// Whether a bucket's policy has a statement that is no denial.
pub(super) fn has_allowing_policy(settings: &BucketSettings) -> bool {
    settings.policy.as_ref().is_some_and(|policy| {
        let stored = json(policy);
        with_denials_of(&Value::Null, &stored).is_none_or(|denials| denials != stored)
    })
}

/// The denials are not validated again, so that none of them can keep a bucket public.
fn keep_denials(
    required: Option<BucketPolicy>,
    current: Option<&BucketPolicy>,
) -> Result<Option<SettingChange>, Conflict> {
    let stored = current.map_or_default(json);
    let allowing = required.as_ref().map_or_default(json);
    let Some(merged) = with_denials_of(&allowing, &stored) else {
        return Ok(Some(SettingChange::Policy(required)));
    };
    if merged == stored {
        return Ok(None);
    }
    let text = Document::new(merged.to_string().into());
    Ok(Some(SettingChange::Policy(Some(BucketPolicy {
        text: text.map_err(|error| Conflict::of("policy", error))?,
        is_owner_locked_out: current.is_some_and(|policy| policy.is_owner_locked_out),
    }))))
}

fn json(policy: &BucketPolicy) -> Value {
    serde_json::from_slice(policy.text.text()).unwrap_or_default()
}
