//! Form that plans and starts imports.

use std::num::NonZeroU64;
use std::time::Duration;

use askama::Template;
use cairn_admin::import::{PLAN_PATH, START_PATH, SURVEY_PATH};
use cairn_import::control::{
    Imports, Plan, PlanRequest, PlannedBucket, SourceEndpoint, StartRequest, SurveyRequest,
};
use cairn_import::{Skip, Skips, Survey, Throttle};

use super::amount;
use crate::cluster::labels;
use crate::error::admin_sentence;
use crate::layout::{Layout, MenuItem};
use crate::text::imports as words;
use crate::{Command, Context, Link, PageError, Response};

/// Time for counting and checking the objects of all buckets, which must fit into one request.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of problems after which the check of a bucket stops.
const PROBLEMS_MAX: usize = 100;

#[derive(Template)]
#[template(path = "imports/start.html")]
struct StartPage<'a> {
    context: &'a Context,
    /// Encrypted secret key of the submitted form, so that no page contains the key itself.
    sealed_secret: String,
    /// Findings, each with whether all its objects were checked.
    plan: Vec<(PlannedBucket, bool)>,
}

pub(super) async fn form(context: &Context) -> Result<Response, PageError> {
    render(context, Vec::new()).await
}

pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    let field = |name| context.field(name).trim().to_owned();
    let secrets = secrets(context).ok_or_else(|| PageError::invalid(words::no_secret()))?;
    let (secret_key, secret_token) = secrets.split_once('\n').unwrap_or((&secrets, ""));
    let source = SourceEndpoint {
        url: field("url"),
        region: field("region"),
        access_key: field("access-key"),
        secret_key: secret_key.to_owned(),
        secret_token: secret_token.to_owned(),
        certificates: field("certificates"),
        skips: skips(context)?,
    };
    let throttle = Throttle {
        bytes_per_second: limit(context.field("mebibytes"), 1 << 20)?,
        requests_per_second: limit(context.field("requests"), 1)?,
    };
    let buckets = names(context, "buckets").map(str::to_owned).collect();
    if !context.is_checked("start") {
        return render(
            context,
            plan(context, &PlanRequest { source, buckets }).await?,
        )
        .await;
    }
    let request = StartRequest {
        source,
        buckets,
        throttle,
        changes_url: context.is_checked("change-url"),
        resets_skips: false,
        resets_limits: false,
    };
    let imports: Imports = context.admin(START_PATH, &request).await?;
    let started = words::start_done(imports.buckets.len());
    if !imports.refused.is_empty() {
        let refusals = imports
            .refused
            .iter()
            .map(|one| words::refused(&one.bucket, &one.reason));
        let sentences: Vec<_> = refusals
            .map(|text| admin_sentence(&text))
            .chain([started])
            .collect();
        return Err(PageError::conflict(sentences.join(" ")));
    }
    let mut command = command(context, "import start");
    for (option, limit) in [
        ("--bytes-per-second", throttle.bytes_per_second),
        ("--requests-per-second", throttle.requests_per_second),
    ] {
        if let Some(limit) = limit {
            command = command.option(option, limit);
        }
    }
    if request.changes_url {
        command = command.flag("--change-url");
    }
    Ok(context.done(&Link::to("imports"), started, command))
}

async fn plan(
    context: &Context,
    request: &PlanRequest,
) -> Result<Vec<(PlannedBucket, bool)>, PageError> {
    let plan: Plan = context.admin(PLAN_PATH, request).await?;
    let mut findings: Vec<_> = plan
        .buckets
        .into_iter()
        .map(|bucket| (bucket, false))
        .collect();
    let surveying = async {
        for (bucket, is_complete) in &mut findings {
            *is_complete = survey(context, &request.source, bucket).await;
        }
    };
    // The page marks the buckets for which the time was too short.
    let _ = tokio::time::timeout(SURVEY_TIMEOUT, surveying).await;
    Ok(findings)
}

/// Adds the findings about a bucket's objects page by page, and returns whether it has reached the end.
async fn survey(context: &Context, source: &SourceEndpoint, planned: &mut PlannedBucket) -> bool {
    let mut request = SurveyRequest {
        source: source.clone(),
        bucket: planned.bucket.clone(),
        after: String::new(),
        is_thorough: true,
    };
    while planned.obstacles.is_empty() && planned.problems.len() < PROBLEMS_MAX {
        match context.admin::<Survey>(SURVEY_PATH, &request).await {
            Ok(page) => {
                let Some(next) = planned.add(page) else {
                    return true;
                };
                request.after = next;
            }
            Err(error) => planned.obstacles.push(error.to_string()),
        }
    }
    false
}

async fn render(
    context: &Context,
    plan: Vec<(PlannedBucket, bool)>,
) -> Result<Response, PageError> {
    let seal = |secret: String| {
        context
            .state()
            .sealer
            .seal(&purpose(context), secret.into_bytes())
    };
    let page = StartPage {
        context,
        sealed_secret: secrets(context).map_or_default(seal),
        plan,
    };
    Layout::new(MenuItem::Imports, words::start_title())
        .render(context, &page)
        .await
}

/// Returns the typed secret key and session token as two lines, or else those of the previous submission.
fn secrets(context: &Context) -> Option<String> {
    match context.field("secret-key") {
        "" => String::from_utf8(
            context
                .state()
                .sealer
                .open(&purpose(context), context.field("sealed-secret"))?,
        )
        .ok(),
        typed => Some(format!(
            "{typed}\n{}",
            context.field("session-token").trim()
        )),
    }
}

/// Binds a sealed secret to the session, the source and the access key.
fn purpose(context: &Context) -> String {
    format!(
        "import {:?}",
        [
            context.csrf(),
            context.field("url"),
            context.field("access-key")
        ]
    )
}

fn skips(context: &Context) -> Result<Skips, PageError> {
    let parse = |name| {
        let skip = Skip::ALL.into_iter().find(|skip| skip.name() == name);
        skip.ok_or_else(|| {
            PageError::invalid(words::bad_skip(Skip::ALL.map(Skip::name).join(", ")))
        })
    };
    names(context, "skip").map(parse).collect()
}

fn names<'a>(context: &'a Context, field: &'static str) -> impl Iterator<Item = &'a str> {
    context
        .field(field)
        .split([' ', ','])
        .filter(|name| !name.is_empty())
}

/// Parses a number of units per second; `None` for an empty text.
fn limit(text: &str, unit: u64) -> Result<Option<NonZeroU64>, PageError> {
    let number = text
        .trim()
        .parse()
        .ok()
        .and_then(|number| NonZeroU64::new(unit.checked_mul(number)?));
    (number.is_some() || text.trim().is_empty())
        .then_some(number)
        .ok_or_else(|| PageError::invalid(words::bad_limit()))
}

/// Returns the command that imports users, keys and policies, with the form's URL or else an example.
fn identities_command(context: &Context) -> Command {
    let url = match context.field("url").trim() {
        "" => "https://minio.example.com:9000",
        url => url,
    };
    Command::admin("import identities").arg(url)
}

fn command(context: &Context, verb: &str) -> Command {
    let command = Command::admin(verb).arg(context.field("url").trim());
    let command = names(context, "buckets")
        .fold(command, Command::arg)
        .option("--region", context.field("region").trim());
    let command =
        names(context, "skip").fold(command, |command, name| command.option("--skip", name));
    if context.field("certificates").trim().is_empty() {
        command
    } else {
        command.option("--ca-file", "ca.pem")
    }
}
