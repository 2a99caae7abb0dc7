//! AWS query protocol, which IAM, STS and SNS share: form-encoded parameters in, XML out.

mod error;
mod params;
mod reply;
mod rule;

pub use error::{ErrorCode, QueryError};
pub use params::{BODY_LEN_MAX, Params};
pub(crate) use reply::{Reply, write_list};
pub(crate) use rule::{Alphabet, Rule};

/// Service that uses the query protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Service {
    /// Identity and Access Management.
    Iam,
    /// Simple Notification Service.
    Sns,
    /// Security Token Service.
    Sts,
}

impl Service {
    /// Returns the name of the service in the scope of a signature.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Iam => "iam",
            Self::Sns => "sns",
            Self::Sts => "sts",
        }
    }

    /// Returns the only value of the parameter `Version` that the service accepts.
    pub const fn version(self) -> &'static str {
        match self {
            Self::Iam => "2010-05-08",
            Self::Sns => "2010-03-31",
            Self::Sts => "2011-06-15",
        }
    }

    fn namespace(self) -> String {
        format!(
            "https://{}.amazonaws.com/doc/{}/",
            self.name(),
            self.version()
        )
    }
}
