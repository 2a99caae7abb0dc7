//! Commands of operators. They change only the stored job; the passes follow it.
//!
//! A bucket for which a command fails is named in the result, and does not stop the others.

mod messages;
mod ordinary;
mod stored;
mod transition;

use std::collections::BTreeSet;

use cairn_runtime::command_line_note::CommandLineNote;
use cairn_s3::compatibility::Compatibility;
use cairn_s3_client::{Client, Request, promptly};
use cairn_types::name::BucketName;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use http::Method;

pub use crate::secret::SourceEndpoint;
use crate::settings::{self, Applied, Stage};
use crate::{ImportError, Importer, Job, Phase, Server, StoredSource, Survey, plan, secret};
pub use messages::{
    Action, ChangeRequest, ImportStatus, Imports, Plan, PlanRequest, PlannedBucket, RefusedBucket,
    StartRequest, StatusRequest, SurveyRequest,
};
pub use ordinary::{OrdinaryBucket, OrdinaryBuckets, OrdinaryRequest};
pub(crate) use stored::update;
use transition::refuse;

/// Maximum number of buckets that a command handles at the same time.
const CONCURRENCY: usize = 8;

/// Services for the commands of operators.
pub struct Control {
    /// Access to the metadata and the keys.
    pub importer: Importer,
    /// Client of this cluster, as the root user.
    pub local: Client,
    /// Canonical id of the root user, which is derived from the id of the cluster.
    pub root_id: String,
    /// Mode and dialect of this cluster, on which the effect of a bucket's origin depends.
    pub compatibility: Compatibility,
}

impl Control {
    /// Checks the rights and settings of buckets. Changes nothing.
    ///
    /// # Errors
    /// The source is malformed, unreachable or this cluster, or its buckets cannot be listed.
    pub fn plan(&self, request: PlanRequest) -> BoxFuture<'_, Result<Plan, ImportError>> {
        Box::pin(promptly(async move {
            let (server, names) = self.open(&request.source, &request.buckets).await?;
            let plans = stream::iter(names).map(|bucket| self.plan_bucket(&server, bucket));
            Ok(Plan {
                buckets: plans.buffered(CONCURRENCY).collect().await,
            })
        }))
    }

    /// Counts and checks one page of a bucket's versions. Changes nothing.
    ///
    /// # Errors
    /// The source is malformed or unreachable, or rejects the listing.
    pub fn survey(request: SurveyRequest) -> BoxFuture<'static, Result<Survey, ImportError>> {
        Box::pin(promptly(async move {
            let server = request.source.connect().await?;
            let bucket = parse(&request.bucket)?;
            server
                .survey(bucket.as_str(), &request.after, request.is_thorough)
                .await
        }))
    }

    /// Starts imports, and changes the keys and limits of running ones.
    ///
    /// # Errors
    /// As for [`Self::plan`], or the secret cannot be encrypted.
    pub fn start(&self, request: StartRequest) -> BoxFuture<'_, Result<Imports, ImportError>> {
        Box::pin(promptly(async move {
            let (server, names) = self.open(&request.source, &request.buckets).await?;
            let source = request.source.seal(&self.importer.keys).await?;
            let start = |bucket| self.start_bucket(bucket, &server, &source, &request);
            Ok(for_each(names, start).await)
        }))
    }

    /// Returns the state of imports. Sends no request to a source.
    ///
    /// # Errors
    /// The metadata is unavailable.
    pub fn status(&self, request: StatusRequest) -> BoxFuture<'_, Result<Imports, ImportError>> {
        Box::pin(async move {
            let names = self.select(request.buckets, |_| true).await?;
            let reads = stream::iter(names).map(|name| async move {
                let read =
                    async { stored::status(&self.importer.engine, &parse(&name)?).await }.await;
                (name, read)
            });
            let mut reads = reads.buffered(CONCURRENCY);
            let mut imports = Imports::default();
            while let Some((bucket, read)) = reads.next().await {
                match read {
                    Err(ImportError::Refused(reason)) => {
                        imports.refused.push(RefusedBucket { bucket, reason });
                    }
                    read => imports.buckets.push(read?),
                }
            }
            Ok(imports)
        })
    }

    /// Applies an action to imports.
    ///
    /// # Errors
    /// The request selects no bucket, or the buckets cannot be listed.
    pub fn change(&self, request: ChangeRequest) -> BoxFuture<'_, Result<Imports, ImportError>> {
        Box::pin(promptly(async move {
            let ChangeRequest { buckets, action } = request;
            if matches!(action, Action::Cancel | Action::Abandon) && buckets.is_empty() {
                return refuse("name each bucket whose import is to be given up");
            }
            if matches!(action, Action::ConfirmRemoval | Action::RefuseRemoval)
                && buckets.is_empty()
            {
                return refuse("name each bucket that the answer is for");
            }
            let applies = |job: &Job| match job.phase {
                Phase::Copying | Phase::Switched => true,
                Phase::Detaching | Phase::Finished => {
                    matches!(action, Action::Switch { .. } | Action::Finish { .. })
                }
                Phase::Cancelled => false,
            };
            let ends_all = buckets.is_empty() && matches!(action, Action::Finish { .. });
            let names = self.select(buckets, applies).await?;
            if names.is_empty() {
                return refuse("no bucket is being imported");
            }
            let left_behind = if ends_all {
                self.left_behind(&names).await?
            } else {
                Imports::default()
            };
            let mut imports = for_each(names, |bucket| self.change_bucket(bucket, action)).await;
            imports.refused.extend(left_behind.refused);
            imports.warnings = left_behind.warnings;
            Ok(imports)
        }))
    }

    /// Refuses the buckets at the sources of running imports that are not among `imported`, and warns of each source
    /// that does not list its buckets.
    async fn left_behind(&self, imported: &BTreeSet<String>) -> Result<Imports, ImportError> {
        let mut result = Imports::default();
        let mut seen = BTreeSet::new();
        let mut names = BTreeSet::new();
        let mut all = self.importer.engine.buckets().all_settings(None);
        while let Some(one) = all.try_next().await? {
            if let Some(Job {
                source,
                phase: Phase::Switched,
                ..
            }) = Job::of(&one.settings)?
                && seen.insert((source.url.clone(), source.access_key.clone()))
            {
                let server = secret::connect(&self.importer.keys, &source).await?;
                // An import needs no permission for this list, and each bucket reports a source that is down.
                match plan::buckets(&server).await {
                    Ok(buckets) => names.extend(buckets),
                    Err(error) => result.warnings.push(format!(
                        "check by hand that {} has no further buckets: {error}",
                        source.url
                    )),
                }
            }
        }
        let reason =
            "only the source has this bucket's objects: `cairn admin import start` adds it";
        result.refused = names
            .difference(imported)
            .map(|bucket| RefusedBucket {
                bucket: bucket.clone(),
                reason: reason.to_owned(),
            })
            .collect();
        Ok(result)
    }

    /// Connects to a source, and returns the named buckets, or all that it has.
    async fn open(
        &self,
        source: &SourceEndpoint,
        given: &[String],
    ) -> Result<(Server, BTreeSet<String>), ImportError> {
        let server = source.connect().await?;
        self.require_foreign(&server, Request::service()).await?;
        let names = if given.is_empty() {
            plan::buckets(&server).await?
        } else {
            given.to_vec()
        };
        if names.is_empty() {
            return refuse("the source lists no bucket for this access key");
        }
        Ok((server, names.into_iter().collect()))
    }

    /// Fails if the source is down, or if its response to `request` names this cluster's root user as the owner.
    /// Addresses cannot show that, because of proxies and load balancers.
    async fn require_foreign(&self, server: &Server, request: Request) -> Result<(), ImportError> {
        match server.client().send(request).await {
            Ok(response) if response.field("ID").as_ref() == Some(&self.root_id) => {
                refuse("the source is this cluster itself: give the URL of the other server")
            }
            Err(error) if error.rejection().is_none() => {
                refuse(&format!("cannot reach the source: {error}"))
            }
            // An import needs no permission to read these documents.
            _ => Ok(()),
        }
    }

    /// Returns the named buckets, or all whose job passes the filter.
    async fn select(
        &self,
        given: Vec<String>,
        is_wanted: impl Fn(&Job) -> bool,
    ) -> Result<BTreeSet<String>, ImportError> {
        let mut names = BTreeSet::from_iter(given);
        if names.is_empty() {
            let mut all = self.importer.engine.buckets().all_settings(None);
            while let Some(one) = all.try_next().await? {
                if Job::of(&one.settings)?.is_some_and(|job| is_wanted(&job)) {
                    names.insert(one.bucket.name.to_string());
                }
            }
        }
        Ok(names)
    }

    async fn plan_bucket(&self, server: &Server, bucket: String) -> PlannedBucket {
        let mut planned = PlannedBucket {
            bucket,
            ..PlannedBucket::default()
        };
        let filling = async {
            let engine = &self.importer.engine;
            let found = plan::inspect(engine, &self.local, server, &planned.bucket).await?;
            planned.obstacles = found.obstacles;
            planned.notes = found.notes;
            if planned.obstacles.is_empty() {
                let source = server.source(&planned.bucket);
                let counting = source.own_count(found.traits.is_minio, &mut planned.unchecked);
                planned.source_count = counting.await?;
            }
            Ok::<_, ImportError>(())
        };
        if let Err(error) = filling.await {
            planned.obstacles.push(error.to_string());
        }
        planned
    }

    async fn start_bucket(
        &self,
        bucket: BucketName,
        server: &Server,
        source: &StoredSource,
        request: &StartRequest,
    ) -> Result<Option<ImportStatus>, ImportError> {
        let engine = &self.importer.engine;
        let renew = |job: &mut Job| transition::renew(job, source, request, self.now_ms());
        let job = match stored::find(engine, &bucket).await? {
            Some(current) => {
                let acl = Request::bucket(Method::GET, bucket.as_str()).flag("acl");
                self.require_foreign(server, acl).await?;
                Job::of(&current.settings)?
            }
            None => None,
        };
        match job {
            Some(job)
                if job.phase == Phase::Finished
                    && job.source.url == source.url
                    && request.buckets.is_empty() => {}
            Some(mut job) => {
                renew(&mut job)?;
                // Keys that do not work must not replace those that do.
                let server = Server {
                    skips: job.source.skips,
                    ..server.clone()
                };
                server.check_rights(bucket.as_str()).await?;
                update(engine, &bucket, renew).await?;
                tracing::info!(%bucket, source = source.url, "renewed an import");
            }
            None => {
                let found = plan::inspect(engine, &self.local, server, bucket.as_str()).await?;
                if !found.obstacles.is_empty() {
                    return refuse(&found.obstacles.join("; "));
                }
                let applied =
                    settings::apply(engine, &self.local, server, &bucket, Stage::Start).await?;
                let first = Job {
                    source: source.clone(),
                    traits: applied.traits,
                    former_traits: None,
                    phase: Phase::Copying,
                    is_paused: false,
                    throttle: request.throttle,
                    comparison: None,
                    decision: None,
                    keeps_copies: false,
                    started_ms: self.now_ms(),
                    switched_ms: None,
                    skipped_ms: None,
                    notes: applied.notes,
                    report: None,
                };
                stored::store(engine, &bucket, Some(&first), &renew).await?;
                tracing::info!(%bucket, source = source.url, "started an import");
            }
        }
        stored::status(engine, &bucket).await.map(Some)
    }

    /// Returns `None` if the bucket of a cancelled import is gone already.
    async fn change_bucket(
        &self,
        bucket: BucketName,
        action: Action,
    ) -> Result<Option<ImportStatus>, ImportError> {
        let engine = &self.importer.engine;
        let job = match stored::find(engine, &bucket).await? {
            Some(current) => Job::of(&current.settings)?,
            None if action == Action::Cancel => return Ok(None),
            None => None,
        };
        let job = job.ok_or_else(stored::no_import)?;
        let before = stored::status(engine, &bucket).await?;
        let apply = |job: &mut Job| {
            transition::decide(job, action, &before)?;
            transition::apply(job, action, before.is_comparing, self.now_ms())
        };
        // A refusal comes before any effect.
        apply(&mut job.clone())?;
        let applied = self.prepare(&bucket, &job, &before, action).await?;
        let edit = |job: &mut Job| {
            if let Some(applied) = &applied {
                job.notes.clone_from(&applied.notes);
                job.traits = applied.traits;
            }
            apply(job)
        };
        update(engine, &bucket, edit).await?;
        tracing::info!(%bucket, ?action, "changed an import");
        let after = stored::status(engine, &bucket).await?;
        if action == Action::Cancel {
            stored::delete_cancelled(engine, &bucket).await?;
        }
        Ok(Some(after))
    }

    /// Does the part of an action that needs the source. Returns a result if it has copied the settings.
    async fn prepare(
        &self,
        bucket: &BucketName,
        job: &Job,
        status: &ImportStatus,
        action: Action,
    ) -> Result<Option<Applied>, ImportError> {
        let Importer { engine, keys, .. } = &self.importer;
        match (action, job.phase) {
            (Action::Switch { is_forced }, Phase::Copying) => {
                if !is_forced && status.pass_with_problems().is_some() {
                    return refuse(&format!(
                        "some versions cannot be copied: solve their problems and compare again, or switch in spite of them{note}",
                        note = CommandLineNote(
                            "`cairn admin import status` lists them; run `compare`, or add --force"
                        )
                    ));
                }
                let server = secret::connect(keys, &job.source).await?;
                settings::apply(engine, &self.local, &server, bucket, Stage::Switch)
                    .await
                    .map(Some)
            }
            (Action::Compare { .. } | Action::Finish { .. }, Phase::Copying | Phase::Switched) => {
                let server = secret::connect(keys, &job.source).await?;
                self.require_foreign(&server, Request::service()).await?;
                server.check_rights(bucket.as_str()).await?;
                Ok(None)
            }
            (Action::Abandon, _) if !transition::is_abandoned(job) => {
                let server = secret::connect(keys, &job.source).await?;
                if server.check_rights(bucket.as_str()).await.is_ok() {
                    return refuse(
                        "the source still works: `cairn admin import finish` ends the import without a loss",
                    );
                }
                Ok(None)
            }
            _ => Ok(None),
        }
    }

    fn now_ms(&self) -> u64 {
        self.importer
            .engine
            .buckets()
            .meta()
            .clock()
            .now()
            .as_millis()
    }
}

/// Runs `command` for each bucket, and collects the results in the order of the names.
async fn for_each<F>(names: BTreeSet<String>, command: impl Fn(BucketName) -> F) -> Imports
where
    F: Future<Output = Result<Option<ImportStatus>, ImportError>>,
{
    let runs = stream::iter(names).map(|name| {
        let run = parse(&name).map(&command).map(Box::pin);
        async move { (name, async { run?.await }.await) }
    });
    let mut runs = runs.buffered(CONCURRENCY);
    let mut imports = Imports::default();
    while let Some((bucket, result)) = runs.next().await {
        match result {
            Ok(status) => imports.buckets.extend(status),
            Err(error) => imports.refused.push(RefusedBucket {
                bucket,
                reason: error.to_string(),
            }),
        }
    }
    imports
}

fn parse(name: &str) -> Result<BucketName, ImportError> {
    BucketName::parse(name).map_err(|error| ImportError::Refused(error.to_string()))
}
