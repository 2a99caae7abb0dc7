//! Versions of the apply rules, and the mutations that each of them can apply.

use cairn_types::namespace::{DataMutation, Mutation, Refusal};

/// Newest version of the apply rules that this release implements.
///
/// The rules of a released version never change: any change to the effect of a command needs a new version.
/// Version 2 adds:
/// - storage classes, and the checksums SHA512, MD5, XXHASH64, XXHASH3 and XXHASH128
/// - tags and a public access block in the initial settings of a bucket
/// - deletions that require an existing object
/// - for uploads: a condition at creation, the detection of writes during the upload, the default checksum,
///   and objects above 5 TiB
///
/// Version 3 adds quotas of buckets, and the purge of a bucket.
///
/// A command of an older version can follow one of a newer version, because leaders of data groups learn of
/// the activation with a delay. Fields that a newer version has stored therefore keep their effect under all
/// versions. For example, a stored quota also limits a command of version 2.
pub const APPLY_VERSION: u32 = 3;

/// Prepares a mutation to be proposed under `apply_version`. The leader must call this first, because
/// replicas that run an older release would ignore newer fields and diverge, or would stop at unknown values.
///
/// Under version 1, a part's `default_checksum` and a deletion's `must_exist` are cleared instead of causing
/// a refusal. The request then has the same effect as in the older release.
///
/// # Errors
/// `UpgradeIncomplete` if the mutation needs a newer version.
pub fn adapt_to_version(mutation: &mut Mutation, apply_version: u32) -> Result<(), Refusal> {
    if apply_version < mutation.min_apply_version() {
        return Err(Refusal::UpgradeIncomplete);
    }
    match (apply_version, mutation) {
        (1, Mutation::Data(DataMutation::PutPart { part, .. })) => part.default_checksum = None,
        (1, Mutation::Data(DataMutation::DeleteObjects { targets, .. })) => {
            for target in targets {
                target.condition.must_exist = false;
            }
        }
        _ => {}
    }
    Ok(())
}
