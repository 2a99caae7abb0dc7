//! `CreateMultipartUpload` and `AbortMultipartUpload`.

use std::collections::BTreeMap;

use cairn_dev_tests::checksum::Algorithm;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::encryption::CustomerKey;
use super::rows::expect_text;
use super::settings;
use crate::call::{
    Access, Call, CheckResult, Difference, ErrorForm, FollowUp, INVALID_REQUEST, NO_SUCH_UPLOAD,
    Refusals, child, root,
};
use crate::draw::Draw;
use crate::model::{ChecksumForm, Model, Settings, Upload};
use crate::observed_time::ObservedTime;

/// Checksum algorithms and types of new uploads.
const CHECKSUMS: &[(Algorithm, ChecksumForm)] = &[
    (Algorithm::Crc64Nvme, ChecksumForm::FullObject),
    (Algorithm::Crc32, ChecksumForm::FullObject),
    (Algorithm::Crc32, ChecksumForm::Composite),
    (Algorithm::Crc32c, ChecksumForm::Composite),
    (Algorithm::Sha256, ChecksumForm::Composite),
    (Algorithm::Sha512, ChecksumForm::Composite),
    (Algorithm::XxHash3, ChecksumForm::Composite),
];

/// Upload named in a request.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) bucket: String,
    pub(crate) key: String,
    pub(crate) id: String,
    customer_key: CustomerKey,
}

#[derive(Clone, Debug)]
pub(crate) struct CreateUpload {
    bucket: String,
    key: String,
    settings: Settings,
    checksum: Option<(Algorithm, ChecksumForm)>,
}

#[derive(Clone, Debug)]
pub(crate) struct AbortUpload {
    target: Target,
}

impl Target {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let (key, id) = draw.upload(&bucket);
        let needed = draw
            .model
            .upload(&bucket, &key, &id)
            .map(|upload| upload.settings.encryption.customer_key());
        let customer_key = needed.map_or_default(|key| key.or_mistake(draw));
        Self {
            bucket,
            key,
            id,
            customer_key,
        }
    }

    pub(crate) fn access(&self) -> Access {
        Access::key(&self.bucket, &self.key)
    }

    pub(crate) fn request(&self, method: &'static str) -> Request {
        let request =
            Request::key(method, &self.bucket, &self.key).query("uploadId", self.id.clone());
        self.customer_key.apply_to("x-amz-", request)
    }

    pub(crate) fn find<'a>(&self, model: &'a Model) -> Option<&'a Upload> {
        model.upload(&self.bucket, &self.key, &self.id)
    }

    pub(crate) fn find_mut<'a>(&self, model: &'a mut Model) -> Option<&'a mut Upload> {
        model.upload_mut(&self.bucket, &self.key, &self.id)
    }

    pub(crate) fn refusals(&self, model: &Model) -> Refusals {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        refusals.add_if(
            refusals.is_empty() && self.find(model).is_none(),
            NO_SUCH_UPLOAD,
        );
        refusals
    }

    /// Adds the error for the request's SSE-C key. A request that writes no part may omit the key, unless the
    /// upload has a checksum algorithm.
    pub(crate) fn add_key_refusals(
        &self,
        refusals: &mut Refusals,
        model: &Model,
        writes_part: bool,
    ) {
        if let Some(upload) = self.find(model)
            && (writes_part || upload.checksum.is_some() || self.customer_key.is_sent())
        {
            let stored = upload.settings.encryption;
            self.customer_key
                .add_refusals(refusals, stored, INVALID_REQUEST);
        }
    }
}

impl CreateUpload {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let key = draw.key(&bucket);
        Self {
            settings: draw.settings(&bucket),
            checksum: draw.chance(30).then(|| *draw.rng.choose(CHECKSUMS)),
            bucket,
            key,
        }
    }
}

impl Call for CreateUpload {
    fn access(&self) -> Access {
        Access::key(&self.bucket, &self.key)
    }

    fn request(&self) -> Request {
        let mut request = Request::key("POST", &self.bucket, &self.key).query("uploads", "");
        if let Some((algorithm, form)) = self.checksum {
            request = request
                .header("x-amz-checksum-algorithm", algorithm.name())
                .header("x-amz-checksum-type", form.name());
        }
        settings::apply(&self.settings, request)
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        settings::add_refusals(&mut refusals, &self.settings, model, &self.bucket);
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        self.settings.encryption.check(response)?;
        let root = root(response, "InitiateMultipartUploadResult")?;
        expect_text(&root, "Bucket", Some(&self.bucket))?;
        expect_text(&root, "Key", Some(&self.key))?;
        let id = child(&root, "UploadId")?;
        let newest_at_creation = model.newest_sequence(&self.bucket, &self.key);
        let Some(bucket) = model.buckets.get_mut(&self.bucket) else {
            return Ok(FollowUp::None);
        };
        let has_id = |uploads: &Vec<Upload>| uploads.iter().any(|upload| upload.id == id);
        if id.is_empty() || bucket.uploads.values().any(has_id) {
            return Err(Difference::new("UploadId", &"a new id", &id));
        }
        let uploads = bucket.uploads.entry(self.key.clone()).or_default();
        uploads.push(Upload {
            id: id.to_owned(),
            parts: BTreeMap::new(),
            settings: self.settings.clone(),
            checksum: self.checksum,
            initiated: ObservedTime::default(),
            newest_at_creation,
        });
        Ok(FollowUp::None)
    }
}

impl AbortUpload {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        Self {
            target: Target {
                customer_key: CustomerKey::default(),
                ..Target::draw(draw)
            },
        }
    }
}

impl Call for AbortUpload {
    fn access(&self) -> Access {
        self.target.access()
    }

    fn request(&self) -> Request {
        self.target.request("DELETE")
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let target = &self.target;
        if !target
            .refusals(model)
            .check(response, 204, ErrorForm::Document)?
        {
            model.close_upload(&target.bucket, &target.key, &target.id, None);
        }
        Ok(FollowUp::None)
    }
}
