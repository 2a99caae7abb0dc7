//! Rules for the changes of a job. Does no I/O.

use cairn_runtime::command_line_note::CommandLineNote;

use super::messages::{Action, ImportStatus, StartRequest};
use crate::{Comparison, Decision, ImportError, Job, Phase, StoredSource, Throttle};

/// Note in the job of an abandoned import.
const ABANDONED: &str = "the import was abandoned without a comparison: versions may be missing, and lifecycle rules \
                         and the quota were not carried over";

/// Applies an operator's action. `is_comparing` is whether the job's last request for a comparison is still open.
pub(super) fn apply(
    job: &mut Job,
    action: Action,
    is_comparing: bool,
    now_ms: u64,
) -> Result<(), ImportError> {
    let number = job.comparison.map_or(0, |last| last.number);
    match (action, job.phase) {
        (Action::Cancel, Phase::Copying | Phase::Cancelled) => job.phase = Phase::Cancelled,
        (Action::Cancel, _) => {
            return refuse(
                "the import cannot be cancelled after the switch, because clients may have written to the bucket",
            );
        }
        (Action::Abandon, _) if is_abandoned(job) => {}
        (Action::Abandon, Phase::Copying | Phase::Switched | Phase::Detaching) => {
            job.phase = Phase::Detaching;
            job.report = None;
            job.is_paused = false;
            job.switched_ms.get_or_insert(now_ms);
            job.notes.push(ABANDONED.to_owned());
        }
        (Action::Switch { .. }, Phase::Switched)
        | (Action::Switch { .. } | Action::Finish { .. }, Phase::Detaching | Phase::Finished) => {}
        (_, Phase::Detaching | Phase::Finished | Phase::Cancelled) => return refuse_ended(job),
        // See `decide`.
        (Action::ConfirmRemoval | Action::RefuseRemoval, _) => {}
        (Action::Pause | Action::Resume, _) => job.is_paused = action == Action::Pause,
        (Action::Switch { .. }, _) => {
            job.phase = Phase::Switched;
            job.switched_ms = Some(now_ms);
        }
        (Action::Finish { .. }, Phase::Copying) => {
            return refuse(&format!(
                "the bucket is not switched yet: switch it first{note}",
                note = CommandLineNote("`cairn admin import switch`")
            ));
        }
        _ if job.is_paused => {
            return refuse(&format!(
                "the import is paused: resume it first{note}",
                note = CommandLineNote("`cairn admin import resume`")
            ));
        }
        (Action::Compare { reads_bytes }, _) => {
            job.comparison = Some(Comparison {
                number: number + 1,
                reads_bytes,
                detaches: false,
                accepts_problems: false,
            });
        }
        (
            Action::Finish {
                reads_bytes,
                accepts_problems,
            },
            _,
        ) => {
            let same = Comparison {
                number,
                reads_bytes,
                detaches: true,
                accepts_problems,
            };
            // A repeated command joins the running comparison, which may have taken hours.
            if !is_comparing || job.comparison != Some(same) {
                job.comparison = Some(Comparison {
                    number: number + 1,
                    ..same
                });
            }
        }
    }
    Ok(())
}

/// Records an answer to a held removal, and refuses the actions that would rely on a source that has lost versions.
pub(super) fn decide(
    job: &mut Job,
    action: Action,
    status: &ImportStatus,
) -> Result<(), ImportError> {
    let last = status.last.as_ref();
    let confirmed = match (action, status.held) {
        (Action::RefuseRemoval, _) if !status.is_removal_refused => None,
        (Action::ConfirmRemoval, Some(held)) => Some(held.versions),
        (Action::ConfirmRemoval, None) if status.is_removal_refused => {
            Some(last.map_or(0, |pass| pass.missing))
        }
        (Action::ConfirmRemoval, None) if job.decision.is_none() => {
            return refuse("no removal is held");
        }
        (Action::Switch { .. } | Action::Cancel, Some(held)) if job.phase == Phase::Copying => {
            return refuse(&held.explain(&status.bucket));
        }
        (Action::Cancel, None)
            if job.phase == Phase::Copying
                && last.is_some_and(|pass| {
                    pass.kept > 0 || (status.is_removal_refused && pass.missing > 0)
                }) =>
        {
            return refuse(&format!(
                "the bucket has kept versions that the source no longer has: switch and finish the import{note}",
                note = CommandLineNote("`cairn admin import switch` and `finish`")
            ));
        }
        _ => return Ok(()),
    };
    let number = job.decision.map_or(1, |last| last.number + 1);
    job.decision = Some(Decision { number, confirmed });
    Ok(())
}

/// Whether an import ends, or has ended, without a comparison.
pub(super) const fn is_abandoned(job: &Job) -> bool {
    matches!(job.phase, Phase::Detaching | Phase::Finished) && job.report.is_none()
}

/// Replaces the source and the named limits of a running import, and adds to the names that it passes over.
pub(super) fn renew(
    job: &mut Job,
    source: &StoredSource,
    request: &StartRequest,
    now_ms: u64,
) -> Result<(), ImportError> {
    // Detaching still reads the held-back settings from the source.
    if job.has_ended() {
        return refuse_ended(job);
    }
    // Passes remove the copies that their source lacks, and copy whatever another server has.
    if job.source.url != source.url && !request.changes_url {
        return refuse(&format!(
            "the bucket is being imported from {}: if the same server has a new address, confirm that{note}",
            job.source.url,
            note = CommandLineNote("add --change-url")
        ));
    }
    if !source.skips.is_subset(&job.source.skips) {
        job.skipped_ms = Some(now_ms);
    }
    let earlier = std::mem::replace(&mut job.source, source.clone());
    if !request.resets_skips {
        job.source.skips.extend(earlier.skips);
    }
    if request.resets_limits {
        job.throttle = Throttle::default();
    }
    let kept = job.throttle;
    let named = request.throttle;
    job.throttle = Throttle {
        bytes_per_second: named.bytes_per_second.or(kept.bytes_per_second),
        requests_per_second: named.requests_per_second.or(kept.requests_per_second),
    };
    Ok(())
}

fn refuse_ended(job: &Job) -> Result<(), ImportError> {
    let (reason, note) = if job.phase == Phase::Cancelled {
        (
            "the import is cancelled: cancel it again to delete the bucket",
            "`cairn admin import cancel`",
        )
    } else {
        (
            "the import is finished",
            "`cairn admin import report` prints its report",
        )
    };
    refuse(&format!("{reason}{}", CommandLineNote(note)))
}

pub(super) fn refuse<T>(reason: &str) -> Result<T, ImportError> {
    Err(ImportError::Refused(reason.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SWITCH: Action = Action::Switch { is_forced: false };
    const FINISH: Action = Action::Finish {
        reads_bytes: false,
        accepts_problems: false,
    };

    fn after(actions: &[Action]) -> Result<Job, ImportError> {
        let stored = r#"{
            "source": {"url": "", "region": "", "access_key": "", "sealed_secret": "", "certificates": ""},
            "phase": "copying", "is_paused": false, "throttle": {}, "started_ms": 0, "notes": []
        }"#;
        let mut job = serde_json::from_str(stored).unwrap();
        for (now_ms, action) in (0..).zip(actions) {
            apply(&mut job, *action, true, now_ms)?;
        }
        Ok(job)
    }

    #[test]
    fn writable_bucket_is_never_cancelled_and_repetitions_change_nothing() {
        for (one, other) in [
            (Action::Abandon, Action::Cancel),
            (SWITCH, Action::Cancel),
            (Action::Cancel, SWITCH),
        ] {
            assert!(after(&[one, other]).is_err());
            assert_eq!(after(&[one, one]).unwrap(), after(&[one]).unwrap());
        }
    }

    #[test]
    fn new_keys_keep_the_skipped_names_and_the_limits_unless_they_are_reset() {
        let request = r#"{"source": {"url": "", "region": "", "access_key": "", "secret_key": ""}, "buckets": []}"#;
        let mut request: StartRequest = serde_json::from_str(request).unwrap();
        let mut job = after(&[]).unwrap();
        let mut source = job.source.clone();
        job.source.skips.insert(crate::Skip::Policy);
        source.skips.insert(crate::Skip::Etag);
        let limit = std::num::NonZeroU64::new(5);
        job.throttle.bytes_per_second = limit;
        request.throttle.requests_per_second = limit;
        renew(&mut job, &source, &request, 1).unwrap();
        assert_eq!(job.source.skips.len(), 2);
        assert_eq!(
            (
                job.throttle.bytes_per_second,
                job.throttle.requests_per_second
            ),
            (limit, limit)
        );
        request.resets_skips = true;
        request.resets_limits = true;
        renew(&mut job, &source, &request, 2).unwrap();
        assert_eq!(job.throttle, request.throttle);
        assert_eq!((job.source, job.skipped_ms), (source, Some(1)));
    }

    #[test]
    fn finish_needs_a_switched_running_import_and_joins_an_open_comparison() {
        assert!(after(&[FINISH]).is_err());
        assert!(after(&[SWITCH, Action::Pause, FINISH]).is_err());
        let mut job = after(&[SWITCH, FINISH, FINISH]).unwrap();
        assert_eq!(job.comparison.unwrap().number, 1);
        apply(&mut job, FINISH, false, 0).unwrap();
        assert_eq!(job.comparison.unwrap().number, 2);
    }
}
