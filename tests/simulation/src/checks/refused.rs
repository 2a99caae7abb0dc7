//! A refused write has had no effect.

use anyhow::{Result, bail};

use crate::history::Outcome;
use crate::timeline::Timeline;

pub(crate) fn check(timeline: &Timeline<'_>) -> Result<()> {
    for operation in timeline
        .operations
        .iter()
        .filter(|one| one.request.is_write())
    {
        let number = operation.start;
        match (&operation.outcome, timeline.commit_of(operation)) {
            (Outcome::Unknown(_), Some(_)) => {
                tracing::info!("#{number}: a write with an unknown outcome took effect");
            }
            (Outcome::Unknown(_), None) => {
                tracing::info!("#{number}: a write with an unknown outcome had no effect");
            }
            (Outcome::Written, _) | (_, None) => {}
            (_, Some((_, commit))) => bail!("refused: {operation} has made {:?}", commit.changes),
        }
    }
    Ok(())
}
