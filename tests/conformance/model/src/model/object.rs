//! Model of an object: its body and all attributes that a client can read.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use bytes::Bytes;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::checksum::Algorithm;

/// Bytes of an object or a part.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Body(pub(crate) Bytes);

/// Headers, tags, locks and encryption of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// Headers that a read returns, including `x-amz-meta-*`; names in lowercase.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) tags: Vec<(String, String)>,
    /// Legal hold: `true` for `ON`, `false` for `OFF`, `None` if it was never set.
    pub(crate) hold: Option<bool>,
    /// Retention date in GOVERNANCE mode.
    pub(crate) retained_until: Option<String>,
    /// Storage class that the writer named; never `STANDARD`.
    pub(crate) storage_class: Option<&'static str>,
    pub(crate) encryption: Encryption,
}

/// Server-side encryption that the writer requested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Encryption {
    /// No header, which has the effect of SSE-S3.
    #[default]
    Unspecified,
    S3,
    /// SSE-KMS with the default key.
    Kms,
    /// SSE-C with the key that consists of this byte.
    Customer(u8),
}

/// Type of a checksum: over the whole object, or over the checksums of its parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChecksumForm {
    FullObject,
    Composite,
}

/// Additional checksum of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Checksum {
    pub(crate) algorithm: Algorithm,
    pub(crate) form: ChecksumForm,
    pub(crate) value: String,
}

/// Byte range of a part in its object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartSpan {
    pub(crate) number: u16,
    pub(crate) bytes: Range<usize>,
}

/// Version that is not a delete marker.
#[derive(Clone, Debug)]
pub(crate) struct Object {
    pub(crate) body: Body,
    /// ETag without quotes.
    pub(crate) etag: String,
    /// Empty for an object that was not uploaded in parts.
    pub(crate) parts: Vec<PartSpan>,
    pub(crate) settings: Settings,
    pub(crate) checksum: Option<Checksum>,
}

impl Body {
    /// Returns reproducible bytes.
    pub(crate) fn from_seed(seed: u64, len_bytes: u64) -> Self {
        Self(Pattern::of("model", seed, len_bytes).bytes())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the bytes in `range`, cut at the end of the body.
    pub(crate) fn slice(&self, range: Range<usize>) -> Bytes {
        let end = range.end.min(self.0.len());
        self.0.slice(range.start.min(end)..end)
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "<{} bytes>", self.0.len())
    }
}

impl Settings {
    /// Returns the storage class as listings show it.
    pub(crate) fn listed_class(&self) -> &'static str {
        self.storage_class.unwrap_or("STANDARD")
    }
}

impl Object {
    /// Creates an object that is not uploaded in parts. The default checksum is CRC64NVME.
    pub(crate) fn whole(
        body: Body,
        etag: String,
        settings: Settings,
        algorithm: Option<Algorithm>,
    ) -> Self {
        Self {
            etag,
            checksum: Some(Checksum::whole(
                algorithm.unwrap_or(Algorithm::Crc64Nvme),
                &body.0,
            )),
            parts: Vec::new(),
            settings,
            body,
        }
    }

    /// Whether locks prevent the deletion. `bypasses`: the request bypasses governance retention.
    pub(crate) fn is_locked(&self, bypasses: bool) -> bool {
        let is_held = self.settings.hold == Some(true);
        is_held || (self.settings.retained_until.is_some() && !bypasses)
    }
}

impl Checksum {
    pub(crate) fn whole(algorithm: Algorithm, bytes: &[u8]) -> Self {
        Self {
            algorithm,
            form: ChecksumForm::FullObject,
            value: algorithm.value(bytes),
        }
    }
}

impl ChecksumForm {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::FullObject => "FULL_OBJECT",
            Self::Composite => "COMPOSITE",
        }
    }
}
