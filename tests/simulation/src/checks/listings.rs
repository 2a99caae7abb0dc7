//! Listings and counters are exact. `linearizable` finds the moment at which a listing must equal the one from here.

use anyhow::{Result, ensure};
use cairn_types::namespace::data::Counters;

use crate::history::Outcome;
use crate::timeline::Contents;

pub(super) fn objects(contents: &Contents, after: &str, limit: usize) -> Outcome {
    let listed = contents
        .objects()
        .filter(|(key, _)| key.as_str() > after)
        .take(limit);
    Outcome::Objects(
        listed
            .map(|(key, object)| (key.clone(), object.len))
            .collect(),
    )
}

pub(super) fn versions(contents: &Contents, prefix: &str) -> Outcome {
    let listed = contents
        .versions()
        .filter(|(key, _)| key.starts_with(prefix));
    Outcome::Versions(
        listed
            .map(|(key, version)| (key.clone(), version.id.clone()))
            .collect(),
    )
}

/// Checks the counters of a bucket that has no open uploads.
pub(crate) fn check(contents: &Contents, counters: &Counters) -> Result<()> {
    let expected = Counters {
        objects: contents.objects().count() as u64,
        bytes: contents
            .objects()
            .map(|(_, object)| object.len as u64)
            .sum(),
        versions: contents.versions().count() as u64,
        version_bytes: contents
            .versions()
            .map(|(_, version)| version.len as u64)
            .sum(),
        ..Counters::default()
    };
    ensure!(
        *counters == expected,
        "listings: the bucket has {counters:?} instead of {expected:?}"
    );
    Ok(())
}
