//! Clients that send random requests about a few keys, and a consumer of the feeds.

mod requests;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde::Deserialize;

use crate::calls::{Call, element, elements, eventually};
use crate::cluster::Cluster;
use crate::history::{Action, Bucket, Condition, EXPIRING, Lock, Operation, Outcome, Request};
use crate::plan::{moments, one_in, pick};
use crate::world::{self, sleep_ms};

/// Shortest body.
const LEN_MIN: usize = 100;

pub(crate) struct Workload {
    cluster: &'static Cluster,
    pub(crate) history: RefCell<Vec<Operation>>,
    /// Changes that the consumer has received.
    pub(crate) consumed: RefCell<BTreeMap<Bucket, FeedPage>>,
    /// Number of starts and ends so far.
    events: Cell<u32>,
    used_lens: RefCell<BTreeSet<usize>>,
}

/// Response to `?changes`.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct FeedPage {
    pub(crate) changes: Vec<ConsumedChange>,
    next: String,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct ConsumedChange {
    pub(crate) sequence: u64,
    pub(crate) key: String,
    pub(crate) version_id: String,
}

impl Workload {
    /// Creates the buckets, with feeds and lifecycle rules.
    pub(crate) async fn prepare(cluster: &'static Cluster) -> Result<Self> {
        let rules = format!(
            "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>{EXPIRING}</Prefix></Filter>\
             <Expiration><Days>1</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>\
             </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
        );
        for bucket in Bucket::ALL {
            let put = |query: &str| Call::new("PUT", &format!("/{}{query}", bucket.name()));
            let has_lock = (bucket == Bucket::Versioned).to_string();
            eventually(async || {
                put("")
                    .header("x-amz-bucket-object-lock-enabled", &has_lock)
                    .text(cluster)
                    .await
            })
            .await?;
            eventually(async || put("?change-feed=").text(cluster).await).await?;
            eventually(async || put("?lifecycle=").body(rules.clone()).text(cluster).await).await?;
        }
        Ok(Self {
            cluster,
            history: RefCell::default(),
            consumed: RefCell::default(),
            events: Cell::new(0),
            used_lens: RefCell::default(),
        })
    }

    /// Runs the clients and the consumer during the storm.
    pub(crate) async fn run(&self) -> Result<()> {
        let plan = &self.cluster.plan;
        let end = world::elapsed() + plan.storm;
        // No request waits for another, so the load goes on while a fault holds up some of them.
        let starts = moments(plan.storm, plan.request_interval_ms);
        let starts = starts.filter(|at| !plan.lull().contains(at));
        let clients = starts.map(|at| async move {
            tokio::time::sleep(at).await;
            // Clients that give up early cancel work at every stage.
            let patience =
                Duration::from_millis(fastrand::u64(..=pick(&[200, 2000, 30_000, 30_000, 30_000])));
            self.perform(self.draw(), patience).await
        });
        let large_upload = async {
            if plan.has_large_upload {
                let action = Action::Complete {
                    len: requests::PART_LEN + self.draw_len(),
                };
                self.perform(
                    Request::new(pick(&Bucket::ALL), "large", action),
                    plan.storm,
                )
                .await?;
            }
            Ok(())
        };
        let consumer = async {
            while world::elapsed() < end {
                let consuming =
                    tokio::time::timeout(Duration::from_secs(3), self.consume(pick(&Bucket::ALL)));
                if let Ok(Err(error)) = consuming.await {
                    tracing::debug!("the consumer will retry: {error:#}");
                }
                sleep_ms(0..=2000).await;
            }
            Ok(())
        };
        tokio::try_join!(try_join_all(clients), large_upload, consumer).map(drop)
    }

    /// Ends the expiration, and aborts the uploads that clients have left.
    pub(crate) async fn clean_up(&self) -> Result<()> {
        for name in Bucket::ALL.map(Bucket::name) {
            Call::new("DELETE", &format!("/{name}?lifecycle="))
                .text(self.cluster)
                .await?;
            let uploads = Call::new("GET", &format!("/{name}?uploads="))
                .text(self.cluster)
                .await?;
            for upload in elements(&uploads, "Upload") {
                let key = element(upload, "Key")?;
                let id = element(upload, "UploadId")?;
                Call::new("DELETE", &format!("/{name}/{key}?uploadId={id}"))
                    .text(self.cluster)
                    .await?;
            }
        }
        Ok(())
    }

    /// Writes an object that is too long to be inline. A healthy cluster must accept it.
    pub(crate) async fn write_once_more(&self, bucket: Bucket) -> Result<()> {
        let request = Request::new(
            bucket,
            "last",
            Action::Put {
                len: 100_000,
                lock: None,
            },
        );
        let write = eventually(async || {
            let write = self.perform(request.clone(), Duration::MAX).await?;
            // Plans set `workers.collect_age_ms` to seconds, so a clock that was ahead makes new blobs look too old.
            ensure!(
                write.outcome != Outcome::Refused("overtaken".to_owned()),
                "{write}"
            );
            Ok(write)
        })
        .await?;
        ensure!(write.outcome == Outcome::Written, "{write}");
        Ok(())
    }

    /// Writes objects that are too long to be inline, until one is acknowledged. No other request changes that one.
    pub(crate) async fn write_until_acknowledged(&self) -> Result<()> {
        eventually(async || {
            let len = self.unused_len(fastrand::usize(20_000..60_000));
            let action = Action::Put { len, lock: None };
            let request = Request::new(pick(&Bucket::ALL), &format!("kept-{len}"), action);
            let write = self.perform(request, Duration::from_secs(30)).await?;
            ensure!(write.outcome == Outcome::Written, "{write}");
            Ok(())
        })
        .await
    }

    /// Writes a new object, and at the same time reads one that was acknowledged. No other request changes them.
    pub(crate) async fn write_and_read(&self) -> Result<[Operation; 2]> {
        let kept = {
            let history = self.history.borrow();
            let written = history.iter().filter(|one| one.outcome == Outcome::Written);
            let requests: Vec<_> = written.map(|one| &one.request).collect();
            pick(&requests).clone()
        };
        let get = Action::Get {
            version: None,
            range: None,
        };
        let len = self.draw_len();
        let put = Action::Put { len, lock: None };
        let write = Request::new(pick(&Bucket::ALL), &format!("kept-{len}"), put);
        let operations = tokio::try_join!(
            self.perform(write, Duration::MAX),
            self.perform(Request::new(kept.bucket, &kept.key, get), Duration::MAX)
        )?;
        Ok(operations.into())
    }

    /// Lists and reads everything. In a healthy cluster, each request must succeed at once.
    pub(crate) async fn read_everything(&self, bucket: Bucket) -> Result<()> {
        let succeed = async |key: &str, action| {
            let operation = self
                .perform(Request::new(bucket, key, action), Duration::MAX)
                .await?;
            ensure!(
                !matches!(operation.outcome, Outcome::Refused(_) | Outcome::Unknown(_)),
                "{operation}"
            );
            Ok(operation.outcome)
        };

        succeed("", Action::List { limit: 1000 }).await?;
        if let Outcome::Versions(versions) = succeed("", Action::ListVersions).await? {
            let reads = versions.iter().map(|(key, id)| {
                succeed(
                    key,
                    Action::Get {
                        version: Some(id.clone()),
                        range: None,
                    },
                )
            });
            try_join_all(reads).await?;
        }
        while self.consume(bucket).await? > 0 {}
        Ok(())
    }

    /// Reads the next page of a feed, and returns its length.
    async fn consume(&self, bucket: Bucket) -> Result<usize> {
        let after = self
            .consumed
            .borrow()
            .get(&bucket)
            .map(|page| format!("&after={}", page.next));
        let target = format!(
            "/{}?changes=&max-changes={}{}",
            bucket.name(),
            pick(&[3, 1000]),
            after.unwrap_or_default()
        );
        let page: FeedPage =
            serde_json::from_str(&Call::new("GET", &target).text(self.cluster).await?)?;
        let mut consumed = self.consumed.borrow_mut();
        let len = page.changes.len();
        let all = consumed.entry(bucket).or_default();
        all.changes.extend(page.changes);
        all.next = page.next;
        Ok(len)
    }

    /// Sends a request and records it. Fails for a response that no fault excuses.
    async fn perform(&self, request: Request, patience: Duration) -> Result<Operation> {
        let next_event = || self.events.replace(self.events.get() + 1);
        let start = next_event();
        let started = world::elapsed();
        tracing::info!("#{start} {request}");
        let sending = Box::pin(requests::send(self.cluster, start, &request));
        let outcome = match tokio::time::timeout(patience, sending).await {
            Ok(outcome) => {
                outcome.map_err(|error| error.context(format!("response: #{start} {request}")))?
            }
            Err(_) => Outcome::Unknown("the client gave up".to_owned()),
        };
        tracing::info!("#{start} -> {outcome:?}");
        let operation = Operation {
            start,
            end: next_event(),
            times: started..world::elapsed(),
            request,
            outcome,
        };
        self.history.borrow_mut().push(operation.clone());
        Ok(operation)
    }

    fn draw(&self) -> Request {
        let bucket = pick(&Bucket::ALL);
        let is_versioned = bucket == Bucket::Versioned;
        let [key, from] = [(); 2].map(|()| {
            format!(
                "{}{}",
                pick(&["a/", "b/", EXPIRING]),
                fastrand::usize(..self.cluster.plan.keys)
            )
        });
        let (version, etag) = self.last_seen(bucket, &key);
        let action = match (fastrand::u8(..20), version) {
            (0..=4, _) => {
                let lock =
                    (is_versioned && one_in(3)).then(|| pick(&[Lock::Retention, Lock::LegalHold]));
                Action::Put {
                    len: self.draw_len(),
                    lock,
                }
            }
            (5, _) => Action::Complete {
                len: self.draw_len(),
            },
            (6 | 7, _) if from != key => Action::Copy { from },
            (8 | 9, _) if from != key && !is_versioned => Action::Rename { from },
            (8 | 9, version @ Some(_)) => Action::Delete { version },
            (10, _) => Action::Delete { version: None },
            (11, Some(version)) if is_versioned => Action::SetLegalHold {
                version,
                is_on: fastrand::bool(),
            },
            (12, _) => Action::List {
                limit: pick(&[1, 3, 1000]),
            },
            (13, _) => Action::ListVersions,
            (_, version) => {
                let start = fastrand::usize(..pick(&[LEN_MIN, 20_000]));
                let range = one_in(3).then(|| start..start + fastrand::usize(1..30_000));
                Action::Get {
                    version: version.filter(|_| one_in(4)),
                    range,
                }
            }
        };
        let creates = matches!(
            action,
            Action::Put { .. }
                | Action::Complete { .. }
                | Action::Copy { .. }
                | Action::Rename { .. }
        );
        let may_match = creates || (!is_versioned && action == Action::Delete { version: None });
        let condition = match etag {
            Some(etag) if may_match && one_in(4) => Condition::IfMatch(etag),
            _ if creates && one_in(6) => Condition::IfAbsent,
            _ => Condition::Always,
        };
        Request {
            bucket,
            key,
            action,
            condition,
        }
    }

    fn draw_len(&self) -> usize {
        self.unused_len(fastrand::usize(LEN_MIN..pick(&[1000, 20_000, 60_000])))
    }

    /// Returns the first length from `len` on that no other body has.
    fn unused_len(&self, mut len: usize) -> usize {
        while !self.used_lens.borrow_mut().insert(len) {
            len += 1;
        }
        len
    }

    /// Returns a version id and the ETag that the latest successful read or listing of a key has shown.
    fn last_seen(&self, bucket: Bucket, key: &str) -> (Option<String>, Option<String>) {
        let history = self.history.borrow();
        let mut own = history
            .iter()
            .rev()
            .filter(|one| one.request.bucket == bucket && one.request.key == key);
        let seen = own.find_map(|one| match &one.outcome {
            Outcome::Read(version) => Some((Some(version.id.clone()), version.etag.clone())),
            Outcome::Versions(versions) => {
                Some((Some(fastrand::choice(versions)?.1.clone()), None))
            }
            _ => None,
        });
        seen.unwrap_or_default()
    }
}
