//! `RenameObject`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::encode;

use super::conditions::{ReadConditions, Verdict};
use crate::call::{
    Access, Call, CheckResult, ErrorForm, FollowUp, NO_SUCH_KEY, PRECONDITION_FAILED, Refusals,
};
use crate::draw::Draw;
use crate::model::{Lookup, Model, NULL, Versioning};

#[derive(Clone, Debug)]
pub(crate) struct RenameObject {
    bucket: String,
    from: String,
    to: String,
    on_source: ReadConditions,
    on_target: ReadConditions,
    token: Option<u64>,
}

impl RenameObject {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let model = draw.model;
        let unversioned = model
            .buckets
            .iter()
            .filter(|(_, bucket)| bucket.versioning == Versioning::Never);
        let bucket = match draw.one_of(unversioned) {
            Some((name, _)) if draw.chance(90) => name.clone(),
            _ => draw.bucket(),
        };
        let from = draw.known_key(&bucket);
        let to = draw.key(&bucket);
        Self {
            on_source: ReadConditions::draw(draw, &bucket, &from, None),
            on_target: ReadConditions::draw(draw, &bucket, &to, None),
            token: draw.chance(50).then(|| draw.rng.below(u64::MAX)),
            bucket,
            from,
            to,
        }
    }

    fn refusals(&self, model: &Model) -> Refusals {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        let bucket = model.buckets.get(&self.bucket);
        let is_versioned = bucket.is_some_and(|bucket| bucket.versioning != Versioning::Never);
        refusals.add_if(is_versioned, (501, "NotImplemented"));
        refusals.add_if(
            model.current(&self.bucket, &self.from).is_none(),
            NO_SUCH_KEY,
        );
        for (key, conditions) in [(&self.from, &self.on_source), (&self.to, &self.on_target)] {
            if let Lookup::Object(version, object) = model.find(&self.bucket, key, None) {
                let verdict = conditions.evaluate(&object.etag, &version.modified);
                refusals.add_if(verdict != Verdict::Proceed, PRECONDITION_FAILED);
            } else {
                conditions.add_refusals_without_object(&mut refusals);
            }
        }
        refusals
    }
}

impl Call for RenameObject {
    fn access(&self) -> Access {
        let keys = [&self.from, &self.to].map(|key| (self.bucket.clone(), key.clone()));
        Access::Keys(keys.into())
    }

    fn request(&self) -> Request {
        let source = format!("/{}/{}", self.bucket, encode(self.from.as_bytes(), true));
        let mut request = Request::key("PUT", &self.bucket, &self.to)
            .query("renameObject", "")
            .header("x-amz-rename-source", source);
        if let Some(token) = self.token {
            request = request.header("x-amz-client-token", token.to_string());
        }
        let request = self.on_source.apply_to("x-amz-rename-source-", request);
        self.on_target.apply_to("", request)
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        if self
            .refusals(model)
            .check(response, 200, ErrorForm::Document)?
            || self.from == self.to
        {
            return Ok(FollowUp::None);
        }
        let bucket = model.buckets.get_mut(&self.bucket);
        if let Some(old) = bucket.and_then(|bucket| bucket.remove(&self.from, NULL)) {
            model.commit(&self.bucket, &self.to, NULL, old.object);
            if let Some(new) = model.find_mut(&self.bucket, &self.to, None) {
                new.modified = old.modified;
            }
        }
        Ok(FollowUp::None)
    }
}
