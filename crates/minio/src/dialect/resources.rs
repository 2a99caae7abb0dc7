//! Resources of S3. MinIO matches an action on the bucket `b` against the path `b/`, and Cairn against `b`.
//! In a bucket policy, both use `b`.

use std::collections::BTreeSet;

use super::budget::Budget;
use super::conditions::translate_variables;
use super::source::{ARN_PREFIX, Changes, Statement, TranslateError};

/// Patterns without the start of their ARNs.
pub(super) type Paths = BTreeSet<String>;

/// Patterns that match on Cairn what those of a statement match on MinIO.
pub(super) struct Resources {
    /// Patterns for actions on buckets.
    pub(super) buckets: Paths,
    /// Patterns for actions on objects.
    pub(super) objects: Paths,
}

impl Resources {
    pub(super) fn translate(
        source: &Statement,
        changes: &mut Changes,
    ) -> Result<Self, TranslateError> {
        let mut objects = Paths::new();
        for pattern in &source.resources.patterns {
            let unsupported = || TranslateError::Unsupported("resource", pattern.clone());
            objects.insert(translate_variables(
                path(pattern).ok_or_else(unsupported)?,
                changes,
            )?);
        }
        if objects.is_empty() {
            return Err(TranslateError::Malformed("Resource"));
        }
        let buckets = objects
            .iter()
            .filter_map(|path| match source.principals {
                Some(_) => (!path.contains('/')).then(|| path.clone()),
                None => bucket_pattern(path),
            })
            .collect();
        Ok(Self { buckets, objects })
    }

    /// Returns one list for both kinds of action, unless a pattern for one kind would match more of the other.
    pub(super) fn merged(&self) -> Option<Paths> {
        let buckets = &self.buckets;
        let objects = &self.objects;
        let is_exact = buckets
            .difference(objects)
            .all(|path| !path.contains(['*', '?']))
            && objects.difference(buckets).all(|path| path.contains('/'));
        is_exact.then(|| buckets | objects)
    }
}

/// Whether the resources of `outer` evidently include the buckets of all resources of `inner`.
pub(super) fn has_buckets_of(outer: &Statement, inner: &Statement, budget: &Budget) -> bool {
    if !are_comparable(outer, inner, budget) {
        return false;
    }
    let buckets: Vec<_> = paths(outer).filter_map(bucket_pattern).collect();
    let mut needed = paths(inner).filter_map(|path| path.split('/').next());
    needed.all(|name| budget.any_matches(&buckets, name))
}

/// Whether the resources of `outer` evidently include all objects in the buckets of `inner`.
pub(super) fn has_objects_of(outer: &Statement, inner: &Statement, budget: &Budget) -> bool {
    if !are_comparable(outer, inner, budget) {
        return false;
    }
    let patterns: Vec<_> = paths(outer).collect();
    let mut needed = paths(inner).filter_map(bucket_pattern);
    needed.all(|bucket| budget.any_matches(&patterns, &(bucket + "/*")))
}

/// Whether both statements list their resources, and the budget covers reading those. If an inclusion is not
/// evident, a grant stays narrower and a denial wider.
fn are_comparable(outer: &Statement, inner: &Statement, budget: &Budget) -> bool {
    [outer, inner].iter().all(|source| {
        let mut patterns = source.resources.patterns.iter();
        !source.resources.is_negated && patterns.all(|pattern| budget.spend(1 + pattern.len() / 8))
    })
}

fn paths(source: &Statement) -> impl Iterator<Item = &str> {
    source
        .resources
        .patterns
        .iter()
        .filter_map(|pattern| path(pattern))
}

fn path(pattern: &str) -> Option<&str> {
    let path = if pattern == "*" {
        pattern
    } else {
        pattern.strip_prefix(ARN_PREFIX)?
    };
    (!path.is_empty() && !path.starts_with('/')).then_some(path)
}

/// Returns the pattern of the buckets that a path covers on MinIO.
fn bucket_pattern(path: &str) -> Option<String> {
    let stem = path.trim_end_matches('*');
    let pattern = if let Some(bucket) = stem.strip_suffix('/') {
        bucket.to_owned()
    } else if let Some(start) = stem.strip_suffix('?') {
        format!("{start}{}", path.strip_prefix(stem)?)
    } else if stem != path || !path.contains(['*', '?']) {
        path.to_owned()
    } else {
        return None;
    };
    (!pattern.is_empty() && !pattern.contains('/')).then_some(pattern)
}
