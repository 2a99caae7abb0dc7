//! `ListMultipartUploads`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::{ListParameters, Row, expect_text, observe_time};
use crate::call::{
    Access, Call, CheckResult, Difference, ErrorForm, FollowUp, Refusals, expect_equal, root,
};
use crate::document::Element;
use crate::draw::Draw;
use crate::model::{Entry, Model, Page, Position, Upload};

#[derive(Clone, Debug)]
pub(crate) struct ListUploads {
    bucket: String,
    parameters: ListParameters,
    key_marker: String,
    /// Upload id marker, always the id of an open upload. AWS does not document where a listing continues
    /// after any other id.
    upload_marker: Option<String>,
    continues: bool,
}

impl ListUploads {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let mut key_marker = String::new();
        let mut upload_marker = None;
        match draw.below(10) {
            0..5 => {}
            5..7 => key_marker = draw.text(&bucket),
            _ => {
                let (key, id) = draw.upload(&bucket);
                if draw.model.upload(&bucket, &key, &id).is_some() {
                    // The server ignores an upload id marker without a key marker.
                    key_marker = if draw.chance(90) { key } else { String::new() };
                    upload_marker = Some(id);
                }
            }
        }
        Self {
            parameters: ListParameters {
                pattern: draw.pattern(&bucket),
                limit: draw.limit(),
                is_encoded: draw.chance(50),
            },
            continues: draw.chance(50),
            bucket,
            key_marker,
            upload_marker,
        }
    }

    /// Returns the upload id marker, or `None` if there is no key marker, in which case the server ignores
    /// it.
    fn upload_marker(&self) -> Option<&str> {
        let marker = self.upload_marker.as_deref();
        marker.filter(|_| !self.key_marker.is_empty())
    }

    fn page<'a>(&self, model: &'a Model) -> Page<&'a Upload> {
        let uploads = model
            .buckets
            .get(&self.bucket)
            .map(|bucket| &bucket.uploads);
        let rows = uploads.into_iter().flatten().flat_map(|(key, uploads)| {
            let rows = uploads.iter().enumerate();
            rows.map(|(at, upload)| (key.clone(), position(at), upload))
        });
        let of_key = uploads.and_then(|uploads| uploads.get(&self.key_marker));
        let after = self.upload_marker().and_then(|marker| {
            let at = of_key?.iter().position(|upload| upload.id == marker);
            at.map(position)
        });
        let limit = self.parameters.page_len();
        let after = (self.key_marker.as_str(), after);
        self.parameters.pattern.page(rows, after, limit)
    }

    fn check_page(&self, root: &Element, page: &Page<&Upload>) -> Result<(), Difference> {
        let row = |(key, upload): &(String, &Upload)| {
            let fields = [
                ("Key", key.as_str()),
                ("UploadId", &upload.id),
                ("StorageClass", upload.settings.listed_class()),
            ];
            let mut row = Row::new("Upload", &fields);
            if let Some((algorithm, form)) = upload.checksum {
                let fields = [
                    ("ChecksumAlgorithm", algorithm.name()),
                    ("ChecksumType", form.name()),
                ];
                row.fields.extend(Row::new("", &fields).fields);
            }
            row
        };
        let rows: Vec<Row> = page.rows.iter().map(row).collect();
        self.parameters.check(root, page, &rows, "MaxUploads")?;
        expect_text(root, "Bucket", Some(&self.bucket))?;
        self.parameters
            .expect_key(root, "KeyMarker", &self.key_marker)
    }

    fn next(
        &self,
        root: &Element,
        last: Option<&Entry<&Upload>>,
    ) -> Result<Option<Self>, Difference> {
        let Some(last) = last else {
            return Ok(None);
        };
        self.parameters
            .expect_key(root, "NextKeyMarker", last.text())?;
        let marker = match last {
            Entry::Row(_, upload) => Some(upload.id.clone()),
            Entry::Prefix(_) => None,
        };
        let returned = root.child("NextUploadIdMarker").unwrap_or_default();
        let expected = marker.as_deref().unwrap_or_default();
        expect_equal("NextUploadIdMarker", &expected, &returned)?;
        Ok(Some(Self {
            key_marker: last.text().to_owned(),
            upload_marker: marker,
            ..self.clone()
        }))
    }
}

impl Call for ListUploads {
    fn access(&self) -> Access {
        Access::Everything
    }

    fn request(&self) -> Request {
        let request = Request::new("GET", format!("/{}", self.bucket)).query("uploads", "");
        let mut request = self.parameters.apply_to(request, "max-uploads");
        if !self.key_marker.is_empty() {
            request = request.query("key-marker", self.key_marker.clone());
        }
        if let Some(marker) = &self.upload_marker {
            request = request.query("upload-id-marker", marker.clone());
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let refusals = Refusals::of_bucket(model, &self.bucket);
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        let root = root(response, "ListMultipartUploadsResult")?;
        let page = self.page(model);
        self.check_page(&root, &page)?;
        let next = self.next(&root, page.next.as_ref())?;
        let listed = page
            .rows
            .into_iter()
            .map(|(key, upload)| (key, upload.id.clone()));
        let listed: Vec<(String, String)> = listed.collect();
        for ((key, id), row) in listed.iter().zip(root.all("Upload")) {
            if let Some(upload) = model.upload_mut(&self.bucket, key, id) {
                observe_time(&mut upload.initiated, row, "Initiated")?;
            }
        }
        Ok(match next {
            Some(next) if self.continues => FollowUp::Immediate(Box::new(next)),
            _ => FollowUp::None,
        })
    }
}

/// Uploads of a key are listed oldest first.
fn position(at: usize) -> Position {
    Position(u64::try_from(at).unwrap_or(u64::MAX))
}
