//! `DeleteObject`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use crate::call::{
    ACCESS_DENIED, Access, Call, CheckResult, ErrorForm, FollowUp, INVALID_ARGUMENT, NO_SUCH_KEY,
    PRECONDITION_FAILED, Refusals, expect_header, expect_version, new_version, quoted,
};
use crate::draw::{Draw, INVALID_ID};
use crate::model::{Lookup, Model, NULL, Versioning};

#[derive(Clone, Debug)]
pub(crate) struct DeleteObject {
    bucket: String,
    key: String,
    version: Option<String>,
    bypasses: bool,
    /// ETag for `If-Match`. It is not used together with a version, which AWS does not support.
    matches: Option<String>,
}

impl DeleteObject {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let key = draw.known_key(&bucket);
        let version = if draw.chance(25) {
            let versions = draw.model.versions(&bucket, &key).iter();
            draw.one_of(versions.map(|version| version.id.clone()))
        } else {
            draw.version(&bucket, &key)
        };
        let matches = (version.is_none() && draw.chance(10)).then(|| draw.etag(&bucket, &key));
        Self {
            bypasses: draw.chance(40),
            bucket,
            key,
            version,
            matches,
        }
    }

    /// Creates a call that deletes one version, bypassing governance retention.
    pub(crate) fn of(bucket: &str, key: &str, version: &str) -> Self {
        Self {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            version: Some(version.to_owned()),
            bypasses: true,
            matches: None,
        }
    }

    fn refusals(&self, model: &Model) -> Refusals {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        refusals.add_if(
            self.version.as_deref() == Some(INVALID_ID),
            INVALID_ARGUMENT,
        );
        let found = model.find(&self.bucket, &self.key, self.version.as_deref());
        if let Lookup::Object(_, object) = found {
            let is_named = self.version.is_some();
            refusals.add_if(is_named && object.is_locked(self.bypasses), ACCESS_DENIED);
            let fails = self
                .matches
                .as_ref()
                .is_some_and(|etag| *etag != object.etag);
            refusals.add_if(fails, PRECONDITION_FAILED);
        } else {
            refusals.add_if(refusals.is_empty() && self.matches.is_some(), NO_SUCH_KEY);
        }
        refusals
    }
}

impl Call for DeleteObject {
    fn access(&self) -> Access {
        Access::key(&self.bucket, &self.key)
    }

    fn request(&self) -> Request {
        let mut request = Request::key("DELETE", &self.bucket, &self.key);
        if let Some(version) = &self.version {
            request = request.query("versionId", version);
        }
        if self.bypasses {
            request = request.header("x-amz-bypass-governance-retention", "true");
        }
        if let Some(etag) = &self.matches {
            request = request.header("if-match", quoted(etag));
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        const MARKER: &str = "x-amz-delete-marker";
        const VERSION: &str = "x-amz-version-id";
        if self
            .refusals(model)
            .check(response, 204, ErrorForm::Document)?
        {
            return Ok(FollowUp::None);
        }
        let Some(bucket) = model.buckets.get_mut(&self.bucket) else {
            return Ok(FollowUp::None);
        };
        if let Some(id) = &self.version {
            let removed = bucket.remove(&self.key, id);
            let is_marker = removed.is_some_and(|removed| removed.object.is_none());
            expect_header(response, MARKER, is_marker.then_some("true"))?;
            expect_version(response, VERSION, id)?;
        } else if bucket.versioning == Versioning::Never {
            bucket.remove(&self.key, NULL);
            expect_header(response, MARKER, None)?;
            expect_version(response, VERSION, NULL)?;
        } else {
            expect_header(response, MARKER, Some("true"))?;
            let id = new_version(model, &self.bucket, response.header(VERSION))?;
            model.commit(&self.bucket, &self.key, &id, None);
        }
        Ok(FollowUp::None)
    }
}
