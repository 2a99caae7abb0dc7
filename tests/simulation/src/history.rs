//! Record of the clients' requests and their outcomes.
//!
//! Each body has a length of its own, from which its bytes follow. So a length identifies the content in a response,
//! a listing or the feed.

use std::ops::Range;
use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;

/// Keys with this prefix expire by a lifecycle rule.
pub(crate) const EXPIRING: &str = "tmp/";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Bucket {
    /// Bucket without versioning.
    Plain,
    /// Bucket with versioning and Object Lock.
    Versioned,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Condition {
    Always,
    IfAbsent,
    IfMatch(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lock {
    Retention,
    LegalHold,
}

/// Request about the key of its operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Put {
        len: usize,
        lock: Option<Lock>,
    },
    /// Completion of a multipart upload.
    Complete {
        len: usize,
    },
    Copy {
        from: String,
    },
    Rename {
        from: String,
    },
    Delete {
        version: Option<String>,
    },
    SetLegalHold {
        version: String,
        is_on: bool,
    },
    Get {
        version: Option<String>,
        range: Option<Range<usize>>,
    },
    /// Listing of the objects after the key.
    List {
        limit: usize,
    },
    /// Listing of the versions whose keys begin with the key.
    ListVersions,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Written,
    /// Version of which a read has returned the right bytes.
    Read(Version),
    /// Keys and lengths.
    Objects(Vec<(String, usize)>),
    /// Keys and version ids, the newest version of each key first.
    Versions(Vec<(String, String)>),
    NotFound,
    ConditionFailed,
    Locked,
    /// Error that promises that the request has changed nothing.
    Refused(String),
    Unknown(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) id: String,
    pub(crate) len: usize,
    /// `None` for a delete marker.
    pub(crate) etag: Option<String>,
}

#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) bucket: Bucket,
    pub(crate) key: String,
    pub(crate) action: Action,
    pub(crate) condition: Condition,
}

#[derive(Debug, Clone)]
pub(crate) struct Operation {
    /// Place of the start among all starts and ends. It also identifies the operation.
    pub(crate) start: u32,
    pub(crate) end: u32,
    /// True times of the start and the end.
    pub(crate) times: Range<Duration>,
    pub(crate) request: Request,
    pub(crate) outcome: Outcome,
}

impl Bucket {
    pub(crate) const ALL: [Self; 2] = [Self::Plain, Self::Versioned];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Versioned => "versioned",
        }
    }
}

impl Request {
    pub(crate) fn new(bucket: Bucket, key: &str, action: Action) -> Self {
        Self {
            bucket,
            key: key.to_owned(),
            action,
            condition: Condition::Always,
        }
    }

    pub(crate) fn path(&self) -> String {
        format!("/{}/{}", self.bucket.name(), self.key)
    }

    pub(crate) fn is_write(&self) -> bool {
        !matches!(
            self.action,
            Action::Get { .. } | Action::List { .. } | Action::ListVersions
        )
    }
}

impl std::fmt::Display for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {:?}", self.path(), self.action)?;
        match &self.condition {
            Condition::Always => Ok(()),
            condition => write!(f, " {condition:?}"),
        }
    }
}

impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "#{} {} -> {:?}", self.start, self.request, self.outcome)
    }
}

/// Returns the body that has this length.
pub(crate) fn content(len: usize) -> Bytes {
    // A prime, so that no two cells or stripes are equal.
    const PERIOD: usize = 262_139;
    static PATTERN: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let mut pattern = vec![0; PERIOD];
        fastrand::Rng::with_seed(0).fill(&mut pattern);
        pattern
    });
    let range = len % PERIOD..len % PERIOD + len;
    match PATTERN.get(range.clone()) {
        Some(bytes) => Bytes::from_static(bytes),
        None => Bytes::from(PATTERN.repeat(len / PERIOD + 2)).slice(range),
    }
}
