//! The array as an object of a cluster, and verified requests for it.

use bytes::Bytes;
use cairn_cluster_tests::cluster::Cluster;
use cairn_compute::Operation;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cbor4ii::core::Value;
use cbor4ii::core::dec::Decode as _;
use cbor4ii::core::utils::SliceReader;

use super::array::{ARRAY_LEN, Array};
use crate::Failure;
use crate::load::{Completed, Limit, Plan, Tally, drive};
use crate::workload::{create_bucket, expect, remove_bucket};

const ARRAY_KEY: &str = "array";
const SMALL_KEY: &str = "small";
const SMALL_LEN: usize = 4 << 10;

/// Request that can be measured.
#[derive(Clone, Copy, Debug)]
pub(super) enum Access {
    Sum,
    GetArray,
    /// GET of an object of 4 KiB.
    GetSmall,
}

/// Bucket with the array and a small object. All requests go to the cluster's first gateway.
#[derive(Clone, Debug)]
pub(super) struct StoredArray {
    client: S3Client,
    bucket: String,
    array: Array,
}

impl StoredArray {
    /// Writes the objects and sums the array once, so that the connections between the roles are open.
    pub(super) async fn upload(cluster: &Cluster, array: Array) -> Result<Self, Failure> {
        let failed = |reason| Failure::Preparation {
            what: "write and sum the array",
            reason,
        };
        let client = cluster.clients().into_iter().next();
        let client = client.ok_or_else(|| failed("the cluster has no gateway".to_owned()))?;
        let bucket = create_bucket(&client).await?;
        let small = array.bytes.slice(..SMALL_LEN);
        for (key, body) in [(ARRAY_KEY, array.bytes.clone()), (SMALL_KEY, small)] {
            expect(client.put(&bucket, key, body).await, 200).map_err(failed)?;
        }
        // A write leaves out a disk that is late. Until its shard is rebuilt, a sum would have to decode it.
        cluster.admin_stdout(&["census", "--wait"]);
        let stored = Self {
            client,
            bucket,
            array,
        };
        stored.perform(Access::Sum).await.map_err(failed)?;
        Ok(stored)
    }

    pub(super) async fn remove(self) -> Result<(), Failure> {
        remove_bucket(&self.client, &self.bucket).await
    }

    /// Repeats a request in a closed loop.
    pub(super) async fn repeat(&self, access: Access, clients: u32, limit: Limit) -> Tally {
        let plan = Plan {
            clients,
            rate: None,
            limit,
        };
        let stored = self.clone();
        drive(plan, move |_| {
            let stored = stored.clone();
            async move { stored.perform(access).await }
        })
        .await
    }

    /// Sends one request and verifies its response.
    pub(super) async fn perform(&self, access: Access) -> Result<Completed, String> {
        match access {
            Access::Sum => self.sum().await,
            Access::GetArray => self.get(ARRAY_KEY, self.array.bytes.clone()).await,
            Access::GetSmall => {
                self.get(SMALL_KEY, self.array.bytes.slice(..SMALL_LEN))
                    .await
            }
        }
    }

    async fn sum(&self) -> Result<Completed, String> {
        let document = serde_json::json!({
            "interface_type": "s3",
            "url": format!("http://{}/{}/{ARRAY_KEY}", self.client.host(), self.bucket),
            "dtype": "float32",
            "byte_order": "little",
            "shape": [ARRAY_LEN / 4],
        });
        let request = Request::new("POST", "/v2/sum")
            .header("content-type", "application/json")
            .body(document.to_string());
        let mut body = Vec::new();
        let sent = self
            .client
            .stream(request, |piece| body.extend_from_slice(piece))
            .await;
        expect(sent, 200)?;
        let (value, count) = parse_result(&body).ok_or("the response is not a result in CBOR")?;
        self.array.verify(Operation::Sum, &value, count)?;
        Ok(Completed { bytes: ARRAY_LEN })
    }

    async fn get(&self, key: &str, expected: Bytes) -> Result<Completed, String> {
        let mut remaining = Some(&expected[..]);
        let compare =
            |piece: &[u8]| remaining = remaining.and_then(|rest| rest.strip_prefix(piece));
        let request = Request::key("GET", &self.bucket, key);
        expect(self.client.stream(request, compare).await, 200)?;
        match remaining {
            Some([]) => Ok(Completed {
                bytes: expected.len() as u64,
            }),
            _ => Err("wrong content".to_owned()),
        }
    }
}

/// Returns the bytes and the count of a scalar result.
fn parse_result(body: &[u8]) -> Option<(Vec<u8>, u64)> {
    let Value::Map(fields) = Value::decode(&mut SliceReader::new(body)).ok()? else {
        return None;
    };
    let field = |name: &str| {
        let key = Value::Text(name.to_owned());
        fields
            .iter()
            .find_map(|(known, value)| (*known == key).then_some(value))
    };
    let (Value::Bytes(bytes), Value::Array(counts)) = (field("bytes")?, field("count")?) else {
        return None;
    };
    let [Value::Integer(count)] = counts.as_slice() else {
        return None;
    };
    Some((bytes.clone(), u64::try_from(*count).ok()?))
}
