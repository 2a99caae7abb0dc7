//! `CompleteMultipartUpload`.

use std::fmt::Write as _;

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::conditions::WriteCondition;
use super::part::MIN_PART_BYTES;
use super::rows::expect_text;
use super::upload::Target;
use crate::call::{
    Access, Call, CheckResult, Difference, ErrorForm, FollowUp, NO_SUCH_UPLOAD, Refusals, child,
    expect_equal, expect_version, new_version, quoted, root,
};
use crate::document::Element;
use crate::draw::{Draw, OTHER_ETAG};
use crate::model::{ChecksumForm, Encryption, Model, Object, Upload};

const MALFORMED: (u16, &str) = (400, "MalformedXML");
const INVALID_PART: (u16, &str) = (400, "InvalidPart");
const INVALID_PART_ORDER: (u16, &str) = (400, "InvalidPartOrder");
const CONFLICT: (u16, &str) = (409, "ConditionalRequestConflict");
const TOO_SMALL: (u16, &str) = (400, "EntityTooSmall");

#[derive(Clone, Debug)]
pub(crate) struct CompleteUpload {
    target: Target,
    /// Numbers and ETags of the parts, in the order of the request.
    parts: Vec<(u16, String)>,
    /// Element name and value of each part's checksum, if the upload requires part checksums.
    checksums: Vec<(String, String)>,
    condition: WriteCondition,
}

impl CompleteUpload {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let mut target = Target::draw(draw);
        let has_none = |upload: &Upload| upload.parts.is_empty();
        if target.find(draw.model).is_some_and(has_none) {
            // Draws another upload, because completing one without parts would test very little.
            target = Target::draw(draw);
        }
        let bucket = draw.model.buckets.get(&target.bucket);
        let closed = bucket.into_iter().flat_map(|bucket| &bucket.closed_uploads);
        let mut closed = closed.filter(|closed| closed.id == target.id && closed.key == target.key);
        let completed = closed.next().and_then(|closed| closed.completed.clone());
        let Some(upload) = target.find(draw.model) else {
            // Repeats an earlier completion, or completes an upload that was aborted or never existed.
            let parts = completed.map(|(_, parts)| parts);
            return Self {
                target,
                parts: parts.unwrap_or_else(|| vec![(1, OTHER_ETAG.to_owned())]),
                checksums: Vec::new(),
                condition: WriteCondition::Always,
            };
        };
        let parts = draw_parts(draw, upload);
        Self {
            checksums: checksums(upload, &parts),
            condition: WriteCondition::draw(draw, &target.bucket, &target.key),
            target,
            parts,
        }
    }

    fn document(&self) -> String {
        let mut document = "<CompleteMultipartUpload>".to_owned();
        for (at, (number, etag)) in self.parts.iter().enumerate() {
            let checksum = self
                .checksums
                .get(at)
                .map_or_else(String::new, |(name, value)| {
                    format!("<{name}>{value}</{name}>")
                });
            let etag = format!("<ETag>&quot;{etag}&quot;</ETag>");
            let part = write!(
                document,
                "<Part><PartNumber>{number}</PartNumber>{etag}{checksum}</Part>"
            );
            part.expect("writing to a string does not fail");
        }
        document.push_str("</CompleteMultipartUpload>");
        document
    }

    fn numbers(&self) -> Vec<u16> {
        self.parts.iter().map(|(number, _)| *number).collect()
    }

    fn add_refusals(&self, refusals: &mut Refusals, upload: &Upload) {
        refusals.add_if(self.parts.is_empty(), MALFORMED);
        let numbers = self.numbers();
        let ascends = numbers.is_sorted_by(|left, right| left < right);
        refusals.add_if(!ascends, INVALID_PART_ORDER);
        let is_there = |(number, etag): &(u16, String)| {
            let part = upload.parts.get(number);
            part.is_some_and(|part| part.etag == *etag)
        };
        refusals.add_if(!self.parts.iter().all(is_there), INVALID_PART);
        let lens = numbers.iter().rev().skip(1).filter_map(|number| {
            let part = upload.parts.get(number)?;
            u64::try_from(part.body.len()).ok()
        });
        let mut small = lens.filter(|len| *len < MIN_PART_BYTES);
        refusals.add_if(small.next().is_some(), TOO_SMALL);
    }

    fn check_object(
        &self,
        root: &Element,
        object: &Object,
        has_checksum: bool,
    ) -> Result<(), Difference> {
        expect_text(root, "Bucket", Some(&self.target.bucket))?;
        expect_text(root, "Key", Some(&self.target.key))?;
        expect_equal(
            "ETag",
            &quoted(&object.etag).as_str(),
            &child(root, "ETag")?,
        )?;
        if let Some(checksum) = &object.checksum {
            let name = format!("Checksum{}", checksum.algorithm.name());
            expect_text(root, &name, has_checksum.then_some(checksum.value.as_str()))?;
        }
        Ok(())
    }

    /// Checks the response for an upload that is no longer open. If the upload was completed and its version
    /// still exists, repeating the same request must return the original response.
    fn check_closed(&self, model: &Model, response: &Response) -> CheckResult {
        let target = &self.target;
        let bucket = model.buckets.get(&target.bucket);
        let closed = bucket.into_iter().flat_map(|bucket| &bucket.closed_uploads);
        let mut closed = closed.filter(|closed| closed.id == target.id && closed.key == target.key);
        let completed = closed.next().and_then(|closed| closed.completed.clone());
        let sequence = completed
            .filter(|(_, parts)| *parts == self.parts)
            .map(|(sequence, _)| sequence);
        let versions = model.versions(&target.bucket, &target.key).iter();
        let mut versions = versions.filter(|version| Some(version.sequence) == sequence);
        let version = versions.next();
        let mut refusals = Refusals::of_bucket(model, &target.bucket);
        refusals.add_if(refusals.is_empty() && version.is_none(), NO_SUCH_UPLOAD);
        if refusals.check(response, 200, ErrorForm::MayFollow200)? {
            return Ok(FollowUp::None);
        }
        if let Some(version) = version
            && let Some(object) = &version.object
        {
            let root = root(response, "CompleteMultipartUploadResult")?;
            self.check_object(&root, object, true)?;
            expect_version(response, "x-amz-version-id", &version.id)?;
        }
        Ok(FollowUp::None)
    }
}

impl Call for CompleteUpload {
    fn access(&self) -> Access {
        self.target.access()
    }

    fn request(&self) -> Request {
        let request = self.target.request("POST").body(self.document());
        self.condition.apply_to(request)
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let target = &self.target;
        let Some(upload) = target.find(model) else {
            return self.check_closed(model, response);
        };
        let mut refusals = Refusals::default();
        self.condition
            .add_refusals(&mut refusals, model, &target.bucket, &target.key);
        let condition_holds = self.condition != WriteCondition::Always && refusals.is_empty();
        let has_changed =
            model.newest_sequence(&target.bucket, &target.key) != upload.newest_at_creation;
        refusals.add_if(condition_holds && has_changed, CONFLICT);
        self.add_refusals(&mut refusals, upload);
        target.add_key_refusals(&mut refusals, model, false);
        if refusals.check(response, 200, ErrorForm::MayFollow200)? {
            return Ok(FollowUp::None);
        }
        let Some(object) = upload.object(&self.numbers()) else {
            return Ok(FollowUp::None);
        };
        let root = root(response, "CompleteMultipartUploadResult")?;
        let needs_key = matches!(
            upload.settings.encryption,
            Encryption::Kms | Encryption::Customer(_)
        );
        self.check_object(&root, &object, upload.checksum.is_some() || !needs_key)?;
        let returned = response.header("x-amz-version-id");
        let id = new_version(model, &target.bucket, returned)?;
        let sequence = model.commit(&target.bucket, &target.key, &id, Some(object));
        let completed = Some((sequence, self.parts.clone()));
        model.close_upload(&target.bucket, &target.key, &target.id, completed);
        Ok(FollowUp::None)
    }
}

/// Draws a list of parts: mostly a valid one, otherwise a list with an error.
fn draw_parts(draw: &mut Draw<'_>, upload: &Upload) -> Vec<(u16, String)> {
    let mut all: Vec<(u16, String)> = Vec::new();
    let mut good: Vec<(u16, String)> = Vec::new();
    for (number, part) in &upload.parts {
        let listed = (*number, part.etag.clone());
        // Only the last part may be smaller than the minimum.
        if part.body.len() >= usize::try_from(MIN_PART_BYTES).unwrap_or(usize::MAX) {
            good.push(listed.clone());
        }
        all.push(listed);
    }
    if let Some(last) = draw.one_of(all.iter()) {
        good.retain(|(number, _)| *number < last.0);
        good.push(last.clone());
    }
    match draw.below(20) {
        0..14 => good,
        14..16 => all,
        16 => all.into_iter().rev().collect(),
        17 => {
            good.push((9_999, OTHER_ETAG.to_owned()));
            good
        }
        18 => {
            if let Some((_, etag)) = good.last_mut() {
                OTHER_ETAG.clone_into(etag);
            }
            good
        }
        _ => good.iter().chain(&good).cloned().collect(),
    }
}

/// Returns a checksum element for each listed part; none for uploads without a composite checksum.
fn checksums(upload: &Upload, parts: &[(u16, String)]) -> Vec<(String, String)> {
    let Some((algorithm, ChecksumForm::Composite)) = upload.checksum else {
        return Vec::new();
    };
    let name = format!("Checksum{}", algorithm.name());
    let value = |(number, _): &(u16, String)| {
        let body = upload.parts.get(number).map(|part| part.body.0.clone());
        (name.clone(), algorithm.value(&body.unwrap_or_default()))
    };
    parts.iter().map(value).collect()
}
