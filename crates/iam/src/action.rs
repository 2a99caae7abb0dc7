//! Names of actions, as policies spell them.

use std::fmt;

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
