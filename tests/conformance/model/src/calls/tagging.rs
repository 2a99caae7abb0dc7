//! `PutObjectTagging`, `GetObjectTagging` and `DeleteObjectTagging`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::rows::expect_list;
use crate::call::{
    Access, Call, CheckResult, ErrorForm, FollowUp, INVALID_ARGUMENT, METHOD_NOT_ALLOWED,
    NO_SUCH_KEY, NO_SUCH_VERSION, Refusals, expect_version, root,
};
use crate::draw::{Draw, INVALID_ID};
use crate::model::{Lookup, Model};
use crate::text::escaped;

const TOO_MANY: (u16, &str) = (400, "BadRequest");
const INVALID_TAG: (u16, &str) = (400, "InvalidTag");

#[derive(Clone, Debug)]
pub(crate) struct Tagging {
    bucket: String,
    key: String,
    version: Option<String>,
    change: Change,
}

#[derive(Clone, Debug)]
enum Change {
    Get,
    Put(Vec<(String, String)>),
    Delete,
}

impl Tagging {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let key = draw.known_key(&bucket);
        let version = draw.version(&bucket, &key);
        let change = match draw.below(10) {
            0..4 => Change::Get,
            4..8 => Change::Put(draw_tags(draw)),
            _ => Change::Delete,
        };
        Self {
            bucket,
            key,
            version,
            change,
        }
    }

    fn refusals(&self, model: &Model) -> Refusals {
        let mut refusals =
            version_refusals(model, &self.bucket, &self.key, self.version.as_deref());
        if let Change::Put(tags) = &self.change {
            refusals.add_if(tags.len() > 10, TOO_MANY);
            let twice = |(at, (name, _)): (usize, &(String, String))| {
                tags.iter().take(at).any(|(other, _)| other == name)
            };
            refusals.add_if(tags.iter().enumerate().any(twice), INVALID_TAG);
        }
        refusals
    }
}

/// Returns the expected errors for a call that reads or changes a version's tags or locks.
pub(crate) fn version_refusals(
    model: &Model,
    bucket: &str,
    key: &str,
    version: Option<&str>,
) -> Refusals {
    let mut refusals = Refusals::of_bucket(model, bucket);
    if version == Some(INVALID_ID) {
        refusals.add(INVALID_ARGUMENT);
        return refusals;
    }
    match model.find(bucket, key, version) {
        Lookup::Object(..) => {}
        Lookup::Marker(_) if version.is_some() => refusals.add(METHOD_NOT_ALLOWED),
        Lookup::Marker(_) | Lookup::NoKey => refusals.add(NO_SUCH_KEY),
        Lookup::NoVersion => refusals.add(NO_SUCH_VERSION),
    }
    refusals
}

fn draw_tags(draw: &mut Draw<'_>) -> Vec<(String, String)> {
    let mut tags = if draw.chance(10) {
        Vec::new()
    } else {
        draw.tags()
    };
    if draw.chance(5) {
        let extra = draw.below(2) * 10;
        tags.extend((0..extra).map(|number| (format!("more {number}"), String::new())));
        tags.extend(tags.first().cloned().filter(|_| extra == 0));
    }
    tags
}

impl Call for Tagging {
    fn access(&self) -> Access {
        Access::key(&self.bucket, &self.key)
    }

    fn request(&self) -> Request {
        let method = match &self.change {
            Change::Get => "GET",
            Change::Put(_) => "PUT",
            Change::Delete => "DELETE",
        };
        let mut request = Request::key(method, &self.bucket, &self.key).query("tagging", "");
        if let Some(version) = &self.version {
            request = request.query("versionId", version);
        }
        if let Change::Put(tags) = &self.change {
            let tag = |(name, value): &(String, String)| {
                let name = escaped(name);
                let value = escaped(value);
                format!("<Tag><Key>{name}</Key><Value>{value}</Value></Tag>")
            };
            let tags: String = tags.iter().map(tag).collect();
            request = request.body(format!("<Tagging><TagSet>{tags}</TagSet></Tagging>"));
        }
        request
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let success = match &self.change {
            Change::Get | Change::Put(_) => 200,
            Change::Delete => 204,
        };
        let refusals = self.refusals(model);
        if refusals.check(response, success, ErrorForm::Document)? {
            return Ok(FollowUp::None);
        }
        let version = model.find_mut(&self.bucket, &self.key, self.version.as_deref());
        let Some(version) = version else {
            return Ok(FollowUp::None);
        };
        expect_version(response, "x-amz-version-id", &version.id)?;
        let Some(object) = &mut version.object else {
            return Ok(FollowUp::None);
        };
        match &self.change {
            Change::Delete => object.settings.tags.clear(),
            Change::Put(tags) => object.settings.tags.clone_from(tags),
            Change::Get => {
                let root = root(response, "Tagging")?;
                let tags = root.all("TagSet").flat_map(|set| set.all("Tag"));
                let text = |text: Option<&str>| text.unwrap_or_default().to_owned();
                let tags = tags.map(|tag| (text(tag.child("Key")), text(tag.child("Value"))));
                let mut actual: Vec<(String, String)> = tags.collect();
                let mut expected = object.settings.tags.clone();
                actual.sort();
                expected.sort();
                expect_list("tags", &expected, &actual)?;
            }
        }
        Ok(FollowUp::None)
    }
}
