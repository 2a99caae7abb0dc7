//! Dry run of an import: the buckets of a source, and what would become of their settings.

use cairn_cluster_client::QueryError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_engine::Engine;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_s3_client::{Client, Request};
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::settings::DocumentKind;
use serde::{Deserialize, Serialize};

use crate::{ImportError, Job, Server, SourceTraits, settings};

/// Maximum number of pages in a list of buckets.
const PAGES_MAX: usize = 1000;

/// Findings about one bucket, apart from its objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketPlan {
    /// Reasons why the import cannot start.
    pub obstacles: Vec<String>,
    /// Settings that are changed, held back or left out, with the reasons.
    pub notes: Vec<String>,
    /// Properties of the source.
    pub traits: SourceTraits,
}

/// Returns the names of all buckets that the source lists for its key.
///
/// # Errors
/// When the source does not reply, rejects the request, or returns something else than a list of buckets.
pub async fn buckets(server: &Server) -> Result<Vec<String>, ImportError> {
    let client = server.client();
    let mut names = Vec::new();
    let mut request = Request::service();
    for _ in 0..PAGES_MAX {
        let page = client.send(request).await?.root();
        let Some(page) = page.filter(|page| page.name().starts_with("ListAllMyBuckets")) else {
            let reason = "the response is not a list of buckets: use the URL of the S3 API, not of a console";
            return Err(ImportError::Refused(reason.to_owned()));
        };
        names.extend(
            page.find_all(&["Name"])
                .iter()
                .map(|name| name.text().to_owned()),
        );
        match page.find("ContinuationToken") {
            Some(token) => request = Request::service().query("continuation-token", token),
            None => return Ok(names),
        }
    }
    Err(ImportError::Refused(
        "the list of buckets does not end".to_owned(),
    ))
}

/// Checks a bucket's name, its namesake here, the rights on the source, and its settings. Writes nothing.
/// `local` is a client of this cluster, as the root user.
///
/// # Errors
/// When the source or the metadata is unavailable. Lasting refusals are obstacles.
pub async fn inspect(
    engine: &Engine,
    local: &Client,
    server: &Server,
    bucket: &str,
) -> Result<BucketPlan, ImportError> {
    match Box::pin(examine(engine, local, server, bucket)).await {
        Err(ImportError::Refused(reason)) => Ok(BucketPlan {
            obstacles: vec![reason],
            ..BucketPlan::default()
        }),
        result => result,
    }
}

async fn examine(
    engine: &Engine,
    local: &Client,
    server: &Server,
    bucket: &str,
) -> Result<BucketPlan, ImportError> {
    let name = BucketName::parse(bucket)
        .map_err(|error| ImportError::Refused(format!("the name is not allowed here: {error}")))?;
    server.check_rights(bucket).await?;
    let (obstacle, here) = match settings::stored(engine, &name).await {
        Ok(here) => (local_obstacle(engine, &here).await?, Some(here)),
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => (None, None),
        Err(error) => return Err(error.into()),
    };
    let mut plan = settings::preview(engine, local, server, &name, here.as_ref()).await?;
    plan.obstacles
        .extend(obstacle.map(|reason| format!("the bucket exists here already, and {reason}")));
    if let Some(here) = &here
        && let Some(job) = Job::of(&here.settings)?
        && plan.obstacles.is_empty()
    {
        plan.notes.push(format!(
            "import: it runs already, from {}; a start replaces its keys and the named limits, and another URL must be confirmed{note}",
            job.source.url,
note = CommandLineNote("--change-url")));
    }
    Ok(plan)
}

/// Returns the reason why an existing bucket cannot receive an import.
async fn local_obstacle(
    engine: &Engine,
    here: &BucketWithSettings,
) -> Result<Option<&'static str>, ImportError> {
    if let Some(job) = Job::of(&here.settings)? {
        return Ok(job.has_ended().then_some("its import has ended"));
    }
    let counters = engine.buckets().counters(&here.bucket).await?;
    // The canonical id of the root user is the cluster's id, twice.
    let root = engine
        .buckets()
        .cluster()
        .await?
        .map(|info| info.cluster.to_string().repeat(2));
    let has = |kind| here.settings.documents.contains_key(&kind);
    let reasons = [
        (counters.versions + counters.uploads > 0, "is not empty"),
        (
            root.as_ref() != Some(&here.bucket.owner),
            "belongs to another owner than the root user",
        ),
        (
            has(DocumentKind::Lifecycle),
            "its lifecycle rules would act on the copies: remove them",
        ),
        (
            has(DocumentKind::Replication),
            "its replication rules would act on the copies: remove them",
        ),
    ];
    Ok(reasons
        .into_iter()
        .find_map(|(applies, reason)| applies.then_some(reason)))
}
