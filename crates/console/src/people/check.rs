//! Decisions about the main actions of a user or a role on a bucket, a folder or an object.

use askama::Template;
use cairn_admin::explain::{self, Explanation, Question};
use cairn_types::name::BucketName;
use serde_json::json;

use super::call::Call;
use super::kind::{Entity, Kind};
use super::may;
use super::results::Simulation;
use super::users::with_name;
use crate::{Command, Context, Document, PageError, text};

const SIMULATE: &str = "iam:SimulatePrincipalPolicy";

/// Last part of the key that stands for the objects of a folder.
const SAMPLE_NAME: &str = "example";

#[derive(Template)]
#[template(path = "people/check.html")]
pub(super) struct Check<'a> {
    context: &'a Context,
    entity: Entity<'a>,
    verdicts: Vec<Verdict>,
    error: Option<PageError>,
}

struct Verdict {
    label: &'static str,
    /// Bucket with the key or the prefix that was decided.
    path: String,
    answer: Answer,
}

struct Answer {
    is_allowed: bool,
    reason: String,
    command: Command,
}

impl<'a> Check<'a> {
    /// Decides for the path in the query, if there is one. Returns `None` unless the person may check `entity`.
    pub(super) async fn load(context: &'a Context, entity: Entity<'a>, arn: &str) -> Option<Self> {
        if entity.kind == Kind::Group || !may(context, SIMULATE, arn).await {
            return None;
        }
        let decided = match context.optional("path") {
            Some(path) => decide(context, arn, path).await,
            None => Ok(Vec::new()),
        };
        Some(Self {
            context,
            entity,
            error: decided.as_ref().err().cloned(),
            verdicts: decided.unwrap_or_default(),
        })
    }
}

async fn decide(context: &Context, arn: &str, path: &str) -> Result<Vec<Verdict>, PageError> {
    let path = path.trim_start().trim_start_matches("s3://");
    let (bucket, key) = path.split_once('/').unwrap_or((path.trim_end(), ""));
    BucketName::parse(bucket)
        .map_err(|_| PageError::invalid(text::access_check::invalid_path()))?;
    let prefix = key.trim_end_matches(|character| character != '/');
    let object = format!(
        "{bucket}/{key}{}",
        if key == prefix { SAMPLE_NAME } else { "" }
    );
    let mut verdicts = Vec::new();
    for (label, action, resource, prefix) in [
        (
            text::access_check::list(),
            "s3:ListBucket",
            bucket,
            Some(prefix),
        ),
        (text::access_check::read(), "s3:GetObject", &object, None),
        (text::access_check::write(), "s3:PutObject", &object, None),
        (
            text::access_check::delete(),
            "s3:DeleteObject",
            &object,
            None,
        ),
        (
            text::access_check::share(),
            "s3:PutBucketPolicy",
            bucket,
            None,
        ),
    ] {
        let keys = prefix.map(|prefix| [("s3:prefix", prefix), ("s3:delimiter", "/")]);
        let question = Question {
            user: arn.to_owned(),
            action: action.to_owned(),
            resource: format!("arn:aws:s3:::{resource}"),
            context: keys
                .into_iter()
                .flatten()
                .map(|(key, value)| (key.to_owned(), vec![value.to_owned()]))
                .collect(),
        };
        verdicts.push(Verdict {
            label,
            path: prefix.map_or_else(
                || resource.to_owned(),
                |prefix| format!("{bucket}/{prefix}"),
            ),
            answer: if context.is_operator() {
                explained(context, &question).await?
            } else {
                simulated(context, &question).await?
            },
        });
    }
    Ok(verdicts)
}

/// Decides with all rules that a gateway applies.
async fn explained(context: &Context, question: &Question) -> Result<Answer, PageError> {
    let explanation: Explanation = context.admin(explain::PATH, question).await?;
    let mut command = Command::admin("explain");
    for (key, values) in &question.context {
        // With its value in a word of its own, the option would also take the arguments after it.
        command = command.arg(format!("--context={key}={}", values.concat()));
    }
    let command = with_name(command, &question.user)
        .arg(&question.action)
        .arg(&question.resource);
    Ok(Answer {
        is_allowed: explanation.allowed,
        reason: explanation.cause,
        command,
    })
}

/// Decides with the identity's own policies, because the person may have no access to the rules of the bucket.
async fn simulated(context: &Context, question: &Question) -> Result<Answer, PageError> {
    let mut call = Call::new(SIMULATE)
        .with("PolicySourceArn", &question.user)
        .with("ActionNames.member.1", &question.action)
        .with("ResourceArns.member.1", &question.resource);
    let mut command = call.command(context);
    let mut entries = Vec::new();
    for (number, (key, values)) in (1..).zip(&question.context) {
        let entry = format!("ContextEntries.member.{number}");
        call = call.with(&format!("{entry}.ContextKeyName"), key).with(
            &format!("{entry}.ContextKeyValues.member.1"),
            &values.concat(),
        );
        entries.push(
            json!({"ContextKeyName": key, "ContextKeyValues": values, "ContextKeyType": "string"}),
        );
    }
    if !entries.is_empty() {
        command = command.document("--context-entries", json!(entries));
    }
    let simulation = Simulation::read(&call.send(context).await?);
    let result = simulation.EvaluationResults.0.first();
    let statement = result.and_then(|result| result.MatchedStatements.0.first());
    Ok(Answer {
        is_allowed: result.is_some_and(|result| result.EvalDecision == "allowed"),
        reason: statement
            .map_or(text::access_check::no_statement(), |found| {
                &found.SourcePolicyId
            })
            .to_owned(),
        command,
    })
}
