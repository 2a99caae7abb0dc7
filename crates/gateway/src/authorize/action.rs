//! IAM actions that a request needs permission for.

use cairn_policy::Action;
use cairn_policy::authorization::AllowReason;
use cairn_s3::operations::Operation;
use cairn_s3::replication::is_replica_request;
use http::HeaderMap;

/// Pairs of IAM actions on objects. The first applies to requests without a version id, the second to
/// requests with one.
const VERSIONED_ACTIONS: [(Action, Action); 9] = [
    versioned("s3:DeleteObject", "s3:DeleteObjectVersion"),
    versioned("s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"),
    versioned("s3:GetObject", "s3:GetObjectVersion"),
    versioned("s3:GetObjectAcl", "s3:GetObjectVersionAcl"),
    versioned("s3:GetObjectAttributes", "s3:GetObjectVersionAttributes"),
    versioned("s3:GetObjectTagging", "s3:GetObjectVersionTagging"),
    versioned("s3:GetObjectTorrent", "s3:GetObjectVersionTorrent"),
    versioned("s3:PutObjectAcl", "s3:PutObjectVersionAcl"),
    versioned("s3:PutObjectTagging", "s3:PutObjectVersionTagging"),
];

const fn versioned(action: &'static str, on_version: &'static str) -> (Action, Action) {
    (Action::new(action), Action::new(on_version))
}

/// Returns the versioned variant of `action`, such as `s3:GetObjectVersion`, if the request has a version id.
/// Returns `action` itself if the request has none or there is no such variant.
pub(crate) fn versioned_action(action: Action, names_version: bool) -> Action {
    let row = VERSIONED_ACTIONS.iter().find(|(plain, _)| *plain == action);
    match row {
        Some((_, version)) if names_version => *version,
        _ => action,
    }
}

/// Whether an action, or its versioned variant, is decided with the owner, the ACL and the tags of the existing
/// object.
pub(super) fn depends_on_object(action: Action) -> bool {
    let mut pairs = VERSIONED_ACTIONS.iter();
    let pair = pairs.find(|(plain, on_version)| [plain, on_version].contains(&&action));
    let is_checked_with_version = [
        Operation::GetObjectLegalHold,
        Operation::GetObjectRetention,
        Operation::RestoreObject,
    ]
    .iter()
    .any(|operation| operation.row().action == action);
    is_checked_with_version
        || pair.is_some_and(|(plain, _)| *plain != Operation::DeleteObject.row().action)
}

/// Whether the parameter `versionId` selects the version that an operation works on.
pub(super) fn addresses_version(operation: Operation) -> bool {
    depends_on_object(operation.row().action)
        || matches!(
            operation,
            Operation::DeleteObject | Operation::PutObjectRetention | Operation::PutObjectLegalHold
        )
}

/// Additional IAM action that a write request needs permission for because of one of its headers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HeaderAction {
    /// If an ACL allows the write, only the caller's own account has to allow the action. ACLs cannot grant
    /// the action separately, so their write permission includes it.
    IncludedInAclWrite(Action),
    /// The action is checked even if an ACL allows the write.
    Separate(Action),
}

impl HeaderAction {
    /// Whether the grant of the write is also the bucket's grant of this action.
    pub(super) const fn is_included_in(self, write: &AllowReason) -> bool {
        matches!(
            (self, write),
            (Self::IncludedInAclWrite(_), AllowReason::Acl(_))
        )
    }

    pub(super) const fn action(self) -> Action {
        match self {
            Self::IncludedInAclWrite(action) | Self::Separate(action) => action,
        }
    }
}

/// Returns the additional actions that the headers of a request require.
///
/// Source: AWS, "Required permissions for Amazon S3 API operations".
pub(super) fn header_actions(operation: Operation, headers: &HeaderMap) -> Vec<HeaderAction> {
    let has = |name: &str| headers.contains_key(name);
    let has_acl = headers.keys().any(crate::acl::is_acl_header);
    let mut actions = Vec::new();
    match operation {
        Operation::PutObject
        | Operation::PostObject
        | Operation::CopyObject
        | Operation::CreateMultipartUpload => {
            if has_acl {
                actions.push(HeaderAction::IncludedInAclWrite(Action::new(
                    "s3:PutObjectAcl",
                )));
            }
            if has("x-amz-tagging") {
                actions.push(HeaderAction::IncludedInAclWrite(Action::new(
                    "s3:PutObjectTagging",
                )));
            }
            if has("x-amz-object-lock-mode") || has("x-amz-object-lock-retain-until-date") {
                actions.push(HeaderAction::Separate(Action::new("s3:PutObjectRetention")));
            }
            if has("x-amz-object-lock-legal-hold") {
                actions.push(HeaderAction::Separate(Action::new("s3:PutObjectLegalHold")));
            }
        }
        _ => {}
    }
    let replication = match operation {
        Operation::PutObject | Operation::CreateMultipartUpload => Some(REPLICATE_OBJECT),
        Operation::DeleteObject => Some(REPLICATE_DELETE),
        _ => None,
    };
    let replication = replication.filter(|_| is_replica_request(headers));
    actions.extend(replication.map(HeaderAction::Separate));
    actions
}

/// Whether a write or a deletion is conditional on a particular ETag, not only on the existence of the object.
pub(super) fn compares_etag(operation: Operation, headers: &HeaderMap) -> bool {
    let changes_object = matches!(
        operation,
        Operation::PutObject
            | Operation::CopyObject
            | Operation::CreateMultipartUpload
            | Operation::CompleteMultipartUpload
            | Operation::DeleteObject
            | Operation::RenameObject
    );
    let mut values = ["if-match", "if-none-match"]
        .into_iter()
        .flat_map(|name| headers.get_all(name));
    changes_object && values.any(|value| value.as_bytes().trim_ascii() != b"*")
}

/// Action required to delete a version under retention in governance mode, or to shorten the retention.
pub(crate) const BYPASS_GOVERNANCE: Action = Action::new("s3:BypassGovernanceRetention");

/// Additional action for storing a replica.
pub(crate) const REPLICATE_OBJECT: Action = Action::new("s3:ReplicateObject");

/// Additional action for a replicated delete marker or deletion.
pub(crate) const REPLICATE_DELETE: Action = Action::new("s3:ReplicateDelete");

/// Additional action for a replicated change of tags or lock.
pub(crate) const REPLICATE_TAGS: Action = Action::new("s3:ReplicateTags");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_versions_need_separate_actions() {
        for (name, version) in [
            ("s3:GetObject", "s3:GetObjectVersion"),
            ("s3:DeleteObject", "s3:DeleteObjectVersion"),
            ("s3:PutObject", "s3:PutObject"),
            ("s3:GetObjectRetention", "s3:GetObjectRetention"),
        ] {
            let action = Action::new(name);
            assert_eq!(versioned_action(action, false), action);
            assert_eq!(versioned_action(action, true).as_str(), version);
        }
        for (plain, version) in VERSIONED_ACTIONS {
            assert_eq!(plain.as_str(), version.as_str().replace("Version", ""));
        }
    }

    #[test]
    fn headers_with_settings_need_additional_actions() {
        let needed = |operation, names: &[&'static str]| {
            let headers = names.iter().map(|name| {
                let name = http::HeaderName::from_static(name);
                (name, http::HeaderValue::from_static("x"))
            });
            header_actions(operation, &headers.collect())
        };
        let put = Operation::PutObject;
        assert_eq!(needed(put, &["content-type"]), []);
        let acl = HeaderAction::IncludedInAclWrite(Action::new("s3:PutObjectAcl"));
        assert_eq!(needed(put, &["x-amz-acl"]), [acl]);
        assert_eq!(needed(put, &["x-amz-grant-read"]), [acl]);
        assert_eq!(needed(Operation::UploadPart, &["x-amz-acl"]), []);
        let lock = ["x-amz-object-lock-mode", "x-amz-object-lock-legal-hold"];
        assert_eq!(needed(put, &lock).len(), 2);
    }
}
