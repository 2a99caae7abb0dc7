//! Division of requests into those that a rate may reject, and those that it may only delay.

use cairn_s3::operations::{Operation, TargetKind};

/// Kind of a request, which decides what happens to it beyond a rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RateClass {
    /// Work on objects. It is rejected beyond a limit on requests, and its bytes count.
    Data,
    /// Call of IAM, STS, SNS or MinIO's admin API, or request for a bucket's settings or an ACL. It is served from the
    /// `Reserve` beyond a limit on requests, and its bytes do not count.
    ///
    /// The class includes reads, because tools and the console sign in and look before they take access away.
    Administration,
}

impl RateClass {
    /// Returns the class of an S3 operation.
    pub(crate) fn of(operation: Operation) -> Self {
        match operation {
            Operation::GetObjectAcl | Operation::PutObjectAcl => Self::Administration,
            Operation::ListObjects
            | Operation::ListObjectsV2
            | Operation::ListObjectVersions
            | Operation::ListMultipartUploads
            | Operation::ListBucketChanges
            | Operation::DeleteObjects
            | Operation::PostObject
            | Operation::PostBucketLogging => Self::Data,
            _ if operation.row().kind == TargetKind::Object => Self::Data,
            _ => Self::Administration,
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_s3::operations::BodyKind;

    use super::*;

    #[test]
    fn administration_neither_reads_nor_lists_nor_changes_objects() {
        for row in Operation::rows() {
            let action = row.action.as_str();
            let is_on_objects = matches!(row.body, BodyKind::Object)
                || ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"].contains(&action)
                || (action.starts_with("s3:ListBucket") && row.operation != Operation::HeadBucket);
            if is_on_objects && row.is_implemented {
                assert_eq!(
                    RateClass::of(row.operation),
                    RateClass::Data,
                    "{}",
                    row.name
                );
            }
        }
    }
}
