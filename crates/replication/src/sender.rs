//! Identity whose rights the copies of a bucket have.

use std::sync::Arc;

use cairn_types::name::ObjectKey;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;

use crate::Destination;

/// Role or author of a bucket's rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Actor {
    /// Whether this is the role that the rules name, which must trust S3.
    pub is_role: bool,
    /// Reference that the gateway resolves to the identity. It has no spaces.
    pub delegation: String,
    /// ARN at the time when the rules were stored, for display.
    pub arn: String,
}

/// Source bucket, and the identity that copies its versions.
#[derive(Debug, Clone)]
pub struct Sender {
    /// Source bucket.
    pub bucket: Arc<BucketEntry>,
    /// `None` for rules from before metadata format 9, which act as the bucket's owner.
    pub actor: Option<Actor>,
}

/// Change that is about to be sent.
#[derive(Debug, Clone, Copy)]
pub struct Transfer<'a> {
    /// Receiver of the change.
    pub destination: &'a Destination,
    /// Key on both sides.
    pub key: &'a ObjectKey,
    /// Version to read; `None` for a delete marker or a deletion.
    pub object: Option<&'a ObjectVersion>,
}

impl Actor {
    pub(crate) fn encode(&self) -> String {
        let kind = if self.is_role { "role" } else { "author" };
        format!("{kind} {} {}", self.delegation, self.arn)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once(' ')?;
        let (delegation, arn) = rest.split_once(' ')?;
        Some(Self {
            is_role: kind == "role",
            delegation: delegation.to_owned(),
            arn: arn.to_owned(),
        })
    }
}
