//! Random choice of call parameters, based on the contents of the model.

use cairn_dev_tests::checksum::Algorithm;
use cairn_dev_tests::rng::Rng;

use crate::model::{Body, Bucket, Encryption, Model, NULL, Pattern, Settings};
use crate::{model, text};

/// Number of bucket names in a run.
const BUCKETS: u64 = 5;
/// Threshold for the number of versions in a bucket. Above it, new keys are rarely drawn for the bucket.
const MANY_VERSIONS: usize = 60;

/// Text that is not a valid version or upload id.
pub(crate) const INVALID_ID: &str = "strange";
/// ETag that no generated body has.
pub(crate) const OTHER_ETAG: &str = "00000000000000000000000000000000";
/// Retention dates, far enough in the future to stay valid.
pub(crate) const DATES: [&str; 3] = [
    "2095-01-01T00:00:00Z",
    "2096-02-29T12:34:56Z",
    "2097-12-31T23:59:59Z",
];

/// Random number generator and the model whose contents it chooses from.
#[derive(Debug)]
pub(crate) struct Draw<'a> {
    pub(crate) model: &'a Model,
    pub(crate) rng: &'a mut Rng,
}

impl Draw<'_> {
    /// Returns true with a probability of `percent`.
    pub(crate) fn chance(&mut self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    /// Random number below `limit`, which must not be zero.
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        let limit = u64::try_from(limit).unwrap_or(u64::MAX);
        usize::try_from(self.rng.below(limit)).unwrap_or(0)
    }

    /// Randomly chosen item; `None` if `items` is empty.
    pub(crate) fn one_of<Item>(
        &mut self,
        mut items: impl Iterator<Item = Item> + Clone,
    ) -> Option<Item> {
        let count = items.clone().count();
        if count == 0 {
            return None;
        }
        let at = self.below(count);
        items.nth(at)
    }

    /// Name of a bucket that may or may not exist.
    pub(crate) fn bucket_name(&mut self) -> String {
        format!("{}-{}", self.model.bucket_prefix, self.rng.below(BUCKETS))
    }

    /// Name of a bucket that almost always exists.
    pub(crate) fn bucket(&mut self) -> String {
        let model = self.model;
        match self.one_of(model.buckets.keys()) {
            Some(name) if !self.chance(1) => name.clone(),
            _ => self.bucket_name(),
        }
    }

    /// Name of a bucket, mostly one with object lock if any exists.
    pub(crate) fn lock_bucket(&mut self) -> String {
        let buckets = self.model.buckets.iter();
        let locking = buckets.filter(|(_, bucket)| bucket.has_lock);
        match self.one_of(locking.map(|(name, _)| name)) {
            Some(name) if self.chance(85) => name.clone(),
            _ => self.bucket(),
        }
    }

    /// Key in a bucket, mostly an existing one.
    pub(crate) fn key(&mut self, bucket: &str) -> String {
        let known = self.model.buckets.get(bucket);
        let known_key = known.and_then(|bucket| self.one_of(bucket.keys.keys()));
        let is_crowded = known.is_some_and(|bucket| bucket.version_count() > MANY_VERSIONS);
        let fresh = if is_crowded { 3 } else { 25 };
        text::within_bucket(match known_key {
            Some(key) if !self.chance(fresh) => key.clone(),
            Some(key) if self.chance(40) => text::similar_key(self.rng, key),
            _ => text::random_key(self.rng),
        })
    }

    /// Key that almost always exists, for calls that need an object.
    pub(crate) fn known_key(&mut self, bucket: &str) -> String {
        let known = self.model.buckets.get(bucket);
        let current = known.and_then(|bucket| self.one_of(bucket.keys.keys()));
        match current {
            Some(key) if !self.chance(6) => key.clone(),
            _ => self.key(bucket),
        }
    }

    /// Version id for a request, mostly `None`.
    pub(crate) fn version(&mut self, bucket: &str, key: &str) -> Option<String> {
        let percent = self.rng.below(100);
        let versions = self.model.versions(bucket, key).iter();
        match percent {
            0..65 => None,
            65..92 => self.one_of(versions.map(|version| version.id.clone())),
            92..96 => {
                let removed = self
                    .model
                    .buckets
                    .get(bucket)
                    .map(|bucket| bucket.removed_versions.iter());
                let removed = removed.and_then(|removed| self.one_of(removed));
                removed.map(|removed| removed.id.clone())
            }
            96..99 => Some(NULL.to_owned()),
            _ => Some(INVALID_ID.to_owned()),
        }
    }

    /// ETag for a condition: the ETag of the key's object, or another.
    pub(crate) fn etag(&mut self, bucket: &str, key: &str) -> String {
        let current = self.model.current(bucket, key);
        match current {
            Some(object) if self.chance(65) => object.etag.clone(),
            _ => OTHER_ETAG.to_owned(),
        }
    }

    /// Body: mostly small, sometimes near the maximum length of inline objects or of one encrypted package,
    /// rarely large.
    pub(crate) fn body(&mut self) -> Body {
        let len = match self.rng.below(200) {
            0..16 => 0,
            16..140 => 1 + self.rng.below(200),
            140..168 => self.rng.below(5_000),
            168..184 => 16_380 + self.rng.below(9),
            184..188 => 65_502 + self.rng.below(5),
            188..197 => self.rng.below(200_000),
            197..199 => 1_048_570 + self.rng.below(12),
            _ => self.rng.below(3_000_000),
        };
        Body::from_seed(self.rng.below(u64::MAX), len)
    }

    pub(crate) fn settings(&mut self, bucket: &str) -> Settings {
        let mut settings = Settings::default();
        for (name, values) in HEADERS {
            if self.chance(20) {
                let value = (*self.rng.choose(values)).to_owned();
                settings.headers.insert((*name).to_owned(), value);
            }
        }
        if self.chance(20) {
            settings.tags = self.tags();
        }
        if self.chance(15) {
            settings.storage_class = self.one_of(["STANDARD_IA", "GLACIER_IR"].into_iter());
        }
        let has_lock = self
            .model
            .buckets
            .get(bucket)
            .is_some_and(|bucket| bucket.has_lock);
        if self.chance(if has_lock { 15 } else { 1 }) {
            settings.hold = Some(self.chance(50));
        }
        if self.chance(if has_lock { 15 } else { 1 }) {
            settings.retained_until = Some((*self.rng.choose(&DATES)).to_owned());
        }
        settings.encryption = Encryption::draw(self);
        settings
    }

    /// One to ten tags with unique names.
    pub(crate) fn tags(&mut self) -> Vec<(String, String)> {
        let count = if self.chance(10) {
            10
        } else {
            1 + self.below(3)
        };
        let tag = |number: usize, value: &'static str| (format!("tag {number}"), value.to_owned());
        (0..count)
            .map(|number| {
                let value: &&str = self.rng.choose(TAG_VALUES);
                tag(number, value)
            })
            .collect()
    }

    pub(crate) fn algorithm(&mut self) -> Option<Algorithm> {
        let asks = self.chance(25);
        asks.then(|| *self.rng.choose(&Algorithm::ALL))
    }

    /// Prefix and delimiter for a listing.
    pub(crate) fn pattern(&mut self, bucket: &str) -> Pattern {
        let prefix = if self.chance(45) {
            String::new()
        } else {
            self.text(bucket)
        };
        let delimiter = if self.chance(35) {
            String::new()
        } else {
            text::random_delimiter(self.rng)
        };
        Pattern { prefix, delimiter }
    }

    /// Draws a prefix or a marker for a listing. It is an existing key, a string similar to one, or a new
    /// key.
    pub(crate) fn text(&mut self, bucket: &str) -> String {
        let bucket = self.model.buckets.get(bucket);
        let known: Vec<&String> = bucket.into_iter().flat_map(listed_keys).collect();
        match self.one_of(known.into_iter()) {
            None => text::random_key(self.rng),
            Some(key) => match self.rng.below(10) {
                0..3 => key.clone(),
                3..9 => text::similar_key(self.rng, key),
                _ => text::random_key(self.rng),
            },
        }
    }

    /// Key and id of an upload: mostly an open one, otherwise a closed one or one that never existed.
    pub(crate) fn upload(&mut self, bucket: &str) -> (String, String) {
        let known = self.model.buckets.get(bucket);
        let open = known.into_iter().flat_map(|bucket| &bucket.uploads);
        let open = open.flat_map(|(key, uploads)| uploads.iter().map(move |upload| (key, upload)));
        let open = self.one_of(open);
        let closed = known.and_then(|bucket| self.one_of(bucket.closed_uploads.iter()));
        let roll = self.rng.below(100);
        match (open, closed) {
            (Some((_, upload)), _) if roll < 2 => (self.known_key(bucket), upload.id.clone()),
            (Some((key, upload)), _) if roll < 94 => (key.clone(), upload.id.clone()),
            (_, Some(closed)) if roll < 98 => (closed.key.clone(), closed.id.clone()),
            _ => (self.known_key(bucket), INVALID_ID.to_owned()),
        }
    }

    /// Page length of a listing; `None` for the server's maximum.
    pub(crate) fn limit(&mut self) -> Option<usize> {
        match self.rng.below(20) {
            0..5 => None,
            5 => Some(0),
            6..16 => Some(1 + self.below(5)),
            _ => Some(1 + self.below(model::MAX_PAGE_LEN.min(60))),
        }
    }
}

fn listed_keys(bucket: &Bucket) -> impl Iterator<Item = &String> {
    bucket.keys.keys().chain(bucket.uploads.keys())
}

const TAG_VALUES: &[&str] = &["", "x", "two words", "a+b=c/d:e@f"];

const HEADERS: &[(&str, &[&str])] = &[
    (
        "content-type",
        &["text/plain", "application/x-model; v=\"1\""],
    ),
    ("cache-control", &["no-cache"]),
    ("content-disposition", &["attachment; filename=\"a b.txt\""]),
    ("content-language", &["de-DE"]),
    ("x-amz-meta-color", &["red", "dark blue", "a,b; c"]),
    ("x-amz-meta-long-name-with-dashes", &["1"]),
];
