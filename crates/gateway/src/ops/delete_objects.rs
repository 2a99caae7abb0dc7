//! `DeleteObjects`.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::error::S3Error;
use cairn_s3::input::{DeleteEntry, DeleteObjectsInput};
use cairn_s3::output::{DeleteObjectsOutput, DeletedEntry};
use cairn_s3::xml::delete_objects::{DeleteLine, parse_delete};
use cairn_types::namespace::data::{DeleteTarget, Deleted, ETagCondition};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::outcome::Outcome;

use super::delete_object::check_outcome;
use super::{OperationContext, OperationResult, with_index};
use crate::api_error::ApiError;
use crate::authorize::action::{BYPASS_GOVERNANCE, versioned_action};
use crate::authorize::context::delete_entry_conditions;
use crate::authorize::{BucketAccess, PermissionCheck};
use crate::local_call::is_local;
use crate::request_body::RequestBody;
use crate::request_log::note;

/// Maximum number of deletions in one commit. If each needs a seek of a hard disk, the commit takes about a second,
/// which is far from the timeout of the metadata.
const COMMIT_LEN_MAX: usize = 100;

/// Deletes up to 1,000 objects and versions, and returns the result of each.
pub(super) async fn serve(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let access = context.bucket_access()?;
    access.precheck_bulk_action(context.action()).await?;
    let declaration = context.body_declaration()?;
    DeleteObjectsInput::check_protected(&declaration)?;
    let document = context
        .read_declared_document(body, declaration, parse_delete)
        .await?;
    let input = DeleteObjectsInput::parse(&context.request(), document)?;
    access.caller().budget.add_items(input.entries.len());
    let authorize_all = || authorize_entries(context, access, &input.entries);
    let entries = access.authorize_by_same_rules(authorize_all).await?;
    let targets = entries.iter().filter_map(|entry| match entry {
        DeleteEntry::Target(target) => Some(target.clone()),
        DeleteEntry::Refused(..) => None,
    });
    let targets = &targets.collect::<Vec<_>>();
    charge_deletions(context, targets.len()).await?;
    note::deleting(targets);
    let keys: Vec<_> = targets.iter().map(|target| &target.key).collect();
    access.adopt(&keys).await?;
    let (index, outcomes) = delete(access, targets).await?;
    let output = DeleteObjectsOutput {
        quiet: input.quiet,
        entries: results(entries, outcomes, access.compatibility()),
    };
    note::deleted(&output.entries);
    Ok(with_index(index, output.to_response()))
}

/// Commits the deletions in order. Returns the log index of the last commit, and the outcome of each deletion.
/// A refusal after the first commit becomes the outcome of the remaining deletions.
async fn delete(
    access: &BucketAccess,
    targets: &[DeleteTarget],
) -> Result<(u64, Vec<Result<Deleted, S3Error>>), ApiError> {
    let mut index = 0;
    let mut outcomes = Vec::with_capacity(targets.len());
    let count = targets.len();
    for targets in targets.chunks(COMMIT_LEN_MAX) {
        let commit = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            Ok(engine.delete(&bucket, targets).await?)
        };
        match access.retry_on_settings_change(commit).await {
            Ok(deleted) => {
                index = deleted.index;
                outcomes.extend(deleted.value.into_iter().map(Ok));
            }
            Err(error) if outcomes.is_empty() => return Err(error),
            Err(error) if error.code().status().is_client_error() => {
                outcomes.resize(count, Err(error.s3_error));
                break;
            }
            // The earlier commits have taken effect.
            Err(error) => {
                let outcome = Outcome::Unknown;
                return Err(ApiError { outcome, ..error });
            }
        }
    }
    Ok((index, outcomes))
}

/// Counts each deletion after the first as a request, except for the operator's commands.
async fn charge_deletions(context: OperationContext<'_>, count: usize) -> Result<(), ApiError> {
    let access = context.bucket_access()?;
    if count <= 1 || (is_local(context.parts) && access.caller().acts_for_cluster_root()) {
        return Ok(());
    }
    context
        .gateway
        .charge_further(context, count as u64 - 1)
        .await
}

async fn authorize_entries(
    context: OperationContext<'_>,
    access: &BucketAccess,
    requested: &[DeleteEntry],
) -> Result<Vec<DeleteEntry>, ApiError> {
    let mut entries = Vec::with_capacity(requested.len());
    for entry in requested {
        entries.push(authorize_entry(context, access, entry.clone()).await?);
    }
    Ok(entries)
}

/// Authorizes the deletion of one entry. An entry that the caller may not delete is marked as refused; the
/// others are unaffected.
async fn authorize_entry(
    context: OperationContext<'_>,
    access: &BucketAccess,
    entry: DeleteEntry,
) -> Result<DeleteEntry, ApiError> {
    let DeleteEntry::Target(mut target) = entry else {
        return Ok(entry);
    };
    let names_version = target.version.is_some();
    let requests_bypass = names_version && target.bypass_governance;
    let action = versioned_action(context.action(), names_version);
    let bypass = requests_bypass.then_some(BYPASS_GOVERNANCE);
    let conditions = delete_entry_conditions(target.condition.etag.as_ref());
    let authorizing = async {
        for action in std::iter::once(action).chain(bypass) {
            let check = PermissionCheck::on_object(action, &target.key)
                .with_version(target.version)
                .with_conditions(&conditions);
            access.authorize(check).await?;
        }
        if matches!(target.condition.etag, Some(ETagCondition::Is(_))) {
            access
                .authorize_etag_comparison(&target.key, target.version, &conditions)
                .await?;
        }
        Ok::<(), ApiError>(())
    };
    match Box::pin(authorizing).await {
        Ok(()) => {}
        Err(error) if error.code() == Code::AccessDenied => {
            return Ok(DeleteEntry::Refused(line(&target), error.s3_error));
        }
        Err(error) => return Err(error),
    }
    target.bypass_governance = requests_bypass;
    target.marker_owner = access.delete_marker_owner();
    Ok(DeleteEntry::Target(target))
}

fn line(target: &DeleteTarget) -> DeleteLine {
    DeleteLine {
        key: target.key.as_str().to_owned(),
        version: target.version.map(|version| version.to_string()),
        condition: target.condition.clone(),
    }
}

/// Returns the result of each entry. `outcomes` has one element, in order, for each entry that was not
/// refused before the commit.
fn results(
    entries: Vec<DeleteEntry>,
    outcomes: Vec<Result<Deleted, S3Error>>,
    compatibility: Compatibility,
) -> Vec<DeletedEntry> {
    let mut outcomes = outcomes.into_iter();
    let results = entries.into_iter().map(|entry| match entry {
        DeleteEntry::Target(target) => {
            let outcome = match outcomes.next().expect("each target has an outcome") {
                Ok(outcome) => outcome,
                Err(error) => return failed(line(&target), error),
            };
            match check_outcome(&target, outcome, compatibility) {
                Err(error) => failed(line(&target), error.s3_error),
                Ok(()) => DeletedEntry::Deleted {
                    key: target.key.as_str().to_owned(),
                    version: target.version,
                    outcome,
                },
            }
        }
        DeleteEntry::Refused(line, error) => failed(line, error),
    });
    results.collect()
}

fn failed(line: DeleteLine, error: S3Error) -> DeletedEntry {
    DeletedEntry::Failed {
        key: line.key,
        version: line.version,
        error,
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::SystemClock;
    use cairn_s3_client::{Object, Request};
    use http::Method;

    use super::*;
    use crate::local_call::Caller;
    use crate::test_gateway;

    #[tokio::test]
    async fn long_request_takes_several_commits() {
        let directory = tempfile::tempdir().unwrap();
        let gateway = test_gateway::with_store(&SystemClock::shared(), directory.path()).await;
        let client = Arc::new(gateway).client(Caller::Root);
        let create = Request::bucket(Method::PUT, "main");
        client.send(create).await.unwrap();
        let keys: Vec<String> = (0..=2 * COMMIT_LEN_MAX).map(|n| n.to_string()).collect();
        let stored = ["0", "100", "200"].map(|key| Object::new("main", key));
        let mut index = 0;
        for object in stored {
            let response = client.send(object.put()).await.unwrap();
            index = response.header("x-cairn-index").unwrap().parse().unwrap();
        }

        let entries = keys.iter().map(|key| (key.as_str(), None));
        let request = Request::delete_objects("main", entries);
        let response = client.send(request).await.unwrap();

        let last_index: u64 = response.header("x-cairn-index").unwrap().parse().unwrap();
        assert_eq!(last_index, index + 3);
        for object in stored {
            assert!(client.send(object.head()).await.is_err());
        }
    }
}
