//! End of the answers that an imported bucket keeps from its source, and the way back.
//!
//! Gateways of all releases read only `Job::traits`, so the change needs no new metadata format.

use cairn_minio::dialect::has_translated_grant;
use cairn_policy::policy::{Attachment, Policy};
use cairn_s3::compatibility::Compatibility;
use cairn_s3::operations::Operation;
use cairn_types::acl::{Acl, Grant, Grantee, Group, Permission};
use cairn_types::name::BucketName;
use cairn_types::settings::BucketSettings;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::transition::refuse;
use super::{Control, RefusedBucket, parse, stored, update};
use crate::{ImportError, Job, Phase, SourceTraits};

/// Note in the job of a bucket that was made an ordinary one. Jobs store it, so it must not change.
const NOTE: &str = "requests: the bucket was made an ordinary one, so it no longer accepts what only its source accepted";

type Decision = fn(Compatibility) -> bool;

/// Decisions that a bucket's origin can turn on, each with the consequence of turning it off.
const CHANGES: [(Decision, &str); 6] = [
    (
        Compatibility::reports_missing_objects_without_listing,
        "Reading a missing object gives 403 instead of 404, unless the client may list the bucket.",
    ),
    (
        Compatibility::allows_anonymous_multipart_uploads,
        "Multipart uploads without a signature get 403.",
    ),
    (
        Compatibility::accepts_anonymous_response_overrides,
        "Links without a signature get 400 if they have a parameter such as response-content-disposition.",
    ),
    (
        Compatibility::accepts_any_text_in_response_overrides,
        "Signed links, also existing ones, get 400 if such a parameter has a character outside ISO 8859-1, as in a \
         Greek file name.",
    ),
    (
        Compatibility::drops_acls_of_uploads,
        "While the bucket has ACLs disabled, the ACL of an upload is no longer ignored: it needs the permission \
         s3:PutObjectAcl, and one such as public-read can fail the upload with 400 or 403.",
    ),
    (
        Compatibility::accepts_private_acl,
        "While the bucket has ACLs disabled, setting the ACL private for it or for an object gives 400.",
    ),
];

const UNSIGNED_UPLOADS: &str = "Clients may upload without a signature, and their multipart uploads would fail. Give them \
                                keys or presigned URLs, and withdraw the public right to write.";

const TRANSLATED_GRANTS: &str = "The policy has public grants from MinIO, so `mc anonymous set private` would fail \
                                 while the bucket stays public. To prevent that, run `mc anonymous set` on this server \
                                 with the bucket's present permission, such as `download`, while it behaves like its \
                                 source. Or replace the policy in the console with one of your own.";

/// Request to make imported buckets ordinary ones. It can be repeated.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrdinaryRequest {
    /// Names of the buckets.
    pub buckets: Vec<String>,
    /// Whether the buckets get the behaviour of their sources back instead.
    pub is_undo: bool,
    /// Whether a bucket is changed despite its obstacles.
    pub is_forced: bool,
    /// Whether nothing is stored.
    pub is_dry_run: bool,
}

/// Result of an [`OrdinaryRequest`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct OrdinaryBuckets {
    /// Buckets whose import is finished, in the order of the request.
    pub buckets: Vec<OrdinaryBucket>,
    /// Other buckets, and those for which the request has failed.
    pub refused: Vec<RefusedBucket>,
}

/// Result for one bucket.
#[derive(Debug, Serialize, Deserialize)]
pub struct OrdinaryBucket {
    /// Name of the bucket.
    pub bucket: String,
    /// Whether the bucket is an ordinary one after the request.
    pub is_ordinary: bool,
    /// Whether the request has changed the bucket.
    pub is_changed: bool,
    /// Differences that clients see in the ordinary bucket, in this server's mode and dialect.
    pub changes: Vec<String>,
    /// Harm that the bucket's settings make likely. It stops a request that is not forced.
    pub obstacles: Vec<String>,
}

impl Control {
    /// Makes buckets answer like those that were created here, or takes that back.
    pub fn make_ordinary(&self, request: OrdinaryRequest) -> BoxFuture<'_, OrdinaryBuckets> {
        Box::pin(async move {
            let mut result = OrdinaryBuckets::default();
            for name in &request.buckets {
                match self.make_bucket_ordinary(name, &request).await {
                    Ok(bucket) => result.buckets.push(bucket),
                    Err(error) => result.refused.push(RefusedBucket {
                        bucket: name.clone(),
                        reason: error.to_string(),
                    }),
                }
            }
            result
        })
    }

    async fn make_bucket_ordinary(
        &self,
        name: &str,
        request: &OrdinaryRequest,
    ) -> Result<OrdinaryBucket, ImportError> {
        let engine = &self.importer.engine;
        let bucket = parse(name)?;
        let Some(current) = stored::find(engine, &bucket).await? else {
            return refuse("Cairn has no such bucket: `cairn admin bucket list` shows the names");
        };
        let Some(before) = Job::of(&current.settings)? else {
            return refuse("the bucket was not imported, so it has always been an ordinary one");
        };
        let edit = |job: &mut Job| set_ordinary(job, !request.is_undo);
        // A refusal comes before any effect, and also in a dry run.
        edit(&mut before.clone())?;
        let obstacles = if request.is_undo {
            Vec::new()
        } else {
            obstacles(
                self.compatibility,
                before.traits,
                &bucket,
                &current.settings,
            )?
        };
        let after = if request.is_dry_run || !(obstacles.is_empty() || request.is_forced) {
            before.clone()
        } else {
            update(engine, &bucket, edit).await?
        };
        let is_ordinary = after.traits == SourceTraits::default();
        let is_changed = after.traits != before.traits;
        if is_changed {
            tracing::info!(%bucket, is_ordinary, "changed the behaviour of an imported bucket");
        }
        let of_source = before.former_traits.unwrap_or(before.traits);
        let changes = CHANGES
            .into_iter()
            .filter(|(decision, _)| is_lost(*decision, self.compatibility, of_source));
        Ok(OrdinaryBucket {
            bucket: bucket.to_string(),
            is_ordinary,
            is_changed,
            changes: changes.map(|(_, text)| text.to_owned()).collect(),
            obstacles,
        })
    }
}

/// Sets the traits of a finished import aside, or brings them back.
fn set_ordinary(job: &mut Job, is_ordinary: bool) -> Result<(), ImportError> {
    match job.phase {
        Phase::Finished => {}
        Phase::Cancelled => {
            return refuse(
                "the import is cancelled: run `cairn admin import cancel` again to delete the bucket",
            );
        }
        Phase::Copying | Phase::Switched | Phase::Detaching => {
            return refuse(
                "the import still runs: this is possible after `cairn admin import finish`",
            );
        }
    }
    if is_ordinary && job.traits != SourceTraits::default() {
        job.former_traits = Some(std::mem::take(&mut job.traits));
        job.notes.push(NOTE.to_owned());
    } else if !is_ordinary && let Some(traits) = job.former_traits.take() {
        job.traits = traits;
        job.notes.retain(|note| note != NOTE);
    }
    Ok(())
}

/// Whether a decision of the server holds for a bucket with these traits, and not for an ordinary one.
fn is_lost(decision: Decision, server: Compatibility, traits: SourceTraits) -> bool {
    let holds = |traits: SourceTraits| decision(server.for_bucket(traits.origin()));
    holds(traits) && !holds(SourceTraits::default())
}

/// Returns the harm that would follow from a bucket's policy and ACL if it lost these traits.
fn obstacles(
    server: Compatibility,
    traits: SourceTraits,
    name: &BucketName,
    settings: &BucketSettings,
) -> Result<Vec<String>, ImportError> {
    let text = settings.policy.as_ref().map(|policy| policy.text.text());
    let attachment = Attachment::Bucket { name, is_lax: true };
    let policy = text.map(|text| Policy::parse(text, attachment)).transpose();
    let policy = policy.map_err(|error| ImportError::unavailable(&error))?;
    let upload = Operation::CreateMultipartUpload.row().action;
    let is_public_write = |grant: &Grant| {
        grant.grantee == Grantee::Group(Group::AllUsers)
            && grant.permission.includes(Permission::Write)
    };
    let mut grants = settings.acl.iter().flat_map(Acl::grants);
    let has_unsigned_uploads = grants.any(is_public_write)
        || policy.is_some_and(|policy| policy.may_allow_everyone(upload));

    let mut obstacles = Vec::new();
    if has_unsigned_uploads
        && is_lost(
            Compatibility::allows_anonymous_multipart_uploads,
            server,
            traits,
        )
    {
        obstacles.push(UNSIGNED_UPLOADS.to_owned());
    }
    if traits.is_minio
        && text.is_some_and(|text| has_translated_grant(&String::from_utf8_lossy(text)))
    {
        obstacles.push(TRANSLATED_GRANTS.to_owned());
    }
    Ok(obstacles)
}

#[cfg(test)]
mod tests {
    use cairn_s3::dialect::Dialect;
    use cairn_types::mode::Mode;

    use super::*;

    #[test]
    fn changes_leave_out_what_the_mode_or_the_dialect_keeps() {
        for (mode, dialect, is_minio, expected) in [
            (Mode::Serve, Dialect::Aws, true, &[0, 1, 2, 3, 4, 5][..]),
            (Mode::Serve, Dialect::Aws, false, &[4, 5]),
            (Mode::Cluster, Dialect::Ceph, true, &[0, 2, 4, 5]),
            (Mode::DropIn, Dialect::Aws, true, &[4]),
        ] {
            let server = Compatibility::new(mode, dialect);
            let traits = SourceTraits {
                is_minio,
                accepts_acls: true,
            };
            let lost: Vec<_> = (0..CHANGES.len())
                .filter(|row| is_lost(CHANGES[*row].0, server, traits))
                .collect();
            assert_eq!(lost, expected, "{mode:?} {dialect:?} {traits:?}");
        }
    }
}
