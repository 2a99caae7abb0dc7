//! Ways into a bucket that exists here already, which no setting of the source replaces.

use cairn_policy::CanonicalId;
use cairn_policy::acl::Acl;
use cairn_types::settings::{DocumentKind, SettingChange};

use super::translation::Translation;

/// Documents that give others the bucket's objects or their keys, each with its name in notes and the command of
/// the AWS CLI that shows it.
const REVEALING: [(DocumentKind, &str, &str); 4] = [
    (DocumentKind::Website, "website", "get-bucket-website"),
    (DocumentKind::Cors, "CORS", "get-bucket-cors"),
    (DocumentKind::Logging, "logging", "get-bucket-logging"),
    (
        DocumentKind::Notification,
        "notifications",
        "get-bucket-notification-configuration",
    ),
];

/// Resets the ACL of a bucket that receives an import, and adds a note for each other way in that remains.
pub(super) fn review(translation: &mut Translation<'_>, owner: &CanonicalId) {
    let here = translation.here;
    let bucket = translation.bucket;
    if here
        .acl
        .as_ref()
        .is_some_and(|acl| acl.grants_to_others(owner))
    {
        if here.documents.contains_key(&DocumentKind::Import) {
            // The start has reset the ACL, so somebody has set this one with the import in view.
            note_kept(translation, "ACL", "get-bucket-acl");
        } else {
            translation.note("ACL: the grants that the bucket here gives to others are removed");
            translation
                .changes
                .push(SettingChange::Acl(Acl::private(owner)));
        }
    }
    if here.policy.is_some() && !translation.is_policy_settled {
        note_kept(translation, "policy", "get-bucket-policy");
    }
    for (kind, name, command) in REVEALING {
        if here.documents.contains_key(&kind) && !translation.settled.contains(&kind) {
            note_kept(translation, name, command);
        }
    }
    if !here.documents.contains_key(&DocumentKind::Import) {
        translation.advise(format!(
            "access: the bucket exists here already, and its grants stay; `cairn admin access {bucket}` shows who can use it"
        ));
    }
}

fn note_kept(translation: &mut Translation<'_>, name: &str, command: &str) {
    let bucket = translation.bucket;
    translation.advise(format!(
        "{name}: the setting of the bucket here is kept, and applies to the imported objects; check it with \
         `aws s3api {command} --bucket {bucket}`"
    ));
}
