//! Open multipart uploads.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_dev_tests::checksum::{Algorithm, md5_hex};

use super::object::{Body, Checksum, ChecksumForm, Object, PartSpan, Settings};
use crate::observed_time::ObservedTime;

#[derive(Clone, Debug)]
pub(crate) struct Upload {
    pub(crate) id: String,
    pub(crate) parts: BTreeMap<u16, Part>,
    pub(crate) settings: Settings,
    pub(crate) checksum: Option<(Algorithm, ChecksumForm)>,
    pub(crate) initiated: ObservedTime,
    /// Sequence number of the key's newest version when the upload was created.
    pub(crate) newest_at_creation: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) body: Body,
    /// ETag without quotes.
    pub(crate) etag: String,
    pub(crate) modified: ObservedTime,
}

impl Part {
    pub(crate) fn new(body: Body, etag: String) -> Self {
        Self {
            body,
            etag,
            modified: ObservedTime::default(),
        }
    }
}

impl Upload {
    /// Returns the object that these parts form; `None` if one of them does not exist.
    pub(crate) fn object(&self, numbers: &[u16]) -> Option<Object> {
        let parts: Option<Vec<&Part>> = numbers
            .iter()
            .map(|number| self.parts.get(number))
            .collect();
        let parts = parts?;
        let etags: String = parts.iter().map(|part| part.etag.as_str()).collect();
        let etags = hex::decode(etags).expect("the ETags of new parts are checked");
        let bodies: Vec<&[u8]> = parts.iter().map(|part| part.body.0.as_ref()).collect();
        let mut spans = Vec::new();
        let mut start = 0;
        for (number, body) in numbers.iter().zip(&bodies) {
            let end = start + body.len();
            spans.push(PartSpan {
                number: *number,
                bytes: start..end,
            });
            start = end;
        }
        let whole = Bytes::from(bodies.concat());
        let default = (Algorithm::Crc64Nvme, ChecksumForm::FullObject);
        let (algorithm, form) = self.checksum.unwrap_or(default);
        let checksum = Some(Checksum {
            algorithm,
            form,
            value: match form {
                ChecksumForm::FullObject => algorithm.value(&whole),
                ChecksumForm::Composite => algorithm.composite(&bodies),
            },
        });
        Some(Object {
            etag: format!("{}-{}", md5_hex(&etags), parts.len()),
            parts: spans,
            settings: self.settings.clone(),
            checksum,
            body: Body(whole),
        })
    }
}
