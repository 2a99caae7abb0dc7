//! Headers with which another Cairn keeps the identity of a version.

use cairn_s3::replication::ReplicaHeaders;
use cairn_s3_client::Request;
use cairn_types::id::VersionId;
use cairn_types::lock::ObjectLock;
use cairn_types::replication::Replica;
use cairn_types::time::Timestamp;

use crate::headers::with_lock;
use crate::source::Version;

/// Marks a request that creates a version, a delete marker or an upload.
pub(crate) fn creation(request: Request, version: &Version) -> Request {
    request.edit_headers(|headers| describe(version, false).write(headers))
}

/// Marks a request that replaces tags, and adds the lock if the buckets have Object Lock.
pub(crate) fn settings(request: Request, version: &Version, lock: Option<ObjectLock>) -> Request {
    let request = with_lock(request, lock.unwrap_or_default());
    request.edit_headers(|headers| {
        describe(version, lock.is_some()).write(headers);
    })
}

/// Marks a request that needs only the id of a version, such as its deletion.
pub(crate) fn identified(request: Request, version: VersionId) -> Request {
    let described = ReplicaHeaders {
        replica: Replica {
            version,
            last_modified: Timestamp::default(),
            etag: None,
        },
        settings_changed: Timestamp::default(),
        replaces_lock: false,
    };
    request.edit_headers(|headers| described.write(headers))
}

fn describe(version: &Version, replaces_lock: bool) -> ReplicaHeaders {
    ReplicaHeaders {
        replica: Replica {
            version: version.id,
            last_modified: version.last_modified,
            etag: version.object.as_ref().map(|object| object.etag.clone()),
        },
        settings_changed: version.state.settings_changed,
        replaces_lock,
    }
}
