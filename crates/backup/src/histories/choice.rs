//! Choice between the histories of a cluster in the backup of its metadata. Does no I/O.

use anyhow::{Result, bail};
use cairn_admin_api::units::Time;
use cairn_meta::SavedHistory;

/// Returns the history to restore from `saved`, which is in order. Without `wanted`, that is the last one, unless an
/// earlier one has gone on after it began: either may then be the real one.
pub(crate) fn choose(saved: &[SavedHistory], wanted: Option<u64>) -> Result<u64> {
    let reason = match (wanted, saved.split_last()) {
        (Some(wanted), _) if saved.iter().any(|one| one.began_ms == wanted) => return Ok(wanted),
        (Some(_), _) | (None, None) => "the backup has no such history",
        (None, Some((last, earlier))) if earlier.iter().all(|one| one.until_ms < last.began_ms) => {
            return Ok(last.began_ms);
        }
        (None, Some(_)) => "several copies of the cluster have run side by side",
    };
    let choices: Vec<_> = saved.iter().map(describe).collect();
    bail!("{reason}: add {}", choices.join(", or "))
}

fn describe(&SavedHistory { began_ms, until_ms }: &SavedHistory) -> String {
    let origin = match began_ms {
        0 => "the original".to_owned(),
        _ => format!("restored or copied at {}", Time(began_ms)),
    };
    format!(
        "--history {began_ms} ({origin}, with changes up to {})",
        Time(until_ms)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_history_is_taken_only_if_the_others_had_ended() {
        let saved = |first_until_ms| {
            [(0, first_until_ms), (5000, 9000)]
                .map(|(began_ms, until_ms)| SavedHistory { began_ms, until_ms })
        };
        assert_eq!(choose(&saved(4000), None).unwrap(), 5000);
        assert_eq!(choose(&saved(6000), Some(0)).unwrap(), 0);
        for (first_until_ms, wanted) in [(6000, None), (4000, Some(1))] {
            let refusal = choose(&saved(first_until_ms), wanted)
                .unwrap_err()
                .to_string();
            assert!(
                refusal.contains("--history 0 (the original") && refusal.contains("--history 5000")
            );
        }
    }
}
