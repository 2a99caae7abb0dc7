//! `PutObject`.

use cairn_dev_tests::checksum::Algorithm;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::conditions::WriteCondition;
use super::settings;
use crate::call::{
    Access, Call, CheckResult, ErrorForm, FollowUp, Refusals, expect_header, new_version,
};
use crate::draw::Draw;
use crate::model::{Body, Model, Object, Settings};

#[derive(Clone, Debug)]
pub(crate) struct PutObject {
    bucket: String,
    key: String,
    body: Body,
    settings: Settings,
    algorithm: Option<Algorithm>,
    condition: WriteCondition,
}

impl PutObject {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let key = draw.key(&bucket);
        Self {
            condition: WriteCondition::draw(draw, &bucket, &key),
            body: draw.body(),
            settings: draw.settings(&bucket),
            algorithm: draw.algorithm(),
            bucket,
            key,
        }
    }
}

impl Call for PutObject {
    fn access(&self) -> Access {
        Access::key(&self.bucket, &self.key)
    }

    fn request(&self) -> Request {
        let request = Request::key("PUT", &self.bucket, &self.key).body(self.body.0.clone());
        let mut request = self
            .condition
            .apply_to(settings::apply(&self.settings, request));
        if let Some(algorithm) = self.algorithm {
            request = request.header(algorithm.header(), algorithm.value(&self.body.0));
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        self.condition
            .add_refusals(&mut refusals, model, &self.bucket, &self.key);
        settings::add_refusals(&mut refusals, &self.settings, model, &self.bucket);
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        let encryption = self.settings.encryption;
        encryption.check(response)?;
        let etag = encryption.new_etag(&self.body, response.header("etag"))?;
        let object = Object::whole(
            self.body.clone(),
            etag,
            self.settings.clone(),
            self.algorithm,
        );
        if let Some(algorithm) = self.algorithm {
            let value = algorithm.value(&self.body.0);
            expect_header(response, algorithm.header(), Some(&value))?;
        }
        let returned = response.header("x-amz-version-id");
        let version = new_version(model, &self.bucket, returned)?;
        model.commit(&self.bucket, &self.key, &version, Some(object));
        Ok(FollowUp::None)
    }
}
