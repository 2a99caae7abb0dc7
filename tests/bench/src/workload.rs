//! Measured operations, and the objects they need.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::{S3Client, SendError};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use crate::Failure;
use crate::args::Operation;
use crate::load::{Completed, Limit, Plan, drive};

/// Upper limit of the random offset at which a body starts in the shared `content`, so that bodies differ.
const MAX_SHIFT_BYTES: u64 = 64 * 1024;
/// Number of objects per common prefix.
const PER_PREFIX: u64 = 100;

/// One operation on objects of one size in one bucket. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Workload {
    operation: Operation,
    // Whether reads take all objects in turn, instead of random ones.
    reads_in_order: bool,
    shared: Arc<WorkloadState>,
}

#[derive(Debug)]
struct WorkloadState {
    client: S3Client,
    bucket: String,
    size: u64,
    // Buffer that all request bodies are sliced from, so that nothing is copied. It is longer than one body,
    // because the slices start at different offsets.
    content: Bytes,
    // Upper end of the range of existing objects, whose numbers are `deleted..written`.
    written: AtomicU64,
    deleted: AtomicU64,
}

impl Workload {
    /// Creates a workload without objects.
    pub(crate) fn new(client: &S3Client, bucket: &str, operation: Operation, size: u64) -> Self {
        Self {
            operation,
            reads_in_order: false,
            shared: Arc::new(WorkloadState {
                client: client.clone(),
                bucket: bucket.to_owned(),
                size,
                content: Pattern::of("content", size, size + MAX_SHIFT_BYTES).bytes(),
                written: AtomicU64::new(0),
                deleted: AtomicU64::new(0),
            }),
        }
    }

    /// Returns a workload with another operation on the same objects.
    pub(crate) fn with_operation(&self, operation: Operation) -> Self {
        Self {
            operation,
            reads_in_order: self.reads_in_order,
            shared: Arc::clone(&self.shared),
        }
    }

    /// Operation of this workload.
    pub(crate) fn operation(&self) -> Operation {
        self.operation
    }

    /// Object size in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.shared.size
    }

    /// Uses the `count` objects that an earlier run has written, and reads them in order.
    pub(crate) fn use_existing(&mut self, count: u64) {
        self.shared.written.store(count, Ordering::Relaxed);
        self.reads_in_order = true;
    }

    /// Writes objects until `count` have been written.
    pub(crate) async fn fill(&self, count: u64, clients: u32) -> Result<(), Failure> {
        let workload = self.clone();
        let missing = count.saturating_sub(self.shared.written.load(Ordering::Relaxed));
        let plan = Plan {
            clients,
            rate: None,
            limit: Limit::Count(missing),
        };
        let tally = drive(plan, move |_| {
            let workload = workload.clone();
            async move { workload.put().await }
        })
        .await;
        match tally.errors.into_keys().next() {
            Some(reason) => Err(Failure::Preparation {
                what: "write objects",
                reason,
            }),
            None => Ok(()),
        }
    }

    /// Creates a `HEAD` request for the object in the middle of the written range.
    pub(crate) fn middle_head(&self) -> Request {
        let middle = self.shared.written.load(Ordering::Relaxed) / 2;
        Request::key("HEAD", &self.shared.bucket, &self.key(middle))
    }

    /// Runs the operation once.
    pub(crate) async fn perform(&self, index: u64) -> Result<Completed, String> {
        match self.operation {
            Operation::Put => self.put().await,
            Operation::Get => self.get(index).await,
            Operation::Head => self.head(index).await,
            Operation::List => self.list(index, false).await,
            Operation::ListDelimiter => self.list(index, true).await,
            Operation::Delete => self.delete().await,
            Operation::Mixed => match pseudo_random(index) % 100 {
                0..45 => self.get(index).await,
                45..75 => self.head(index).await,
                75..90 => self.put().await,
                _ => self.delete().await,
            },
        }
    }

    async fn put(&self) -> Result<Completed, String> {
        let number = self.shared.written.fetch_add(1, Ordering::Relaxed);
        let shift = pseudo_random(number) % MAX_SHIFT_BYTES;
        let from = usize::try_from(shift).map_err(|error| error.to_string())?;
        let len = usize::try_from(self.shared.size).map_err(|error| error.to_string())?;
        let body = self.shared.content.slice(from..from + len);
        let key = self.key(number);
        let put = Request::key("PUT", &self.shared.bucket, &key).body(body);
        expect(self.shared.client.send(put).await, 200)?;
        Ok(Completed {
            bytes: self.shared.size,
        })
    }

    async fn get(&self, index: u64) -> Result<Completed, String> {
        let get = Request::key("GET", &self.shared.bucket, &self.any_key(index));
        let mut bytes = 0;
        let counting = |piece: &[u8]| bytes += u64::try_from(piece.len()).unwrap_or_default();
        let sent = self.shared.client.stream(get, counting).await;
        expect(sent, 200)?;
        if bytes != self.shared.size {
            return Err(format!("{bytes} bytes instead of {}", self.shared.size));
        }
        Ok(Completed { bytes })
    }

    async fn head(&self, index: u64) -> Result<Completed, String> {
        let head = Request::key("HEAD", &self.shared.bucket, &self.any_key(index));
        expect(self.shared.client.send(head).await, 200)?;
        Ok(Completed::default())
    }

    async fn delete(&self) -> Result<Completed, String> {
        let number = self.shared.deleted.fetch_add(1, Ordering::Relaxed);
        let delete = Request::key("DELETE", &self.shared.bucket, &self.key(number));
        expect(self.shared.client.send(delete).await, 204)?;
        Ok(Completed::default())
    }

    async fn list(&self, index: u64, delimited: bool) -> Result<Completed, String> {
        let list = Request::new("GET", format!("/{}", self.shared.bucket));
        let list = list.query("list-type", "2");
        let list = if delimited {
            list.query("prefix", format!("{}/", self.shared.size))
                .query("delimiter", "/")
        } else {
            list.query("start-after", self.any_key(index))
        };
        expect(self.shared.client.send(list).await, 200)?;
        Ok(Completed::default())
    }

    /// Returns the key to read. A random key is not from the oldest or newest quarter of the objects: the
    /// oldest may be deleted already, and the newest may not be written yet.
    fn any_key(&self, index: u64) -> String {
        let deleted = self.shared.deleted.load(Ordering::Relaxed);
        let written = self.shared.written.load(Ordering::Relaxed);
        let existing = written.saturating_sub(deleted).max(1);
        let within = if self.reads_in_order {
            index % existing
        } else {
            existing / 4 + pseudo_random(index) % (existing / 2).max(1)
        };
        self.key(deleted + within)
    }

    fn key(&self, number: u64) -> String {
        key(self.shared.size, number, PER_PREFIX)
    }
}

/// Returns the key for an object number. Keys sort by number, and each run of `per_prefix` keys shares a
/// common prefix.
pub(crate) fn key(size: u64, number: u64, per_prefix: u64) -> String {
    format!("{size}/{:08}/{number:012}", number / per_prefix.max(1))
}

/// Returns a pseudo-random number for an index (`SplitMix64`).
pub(crate) fn pseudo_random(number: u64) -> u64 {
    let mut mixed = number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Creates a bucket with a unique name.
pub(crate) async fn create_bucket(client: &S3Client) -> Result<String, Failure> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let millis = since.map_or(0, |since| since.as_millis());
    let bucket = format!("cairn-bench-{millis:x}-{}", std::process::id());
    match expect(client.create_bucket(&bucket).await, 200) {
        Ok(()) => Ok(bucket),
        Err(reason) => Err(Failure::Preparation {
            what: "create a bucket",
            reason,
        }),
    }
}

/// Deletes a bucket with its content.
pub(crate) async fn remove_bucket(client: &S3Client, bucket: &str) -> Result<(), Failure> {
    let failed = |reason: String| Failure::Preparation {
        what: "remove the bucket",
        reason,
    };
    let keys = client.list_keys(bucket).await;
    let keys: Arc<[String]> = keys.ok_or_else(|| failed("list".to_owned()))?.into();
    let plan = Plan {
        clients: 32,
        rate: None,
        limit: Limit::Count(u64::try_from(keys.len()).unwrap_or(u64::MAX)),
    };
    let deleter = client.clone();
    let name = bucket.to_owned();
    let tally = drive(plan, move |index| {
        let client = deleter.clone();
        let name = name.clone();
        let keys = Arc::clone(&keys);
        async move {
            let key = usize::try_from(index).ok().and_then(|at| keys.get(at));
            let key = key.ok_or("no such key")?;
            expect(client.delete(&name, key).await, 204)?;
            Ok(Completed::default())
        }
    })
    .await;
    if let Some(reason) = tally.errors.into_keys().next() {
        return Err(failed(reason));
    }
    let delete = Request::new("DELETE", format!("/{bucket}"));
    expect(client.send(delete).await, 204).map_err(failed)
}

/// Returns an error if the request failed or its status is not `status`. Failures of the same kind get the
/// same message, so that they can be counted.
pub(crate) fn expect(sent: Result<Response, SendError>, status: u16) -> Result<(), String> {
    match sent {
        Ok(response) if response.status == status => Ok(()),
        Ok(response) => {
            let code = response.code().unwrap_or_default();
            Err(format!("{} {code}", response.status).trim().to_owned())
        }
        Err(SendError::Connect(_)) => Err("no connection".to_owned()),
        Err(SendError::Timeout(_)) => Err("timeout".to_owned()),
        Err(SendError::Send(_) | SendError::Receive(_)) => Err("connection broke".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_dev_tests::sign::Signer;

    #[test]
    fn existing_objects_are_read_in_order() {
        let signer = Signer {
            access_key: "access".to_owned(),
            secret_key: "secret".to_owned(),
            region: "us-east-1".to_owned(),
        };
        let client = S3Client::new("127.0.0.1:9000", signer);
        let mut workload = Workload::new(&client, "bucket", Operation::Get, 1);
        workload.use_existing(3);
        let keys = [0, 1, 2, 3].map(|index| workload.any_key(index));
        assert_eq!(keys, [0, 1, 2, 0].map(|number| workload.key(number)));
    }
}
