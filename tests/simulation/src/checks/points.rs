//! Each point of the backup has the state of its instant: every write that was acknowledged before it, with its
//! bytes, and no write that began after it. It lacks only blobs that it declares, and the last point lacks none.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::history::Outcome;
use crate::point_reader::PointContents;
use crate::timeline::Timeline;
use crate::world::clock;

/// Checks the blobs of all points, of which the last was made after the storm.
pub(crate) fn check_blobs(points: &[PointContents]) -> Result<()> {
    for point in points {
        ensure!(
            point.missing_blobs.len() as u64 == point.declared_missing,
            "points: {} lacks the blobs {:?}, but declares {}",
            point.number,
            point.missing_blobs,
            point.declared_missing
        );
    }
    ensure!(
        points.last().is_none_or(|last| last.declared_missing == 0),
        "points: the last one lacks blobs"
    );
    Ok(())
}

/// Checks the versions that a point has of the timeline's bucket.
pub(crate) fn check(timeline: &Timeline<'_>, point: &PointContents) -> Result<()> {
    let number = point.number;
    let name = timeline.bucket.name();
    let instant = clock::times_of_reading(point.time_ms)
        .with_context(|| format!("points: no metadata node has read the time of {number}"))?;
    let places = possible_places(timeline, &instant);
    let versions = point.versions.get(&timeline.bucket);
    let versions = versions.map_or_default(Vec::as_slice);
    let matching: Vec<usize> = (0..)
        .zip(timeline.states())
        .filter(|(_, state)| {
            let stored = versions.iter().map(|(key, version)| (key, version));
            state.versions().eq(stored)
        })
        .map(|(place, _)| place)
        .collect();
    ensure!(
        !matching.is_empty(),
        "points: {number} has a state that {name} never had: {versions:?}"
    );
    ensure!(
        matching.iter().any(|place| places.contains(place)),
        "points: {number} has {name} after {matching:?} commits, but at {instant:?} it had {places:?}"
    );
    Ok(())
}

/// Returns the numbers of commits that the bucket can have had at an instant within a range of true times.
///
/// The clients take the first turn of each tick, so their events precede a node's events of the same tick.
fn possible_places(
    timeline: &Timeline<'_>,
    instant: &RangeInclusive<Duration>,
) -> RangeInclusive<usize> {
    let mut least = 0;
    let mut most = timeline.commits.len();
    for (place, commit) in timeline.commits.iter().enumerate() {
        let Some(operation) = commit.operation else {
            continue;
        };
        if operation.outcome == Outcome::Written && operation.times.end <= *instant.start() {
            least = place + 1;
        }
        if operation.times.start > *instant.end() {
            most = most.min(place);
        }
    }
    least..=most
}
