//! The resources of a list that one pass works on, so that no namespace can take the time or memory of the others.

use std::collections::{BTreeMap, BTreeSet};

use crate::resource::Resource;

/// Maximum number of a namespace's resources of one kind that have nothing in Cairn yet.
pub(crate) const WAITING_MAX: usize = 100;

/// All resources that have something in Cairn, and of each namespace the oldest others.
///
/// The namespaces' limits bound the former. A resource that is left out has no right to lose, and gets its turn when
/// an older one is applied or deleted.
pub(crate) struct Selection<S> {
    applied: Vec<Resource<S>>,
    /// Resources by namespace, oldest first.
    waiting: BTreeMap<String, Vec<Resource<S>>>,
    len: usize,
    /// Namespaces of which resources were left out.
    pub(crate) crowded: BTreeSet<String>,
}

impl<S> Selection<S> {
    pub(crate) fn new() -> Self {
        Self {
            applied: Vec::new(),
            waiting: BTreeMap::new(),
            len: 0,
            crowded: BTreeSet::new(),
        }
    }

    /// Adds a resource, which may displace a younger one of its namespace.
    pub(crate) fn add(&mut self, resource: Resource<S>) {
        if resource.status.is_applied() {
            self.applied.push(resource);
        } else {
            let namespace = resource.metadata.namespace.clone();
            let queue = self.waiting.entry(namespace.clone()).or_default();
            let position = queue.partition_point(|other| age(other) <= age(&resource));
            queue.insert(position, resource);
            if queue.len() > WAITING_MAX {
                queue.pop();
                self.crowded.insert(namespace);
                return;
            }
        }
        self.len += 1;
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the resources, oldest first.
    pub(crate) fn into_resources(self) -> Vec<Resource<S>> {
        let mut resources = self.applied;
        resources.extend(self.waiting.into_values().flatten());
        resources.sort_by(|a, b| age(a).cmp(&age(b)));
        resources
    }
}

/// Returns a key that is lowest for the oldest resource.
fn age<S>(resource: &Resource<S>) -> (&str, &str, &str) {
    let metadata = &resource.metadata;
    (
        &metadata.creation_timestamp,
        &metadata.namespace,
        &metadata.name,
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::resource::bucket::Bucket;

    fn bucket(namespace: &str, second: usize, status: &Value) -> Resource<Bucket> {
        let time = format!("{second:05}");
        let metadata = json!({"namespace": namespace, "name": time, "uid": "u", "resourceVersion": "1", "generation": 1, "creationTimestamp": time});
        Resource::parse(json!({"metadata": metadata, "status": status})).unwrap()
    }

    #[test]
    fn flood_displaces_neither_applied_resources_nor_other_namespaces() {
        let mut selection = Selection::new();
        selection.add(bucket("web", 9_000, &json!({"bucketName": "photos"})));
        for second in (0..1_000).rev() {
            selection.add(bucket("web", second, &json!({"controller": "c"})));
        }
        selection.add(bucket("shop", 8_000, &Value::Null));
        assert_eq!(selection.len(), WAITING_MAX + 2);
        assert_eq!(selection.crowded, ["web".to_owned()].into());

        let resources = selection.into_resources();
        let seconds = resources
            .iter()
            .map(|one| one.metadata.name.parse::<usize>().unwrap());
        assert!(seconds.eq((0..WAITING_MAX).chain([8_000, 9_000])));
    }
}
