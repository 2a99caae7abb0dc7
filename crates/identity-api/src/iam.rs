//! IAM actions.
//!
//! Each action is a row of [`ACTIONS`]. Its name is derived from its permission, and its handler is called
//! only by [`IamAction::run`], after the authorization. Both use the same snapshot of the identities.

mod absent;
mod access_keys;
mod account;
mod attachments;
mod authorize;
mod entities;
mod grants;
mod groups;
mod inline_policies;
mod pager;
mod policies;
mod providers;
mod roles;
mod scope;
mod simulate;
mod table;
mod tags;
mod target;
mod users;

use cairn_identity::Transaction;
use cairn_policy::Action;

use self::authorize::{Check, authorize};
use self::scope::Scope;
pub use self::simulate::explain;
pub(crate) use self::table::ACTIONS;
use self::target::Target;
use crate::query::{QueryError, Reply};
use crate::{Call, IdentityApi};

type Result<T = Reply> = std::result::Result<T, QueryError>;

/// Row in the table of actions.
#[derive(Debug)]
pub(crate) struct IamAction {
    pub(crate) permission: Action,
    /// Function that finds the resource on which the caller needs the permission.
    target: for<'a> fn(&Scope<'a>) -> Result<Target<'a>>,
    checks: &'static [Check],
    handler: Handler,
}

#[derive(Debug, Clone, Copy)]
enum Handler {
    Read(fn(&Scope<'_>) -> Result),
    /// Handler that runs again if its transaction conflicts with another one.
    Write(fn(&Scope<'_>, &mut Transaction<'_>) -> Result),
}

impl IamAction {
    pub(crate) async fn run(&self, api: &IdentityApi, call: &Call<'_>) -> Result {
        let signer = call.signer()?;
        let ended = grants::find_ended(self, api, call).await?;
        match self.handler {
            Handler::Read(read) => {
                let directory = api.identities.latest().await?;
                let scope = Scope::new(api, call, &directory, &ended)?;
                authorize(self, &scope)?;
                read(&scope)
            }
            Handler::Write(write) => {
                let change = api.identities.change(|transaction| -> Result<_> {
                    let scope = Scope::new(api, call, transaction.directory(), &ended)?;
                    let resource = authorize(self, &scope)?;
                    Ok((write(&scope, transaction)?, resource))
                });
                let (reply, resource) = change.await?;
                let caller = signer.credential.identity.subject_arn();
                tracing::info!(action = %self.permission, resource, %caller, "changed identities");
                Ok(reply)
            }
        }
    }
}
