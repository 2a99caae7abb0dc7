//! Source of `CopyObject` and `UploadPartCopy`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::encode;

use super::conditions::{ReadConditions, Verdict};
use super::encryption::CustomerKey;
use crate::call::{
    ACCESS_DENIED, Difference, INVALID_ARGUMENT, INVALID_REQUEST, NO_SUCH_BUCKET, NO_SUCH_KEY,
    NO_SUCH_VERSION, PRECONDITION_FAILED, Refusals, expect_version,
};
use crate::draw::{Draw, INVALID_ID};
use crate::model::{Lookup, Model, Object, Version};

/// The object version that a copy reads, and the conditions that it must meet.
#[derive(Clone, Debug)]
pub(crate) struct CopySource {
    pub(crate) bucket: String,
    pub(crate) key: String,
    pub(crate) version: Option<String>,
    conditions: ReadConditions,
    pub(crate) customer_key: CustomerKey,
}

impl CopySource {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        // Most objects are inline, but only the others share their data with copies.
        let model = draw.model;
        let keys = model
            .buckets
            .get(&bucket)
            .into_iter()
            .flat_map(|known| known.keys.keys());
        let large = keys.filter(|key| {
            model
                .current(&bucket, key)
                .is_some_and(|object| object.body.len() > 16 << 10)
        });
        let key = match draw.one_of(large) {
            Some(key) if draw.chance(40) => key.clone(),
            _ => draw.known_key(&bucket),
        };
        let version = draw.version(&bucket, &key);
        Self {
            customer_key: CustomerKey::of(draw.model.find(&bucket, &key, version.as_deref()))
                .or_mistake(draw),
            conditions: ReadConditions::draw(draw, &bucket, &key, version.as_deref()),
            bucket,
            key,
            version,
        }
    }

    pub(crate) fn apply_to(&self, request: Request) -> Request {
        let key = encode(self.key.as_bytes(), true);
        let mut source = format!("/{}/{key}", self.bucket);
        if let Some(version) = &self.version {
            source = format!("{source}?versionId={version}");
        }
        let request = request.header("x-amz-copy-source", source);
        let request = self.customer_key.apply_to("x-amz-copy-source-", request);
        self.conditions.apply_to("x-amz-copy-source-", request)
    }

    /// Returns the source object, if it exists and is not a delete marker.
    pub(crate) fn find<'a>(&self, model: &'a Model) -> Option<(&'a Version, &'a Object)> {
        match model.find(&self.bucket, &self.key, self.version.as_deref()) {
            Lookup::Object(version, object) => Some((version, object)),
            _ => None,
        }
    }

    pub(crate) fn add_refusals(&self, refusals: &mut Refusals, model: &Model) {
        if !model.buckets.contains_key(&self.bucket) {
            refusals.add(NO_SUCH_BUCKET);
        }
        if self.version.as_deref() == Some(INVALID_ID) {
            refusals.add(INVALID_ARGUMENT);
            return;
        }
        match model.find(&self.bucket, &self.key, self.version.as_deref()) {
            Lookup::NoVersion => refusals.add(NO_SUCH_VERSION),
            Lookup::Marker(_) if self.version.is_some() => refusals.add(INVALID_REQUEST),
            Lookup::Marker(_) | Lookup::NoKey => refusals.add(NO_SUCH_KEY),
            Lookup::Object(version, object) => {
                let stored = object.settings.encryption;
                self.customer_key
                    .add_refusals(refusals, stored, ACCESS_DENIED);
                let verdict = self.conditions.evaluate(&object.etag, &version.modified);
                refusals.add_if(verdict != Verdict::Proceed, PRECONDITION_FAILED);
            }
        }
    }

    /// Checks which version the response names as the source.
    ///
    /// # Errors
    /// Returns a difference when the response names another version.
    pub(crate) fn check(&self, model: &Model, response: &Response) -> Result<(), Difference> {
        match self.find(model) {
            Some((version, _)) => {
                expect_version(response, "x-amz-copy-source-version-id", &version.id)
            }
            None => Ok(()),
        }
    }
}
