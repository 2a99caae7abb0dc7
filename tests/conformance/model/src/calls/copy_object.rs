//! `CopyObject`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::conditions::WriteCondition;
use super::copy_source::CopySource;
use super::rows::observe_time;
use super::settings;
use crate::call::{
    Access, Call, CheckResult, ErrorForm, FollowUp, INVALID_REQUEST, Refusals, new_version, quoted,
    root,
};
use crate::draw::Draw;
use crate::model::{Encryption, Model, Object, Settings};

/// Length up to which the copy of a multipart object never has parts.
const JOINED_LEN_MAX: usize = 16 << 20;

#[derive(Clone, Debug)]
pub(crate) struct CopyObject {
    bucket: String,
    key: String,
    source: CopySource,
    replaces_headers: bool,
    replaces_tags: bool,
    settings: Settings,
    condition: WriteCondition,
}

impl CopyObject {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let source = CopySource::draw(draw);
        let (bucket, key) = if draw.chance(12) {
            (source.bucket.clone(), source.key.clone())
        } else {
            let bucket = if draw.chance(50) {
                source.bucket.clone()
            } else {
                draw.bucket()
            };
            let key = draw.key(&bucket);
            (bucket, key)
        };
        Self {
            replaces_headers: draw.chance(40),
            replaces_tags: draw.chance(40),
            settings: draw.settings(&bucket),
            condition: WriteCondition::draw(draw, &bucket, &key),
            bucket,
            key,
            source,
        }
    }

    fn refusals(&self, model: &Model) -> Refusals {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        self.source.add_refusals(&mut refusals, model);
        self.condition
            .add_refusals(&mut refusals, model, &self.bucket, &self.key);
        settings::add_refusals(&mut refusals, &self.settings, model, &self.bucket);
        // Copying an object to itself requires a change, except when the source is a named version.
        let is_same = (&self.bucket, &self.key) == (&self.source.bucket, &self.source.key);
        let changes = self.replaces_headers
            || self.settings.storage_class.is_some()
            || self.settings.encryption != Encryption::Unspecified
            || (self.source.find(model))
                .is_some_and(|(_, object)| object.settings.encryption == Encryption::Kms)
            || self.source.customer_key.is_sent()
            || self.source.version.is_some();
        refusals.add_if(is_same && !changes, INVALID_REQUEST);
        refusals
    }

    /// Returns the settings of the copy. Its locks, storage class and encryption come from the request.
    fn copied_settings(&self, original: &Object) -> Settings {
        let mut settings = self.settings.clone();
        if !self.replaces_headers {
            settings.headers.clone_from(&original.settings.headers);
        }
        if !self.replaces_tags {
            settings.tags.clone_from(&original.settings.tags);
        }
        settings
    }
}

impl Call for CopyObject {
    fn access(&self) -> Access {
        let target = (self.bucket.clone(), self.key.clone());
        let source = (self.source.bucket.clone(), self.source.key.clone());
        Access::Keys(vec![target, source])
    }

    fn request(&self) -> Request {
        let request = Request::key("PUT", &self.bucket, &self.key);
        let mut request = self.source.apply_to(self.condition.apply_to(request));
        if self.replaces_headers {
            request = request.header("x-amz-metadata-directive", "REPLACE");
        }
        if self.replaces_tags {
            request = request.header("x-amz-tagging-directive", "REPLACE");
        }
        let mut sent = self.settings.clone();
        if !self.replaces_headers {
            sent.headers.clear();
        }
        if !self.replaces_tags {
            sent.tags.clear();
        }
        settings::apply(&sent, request)
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        if self
            .refusals(model)
            .check(response, 200, ErrorForm::MayFollow200)?
        {
            return Ok(FollowUp::None);
        }
        self.source.check(model, response)?;
        let Some((_, original)) = self.source.find(model) else {
            return Ok(FollowUp::None);
        };
        let root = root(response, "CopyObjectResult")?;
        let encryption = self.settings.encryption;
        encryption.check(response)?;
        let keeps_parts = self.bucket == self.source.bucket
            && self.key != self.source.key
            && !original.parts.is_empty()
            && original.body.len() > JOINED_LEN_MAX
            && root.child("ETag") == Some(quoted(&original.etag).as_str());
        let settings = self.copied_settings(original);
        let copied = if keeps_parts {
            Object {
                settings,
                ..original.clone()
            }
        } else {
            let etag = encryption.new_etag(&original.body, root.child("ETag"))?;
            let algorithm = original.checksum.as_ref().map(|kept| kept.algorithm);
            Object::whole(original.body.clone(), etag, settings, algorithm)
        };
        let returned = response.header("x-amz-version-id");
        let id = new_version(model, &self.bucket, returned)?;
        model.commit(&self.bucket, &self.key, &id, Some(copied));
        if let Some(version) = model.find_mut(&self.bucket, &self.key, None) {
            observe_time(&mut version.modified, &root, "LastModified")?;
        }
        Ok(FollowUp::None)
    }
}
