//! One step of a pass: a page of each side.
//!
//! Each side has a cursor of its own, and a key that is on only one of the pages is looked up on the other side. So
//! nothing is missed or removed by mistake if the source sorts its keys differently.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_runtime::timer_now;
use cairn_s3_client::Version;
use cairn_types::namespace::data::ListedVersion;
use futures::{FutureExt, StreamExt, future, stream};
use serde::{Deserialize, Serialize};

use crate::page::{PAGE_LEN, Page, Window};
use crate::removal::Permit;
use crate::sync::{Depth, Histories};
use crate::version::fingerprint;
use crate::{ImportError, Link, Pass, Problem, Tally};

/// Returns the number of keys of a bucket that are handled at once.
pub(crate) fn parallel_keys() -> usize {
    cairn_runtime::process::scaled(48)
}
/// Time after which a step begins no further key, so that its progress is saved.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of steps that fail at the same key, although both sides can be listed, before the key counts as a problem.
const FAILURES_MAX: u8 = 3;

/// Position of a pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// Key after which the source's page starts; `None` after the last page.
    source: Option<String>,
    /// The same for the versions here.
    here: Option<String>,
    /// Last finished key of these pages.
    finished: String,
    failures: u8,
}

/// Key that a step has to handle.
struct Visit {
    key: String,
    known: Option<Histories>,
    /// Versions on the source's page.
    listed: Tally,
    /// Whether the key is on the page of this side.
    is_here: bool,
}

impl Cursor {
    pub(crate) fn start() -> Self {
        Self {
            source: Some(String::new()),
            here: Some(String::new()),
            ..Self::default()
        }
    }

    pub(crate) const fn is_at_end(&self) -> bool {
        self.source.is_none() && self.here.is_none()
    }
}

impl Link {
    /// Advances a pass. What was finished before an error is recorded all the same.
    pub(crate) async fn walk(
        &self,
        cursor: &mut Cursor,
        pass: &mut Pass,
        permit: &Permit,
    ) -> Result<(), ImportError> {
        let depth = match pass.comparison {
            None => Depth::Listing,
            Some(one) if one.reads_bytes => Depth::Bytes,
            Some(_) => Depth::Attributes,
        };
        // Each pass cuts its pages elsewhere, because some servers lose keys at the end of a page.
        let limit = PAGE_LEN - u32::try_from(pass.number % 8 * 41).unwrap_or_default();
        let (visits, next) = self.visits(cursor, limit).await?;
        let count = visits.len();
        let deadline = timer_now() + STEP_TIMEOUT;
        let has_failed = &AtomicBool::new(false);
        let visit = |visit: Visit| {
            async move {
                let mut result = self.visit(&visit.key, visit.known, depth, permit).await;
                if let Ok(part) = &mut result {
                    count_once(part, visit.listed, visit.is_here);
                }
                has_failed.fetch_or(
                    matches!(result, Err(ImportError::Unavailable(_))),
                    Ordering::Relaxed,
                );
                (visit.key, visit.listed, result)
            }
            .boxed()
        };
        let goes_on = |_: &Visit| {
            future::ready(timer_now() < deadline && !has_failed.load(Ordering::Relaxed))
        };
        let mut results: Vec<_> = stream::iter(visits)
            .take_while(goes_on)
            .map(visit)
            .buffer_unordered(parallel_keys())
            .collect()
            .boxed()
            .await;
        results.sort_by(|left, right| left.0.cmp(&right.0));
        let is_complete = results.len() == count;
        let gives_up = cursor.failures >= FAILURES_MAX;
        for (key, listed, result) in results {
            let part = match result {
                Ok(part) => part,
                Err(ImportError::Unavailable(reason)) if !gives_up => {
                    cursor.failures += 1;
                    return Err(ImportError::Unavailable(format!("copy {key:?}: {reason}")));
                }
                Err(error) => Pass {
                    listed,
                    problems: vec![Problem {
                        key: key.clone(),
                        version: None,
                        reason: error.to_string(),
                    }],
                    ..Pass::default()
                },
            };
            if pass.number == 1 || pass.comparison.is_some() {
                self.log_problems(&part);
            }
            pass.absorb(part);
            cursor.finished = key;
            cursor.failures = 0;
        }
        if is_complete {
            *cursor = next;
        }
        Ok(())
    }

    fn log_problems(&self, part: &Pass) {
        for Problem {
            key,
            version,
            reason,
        } in &part.problems
        {
            tracing::warn!(
                bucket = self.bucket.name.as_str(),
                key,
                version,
                reason,
                "cannot import a version"
            );
        }
    }

    /// Lists both sides. Returns the keys in ascending order, and the position after them.
    async fn visits(
        &self,
        cursor: &Cursor,
        limit: u32,
    ) -> Result<(Vec<Visit>, Cursor), ImportError> {
        let mut here = Page::<ListedVersion> {
            next: cursor.here.clone(),
            ..Page::default()
        };
        // Two pages, so that this side keeps up where it has more versions.
        for _ in 0..2 {
            let Some(after) = &here.next else {
                break;
            };
            let mut page = self.versions(Window::after(after)).await?;
            here.keys.append(&mut page.keys);
            here.next = page.next;
        }
        let mut source = match &cursor.source {
            Some(after) => {
                self.source
                    .versions(Window {
                        limit,
                        ..Window::after(after)
                    })
                    .await?
            }
            None => Page::<Version>::default(),
        };
        let end = here.next.iter().chain(&source.next).min().cloned();
        let next = Cursor {
            source: source.next.clone(),
            here: cursor
                .here
                .clone()
                .zip(end)
                .map(|(start, end)| start.max(end)),
            ..Cursor::default()
        };
        let keys: BTreeSet<_> = here
            .keys
            .keys()
            .filter(|key| source.reaches(key))
            .chain(source.keys.keys())
            .filter(|key| **key > cursor.finished)
            .cloned()
            .collect();
        let keys = Vec::from_iter(keys);
        let adoptions = self.objects().adoptions(&self.bucket, &keys, false).await?;
        let mut visits = Vec::new();
        for (key, adoption) in keys.into_iter().zip(adoptions) {
            let source = source.keys.remove(&key).unwrap_or_default();
            let mut listed = Tally::default();
            for version in &source {
                listed += Tally::one(version.len);
            }
            let is_covered =
                cursor.here.as_ref().is_some_and(|start| key > *start) && here.reaches(&key);
            let here = here.keys.remove(&key).unwrap_or_default();
            // A page is not trusted with the absence of a version.
            let is_known = adoption == Some(fingerprint(&source))
                || (is_covered && source.len() >= here.len());
            visits.push(Visit {
                key,
                is_here: !here.is_empty(),
                known: is_known.then_some(Histories {
                    here,
                    source,
                    adoption,
                }),
                listed,
            });
        }
        Ok((visits, next))
    }
}

/// Clears the counts that belong to another visit of the key, which may be on a page of each side in turn.
fn count_once(part: &mut Pass, listed: Tally, is_here: bool) {
    if listed.versions == 0 {
        (part.listed, part.equal, part.adopted) = Default::default();
        part.denied = 0;
        if part.copied.versions == 0 {
            part.proofs = crate::Proofs::default();
        }
    }
    if !is_here {
        (part.missing, part.outdated, part.kept, part.kept_locks) = Default::default();
        part.kept_versions.clear();
    }
}
