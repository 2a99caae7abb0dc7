//! Repetition of all decisions of a request that stays open.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_runtime::Mutex;

use super::BucketAccess;
use crate::api_error::ApiError;

impl BucketAccess {
    /// Notes the bucket that a copy reads from, whose permissions must last as long as those of this one.
    pub(crate) fn set_copy_source(&self, source: &Arc<Self>) {
        self.state.lock().copy_source = Some(Arc::clone(source));
    }

    /// Returns the value of `set_copy_source`.
    pub(crate) fn copy_source(&self) -> Option<Arc<Self>> {
        self.state.lock().copy_source.clone()
    }

    /// Checks all granted permissions with the current rules of the bucket, and the current ACLs and tags of the
    /// objects. Cancel safe, because it works on a copy: the request's settings guard stays as it is.
    ///
    /// # Errors
    /// Those of `authorize`; `NoSuchBucket`.
    pub(crate) async fn decide_again(&self) -> Result<(), ApiError> {
        let mut state = self.state.lock().clone();
        let objects = self.engine.objects();
        for check in &mut state.granted {
            let stored = check.object.as_ref().and_then(|object| object.version);
            // A version that is gone keeps its last attributes.
            if let Some((key, (id, name))) = check.key.as_ref().zip(stored)
                && let Ok(found) = objects.head(&state.entry, key, Some(name)).await
                && found.value.version == id
            {
                *check = check.clone().with_object(&found.value, &state.rules.owner);
            }
        }
        let copy = Self {
            authorizer: Arc::clone(&self.authorizer),
            caller: Arc::clone(&self.caller),
            engine: self.engine.clone(),
            state: Mutex::new(state),
            write: self.write.clone(),
            expected: self.expected.clone(),
            requested: self.requested.clone(),
            is_charged: true.into(),
            ignores_acl: self.ignores_acl.load(Ordering::Relaxed).into(),
        };
        copy.refresh_and_reauthorize().await?;
        copy.reauthorize_keys()
    }
}
