//! Limits on the calls of IAM, STS and SNS with long bodies.
//!
//! Such a call may be a revocation, because white space does not count toward the size of a policy. So it waits for its
//! turn like any other call. These limits bound the memory of the waiting calls, and no owner shares them with another.

use cairn_identity::Signer;
use cairn_policy::Subject;
use cairn_runtime::slots::{Claimant, Shares};
use tokio::sync::OwnedSemaphorePermit;

use crate::api_error::ApiError;
use crate::rate_limit::owner_of;

/// Maximum number of long calls of one user.
const PER_USER_MAX: u32 = 10;

/// Maximum number of long calls of all IAM users and roles of one owner. Their parameters take up to 20 MiB.
const PER_OWNER_MAX: u32 = 40;

/// Long calls that wait or run at one gateway.
pub(crate) struct LongCalls {
    by_user: Shares,
    by_owner: Shares,
}

impl LongCalls {
    pub(crate) fn new() -> Self {
        Self {
            by_user: Shares::new(PER_USER_MAX),
            by_owner: Shares::new(PER_OWNER_MAX),
        }
    }

    /// Counts a call until the result is dropped. No number of its users can crowd out the root of an account.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(super) fn enter(&self, signer: &Signer) -> Result<Vec<OwnedSemaphorePermit>, ApiError> {
        let identity = &signer.credential.identity;
        let mut permits = vec![self.by_user.try_take(&signer.claimant())];
        if matches!(identity.subject(), Subject::User(_) | Subject::Role(_)) {
            let owner = Claimant::User(owner_of(identity).as_str().to_owned());
            permits.push(self.by_owner.try_take(&owner));
        }
        let permits: Option<_> = permits.into_iter().collect();
        permits.ok_or_else(ApiError::slow_down)
    }
}
