//! `PutBucketVersioning` and `GetBucketVersioning`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::expect_text;
use crate::call::{Access, Call, CheckResult, ErrorForm, FollowUp, Refusals, root};
use crate::draw::Draw;
use crate::model::{Model, Versioning};

const INVALID_BUCKET_STATE: (u16, &str) = (409, "InvalidBucketState");

#[derive(Clone, Debug)]
pub(crate) struct PutVersioning {
    bucket: String,
    versioning: Versioning,
}

#[derive(Clone, Debug)]
pub(crate) struct GetVersioning {
    bucket: String,
}

impl PutVersioning {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let versioning = if draw.chance(60) {
            Versioning::Enabled
        } else {
            Versioning::Suspended
        };
        Self {
            bucket: draw.bucket(),
            versioning,
        }
    }
}

impl Call for PutVersioning {
    fn access(&self) -> Access {
        Access::Everything
    }

    fn request(&self) -> Request {
        let status = format!("<Status>{:?}</Status>", self.versioning);
        Request::new("PUT", format!("/{}", self.bucket))
            .query("versioning", "")
            .body(format!(
                "<VersioningConfiguration>{status}</VersioningConfiguration>"
            ))
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        let bucket = model.buckets.get_mut(&self.bucket);
        let is_locked = bucket.as_ref().is_some_and(|bucket| bucket.has_lock);
        let suspends = self.versioning == Versioning::Suspended;
        refusals.add_if(is_locked && suspends, INVALID_BUCKET_STATE);
        if !refusals.check(response, 200, ErrorForm::Document)?
            && let Some(bucket) = bucket
        {
            bucket.versioning = self.versioning;
        }
        Ok(FollowUp::None)
    }
}

impl GetVersioning {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        Self {
            bucket: draw.bucket(),
        }
    }
}

impl Call for GetVersioning {
    fn access(&self) -> Access {
        Access::Keys(Vec::new())
    }

    fn request(&self) -> Request {
        Request::new("GET", format!("/{}", self.bucket)).query("versioning", "")
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let refusals = Refusals::of_bucket(model, &self.bucket);
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        let root = root(response, "VersioningConfiguration")?;
        let versioning = model
            .buckets
            .get(&self.bucket)
            .map(|bucket| bucket.versioning);
        let status = match versioning {
            Some(Versioning::Enabled) => Some("Enabled"),
            Some(Versioning::Suspended) => Some("Suspended"),
            Some(Versioning::Never) | None => None,
        };
        expect_text(&root, "Status", status)?;
        Ok(FollowUp::None)
    }
}
