//! Authors of rules for topics. A user chooses the endpoint of a topic, so events go there only while the author
//! could store the rules again.

use std::net::IpAddr;

use cairn_s3::notification::Rule;
use cairn_types::id::BucketId;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

/// Caller who has stored notification rules. It is stored as JSON, so the names of the fields must stay.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Author {
    /// ARN for messages.
    pub arn: String,
    /// Reference to the identity, for `IdentityService::delegated`.
    pub delegation: String,
    /// Address from which the rules were stored. Later decisions use it as `aws:SourceIp`.
    pub address: Option<IpAddr>,
}

/// Rules of one bucket for one topic, with their author.
#[derive(Debug, Clone, Copy)]
pub struct AuthoredRules<'a> {
    /// Caller who has stored the rules.
    pub author: &'a Author,
    /// Id of the bucket, which may have been deleted.
    pub bucket: BucketId,
    /// Name of the bucket, which another one may have taken.
    pub bucket_name: &'a str,
    /// ARN of the topic.
    pub topic: &'a str,
    /// Rules for the topic.
    pub rules: &'a [Rule],
}

/// Rights that an author has now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuthorRights {
    /// The author could store the rules again.
    Kept {
        /// Whether the author has `sns:Publish` on the topic.
        may_publish: bool,
    },
    /// The author could not store the rules again, for this reason.
    Lost(String),
}

/// Decider of the rights of authors.
pub trait AuthorCheck: Send + Sync {
    /// Decides with the current policies. The error is the reason why the metadata cannot be read.
    fn rights<'a>(
        &'a self,
        stored: AuthoredRules<'a>,
    ) -> BoxFuture<'a, Result<AuthorRights, String>>;
}
