//! `UploadPart` and `UploadPartCopy`.

use std::ops::Range;

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::copy_source::CopySource;
use super::rows::observe_time;
use super::upload::Target;
use crate::call::{
    Access, Call, CheckResult, Difference, ErrorForm, FollowUp, INVALID_ARGUMENT, INVALID_REQUEST,
    Refusals, expect_header, root,
};
use crate::draw::Draw;
use crate::model::{Body, Model, Part, Upload};

/// Minimum length of every part except the last.
pub(crate) const MIN_PART_BYTES: u64 = 5 * 1024 * 1024;

#[derive(Clone, Debug)]
pub(crate) struct UploadPart {
    target: Target,
    number: u16,
    body: Body,
    /// Header and value of the part's checksum, if the upload has a checksum algorithm.
    checksum: Option<(&'static str, String)>,
}

#[derive(Clone, Debug)]
pub(crate) struct UploadPartCopy {
    target: Target,
    number: u16,
    source: CopySource,
    range: Option<Range<usize>>,
}

/// Draws a part number: mostly a small one, rarely an invalid one.
fn draw_number(draw: &mut Draw<'_>) -> u16 {
    match draw.below(40) {
        0 => 0,
        1 => 10_001,
        2..4 => 10_000,
        other => u16::try_from(1 + other % 4).unwrap_or(1),
    }
}

fn refusals(target: &Target, number: u16, model: &Model) -> Refusals {
    let mut refusals = target.refusals(model);
    target.add_key_refusals(&mut refusals, model, true);
    refusals.add_if(!(1..=10_000).contains(&number), INVALID_ARGUMENT);
    refusals
}

fn put_part_request(target: &Target, number: u16) -> Request {
    target
        .request("PUT")
        .query("partNumber", number.to_string())
}

/// Checks the encryption and the ETag in the response for a part, and returns the part.
fn new_part(
    upload: &Upload,
    body: Body,
    response: &Response,
    etag: Option<&str>,
) -> Result<Part, Difference> {
    let encryption = upload.settings.encryption;
    encryption.check(response)?;
    let etag = encryption.new_etag(&body, etag)?;
    Ok(Part::new(body, etag))
}

impl UploadPart {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let target = Target::draw(draw);
        let body = if draw.chance(3) {
            let len = MIN_PART_BYTES - 1 + draw.rng.below(3);
            Body::from_seed(draw.rng.below(u64::MAX), len)
        } else if draw.chance(2) {
            // Long enough for copies to share the parts.
            Body::from_seed(draw.rng.below(u64::MAX), (16 << 20) + 1)
        } else {
            draw.body()
        };
        let checksum = target.find(draw.model).and_then(|upload| upload.checksum);
        Self {
            number: draw_number(draw),
            checksum: checksum.map(|(algorithm, _)| (algorithm.header(), algorithm.value(&body.0))),
            target,
            body,
        }
    }
}

impl Call for UploadPart {
    fn access(&self) -> Access {
        self.target.access()
    }

    fn request(&self) -> Request {
        let request = put_part_request(&self.target, self.number).body(self.body.0.clone());
        match &self.checksum {
            None => request,
            Some((name, value)) => request.header(name, value.clone()),
        }
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let refusals = refusals(&self.target, self.number, model);
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        if let Some((name, value)) = &self.checksum {
            expect_header(response, name, Some(value))?;
        }
        if let Some(upload) = self.target.find_mut(model) {
            let part = new_part(upload, self.body.clone(), response, response.header("etag"))?;
            upload.parts.insert(self.number, part);
        }
        Ok(FollowUp::None)
    }
}

impl UploadPartCopy {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let target = Target::draw(draw);
        let source = CopySource::draw(draw);
        let len = source.find(draw.model).map(|(_, object)| object.body.len());
        let range = len.filter(|len| *len > 0 && draw.chance(50)).map(|len| {
            let first = draw.below(len + 1);
            let second = draw.below(len);
            first.min(second)..first.max(second) + 1
        });
        Self {
            number: draw_number(draw),
            target,
            source,
            range,
        }
    }
}

impl Call for UploadPartCopy {
    fn access(&self) -> Access {
        let target = (self.target.bucket.clone(), self.target.key.clone());
        let source = (self.source.bucket.clone(), self.source.key.clone());
        Access::Keys(vec![target, source])
    }

    fn request(&self) -> Request {
        let request = self
            .source
            .apply_to(put_part_request(&self.target, self.number));
        match &self.range {
            None => request,
            Some(range) => {
                let range = format!("bytes={}-{}", range.start, range.end - 1);
                request.header("x-amz-copy-source-range", range)
            }
        }
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = refusals(&self.target, self.number, model);
        self.source.add_refusals(&mut refusals, model);
        let original = self
            .source
            .find(model)
            .map(|(_, object)| object.body.clone());
        let body = original.unwrap_or_else(|| Body::from_seed(0, 0));
        let range = self.range.clone().unwrap_or(0..body.len());
        let beyond_end = if range.start < body.len() {
            INVALID_ARGUMENT
        } else {
            INVALID_REQUEST
        };
        refusals.add_if(range.end > body.len(), beyond_end);
        if refusals.check(response, 200, ErrorForm::MayFollow200)? {
            return Ok(FollowUp::None);
        }
        self.source.check(model, response)?;
        let root = root(response, "CopyPartResult")?;
        if let Some(upload) = self.target.find_mut(model) {
            let mut part = new_part(
                upload,
                Body(body.slice(range)),
                response,
                root.child("ETag"),
            )?;
            observe_time(&mut part.modified, &root, "LastModified")?;
            upload.parts.insert(self.number, part);
        }
        Ok(FollowUp::None)
    }
}
