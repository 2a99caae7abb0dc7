//! Names of actions, as policies spell them.

use std::fmt;

use crate::policy::{s3_action_applies_to, s3_action_names};
use crate::resource::Resource;

/// Action that a request performs, named as in policies: `s3:GetObject`.
///
/// The name is always a constant of the program, never text from a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Action(&'static str);

impl Action {
    /// Creates an action from its full name: the prefix of the service, a colon, and the name of the action.
    pub const fn new(name: &'static str) -> Self {
        Self(name)
    }

    /// Returns the action of S3 with this full name, in any case.
    pub fn s3(name: &str) -> Option<Self> {
        s3_action_names()
            .find(|known| known.eq_ignore_ascii_case(name))
            .map(Self)
    }

    /// Whether the action can be performed on this kind of resource. For example, `s3:ListBucket` needs a bucket.
    pub fn applies_to(self, resource: Resource<'_>) -> bool {
        match self.0.strip_prefix("s3:") {
            Some(name) => s3_action_applies_to(name, resource),
            None => matches!(resource, Resource::Arn(_)),
        }
    }

    /// Returns the prefix of the service, such as `iam`.
    pub(crate) fn service(self) -> &'static str {
        self.0.split(':').next().unwrap_or_default()
    }

    /// Returns the full name.
    pub const fn as_str(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "action {}", self.0)
    }
}
