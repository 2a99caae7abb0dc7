//! The resources of one kind that the controller keeps, so that no namespace can take the time or memory of the others.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::resource::status::{Problem, Reason};
use crate::resource::{Metadata, Resource, Spec};

/// Maximum number of a namespace's resources of one kind that have nothing in Cairn yet.
pub(crate) const WAITING_MAX: usize = 100;

/// Number of resources in all namespaces beyond which only those are kept that have something in Cairn.
const RESOURCES_MAX: usize = 20_000;

/// Memory for the specifications of a namespace, for each resource that its limit allows, and at least.
const BYTES_PER_RESOURCE: usize = 16 << 10;
const NAMESPACE_BYTES_MIN: usize = 1 << 20;

/// All resources that have something in Cairn, and of each namespace the oldest others.
///
/// The namespaces' limits bound the former. A resource that is left out has no right to lose, and gets its turn when
/// an older one is applied or deleted. Beyond a namespace's memory, its largest resources lose their specifications.
pub(crate) struct Selection<S> {
    namespaces: BTreeMap<String, Namespace<S>>,
    len: usize,
}

/// Selected resources of one namespace.
struct Namespace<S> {
    /// Resources by name.
    resources: BTreeMap<String, Rc<Resource<S>>>,
    /// Number of resources that have nothing in Cairn.
    waiting: usize,
    /// Memory of the specifications that are kept.
    bytes: usize,
    bytes_max: usize,
    /// Whether resources were left out.
    is_crowded: bool,
}

impl<S: Spec> Selection<S> {
    pub(crate) fn new() -> Self {
        Self {
            namespaces: BTreeMap::new(),
            len: 0,
        }
    }

    /// Adds or replaces a resource, which may displace others of its namespace. `limit` is the number of resources that
    /// the administrator allows there.
    pub(crate) fn put(&mut self, resource: Resource<S>, limit: usize) {
        self.remove(&resource.metadata);
        let entry = self.namespaces.entry(resource.metadata.namespace.clone());
        let namespace = entry.or_insert_with(|| Namespace::new(limit));
        namespace.insert(Rc::new(resource));
        self.len += 1;
        if (namespace.waiting > WAITING_MAX || self.len > RESOURCES_MAX)
            && namespace.leave_out_youngest()
        {
            self.len -= 1;
        }
        namespace.fit();
    }

    /// Removes a resource, and returns whether it was selected.
    pub(crate) fn remove(&mut self, metadata: &Metadata) -> bool {
        let Some(namespace) = self.namespaces.get_mut(&metadata.namespace) else {
            return false;
        };
        let was_selected = namespace.remove(&metadata.name).is_some();
        self.len -= usize::from(was_selected);
        if namespace.resources.is_empty() && !namespace.is_crowded {
            self.namespaces.remove(&metadata.namespace);
        }
        was_selected
    }

    /// Returns the resources, oldest first.
    pub(crate) fn resources(&self) -> Vec<Rc<Resource<S>>> {
        let namespaces = self.namespaces.values();
        let all = namespaces.flat_map(|namespace| namespace.resources.values());
        let mut resources: Vec<_> = all.cloned().collect();
        resources.sort_by(|a, b| age(a).cmp(&age(b)));
        resources
    }

    /// Returns the namespaces of which resources were left out.
    pub(crate) fn crowded(&self) -> impl Iterator<Item = &str> {
        let namespaces = self.namespaces.iter();
        namespaces.filter_map(|(name, namespace)| namespace.is_crowded.then_some(name.as_str()))
    }

    /// Whether a resource or a specification that was left out would now be kept.
    pub(crate) fn has_room_for_left_out(&self) -> bool {
        self.namespaces.values().any(|namespace| {
            let has_place = namespace.waiting < WAITING_MAX && self.len < RESOURCES_MAX;
            let fits = |resource: &Rc<Resource<S>>| {
                resource.is_shed && namespace.bytes + resource.spec_bytes <= namespace.bytes_max
            };
            (namespace.is_crowded && has_place) || namespace.resources.values().any(fits)
        })
    }
}

impl<S: Spec> Namespace<S> {
    fn new(limit: usize) -> Self {
        Self {
            resources: BTreeMap::new(),
            waiting: 0,
            bytes: 0,
            bytes_max: limit
                .saturating_mul(BYTES_PER_RESOURCE)
                .max(NAMESPACE_BYTES_MIN),
            is_crowded: false,
        }
    }

    fn insert(&mut self, resource: Rc<Resource<S>>) {
        self.waiting += usize::from(!resource.status.is_applied());
        self.bytes += resource.kept_bytes();
        self.resources
            .insert(resource.metadata.name.clone(), resource);
    }

    fn remove(&mut self, name: &str) -> Option<Rc<Resource<S>>> {
        let resource = self.resources.remove(name)?;
        self.waiting -= usize::from(!resource.status.is_applied());
        self.bytes -= resource.kept_bytes();
        Some(resource)
    }

    /// Removes the youngest resource that has nothing in Cairn, and returns whether there was one.
    fn leave_out_youngest(&mut self) -> bool {
        let resources = self.resources.values();
        let waiting = resources.filter(|resource| !resource.status.is_applied());
        let Some(youngest) = waiting.max_by(|a, b| age(a).cmp(&age(b))).cloned() else {
            return false;
        };
        self.remove(&youngest.metadata.name);
        self.is_crowded = true;
        true
    }

    /// Sheds the largest specifications until the others fit. A resource that has something in Cairn gives way only to
    /// others that have.
    fn fit(&mut self) {
        while self.bytes > self.bytes_max {
            let applied = self
                .resources
                .values()
                .filter(|resource| resource.status.is_applied());
            let applied_bytes: usize = applied.map(|resource| resource.kept_bytes()).sum();
            let sheds_applied = applied_bytes > self.bytes_max;
            let candidates = self
                .resources
                .values_mut()
                .filter(|resource| resource.status.is_applied() == sheds_applied);
            let Some(largest) = candidates.max_by_key(|resource| resource.kept_bytes()) else {
                return;
            };
            self.bytes -= largest.kept_bytes();
            let message = format!(
                "the {} of this namespace take more than {} KiB of the controller's memory, so this one has no effect: shorten or delete the largest",
                S::PLURAL,
                self.bytes_max >> 10
            );
            Rc::make_mut(largest).shed(Problem::new(Reason::LimitReached, message));
        }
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

    fn bucket(namespace: &str, second: usize, spec: &Value, status: &Value) -> Resource<Bucket> {
        let time = format!("{second:05}");
        let metadata = json!({"namespace": namespace, "name": time, "uid": "u", "resourceVersion": "1", "generation": 1, "creationTimestamp": time});
        let item = json!({"metadata": metadata, "spec": spec, "status": status});
        Resource::parse(serde_json::from_value(item).unwrap())
    }

    fn seconds(
        selection: &Selection<Bucket>,
        is_counted: fn(&Resource<Bucket>) -> bool,
    ) -> Vec<usize> {
        let resources = selection.resources();
        let counted = resources.iter().filter(|resource| is_counted(resource));
        counted
            .map(|resource| resource.metadata.name.parse().unwrap())
            .collect()
    }

    #[test]
    fn flood_displaces_neither_applied_resources_nor_other_namespaces() {
        let mut selection = Selection::new();
        let plain =
            |namespace, second, status: Value| bucket(namespace, second, &Value::Null, &status);
        selection.put(plain("web", 9_000, json!({"bucketName": "photos"})), 20);
        for second in (0..1_000).rev() {
            selection.put(plain("web", second, json!({"controller": "c"})), 20);
        }
        selection.put(plain("shop", 8_000, Value::Null), 20);
        assert!(selection.crowded().eq(["web"]));
        let expected: Vec<usize> = (0..WAITING_MAX).chain([8_000, 9_000]).collect();
        assert_eq!(seconds(&selection, |_| true), expected);

        assert!(!selection.has_room_for_left_out());
        assert!(selection.remove(&plain("web", 0, Value::Null).metadata));
        assert!(selection.has_room_for_left_out());
    }

    #[test]
    fn large_specifications_cost_only_their_own_namespace_and_first_the_waiting_ones() {
        // About 360 KiB in memory, so that a namespace has room for two.
        let large = json!({"cors": [{"allowedOrigins": vec!["a"; 10_500]}]});
        let applied = json!({"bucketName": "photos"});
        let mut selection = Selection::new();
        selection.put(bucket("web", 1, &large, &Value::Null), 20);
        selection.put(bucket("web", 2, &json!({}), &Value::Null), 20);
        for second in [3, 4] {
            selection.put(bucket("web", second, &large, &applied), 20);
        }
        selection.put(bucket("shop", 5, &large, &Value::Null), 20);
        assert_eq!(seconds(&selection, |resource| resource.spec.is_err()), [1]);

        selection.put(bucket("web", 6, &large, &applied), 20);
        assert_eq!(
            seconds(&selection, |resource| resource.spec.is_err()),
            [1, 6]
        );
        assert!(!selection.has_room_for_left_out());
        selection.put(bucket("web", 3, &json!({}), &applied), 20);
        assert!(selection.has_room_for_left_out());
    }
}
