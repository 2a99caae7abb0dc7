//! Adaptation of mutations to the active version of the apply rules.

use cairn_types::namespace::{
    DataMutation, IMPORT_PROOF_VERSION, Mutation, PART_SHARING_VERSION, Refusal,
};
use cairn_types::replication::VersionOrigin;

/// Prepares a mutation to be proposed under `apply_version`. The leader must call this first, because
/// replicas that run an older release would ignore newer fields and diverge, or would stop at unknown values.
///
/// Under version 1, a part's `default_checksum` and a deletion's `must_exist` are cleared instead of causing
/// a refusal, and so are the proof of an imported version and the key fingerprint of a part before version 10.
/// The request then has the same effect as in the older release.
///
/// # Errors
/// `UpgradeIncomplete` if the mutation needs a newer version.
pub fn adapt_to_version(mutation: &mut Mutation, apply_version: u32) -> Result<(), Refusal> {
    if apply_version < mutation.min_apply_version() {
        return Err(Refusal::UpgradeIncomplete);
    }
    match (apply_version, mutation) {
        (..PART_SHARING_VERSION, Mutation::Data(DataMutation::PutPart { part, .. })) => {
            part.key_fingerprint = None;
            if apply_version == 1 {
                part.default_checksum = None;
            }
        }
        (1, Mutation::Data(DataMutation::DeleteObjects { targets, .. })) => {
            for target in targets {
                target.condition.must_exist = false;
            }
        }
        (..IMPORT_PROOF_VERSION, Mutation::Data(DataMutation::PutObject { object, .. })) => {
            if let Some(state) = &mut object.settings.replication
                && let VersionOrigin::Imported { proof, .. } = &mut state.origin
            {
                *proof = None;
            }
        }
        _ => {}
    }
    Ok(())
}
