//! Deletion of an account. Its root is stored like a standalone user, so `users` makes the other changes.

use cairn_admin_api::ChangeError;
use futures::future::BoxFuture;

use crate::AccessAdmin;
use crate::users::{Subject, UserChangeResult, UserEdit, check_owns_none};

impl AccessAdmin {
    /// Deletes an account that owns no bucket, with all its IAM entities. An interrupted call can be repeated.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn remove_account<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            let roots = self.users.of(Subject::Account);
            let directory = roots.directory().await?;
            let id = &Subject::Account.find(&directory, name)?.id;
            check_owns_none(
                Subject::Account,
                id.as_str(),
                &self.buckets.entries().await?,
            )?;
            // The entities go in batches. Meanwhile, nobody may add new ones, or act with a part of their policies.
            let suspension = UserEdit {
                id: id.to_string(),
                suspended: Some(true),
                ..UserEdit::default()
            };
            roots.edit(&suspension).await?;
            roots.barrier().await;
            roots.service().delete_records(id).await?;
            roots.remove_stored(&directory, id.as_str()).await
        })
    }
}
