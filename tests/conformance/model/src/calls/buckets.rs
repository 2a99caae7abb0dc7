//! `CreateBucket`, `DeleteBucket`, `HeadBucket` and `ListBuckets`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::{expect_list, expect_text, observe_time};
use crate::call::{
    Access, Call, CheckResult, ErrorForm, FollowUp, Refusals, child, expect_equal, root,
};
use crate::draw::Draw;
use crate::model::{Bucket, Model};

const BUCKET_NOT_EMPTY: (u16, &str) = (409, "BucketNotEmpty");
const INVALID_BUCKET_NAME: (u16, &str) = (400, "InvalidBucketName");

#[derive(Clone, Debug)]
pub(crate) struct CreateBucket {
    bucket: String,
    has_lock: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct DeleteBucket {
    bucket: String,
    /// Whether the run empties the bucket if the deletion fails because the bucket is not empty.
    drains: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct HeadBucket {
    bucket: String,
}

#[derive(Clone, Debug)]
pub(crate) struct ListBuckets {
    prefix: String,
    limit: Option<usize>,
    /// Continuation token and the bucket name that it continues after.
    token: Option<(String, String)>,
}

impl CreateBucket {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = if draw.chance(4) {
            format!("{}-Large_", draw.model.bucket_prefix)
        } else {
            draw.bucket_name()
        };
        // AWS does not document whether creating an existing bucket can enable object lock.
        let known = draw.model.buckets.get(&bucket);
        let has_lock = match known {
            Some(known) => known.has_lock,
            None => draw.chance(30),
        };
        Self { bucket, has_lock }
    }
}

impl Call for CreateBucket {
    fn access(&self) -> Access {
        Access::Everything
    }

    fn request(&self) -> Request {
        let request = Request::new("PUT", format!("/{}", self.bucket));
        if self.has_lock {
            return request.header("x-amz-bucket-object-lock-enabled", "true");
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = Refusals::default();
        refusals.add_if(self.bucket.contains('_'), INVALID_BUCKET_NAME);
        if !refusals.check(response, 200, ErrorForm::Document)? {
            let entry = model.buckets.entry(self.bucket.clone());
            entry.or_insert_with(|| Bucket::new(self.has_lock));
        }
        Ok(FollowUp::None)
    }
}

impl DeleteBucket {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        Self {
            bucket: draw.bucket(),
            drains: draw.chance(25),
        }
    }

    /// Creates a call that deletes a bucket. The bucket must have been emptied before.
    pub(crate) fn of(bucket: &str) -> Self {
        Self {
            bucket: bucket.to_owned(),
            drains: true,
        }
    }
}

impl Call for DeleteBucket {
    fn access(&self) -> Access {
        Access::Everything
    }

    fn request(&self) -> Request {
        Request::new("DELETE", format!("/{}", self.bucket))
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        let bucket = model.buckets.get_mut(&self.bucket);
        let is_full = bucket.is_some_and(|bucket| {
            bucket.is_draining |= self.drains;
            !bucket.keys.is_empty()
        });
        refusals.add_if(is_full, BUCKET_NOT_EMPTY);
        if !refusals.check(response, 204, ErrorForm::Document)? {
            // Uploads that are not completed do not prevent the deletion; they are removed with the bucket.
            model.buckets.remove(&self.bucket);
        }
        Ok(FollowUp::None)
    }
}

impl HeadBucket {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        Self {
            bucket: draw.bucket_name(),
        }
    }
}

impl Call for HeadBucket {
    fn access(&self) -> Access {
        Access::Keys(Vec::new())
    }

    fn request(&self) -> Request {
        Request::new("HEAD", format!("/{}", self.bucket))
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let refusals = Refusals::of_bucket(model, &self.bucket);
        if !refusals.check(response, 200, ErrorForm::StatusOnly)? {
            let region = response.header("x-amz-bucket-region");
            let has_region = region.is_some_and(|region| !region.is_empty());
            expect_equal("region", &true, &has_region)?;
        }
        Ok(FollowUp::None)
    }
}

impl ListBuckets {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        Self {
            prefix: format!("{}-", draw.model.bucket_prefix),
            limit: draw.chance(60).then(|| 1 + draw.below(4)),
            token: None,
        }
    }
}

impl Call for ListBuckets {
    fn access(&self) -> Access {
        Access::Keys(Vec::new())
    }

    fn request(&self) -> Request {
        let mut request = Request::new("GET", "/").query("prefix", self.prefix.clone());
        if let Some(limit) = self.limit {
            request = request.query("max-buckets", limit.to_string());
        }
        if let Some((token, _)) = &self.token {
            request = request.query("continuation-token", token.clone());
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        Refusals::default().check(response, 200, ErrorForm::Document)?;
        let root = root(response, "ListAllMyBucketsResult")?;
        let after = self.token.as_ref().map(|(_, after)| after.as_str());
        let mut names: Vec<String> = model
            .buckets
            .keys()
            .filter(|name| after.is_none_or(|after| name.as_str() > after))
            .cloned()
            .collect();
        let is_truncated = self.limit.is_some_and(|limit| names.len() > limit);
        names.truncate(self.limit.unwrap_or(names.len()));
        let rows: Vec<_> = root
            .all("Buckets")
            .flat_map(|list| list.all("Bucket"))
            .collect();
        let actual: Result<Vec<String>, _> = rows
            .iter()
            .map(|row| child(row, "Name").map(str::to_owned))
            .collect();
        expect_list("buckets", &names, &actual?)?;
        for (name, row) in names.iter().zip(rows) {
            if let Some(bucket) = model.buckets.get_mut(name) {
                observe_time(&mut bucket.created, row, "CreationDate")?;
            }
        }
        if !is_truncated {
            expect_text(&root, "ContinuationToken", None)?;
            expect_text(&root, "Prefix", Some(&self.prefix))?;
            return Ok(FollowUp::None);
        }
        let token = child(&root, "ContinuationToken")?.to_owned();
        let next = Self {
            prefix: self.prefix.clone(),
            limit: self.limit,
            token: names.pop().map(|last| (token, last)),
        };
        Ok(FollowUp::Deferred(Box::new(next)))
    }
}
