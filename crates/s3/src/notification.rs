//! Rules that select the changes of a bucket for a receiver of events.

mod destination;
mod event;

use cairn_types::namespace::feed::ChangeKind;

use crate::error::S3Error;
use crate::query::Query;
pub use destination::{Destination, DestinationKind, EventFormat};
pub use event::EventType;

/// One queue, topic or function configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// Name, unique in the bucket.
    pub id: String,
    /// Receiver of the events.
    pub destination: Destination,
    /// Selected events; at least one.
    pub events: Vec<EventType>,
    /// Required start of the key.
    pub prefix: Option<KeyFilter>,
    /// Required end of the key.
    pub suffix: Option<KeyFilter>,
    /// Whether the document lists the suffix before the prefix.
    pub(crate) is_suffix_first: bool,
}

/// Prefix or suffix. AWS expects it form-encoded and MinIO plain, so a key can match either spelling.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFilter {
    pub(crate) text: String,
    decoded: Option<String>,
}

impl KeyFilter {
    pub(crate) fn new(text: &str, format: EventFormat) -> Self {
        let decoded = crate::uri::decode(text, crate::uri::Plus::Space).ok();
        Self {
            text: text.to_owned(),
            decoded: decoded.filter(|decoded| decoded != text && format != EventFormat::Minio),
        }
    }
}

impl Rule {
    /// Parses the parameters of MinIO's stream of events. Unknown events are left out, and so are reads, which a feed
    /// has only for other rules.
    ///
    /// # Errors
    /// `InvalidArgument` if no event remains.
    pub fn of_stream(query: &Query) -> Result<Self, S3Error> {
        let mut events = Vec::new();
        for (name, value) in query.iter() {
            if name == "events" && !value.starts_with("s3:ObjectAccessed:") {
                events.extend(EventType::parse(value).filter(|event| !events.contains(event)));
            }
        }
        if events.is_empty() {
            let given = query.get("events").unwrap_or_default();
            return Err(S3Error::invalid_argument(
                "events",
                given,
                "events must name a change of objects, such as s3:ObjectCreated:*",
            ));
        }
        let format = EventFormat::Minio;
        let filter = |name| query.get(name).map(|text| KeyFilter::new(text, format));
        Ok(Self {
            id: "Config".to_owned(),
            destination: Destination {
                kind: DestinationKind::Queue,
                arn: String::new(),
                name: String::new(),
                target_type: None,
                format,
            },
            events,
            prefix: filter("prefix"),
            suffix: filter("suffix"),
            is_suffix_first: false,
        })
    }

    /// Returns the name of the event for a change, such as `s3:ObjectCreated:Put`, if the rule selects it.
    pub fn event_name(&self, kind: ChangeKind, key: &str) -> Option<&'static str> {
        if !self.has_key(key) {
            return None;
        }
        let mut events = self.events.iter();
        events.find_map(|event| event.select(kind, self.destination.format))
    }

    /// Whether a key passes the filters. In MinIO's rules, `*` stands for any text.
    fn has_key(&self, key: &str) -> bool {
        let has_wildcards = self.destination.format == EventFormat::Minio;
        let is_wildcard = |letter| has_wildcards && letter == '*';
        let has_prefix = |prefix: &str| {
            let mut pieces = prefix.split(is_wildcard);
            let rest = key.strip_prefix(pieces.next()?)?;
            pieces.try_fold(rest, |rest, piece| Some(rest.split_once(piece)?.1))
        };
        let has_suffix = |suffix: &str| {
            let mut pieces = suffix.rsplit(is_wildcard);
            let rest = key.strip_suffix(pieces.next()?)?;
            pieces.try_fold(rest, |rest, piece| Some(rest.rsplit_once(piece)?.0))
        };
        spellings(self.prefix.as_ref()).any(|prefix| has_prefix(prefix).is_some())
            && spellings(self.suffix.as_ref()).any(|suffix| has_suffix(suffix).is_some())
    }

    /// Returns the starts that a selected key can have.
    pub fn prefixes(&self) -> impl Iterator<Item = &str> {
        spellings(self.prefix.as_ref())
    }

    /// Whether two rules can select the same event although they must not. AWS never allows that, MinIO does
    /// for different receivers.
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let is_exclusive = self.destination.arn == other.destination.arn
            || [self, other].map(|rule| rule.destination.format) == [EventFormat::Aws; 2];
        let prefix = self.prefix.as_ref();
        let suffix = self.suffix.as_ref();
        let is_shared = |own: &EventType| other.events.iter().any(|event| own.overlaps(*event));
        is_exclusive
            && overlap(prefix, other.prefix.as_ref(), |key, part| {
                key.starts_with(part)
            })
            && overlap(suffix, other.suffix.as_ref(), |key, part| {
                key.ends_with(part)
            })
            && self.events.iter().any(is_shared)
    }
}

fn spellings(filter: Option<&KeyFilter>) -> impl Iterator<Item = &str> {
    let text = filter.map_or("", |filter| &filter.text);
    std::iter::once(text).chain(filter.and_then(|filter| filter.decoded.as_deref()))
}

fn overlap(
    left: Option<&KeyFilter>,
    right: Option<&KeyFilter>,
    has: fn(&str, &str) -> bool,
) -> bool {
    spellings(left).any(|left| spellings(right).any(|right| has(left, right) || has(right, left)))
}
