//! Grants: the right to read or to write in one folder of one bucket.
//!
//! A grant has the effect of an identity policy with its [`statements`]. [`Grants`] decides the same without a
//! pass over all grants, and ties each one to the id or the owner of its bucket.

pub mod inline;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use cairn_types::account::CanonicalId;
use cairn_types::id::BucketId;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::authorization::Request;
use crate::context::{Context, Value};
use crate::resource::Resource;

/// Start of the ARNs of buckets and objects.
pub const ARN_PREFIX: &str = "arn:aws:s3:::";

/// Characters that are special in a pattern. `$` comes first, because the escapes contain it.
const SPECIAL: [char; 3] = ['$', '*', '?'];

/// Canned ACLs that open an object to nobody else. Some clients send one with each upload.
const CLOSED_ACLS: [&str; 2] = ["private", "bucket-owner-full-control"];

/// All that grants allow, each action with the lowest level that includes it.
const ACTIONS: [(&str, Level, Reach); 14] = [
    ("s3:GetBucketLocation", Level::Read, Reach::Bucket),
    ("s3:ListBucket", Level::Read, Reach::Listing),
    ("s3:GetObject", Level::Read, Reach::Objects),
    ("s3:GetObjectTagging", Level::Read, Reach::Objects),
    ("s3:ListBucketVersions", Level::Read, Reach::Listing),
    (
        "s3:ListBucketMultipartUploads",
        Level::Read,
        Reach::WholeBucket,
    ),
    ("s3:GetObjectVersion", Level::Read, Reach::Objects),
    ("s3:GetObjectVersionTagging", Level::Read, Reach::Objects),
    ("s3:PutObject", Level::Write, Reach::Objects),
    ("s3:PutObjectTagging", Level::Write, Reach::Objects),
    ("s3:DeleteObject", Level::Write, Reach::Objects),
    ("s3:AbortMultipartUpload", Level::Write, Reach::Objects),
    ("s3:ListMultipartUploadParts", Level::Write, Reach::Objects),
    ("s3:PutObjectAcl", Level::Write, Reach::ClosedObjects),
];

/// Extent of a grant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// Listing and downloading objects, including their earlier versions.
    Read,
    /// Also uploading and deleting objects. Earlier versions cannot be deleted.
    Write,
}

/// Requests for which a grant allows an action.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// Requests for the bucket.
    Bucket,
    /// Requests for the bucket, if the grant has no folder.
    WholeBucket,
    /// Listings whose prefix is in the folder.
    Listing,
    /// Requests for objects in the folder.
    Objects,
    /// Like `Objects`, with one of `CLOSED_ACLS`.
    ClosedObjects,
}

/// Selection among the buckets that have the name in a grant, at any time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tie {
    /// Only one bucket: ids are never used again.
    Bucket(BucketId),
    /// Each bucket of this owner.
    Owner(CanonicalId),
}

/// Grants of one user or role, by the name of the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grants(BTreeMap<String, BTreeMap<Tie, Folders>>);

/// Levels by folder, each with the grant's description for decisions.
type Folders = BTreeMap<String, (Level, Arc<str>)>;

impl Level {
    /// Parses `read` or `write`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "read" => Some(Self::Read),
            "write" => Some(Self::Write),
            _ => None,
        }
    }

    /// Returns `Write` if `may_write`, and otherwise `Read`.
    pub const fn of(may_write: bool) -> Self {
        if may_write { Self::Write } else { Self::Read }
    }

    /// Returns the words that follow "may" in a sentence.
    pub const fn verbs(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "read and write",
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
        })
    }
}

impl Grants {
    /// Adds a grant. `folder` is empty or ends with a slash.
    pub fn insert(&mut self, bucket: &str, tie: Tie, folder: &str, level: Level) {
        let description = format!("grant to {} {bucket}/{folder}", level.verbs());
        let folders = self.0.entry(bucket.to_owned()).or_default().entry(tie);
        folders
            .or_default()
            .insert(folder.to_owned(), (level, description.into()));
    }

    /// Whether there is no grant.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Estimates the memory of the grants.
    pub(crate) fn memory_bytes(&self) -> usize {
        /// Memory of a bucket's two maps while they have one node each.
        const BUCKET_BYTES: usize = 1024;
        /// Memory of a grant without its texts.
        const GRANT_BYTES: usize = 128;
        let buckets = self.0.values().flat_map(BTreeMap::values);
        let grants = buckets.flat_map(BTreeMap::values);
        let grants: usize = grants.map(|(_, text)| GRANT_BYTES + 2 * text.len()).sum();
        self.0.len() * BUCKET_BYTES + grants
    }

    /// Returns the description of a grant that allows the request. A request without a bucket's facts is a
    /// forecast, for which the name of the bucket is enough.
    ///
    /// Cost: one look-up for each folder above the key.
    pub(crate) fn allowing(&self, request: &Request<'_>) -> Option<&Arc<str>> {
        if self.is_empty() {
            return None;
        }
        let (bucket, key) = bucket_and_key(request.resource)?;
        let mut applicable = self.0.get(bucket)?.iter().filter_map(|(tie, folders)| {
            let applies = request.bucket.is_none_or(|facts| match tie {
                Tie::Bucket(id) => *id == facts.id,
                Tie::Owner(owner) => owner == facts.owner,
            });
            applies.then_some(folders)
        });
        let action = request.action.as_str();
        let (_, needed, reach) = ACTIONS.iter().find(|(name, ..)| *name == action)?;
        let sent = |name| text(request.context, name);
        let path = match (reach, key) {
            (Reach::Bucket, None) => {
                return applicable.next()?.values().next().map(|(_, text)| text);
            }
            (Reach::WholeBucket, None) => "",
            (Reach::Listing, None) => sent("s3:prefix"),
            (Reach::Objects, Some(key)) => key,
            (Reach::ClosedObjects, Some(key)) if CLOSED_ACLS.contains(&sent("s3:x-amz-acl")) => key,
            _ => return None,
        };
        applicable.find_map(|folders| {
            let ends = path.match_indices('/').map(|(at, _)| at + 1);
            std::iter::once(0)
                .chain(ends)
                .filter_map(|end| folders.get(path.get(..end)?))
                .find_map(|(level, text)| (level >= needed).then_some(text))
        })
    }
}

/// Returns the statements, without a principal, that allow the same as a grant.
pub fn statements(bucket: &str, folder: &str, level: Level) -> Vec<Json> {
    let pattern = escape(folder) + "*";
    let of_bucket = format!("{ARN_PREFIX}{bucket}");
    let of_objects = format!("{of_bucket}/{pattern}");
    let allow = |reaches: &[Reach], resource: &str, condition: Option<Json>| {
        let actions: Vec<&str> = ACTIONS
            .iter()
            .filter(|(_, needed, reach)| *needed <= level && reaches.contains(reach))
            .map(|(name, ..)| *name)
            .collect();
        (!actions.is_empty()).then(|| match condition {
            Some(condition) => {
                json!({"Effect": "Allow", "Action": actions, "Resource": resource, "Condition": condition})
            }
            None => json!({"Effect": "Allow", "Action": actions, "Resource": resource}),
        })
    };
    let mut all = if folder.is_empty() {
        let reaches = [Reach::Bucket, Reach::WholeBucket, Reach::Listing];
        vec![allow(&reaches, &of_bucket, None)]
    } else {
        let in_folder = json!({"StringLike": {"s3:prefix": pattern}});
        vec![
            allow(&[Reach::Bucket], &of_bucket, None),
            allow(&[Reach::Listing], &of_bucket, Some(in_folder)),
        ]
    };
    let closed = json!({"StringEquals": {"s3:x-amz-acl": CLOSED_ACLS}});
    all.push(allow(&[Reach::Objects], &of_objects, None));
    all.push(allow(&[Reach::ClosedObjects], &of_objects, Some(closed)));
    all.into_iter().flatten().collect()
}

/// Returns a pattern that matches only `text`.
pub fn escape(text: &str) -> String {
    SPECIAL.iter().fold(text.to_owned(), |text, special| {
        text.replace(*special, &format!("${{{special}}}"))
    })
}

/// Undoes [`escape`].
pub fn unescape(pattern: &str) -> String {
    SPECIAL.iter().rfold(pattern.to_owned(), |text, special| {
        text.replace(&format!("${{{special}}}"), &special.to_string())
    })
}

fn bucket_and_key(resource: Resource<'_>) -> Option<(&str, Option<&str>)> {
    match resource {
        Resource::Service => None,
        Resource::Bucket(bucket) => Some((bucket.as_str(), None)),
        Resource::Object(bucket, key) => Some((bucket.as_str(), Some(key.as_str()))),
        // The policy simulator names the resources of S3 in this way.
        Resource::Arn(arn) => {
            let path = arn.strip_prefix(ARN_PREFIX)?;
            let parts = path.split_once('/');
            Some(parts.map_or((path, None), |(bucket, key)| (bucket, Some(key))))
        }
    }
}

/// Returns the value of a condition key whose name is normalized; empty unless there is exactly one.
fn text<'a>(context: &'a Context, key: &str) -> &'a str {
    match context.get_normalized(key) {
        [Value::Text(text)] => text,
        _ => "",
    }
}
