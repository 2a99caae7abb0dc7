//! MinIO's names of calls, which `mc admin trace --funcname` filters by. A call that MinIO lacks keeps Cairn's name.
//!
//! Source: traces of MinIO, which `tests/interop/minio` compares with Cairn's.

use cairn_request_log::TracedRequest;

/// S3 operations that MinIO names differently than AWS.
const S3_NAMES: [(&str, &str); 23] = [
    ("CreateBucket", "PutBucket"),
    ("CreateMultipartUpload", "NewMultipartUpload"),
    ("DeleteBucketReplication", "DeleteBucketReplicationConfig"),
    ("DeleteObjects", "DeleteMultipleObjects"),
    ("GetBucketAccelerateConfiguration", "GetBucketAccelerate"),
    ("GetBucketAcl", "GetBucketACL"),
    ("GetBucketLifecycleConfiguration", "GetBucketLifecycle"),
    (
        "GetBucketNotificationConfiguration",
        "GetBucketNotification",
    ),
    ("GetBucketReplication", "GetBucketReplicationConfig"),
    ("GetObjectAcl", "GetObjectACL"),
    ("GetObjectLockConfiguration", "GetBucketObjectLockConfig"),
    ("ListObjects", "ListObjectsV1"),
    ("ListParts", "ListObjectParts"),
    ("PostObject", "PostPolicyBucket"),
    ("PutBucketAcl", "PutBucketACL"),
    ("PutBucketLifecycleConfiguration", "PutBucketLifecycle"),
    (
        "PutBucketNotificationConfiguration",
        "PutBucketNotification",
    ),
    ("PutBucketReplication", "PutBucketReplicationConfig"),
    ("PutObjectAcl", "PutObjectACL"),
    ("PutObjectLockConfiguration", "PutBucketObjectLockConfig"),
    ("RestoreObject", "PostRestoreObject"),
    ("UploadPart", "PutObjectPart"),
    ("UploadPartCopy", "CopyObjectPart"),
];

/// Paths of the admin API, with MinIO's names.
const ADMIN_NAMES: [(&str, &str); 29] = [
    ("add-canned-policy", "AddCannedPolicy"),
    ("add-service-account", "AddServiceAccount"),
    ("add-user", "AddUser"),
    ("delete-service-account", "DeleteServiceAccount"),
    ("get-bucket-quota", "GetBucketQuotaConfig"),
    ("group", "GetGroup"),
    ("groups", "ListGroups"),
    ("idp/builtin/policy-entities", "ListPolicyMappingEntities"),
    ("idp/builtin/policy/attach", "AttachDetachPolicyBuiltin"),
    ("idp/builtin/policy/detach", "AttachDetachPolicyBuiltin"),
    ("info", "ServerInfo"),
    ("info-access-key", "InfoAccessKey"),
    ("info-canned-policy", "InfoCannedPolicy"),
    ("info-service-account", "InfoServiceAccount"),
    ("list-access-keys-bulk", "ListAccessKeysBulk"),
    ("list-canned-policies", "ListCannedPolicies"),
    ("list-service-accounts", "ListServiceAccounts"),
    ("list-users", "ListUsers"),
    ("remove-canned-policy", "RemoveCannedPolicy"),
    ("remove-user", "RemoveUser"),
    ("service", "ServiceV2"),
    ("set-bucket-quota", "PutBucketQuotaConfig"),
    ("set-group-status", "SetGroupStatus"),
    ("set-user-or-group-policy", "SetPolicyForUserOrGroup"),
    ("set-user-status", "SetUserStatus"),
    ("trace", "Trace"),
    ("update-group-members", "UpdateGroupMembers"),
    ("update-service-account", "UpdateServiceAccount"),
    ("user-info", "GetUserInfo"),
];

/// Returns the name of a request, such as `s3.PutObjectPart`.
pub(super) fn of(request: &TracedRequest) -> String {
    let operation = request.operation.as_str();
    let query = request.query.as_deref().unwrap_or_default();
    let has_parameter = |start: &str| query.split('&').any(|pair| pair.starts_with(start));
    let renamed = |names: &[(&str, &'static str)]| {
        let found = names.iter().find(|(own, _)| *own == operation);
        found.map_or(operation, |(_, name)| *name)
    };
    let (api, name) = match (request.api.as_str(), operation) {
        ("s3", "ListBucketChanges") if has_parameter("events=") => ("s3", "ListenNotification"),
        ("s3", "ListObjectsV2") if has_parameter("metadata=true") => ("s3", "ListObjectsV2M"),
        ("s3", "ListObjectVersions") if has_parameter("metadata=true") => {
            ("s3", "ListObjectVersionsM")
        }
        ("s3", _) => ("s3", renamed(&S3_NAMES)),
        ("minio-admin", _) => ("admin", renamed(&ADMIN_NAMES)),
        // MinIO has one function for all kinds of sign-on whose parameters are in the body.
        ("sts", "AssumeRoleWithWebIdentity" | "AssumeRoleWithLDAPIdentity") if query.is_empty() => {
            ("sts", "AssumeRoleWithSSO")
        }
        other => other,
    };
    format!("{api}.{name}")
}

#[cfg(test)]
mod tests {
    use cairn_minio::admin::AdminAction;
    use cairn_s3::operations::Operation;

    use super::*;

    #[test]
    fn tables_name_only_calls_that_exist() {
        for (own, _) in S3_NAMES {
            assert!(Operation::rows().iter().any(|row| row.name == own), "{own}");
        }
        for (own, _) in ADMIN_NAMES {
            assert!(AdminAction::named(own).is_some(), "{own}");
        }
    }

    #[test]
    fn name_depends_on_api_operation_and_query() {
        for (api, operation, query, expected) in [
            ("s3", "GetObject", "", "s3.GetObject"),
            ("s3", "UploadPart", "partNumber=1", "s3.PutObjectPart"),
            (
                "s3",
                "ListObjectsV2",
                "a=&metadata=true",
                "s3.ListObjectsV2M",
            ),
            ("s3", "ListBucketChanges", "changes", "s3.ListBucketChanges"),
            ("minio-admin", "add-user", "", "admin.AddUser"),
            (
                "sts",
                "AssumeRoleWithWebIdentity",
                "",
                "sts.AssumeRoleWithSSO",
            ),
            ("iam", "CreateUser", "", "iam.CreateUser"),
        ] {
            let request = TracedRequest {
                api: api.to_owned(),
                operation: operation.to_owned(),
                query: Some(query.to_owned()),
                ..TracedRequest::default()
            };
            assert_eq!(of(&request), expected);
        }
    }
}
