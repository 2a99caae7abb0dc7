//! Properties of random rules and histories. The seed is fixed.

use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::namespace::data::{KeyAction, KeyHistory, ObjectSummary};
use cairn_types::settings::Document;
use cairn_types::storage_class::StorageClass;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use proptest::collection::{btree_map, vec};
use proptest::option::{of, weighted};
use proptest::prelude::{ProptestConfig, Strategy, any, prop_compose, prop_oneof, proptest};
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use super::{Case, KEY, id, midnight, version};
use crate::{
    Configuration, Direction, Filter, FilterForm, NoncurrentAge, Rule, Transition, Trigger,
};

/// Day before which all versions are written.
const TODAY: u64 = 20;

fn trigger() -> impl Strategy<Value = Trigger> {
    let date = (0..60_u64).prop_map(midnight).prop_map(Trigger::Date);
    prop_oneof![(1..30_u32).prop_map(Trigger::Days), date]
}

fn transitions<S: Strategy>(when: S) -> impl Strategy<Value = Vec<Transition<S::Value>>> {
    let pair = (when, select(&StorageClass::ALL));
    vec(
        pair.prop_map(|(when, class)| Transition { when, class }),
        0..3,
    )
}

fn tags() -> impl Strategy<Value = Vec<(String, String)>> {
    vec(("[ab]", "v"), 0..2)
}

prop_compose! {
    fn age()(days in 1..20_u32, newer_versions in of(1..4_u32)) -> NoncurrentAge {
        NoncurrentAge { days, newer_versions }
    }
}

prop_compose! {
    fn filter()(
        prefix in of("logs/|é|"),
        tags in tags(),
        larger_than in weighted(0.2, 0..400_000_u64),
        smaller_than in weighted(0.2, 0..400_000_u64),
    ) -> Filter {
        Filter { form: FilterForm::And, prefix, tags, larger_than, smaller_than }
    }
}

prop_compose! {
    fn rule()(
        filter in filter(),
        expiration in of(trigger()),
        removes_expired_markers in of(any::<bool>()),
        noncurrent_expiration in of(age()),
        noncurrent_transitions in transitions(age()),
        transitions in transitions(trigger()),
    ) -> Rule {
        Rule {
            is_enabled: true, filter, expiration, removes_expired_markers, transitions,
            noncurrent_expiration, noncurrent_transitions, ..Rule::default()
        }
    }
}

prop_compose! {
    fn object()(
        len in 0..400_000_u64,
        tags in tags(),
        storage_class in select(&StorageClass::ALL),
        until in weighted(0.2, (0..60_u64).prop_map(midnight)),
        legal_hold in weighted(0.2, select(&[LegalHold::On, LegalHold::Off])),
    ) -> ObjectSummary {
        let retention = until.map(|until| Retention { mode: RetentionMode::Governance, until });
        let tags = Tags::of_object(tags).unwrap();
        let lock = ObjectLock { retention, legal_hold };
        ObjectSummary { len, tags, lock, storage_class, restore: None }
    }
}

prop_compose! {
    fn case()(
        rules in vec(rule(), 1..5),
        versions in btree_map(0..TODAY, weighted(0.7, object()), 1..8),
        direction in select(&[Direction::Colder, Direction::Any]),
    ) -> Case {
        let versions = versions.into_iter().rev().map(|(day, object)| version(day, object));
        let mut case = Case::new(rules, versions.collect());
        case.configuration.direction = direction;
        case
    }
}

/// Applies an action to the history, and asserts its precondition.
fn apply(history: &mut KeyHistory, action: &KeyAction, day: u64) {
    let versions = &mut history.versions;
    let index_of = |id| versions.iter().position(|one| one.version == id).unwrap();
    match *action {
        KeyAction::ExpireCurrent(current) => {
            assert!(index_of(current) == 0 && versions[0].object.is_some());
            versions.insert(0, version(day, None));
        }
        KeyAction::RemoveNoncurrent(old) => {
            let index = index_of(old);
            let lock = versions.remove(index).object.unwrap_or_default().lock;
            assert!(index > 0 && !lock.prevents_removal(midnight(day), false));
        }
        KeyAction::RemoveExpiredMarker(_) => {
            assert!(versions.remove(0).object.is_none() && versions.is_empty());
        }
        KeyAction::SetClass { version, class } => {
            let index = index_of(version);
            versions[index].object.as_mut().unwrap().storage_class = class;
        }
        _ => panic!("{action:?}"),
    }
}

/// Evaluates a key and applies the actions until it is no longer due. Returns the next due time.
fn settle(case: &mut Case, day: u64) -> Option<Timestamp> {
    for _ in 0..8 {
        let (work, next) = case.evaluate(midnight(day));
        for action in &work.actions {
            apply(&mut case.history, action, day);
        }
        if next.is_none_or(|next| next > midnight(day)) {
            return next;
        }
    }
    panic!("the key stays due");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(1000) })]

    #[test]
    fn actions_are_valid_and_none_is_due_before_the_announced_time(mut case in case()) {
        let mut next = settle(&mut case, TODAY);
        for day in TODAY..100 {
            if next.is_some_and(|next| next <= midnight(day)) {
                next = settle(&mut case, day);
            }
            assert_eq!(case.evaluate(midnight(day)).0.actions, [], "day {day}");
        }
        assert_eq!(next, None);
    }

    #[test]
    fn page_length_has_no_effect(case in case(), len in 1..4_usize, day in TODAY..60) {
        let mut evaluation = case.start(midnight(day));
        let mut pages = case.history.versions.chunks(len);
        let mut actions = Vec::new();
        while let Some(versions) = pages.next() {
            let versions = versions.to_vec();
            let has_more_versions = pages.len() > 0;
            let page = KeyHistory { versions, has_more_versions, ..KeyHistory::default() };
            actions.extend(evaluation.page(&page).actions);
        }
        let (whole, next) = case.evaluate(midnight(day));
        assert_eq!((actions, evaluation.next_due()), (whole.actions, next));
    }

    #[test]
    fn object_expires_when_its_header_announces(
        rules in vec(rule(), 1..5),
        object in object(),
        day in 2..60_u64,
    ) {
        let mut case = Case::new(rules, vec![version(1, Some(object.clone()))]);
        let created = case.history.versions[0].last_modified;
        let deadline = case.configuration.expiration(KEY, object.len, &object.tags, created);
        let is_announced = deadline.is_some_and(|deadline| deadline.at <= midnight(day));
        settle(&mut case, day);
        assert_eq!(case.history.versions[0].version != id(1), is_announced);
    }

    #[test]
    fn stored_form_round_trips_and_damage_never_panics(case in case(), at: Index, byte: u8) {
        let decode = |bytes: &[u8]| {
            Configuration::from_document(&Document::new(bytes.to_vec().into()).unwrap()).ok()
        };
        let mut bytes = case.configuration.to_document().unwrap().text().to_vec();
        let at = at.index(bytes.len());
        assert_eq!(decode(&bytes).as_ref(), Some(&case.configuration));
        assert_eq!(decode(&bytes[..at]), None);
        assert_eq!(decode(&[&bytes[..], &[byte]].concat()), None);
        bytes[at] ^= byte.max(1);
        assert_ne!(decode(&bytes), Some(case.configuration));
    }
}
