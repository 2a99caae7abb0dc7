//! Names of events.

use cairn_types::namespace::feed::ChangeKind;

use super::EventFormat;

/// Event types of AWS. Some report things that never happen here, such as the loss of an object with reduced
/// redundancy.
const AWS_TYPES: &str = "
    s3:ObjectCreated:* s3:ObjectCreated:Put s3:ObjectCreated:Post s3:ObjectCreated:Copy
    s3:ObjectCreated:CompleteMultipartUpload
    s3:ObjectRemoved:* s3:ObjectRemoved:Delete s3:ObjectRemoved:DeleteMarkerCreated
    s3:LifecycleExpiration:* s3:LifecycleExpiration:Delete s3:LifecycleExpiration:DeleteMarkerCreated
    s3:ObjectTagging:* s3:ObjectTagging:Put s3:ObjectTagging:Delete s3:ObjectAcl:Put s3:ObjectRetention:Put
    s3:ObjectRestore:* s3:ObjectRestore:Post s3:ObjectRestore:Completed s3:ObjectRestore:Delete
    s3:Replication:* s3:Replication:OperationFailedReplication s3:Replication:OperationNotTracked
    s3:Replication:OperationMissedThreshold s3:Replication:OperationReplicatedAfterThreshold
    s3:LifecycleTransition s3:IntelligentTiering s3:ReducedRedundancyLostObject";

/// Further event types of MinIO.
const MINIO_TYPES: &str = "
    s3:ObjectAccessed:* s3:ObjectAccessed:Get s3:ObjectAccessed:Head
    s3:ObjectCreated:PutTagging s3:ObjectCreated:DeleteTagging
    s3:ObjectCreated:PutRetention s3:ObjectCreated:PutLegalHold
    s3:ObjectTransition:* s3:ObjectTransition:Complete";

/// Name of an event, or of a family such as `s3:ObjectCreated:*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventType {
    pub(crate) name: &'static str,
    is_of_minio: bool,
}

impl EventType {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let find = |names: &'static str, is_of_minio| {
            let name = names.split_ascii_whitespace().find(|name| *name == text)?;
            Some(Self { name, is_of_minio })
        };
        find(AWS_TYPES, false).or_else(|| find(MINIO_TYPES, true))
    }

    /// Returns the name under which the type selects a change. A type that both servers have gets MinIO's wider
    /// meaning only with MinIO's format.
    pub(super) fn select(self, kind: ChangeKind, format: EventFormat) -> Option<&'static str> {
        let has_minio_names = self.is_of_minio || format == EventFormat::Minio;
        let names = [aws_name(kind), minio_name(kind).filter(|_| has_minio_names)];
        names.into_iter().flatten().find(|name| self.covers(name))
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.is_of_minio == other.is_of_minio
            && (self.covers(other.name) || other.covers(self.name))
    }

    fn covers(self, name: &str) -> bool {
        let family = self.name.strip_suffix('*');
        family.map_or(self.name == name, |family| name.starts_with(family))
    }
}

const fn aws_name(kind: ChangeKind) -> Option<&'static str> {
    Some(match kind {
        ChangeKind::Put => "s3:ObjectCreated:Put",
        ChangeKind::Post => "s3:ObjectCreated:Post",
        ChangeKind::Copy => "s3:ObjectCreated:Copy",
        ChangeKind::CompleteUpload => "s3:ObjectCreated:CompleteMultipartUpload",
        ChangeKind::Delete => "s3:ObjectRemoved:Delete",
        ChangeKind::DeleteMarker => "s3:ObjectRemoved:DeleteMarkerCreated",
        ChangeKind::Expire => "s3:LifecycleExpiration:Delete",
        ChangeKind::ExpireMarker => "s3:LifecycleExpiration:DeleteMarkerCreated",
        ChangeKind::Transition(_) => "s3:LifecycleTransition",
        ChangeKind::PutTags => "s3:ObjectTagging:Put",
        ChangeKind::DeleteTags => "s3:ObjectTagging:Delete",
        ChangeKind::PutAcl => "s3:ObjectAcl:Put",
        ChangeKind::PutRetention => "s3:ObjectRetention:Put",
        ChangeKind::RestoreRequested => "s3:ObjectRestore:Post",
        ChangeKind::RestoreCompleted { .. } => "s3:ObjectRestore:Completed",
        ChangeKind::RestoreExpired => "s3:ObjectRestore:Delete",
        ChangeKind::ReplicationFailed => "s3:Replication:OperationFailedReplication",
        ChangeKind::PutLegalHold | ChangeKind::Get | ChangeKind::Head => return None,
    })
}

/// Returns MinIO's name for a change if it differs from that of AWS.
const fn minio_name(kind: ChangeKind) -> Option<&'static str> {
    Some(match kind {
        ChangeKind::Expire => return aws_name(ChangeKind::Delete),
        ChangeKind::ExpireMarker => return aws_name(ChangeKind::DeleteMarker),
        ChangeKind::Transition(_) => "s3:ObjectTransition:Complete",
        ChangeKind::PutTags => "s3:ObjectCreated:PutTagging",
        ChangeKind::DeleteTags => "s3:ObjectCreated:DeleteTagging",
        ChangeKind::PutRetention => "s3:ObjectCreated:PutRetention",
        ChangeKind::PutLegalHold => "s3:ObjectCreated:PutLegalHold",
        ChangeKind::Get => "s3:ObjectAccessed:Get",
        ChangeKind::Head => "s3:ObjectAccessed:Head",
        _ => return None,
    })
}
