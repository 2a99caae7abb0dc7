//! `ListParts`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::{expect_list, expect_text, observe_time};
use super::upload::Target;
use crate::call::{Access, Call, CheckResult, Difference, ErrorForm, FollowUp, expect_equal, root};
use crate::document::Element;
use crate::draw::Draw;
use crate::model::{MAX_PAGE_LEN, Model, Upload};

#[derive(Clone, Debug)]
pub(crate) struct ListParts {
    target: Target,
    after: u16,
    limit: Option<usize>,
    continues: bool,
}

/// Number, ETag, length and checksum of a part.
type Row = (String, String, String, Option<String>);

impl ListParts {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let after = if draw.chance(70) { 0 } else { draw.below(6) };
        Self {
            target: Target::draw(draw),
            after: u16::try_from(after).unwrap_or(0),
            limit: draw.limit(),
            continues: draw.chance(60),
        }
    }

    fn rows(&self, upload: &Upload) -> Vec<(u16, Row)> {
        let parts = upload
            .parts
            .iter()
            .filter(|(number, _)| **number > self.after);
        let row = |(number, part): (&u16, &crate::model::Part)| {
            let checksum = upload
                .checksum
                .map(|(algorithm, _)| algorithm.value(&part.body.0));
            let etag = format!("\"{}\"", part.etag);
            let len = part.body.len().to_string();
            (*number, (number.to_string(), etag, len, checksum))
        };
        parts.map(row).collect()
    }

    fn check_fields(&self, root: &Element, upload: &Upload) -> Result<(), Difference> {
        let limit = self.limit.unwrap_or(MAX_PAGE_LEN).to_string();
        let checksum = upload.checksum;
        for (name, expected) in [
            ("Bucket", Some(self.target.bucket.as_str())),
            ("Key", Some(self.target.key.as_str())),
            ("UploadId", Some(self.target.id.as_str())),
            ("PartNumberMarker", Some(self.after.to_string().as_str())),
            ("MaxParts", Some(limit.as_str())),
            ("StorageClass", Some(upload.settings.listed_class())),
            (
                "ChecksumAlgorithm",
                checksum.map(|(algorithm, _)| algorithm.name()),
            ),
            ("ChecksumType", checksum.map(|(_, form)| form.name())),
        ] {
            expect_text(root, name, expected)?;
        }
        Ok(())
    }
}

impl Call for ListParts {
    fn access(&self) -> Access {
        self.target.access()
    }

    fn request(&self) -> Request {
        let mut request = self.target.request("GET");
        if self.after > 0 {
            request = request.query("part-number-marker", self.after.to_string());
        }
        if let Some(limit) = self.limit {
            request = request.query("max-parts", limit.to_string());
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = self.target.refusals(model);
        self.target.add_key_refusals(&mut refusals, model, false);
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        let Some(upload) = self.target.find_mut(model) else {
            return Ok(FollowUp::None);
        };
        let root = root(response, "ListPartsResult")?;
        self.check_fields(&root, upload)?;
        let mut rows = self.rows(upload);
        let limit = self.limit.unwrap_or(MAX_PAGE_LEN);
        let is_truncated = limit > 0 && rows.len() > limit;
        rows.truncate(limit);
        expect_text(&root, "IsTruncated", Some(&is_truncated.to_string()))?;
        let name = upload
            .checksum
            .map(|(algorithm, _)| format!("Checksum{}", algorithm.name()));
        let read = |part: &Element| {
            let text = |name: &str| part.child(name).unwrap_or_default().to_owned();
            let checksum = name.as_ref().and_then(|name| part.child(name));
            let checksum = checksum.map(str::to_owned);
            (text("PartNumber"), text("ETag"), text("Size"), checksum)
        };
        let actual: Vec<Row> = root.all("Part").map(read).collect();
        let (numbers, rows): (Vec<u16>, Vec<Row>) = rows.into_iter().unzip();
        expect_list("parts", &rows, &actual)?;
        for (number, row) in numbers.iter().zip(root.all("Part")) {
            if let Some(part) = upload.parts.get_mut(number) {
                observe_time(&mut part.modified, row, "LastModified")?;
            }
        }
        let Some(last) = numbers.last().filter(|_| is_truncated) else {
            return Ok(FollowUp::None);
        };
        let next = root.child("NextPartNumberMarker").map(str::to_owned);
        expect_equal("NextPartNumberMarker", &Some(last.to_string()), &next)?;
        let next = Self {
            after: *last,
            ..self.clone()
        };
        if self.continues {
            return Ok(FollowUp::Deferred(Box::new(next)));
        }
        Ok(FollowUp::None)
    }
}
