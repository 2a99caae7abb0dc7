//! `ListObjects` and `ListObjectsV2`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::{ListParameters, Row, expect_text, observe_time};
use crate::call::{
    Access, Call, CheckResult, Difference, ErrorForm, FollowUp, NextPage, Refusals, child, root,
};
use crate::document::Element;
use crate::draw::Draw;
use crate::model::{Model, Object, Page, Position};

#[derive(Clone, Debug)]
pub(crate) struct ListObjects {
    bucket: String,
    parameters: ListParameters,
    /// `true` for `ListObjects`, which continues by marker; `false` for `ListObjectsV2`, which continues by
    /// token.
    is_first_version: bool,
    /// Value of `marker` or `start-after`; empty: the parameter is not sent.
    after: String,
    /// Continuation token and the key that it continues after.
    token: Option<(String, String)>,
    next_page: NextPage,
}

impl ListObjects {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let after = if draw.chance(60) {
            String::new()
        } else {
            draw.text(&bucket)
        };
        Self {
            parameters: ListParameters {
                pattern: draw.pattern(&bucket),
                limit: draw.limit(),
                is_encoded: draw.chance(50),
            },
            is_first_version: draw.chance(40),
            after,
            token: None,
            next_page: NextPage::draw(draw),
            bucket,
        }
    }

    /// Creates a call that lists all pages of a bucket's objects.
    pub(crate) fn all(bucket: &str, limit: usize) -> Self {
        Self {
            bucket: bucket.to_owned(),
            parameters: ListParameters {
                pattern: crate::model::Pattern::default(),
                limit: Some(limit),
                is_encoded: true,
            },
            is_first_version: false,
            after: String::new(),
            token: None,
            next_page: NextPage::Immediately,
        }
    }

    fn page<'a>(&self, model: &'a Model) -> Page<&'a Object> {
        let keys = model
            .buckets
            .get(&self.bucket)
            .map(|bucket| bucket.keys.keys());
        let rows = keys.into_iter().flatten().filter_map(|key| {
            let object = model.current(&self.bucket, key)?;
            Some((key.clone(), Position(0), object))
        });
        let after = self.token.as_ref().map_or(&self.after, |(_, after)| after);
        let limit = self.parameters.page_len();
        self.parameters.pattern.page(rows, (after, None), limit)
    }

    fn check_page(&self, root: &Element, page: &Page<&Object>) -> Result<(), Difference> {
        let row = |(key, object): &(String, &Object)| {
            let mut row = Row::new("Contents", &[("Key", key)]);
            row.describe(object);
            row
        };
        let rows: Vec<Row> = page.rows.iter().map(row).collect();
        self.parameters.check(root, page, &rows, "MaxKeys")?;
        expect_text(root, "Name", Some(&self.bucket))?;
        if self.is_first_version {
            return self.parameters.expect_key(root, "Marker", &self.after);
        }
        let count = (page.rows.len() + page.prefixes.len()).to_string();
        expect_text(root, "KeyCount", Some(&count))?;
        let token = self.token.as_ref().map(|(token, _)| token.as_str());
        expect_text(root, "ContinuationToken", token)?;
        match token {
            None if !self.after.is_empty() => {
                self.parameters.expect_key(root, "StartAfter", &self.after)
            }
            _ => Ok(()),
        }
    }

    /// Returns the call for the next page. `ListObjects` returns `NextMarker` only if the request has a
    /// delimiter. Otherwise, the client continues after the last key.
    fn next(&self, root: &Element, last: Option<&str>) -> Result<Option<Self>, Difference> {
        let mut next = self.clone();
        if self.is_first_version {
            match last.filter(|_| !self.parameters.pattern.delimiter.is_empty()) {
                Some(last) => self.parameters.expect_key(root, "NextMarker", last)?,
                None => expect_text(root, "NextMarker", None)?,
            }
            last.unwrap_or_default().clone_into(&mut next.after);
        } else if let Some(last) = last {
            let token = child(root, "NextContinuationToken")?;
            next.token = Some((token.to_owned(), last.to_owned()));
        } else {
            expect_text(root, "NextContinuationToken", None)?;
        }
        Ok(last.map(|_| next))
    }
}

impl Call for ListObjects {
    fn access(&self) -> Access {
        Access::Everything
    }

    fn request(&self) -> Request {
        let request = Request::new("GET", format!("/{}", self.bucket));
        let mut request = self.parameters.apply_to(request, "max-keys");
        let marker = if self.is_first_version {
            "marker"
        } else {
            request = request.query("list-type", "2");
            "start-after"
        };
        if !self.after.is_empty() {
            request = request.query(marker, self.after.clone());
        }
        if let Some((token, _)) = &self.token {
            request = request.query("continuation-token", token.clone());
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let refusals = Refusals::of_bucket(model, &self.bucket);
        if refusals.check(response, 200, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        let root = root(response, "ListBucketResult")?;
        let page = self.page(model);
        self.check_page(&root, &page)?;
        let last = page.next.as_ref().map(crate::model::Entry::text);
        let next = self.next(&root, last)?;
        let keys: Vec<String> = page.rows.into_iter().map(|(key, _)| key).collect();
        for (key, row) in keys.iter().zip(root.all("Contents")) {
            if let Some(version) = model.find_mut(&self.bucket, key, None) {
                observe_time(&mut version.modified, row, "LastModified")?;
            }
        }
        Ok(match (next, self.next_page) {
            (Some(next), NextPage::Later) => FollowUp::Deferred(Box::new(next)),
            (Some(next), NextPage::Immediately) => FollowUp::Immediate(Box::new(next)),
            _ => FollowUp::None,
        })
    }
}
