//! `PutObjectLegalHold`, `GetObjectLegalHold`, `PutObjectRetention` and `GetObjectRetention`.

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::settings::{hold_status, without_milliseconds};
use super::tagging::version_refusals;
use crate::call::{
    ACCESS_DENIED, Access, Call, CheckResult, ErrorForm, FollowUp, INVALID_REQUEST, Refusals,
    child, expect_equal, root,
};
use crate::draw::{DATES, Draw};
use crate::model::{Lookup, Model, Object};

const NO_LOCK_CONFIGURATION: (u16, &str) = (404, "NoSuchObjectLockConfiguration");

#[derive(Clone, Debug)]
pub(crate) struct Lock {
    bucket: String,
    key: String,
    version: Option<String>,
    change: Change,
}

#[derive(Clone, Debug)]
enum Change {
    GetHold,
    PutHold(bool),
    GetRetention,
    /// Retention date, and whether the request bypasses governance, which permits an earlier date.
    PutRetention(String, bool),
}

impl Lock {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.lock_bucket();
        let key = draw.known_key(&bucket);
        let version = draw.version(&bucket, &key);
        let change = match draw.below(10) {
            0..2 => Change::GetHold,
            2..5 => Change::PutHold(draw.chance(40)),
            5..7 => Change::GetRetention,
            _ => {
                let date = (*draw.rng.choose(&DATES)).to_owned();
                Change::PutRetention(date, draw.chance(40))
            }
        };
        Self {
            bucket,
            key,
            version,
            change,
        }
    }

    /// Creates a call that removes the legal hold of a version, so that the version can be deleted.
    pub(crate) fn release(bucket: &str, key: &str, version: &str) -> Self {
        Self {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            version: Some(version.to_owned()),
            change: Change::PutHold(false),
        }
    }

    fn refusals(&self, model: &Model) -> Refusals {
        let version = self.version.as_deref();
        let mut refusals = version_refusals(model, &self.bucket, &self.key, version);
        let bucket = model.buckets.get(&self.bucket);
        let has_lock = bucket.is_none_or(|bucket| bucket.has_lock);
        refusals.add_if(!has_lock, INVALID_REQUEST);
        let found = model.find(&self.bucket, &self.key, version);
        if let (Lookup::Object(_, object), true) = (found, has_lock) {
            self.add_refusals(&mut refusals, object);
        }
        refusals
    }

    fn add_refusals(&self, refusals: &mut Refusals, object: &Object) {
        let settings = &object.settings;
        match &self.change {
            Change::PutHold(_) => {}
            Change::GetHold => refusals.add_if(settings.hold.is_none(), NO_LOCK_CONFIGURATION),
            Change::GetRetention => {
                refusals.add_if(settings.retained_until.is_none(), NO_LOCK_CONFIGURATION);
            }
            Change::PutRetention(until, bypasses) => {
                // All dates have the same ISO 8601 format, so they can be compared as strings.
                let known = settings.retained_until.as_ref();
                let shortens = known.is_some_and(|known| until < known);
                refusals.add_if(shortens && !bypasses, ACCESS_DENIED);
            }
        }
    }

    fn document(&self) -> Option<String> {
        match &self.change {
            Change::GetHold | Change::GetRetention => None,
            Change::PutHold(is_held) => {
                let status = hold_status(*is_held);
                Some(format!("<LegalHold><Status>{status}</Status></LegalHold>"))
            }
            Change::PutRetention(until, _) => Some(format!(
                "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>"
            )),
        }
    }
}

impl Call for Lock {
    fn access(&self) -> Access {
        Access::key(&self.bucket, &self.key)
    }

    fn request(&self) -> Request {
        let name = match &self.change {
            Change::GetHold | Change::PutHold(_) => "legal-hold",
            Change::GetRetention | Change::PutRetention(..) => "retention",
        };
        let document = self.document();
        let method = if document.is_some() { "PUT" } else { "GET" };
        let mut request = Request::key(method, &self.bucket, &self.key).query(name, "");
        if let Some(version) = &self.version {
            request = request.query("versionId", version);
        }
        if let Change::PutRetention(_, true) = &self.change {
            request = request.header("x-amz-bypass-governance-retention", "true");
        }
        match document {
            None => request,
            Some(document) => request
                .header("content-md5", md5_base64(document.as_bytes()))
                .body(document),
        }
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        if self
            .refusals(model)
            .check(response, 200, ErrorForm::Document)?
        {
            return Ok(FollowUp::None);
        }
        let version = model.find_mut(&self.bucket, &self.key, self.version.as_deref());
        let Some(object) = version.and_then(|version| version.object.as_mut()) else {
            return Ok(FollowUp::None);
        };
        let settings = &mut object.settings;
        match &self.change {
            Change::PutHold(is_held) => settings.hold = Some(*is_held),
            Change::PutRetention(until, _) => settings.retained_until = Some(until.clone()),
            Change::GetHold => {
                let root = root(response, "LegalHold")?;
                let status = child(&root, "Status")?;
                expect_equal("legal hold", &settings.hold.map(hold_status), &Some(status))?;
            }
            Change::GetRetention => {
                let root = root(response, "Retention")?;
                expect_equal("mode", &"GOVERNANCE", &child(&root, "Mode")?)?;
                let until = without_milliseconds(child(&root, "RetainUntilDate")?.to_owned());
                expect_equal("retention", &settings.retained_until, &Some(until))?;
            }
        }
        Ok(FollowUp::None)
    }
}
