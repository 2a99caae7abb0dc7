//! Access to an object on whose behalf a request uses a KMS key.

use cairn_policy::authorization::Request as IamRequest;
use cairn_s3::operations::Operation;
use cairn_types::object::ObjectVersion;

use super::BucketAccess;
use crate::authorize::PermissionCheck;

impl BucketAccess {
    /// Calls `evaluate` with the inputs of the decision that has allowed the access to `source`, or without one to
    /// the object that the request addresses. A source for which no permission is recorded counts as being read.
    pub(crate) fn with_object_access<T>(
        &self,
        source: Option<&ObjectVersion>,
        evaluate: impl FnOnce(Option<&IamRequest<'_>>) -> T,
    ) -> T {
        let key = source.map(|one| &one.key).or(self.caller.target.key());
        // The permission for the operation itself precedes those for its settings. Only a rename deletes first.
        let is_access = |check: &&PermissionCheck| {
            check.key.as_ref() == key && check.action != Operation::DeleteObject.row().action
        };
        let granted = self.state.lock().granted.iter().find(is_access).cloned();
        let read = || Some(self.check_on(Operation::GetObject.row().action, source?, None));
        match granted.or_else(read) {
            Some(check) => self.with_request(&check, |request, _| evaluate(Some(request))),
            None => evaluate(None),
        }
    }
}
