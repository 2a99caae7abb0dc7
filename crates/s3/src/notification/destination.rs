//! ARNs of the receivers of events.

/// Maximum length of an ARN in bytes.
const ARN_LEN_MAX: usize = 400;

/// Receiver as a rule names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destination {
    /// Element that names the receiver.
    pub kind: DestinationKind,
    /// ARN as the client wrote it.
    pub arn: String,
    /// Name of the target or topic.
    pub name: String,
    /// Type of the target, such as `webhook`. ARNs of AWS have none.
    pub target_type: Option<String>,
    /// Form of the messages.
    pub format: EventFormat,
}

/// Kind of a rule in the XML document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DestinationKind {
    /// `QueueConfiguration`.
    Queue,
    /// `TopicConfiguration`.
    Topic,
    /// `CloudFunctionConfiguration`.
    Function,
}

/// Form of messages. It follows the partition of the ARN, which shows the server that a setup was written for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventFormat {
    /// Records of AWS.
    Aws,
    /// Records of AWS in MinIO's envelope.
    Cairn,
    /// Envelope and event names of MinIO.
    Minio,
}

impl Destination {
    /// Parses `arn:cairn|minio|rustfs:sqs:REGION:NAME:TYPE`, or the ARN that AWS has for this kind of receiver.
    pub fn parse(kind: DestinationKind, arn: &str) -> Option<Self> {
        if arn.len() > ARN_LEN_MAX || !arn.bytes().all(|byte| byte.is_ascii_graphic()) {
            return None;
        }
        let fields: Vec<&str> = arn.split(':').collect();
        let ["arn", partition, service, _region, rest @ ..] = fields.as_slice() else {
            return None;
        };
        let format = match *partition {
            "aws" | "aws-cn" | "aws-us-gov" => EventFormat::Aws,
            "cairn" => EventFormat::Cairn,
            "minio" | "rustfs" => EventFormat::Minio,
            _ => return None,
        };
        let (name, target_type) = match (format, kind, *service, rest) {
            (EventFormat::Cairn | EventFormat::Minio, _, "sqs", [name, target_type]) => {
                (*name, Some(*target_type))
            }
            (EventFormat::Aws, DestinationKind::Queue, "sqs", [_, name])
            | (EventFormat::Aws, DestinationKind::Topic, "sns", [_, name])
            | (
                EventFormat::Aws,
                DestinationKind::Function,
                "lambda",
                [_, "function", name] | [_, "function", name, _],
            ) => (*name, None),
            _ => return None,
        };
        (!name.is_empty()).then(|| Self {
            kind,
            arn: arn.to_owned(),
            name: name.to_owned(),
            target_type: target_type.map(str::to_owned),
            format,
        })
    }
}

impl DestinationKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Queue, Self::Topic, Self::Function];

    /// Returns the element of the rule, and that of the ARN in it.
    pub(crate) const fn elements(self) -> (&'static str, &'static str) {
        match self {
            Self::Queue => ("QueueConfiguration", "Queue"),
            Self::Topic => ("TopicConfiguration", "Topic"),
            Self::Function => ("CloudFunctionConfiguration", "CloudFunction"),
        }
    }
}
