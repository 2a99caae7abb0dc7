//! `DeleteObjects`.

use std::collections::BTreeSet;

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::expect_list;
use crate::call::{
    ACCESS_DENIED, Access, Call, CheckResult, Difference, ErrorForm, FollowUp, NO_SUCH_BUCKET,
    Refusals, new_version, root,
};
use crate::document::Element;
use crate::draw::{Draw, INVALID_ID};
use crate::model::{Lookup, Model, NULL, Versioning};
use crate::text::{escaped, is_xml};

/// Maximum number of versions that one call removes from a bucket that is being emptied.
const DRAIN_BATCH: usize = 40;

#[derive(Clone, Debug)]
pub(crate) struct DeleteObjects {
    bucket: String,
    /// Keys and versions. At most one entry per key has no version, so that each new delete marker can be
    /// matched to its entry.
    entries: Vec<(String, Option<String>)>,
    is_quiet: bool,
    bypasses: bool,
}

/// Result of one entry: the key, the requested version, and the outcome. The outcome is an error code, or the
/// id of a delete marker if the entry created or removed one.
type DeleteResult = (String, Option<String>, Result<Option<String>, String>);

impl DeleteObjects {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let count = 1 + draw.below(6);
        let mut entries = BTreeSet::new();
        for _ in 0..count {
            let key = draw.known_key(&bucket);
            let version = draw.version(&bucket, &key);
            // AWS does not document whether an invalid version id fails the entry or the whole request.
            if is_xml(&key) && version.as_deref() != Some(INVALID_ID) {
                entries.insert((key, version));
            }
        }
        if entries.is_empty() {
            entries.insert(("absent".to_owned(), None));
        }
        // Quiet responses do not contain the ids of new delete markers.
        let bucket_now = draw.model.buckets.get(&bucket);
        let keeps = bucket_now.is_some_and(|bucket| bucket.versioning == Versioning::Enabled);
        let names = !keeps || entries.iter().all(|(_, version)| version.is_some());
        Self {
            is_quiet: names && draw.chance(30),
            bypasses: draw.chance(40),
            entries: entries.into_iter().collect(),
            bucket,
        }
    }

    /// Creates a call that removes versions from a bucket that is to be deleted. Returns `None` if none of
    /// the remaining keys can be written in XML.
    pub(crate) fn drain(model: &Model, bucket: &str) -> Option<Self> {
        let keys = &model.buckets.get(bucket)?.keys;
        let mut entries = Vec::new();
        for (key, versions) in keys.iter().filter(|(key, _)| is_xml(key)) {
            for version in versions {
                entries.push((key.clone(), Some(version.id.clone())));
            }
        }
        entries.truncate(DRAIN_BATCH);
        (!entries.is_empty()).then(|| Self {
            bucket: bucket.to_owned(),
            entries,
            is_quiet: false,
            bypasses: true,
        })
    }

    fn document(&self) -> String {
        let mut document = "<Delete>".to_owned();
        if self.is_quiet {
            document.push_str("<Quiet>true</Quiet>");
        }
        for (key, version) in &self.entries {
            let version = version.as_ref().map_or_else(String::new, |version| {
                format!("<VersionId>{version}</VersionId>")
            });
            document.push_str("<Object><Key>");
            document.push_str(&escaped(key));
            document.push_str("</Key>");
            document.push_str(&version);
            document.push_str("</Object>");
        }
        document.push_str("</Delete>");
        document
    }

    /// Deletes one entry from the model and returns the expected result. `returned` is the id of the delete
    /// marker that the server created.
    fn apply(
        &self,
        model: &mut Model,
        entry: &(String, Option<String>),
        returned: Option<&str>,
    ) -> Result<DeleteResult, Difference> {
        let (key, version) = entry;
        let outcome = |of| (key.clone(), version.clone(), of);
        if let Lookup::Object(_, object) = model.find(&self.bucket, key, version.as_deref())
            && version.is_some()
            && object.is_locked(self.bypasses)
        {
            return Ok(outcome(Err(ACCESS_DENIED.1.to_owned())));
        }
        let Some(bucket) = model.buckets.get_mut(&self.bucket) else {
            return Ok(outcome(Err(NO_SUCH_BUCKET.1.to_owned())));
        };
        if let Some(id) = version {
            let removed = bucket.remove(key, id);
            let is_marker = removed.is_some_and(|removed| removed.object.is_none());
            return Ok(outcome(Ok(is_marker.then(|| id.clone()))));
        }
        if bucket.versioning == Versioning::Never {
            bucket.remove(key, NULL);
            return Ok(outcome(Ok(None)));
        }
        let id = new_version(model, &self.bucket, returned)?;
        model.commit(&self.bucket, key, &id, None);
        Ok(outcome(Ok(Some(id))))
    }
}

impl Call for DeleteObjects {
    fn access(&self) -> Access {
        let accessed = |(key, _): &(String, _)| (self.bucket.clone(), key.clone());
        Access::Keys(self.entries.iter().map(accessed).collect())
    }

    fn request(&self) -> Request {
        let document = self.document();
        let request = Request::new("POST", format!("/{}", self.bucket))
            .query("delete", "")
            .header("content-md5", md5_base64(document.as_bytes()))
            .body(document);
        if self.bypasses {
            return request.header("x-amz-bypass-governance-retention", "true");
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let refusals = Refusals::of_bucket(model, &self.bucket);
        // In a 200 response, error codes describe individual entries, not the request as a whole.
        if !refusals.is_empty() || response.status != 200 {
            refusals.check(response, 200, ErrorForm::Document)?;
            return Ok(FollowUp::None);
        }
        let root = root(response, "DeleteResult")?;
        let mut actual: Vec<DeleteResult> = root.children.iter().map(read_result).collect();
        let mut expected = Vec::new();
        for entry in &self.entries {
            let made = actual
                .iter()
                .find(|(key, version, _)| (key, version) == (&entry.0, &entry.1));
            let made = made.and_then(|(_, _, outcome)| outcome.as_ref().ok()?.clone());
            let returned = made.as_deref().filter(|_| entry.1.is_none());
            let outcome = self.apply(model, entry, returned)?;
            if !self.is_quiet || outcome.2.is_err() {
                expected.push(outcome);
            }
        }
        actual.sort();
        expected.sort();
        expect_list("entries of the response", &expected, &actual)?;
        Ok(FollowUp::None)
    }
}

fn read_result(entry: &Element) -> DeleteResult {
    let text = |name: &str| entry.child(name).map(str::to_owned);
    let of = if entry.name == "Error" {
        Err(text("Code").unwrap_or_default())
    } else {
        let marker = text("DeleteMarker").filter(|marker| marker == "true");
        Ok(marker.and_then(|_| text("DeleteMarkerVersionId")))
    };
    (text("Key").unwrap_or_default(), text("VersionId"), of)
}
