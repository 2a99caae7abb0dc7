use std::num::NonZeroU32;
use std::time::Duration;

use cairn_access_admin::buckets::QuotaLimits;
use cairn_policy::CannedPolicy;
use cairn_provisioning::declaration::bucket::{BucketSpec, PolicySpec};
use cairn_provisioning::managed::{
    Change, HeldBucket, HeldKey, Login, Owner, PrincipalSpec, SecretText,
};
use serde_json::{Value, json};

use super::*;
use crate::resource::Spec;
use crate::resource::status::{Problem, Reason};

/// Resources, and a store that holds what was planned for them.
struct World {
    options: Options,
    names: Names,
    inventory: Inventory,
    buckets: Vec<Resource<Bucket>>,
    accesses: Vec<Resource<Access>>,
}

fn resource<S: Spec>(id: &str, spec: Value) -> Resource<S> {
    let (namespace, name) = id.split_once('/').unwrap();
    let mut item = json!({
        "metadata": {"namespace": namespace, "name": name, "uid": id, "resourceVersion": "1", "generation": 1, "creationTimestamp": "t"},
        "status": {"controller": "c"},
    });
    item["spec"] = spec;
    Resource::parse(serde_json::from_value(item).unwrap())
}

impl World {
    /// Creates the `Bucket` `web/photos` with its bucket.
    fn new(rule: &str, photos: Value) -> Self {
        let held = HeldBucket {
            name: "web-photos".to_owned(),
            owner: "c.web".to_owned(),
            id: 1,
            settings_epoch: 1,
            has_policy: false,
            has_expiry: false,
        };
        Self {
            options: Options {
                name: "c".to_owned(),
                cluster_id: None,
                is_named_only: false,
                namespaces: vec![rule.parse().unwrap()],
                shares: vec!["datasets:web:read".parse().unwrap()],
                issuer: Some("https://issuer.test".to_owned()),
                endpoint: "http://s3.test".to_owned(),
                endpoint_ca_file: None,
                region: "eu-1".to_owned(),
                interval: Duration::from_secs(1),
                health_address: None,
            },
            names: Names::new("c", "id"),
            inventory: Inventory {
                buckets: vec![held],
                ..Inventory::default()
            },
            buckets: vec![resource("web/photos", photos)],
            accesses: Vec::new(),
        }
    }

    fn plan(&self) -> Plan<'_> {
        Plan::new(
            &self.options,
            &self.names,
            &self.inventory,
            &self.buckets,
            &self.accesses,
        )
    }

    /// Creates or replaces an access, and stores its principal.
    fn apply(&mut self, id: &str, spec: Value) -> Result<AccessPlan, Reason> {
        self.accesses.retain(|one| one.metadata.uid != id);
        self.accesses.push(resource(id, spec));
        let access = self.accesses.last().unwrap();
        let spec = access.spec.as_ref().map_err(|problem| problem.reason)?;
        let planned = self
            .plan()
            .access(access, spec)
            .map_err(|problem| problem.reason)?;
        let PrincipalSpec {
            name,
            label,
            grants,
            login,
        } = planned.principal.clone();
        let (ids, trust): (Vec<String>, _) = match login {
            Login::Keys { current, kept } => (kept.into_iter().chain(current).collect(), None),
            Login::Token(trust) => (Vec::new(), Some(trust)),
        };
        let keys = ids
            .into_iter()
            .map(|id| HeldKey { id, created_ms: 0 })
            .collect();
        self.inventory.principals.retain(|held| held.name != name);
        self.inventory.principals.push(HeldPrincipal {
            name,
            arn: String::new(),
            label,
            grants,
            keys,
            trust,
            is_edited: false,
        });
        Ok(planned)
    }

    /// Returns the only revocation, which must reduce a user or a role.
    fn reduced(&self) -> PrincipalSpec {
        match self.plan().revocations().as_slice() {
            [Change::Principal(principal)] => principal.clone(),
            changes => panic!("{changes:?}"),
        }
    }

    fn bucket_problem(&self, index: usize) -> Option<Reason> {
        self.plan()
            .bucket(&self.buckets[index])
            .err()
            .map(|problem| problem.reason)
    }
}

fn photos(access: &str) -> Value {
    json!({"buckets": [{"name": "photos", "namespace": "web", "access": access}]})
}

fn with(mut spec: Value, field: &str, value: Value) -> Value {
    spec[field] = value;
    spec
}

/// Adds a mistake that the definition of an access does not catch.
fn invalid(spec: Value) -> Value {
    with(
        spec,
        "secret",
        json!({"names": {"endpoint": "K", "region": "K"}}),
    )
}

fn reason(problem: Option<&Problem>) -> Option<Reason> {
    problem.map(|problem| problem.reason)
}

#[test]
fn bucket_belongs_to_one_resource_of_one_namespace() {
    let mut world = World::new("*", json!({}));
    world.buckets[0].status.bucket_name = Some("web-photos".to_owned());
    let same = json!({"bucketName": "web-photos", "shareWith": [{"namespace": "shop"}]});
    world.buckets.push(resource("shop/mine", same.clone()));
    world.buckets.push(resource("web/a-copy", same));
    assert_eq!(world.bucket_problem(0), None);
    assert_eq!(world.bucket_problem(1), Some(Reason::BucketNameTaken));
    assert_eq!(world.bucket_problem(2), Some(Reason::BucketNameTaken));
    for (reference, expected) in [
        (json!({"name": "mine"}), Reason::BucketNotFound),
        (
            json!({"name": "a-copy", "namespace": "web"}),
            Reason::BucketNotFound,
        ),
        (
            json!({"name": "photos", "namespace": "web"}),
            Reason::BucketNotShared,
        ),
        (
            json!({"name": "none", "namespace": "web"}),
            Reason::BucketNotShared,
        ),
        (json!({"bucketName": "web-photos"}), Reason::BucketNotShared),
        (json!({"bucketName": "datasets"}), Reason::BucketNotShared),
    ] {
        let refused = world.apply("shop/app", json!({"buckets": [reference]}));
        assert_eq!(refused.err(), Some(expected), "{reference}");
    }
}

#[test]
fn limits_count_kept_buckets_and_remove_nothing() {
    let mut world = World::new("web,buckets=1,accesses=1", json!({}));
    world.apply("web/first", photos("read")).unwrap();
    assert_eq!(
        world.apply("web/second", photos("read")).err(),
        Some(Reason::LimitReached)
    );
    world.options.namespaces = vec!["web,buckets=0,accesses=0".parse().unwrap()];
    assert_eq!(world.bucket_problem(0), None);
    assert!(world.apply("web/first", photos("write")).is_ok());
    assert!(world.plan().revocations().is_empty());

    world.options.namespaces = vec!["web,buckets=1".parse().unwrap()];
    world.buckets = vec![resource("web/other", json!({}))];
    assert_eq!(world.bucket_problem(0), Some(Reason::LimitReached));
}

#[test]
fn public_access_needs_the_owner_and_the_administrator() {
    let public = json!({"publicRead": true});
    for (rule, spec, is_public) in [
        ("web,public=true", &public, true),
        ("web", &public, false),
        ("web,public=true", &json!({}), false),
    ] {
        let mut world = World::new(rule, spec.clone());
        world.inventory.buckets[0].has_policy = true;
        let policy = world.plan().bucket(&world.buckets[0]).unwrap().policy;
        assert_eq!(
            policy == Some(PolicySpec::Canned(CannedPolicy::Download)),
            is_public
        );
        assert_eq!(world.plan().revocations().is_empty(), is_public);
        world.buckets.clear();
        assert!(matches!(
            world.plan().revocations()[..],
            [Change::Bucket(_)]
        ));
    }
}

#[test]
fn expiry_runs_only_while_the_present_resource_is_applied() {
    let mut world = World::new("web", json!({"expiry": [{"days": 1}]}));
    assert_eq!(world.plan().expiry_pauses(), []);
    world.inventory.buckets[0].has_expiry = true;
    let pause = Change::Bucket(Box::new(BucketSpec {
        name: "web-photos".to_owned(),
        owner: Some("c.web".to_owned()),
        expiry: Some(Vec::new()),
        ..BucketSpec::default()
    }));
    let mut plan = world.plan();
    assert_eq!(plan.expiry_pauses(), std::slice::from_ref(&pause));
    plan.record_bucket(&world.buckets[0], false);
    assert_eq!(plan.expiry_pauses(), std::slice::from_ref(&pause));
    plan.record_bucket(&world.buckets[0], true);
    assert_eq!(plan.expiry_pauses(), []);

    world.buckets.clear();
    assert_eq!(world.plan().expiry_pauses(), [pause]);
}

#[test]
fn withdrawn_consent_ends_a_grant_even_if_both_resources_are_invalid() {
    let shared = |access: &str| json!({"shareWith": [{"namespace": "shop", "access": access}]});
    let mut world = World::new("*", shared("write"));
    world.apply("shop/app", photos("write")).unwrap();
    assert_eq!(
        world.apply("shop/app", invalid(photos("write"))).err(),
        Some(Reason::InvalidSpec)
    );
    assert!(world.plan().revocations().is_empty());
    assert!(!world.plan().revokes_from(&world.accesses[0]));
    for (spec, expected) in [(shared("read"), vec![Level::Read]), (json!({}), vec![])] {
        world.buckets = vec![resource("web/photos", with(spec, "unknown", json!(1)))];
        assert!(world.plan().revokes_from(&world.accesses[0]));
        let principal = world.reduced();
        let levels: Vec<Level> = principal.grants.iter().map(|grant| grant.level).collect();
        assert_eq!(levels, expected);
        assert!(matches!(&principal.login, Login::Keys { kept, .. } if kept.len() == 1));
    }
}

#[test]
fn access_that_cannot_be_applied_keeps_only_what_it_still_lists() {
    let mut world = World::new("*", json!({}));
    let keyless = |buckets: Value| with(json!({"serviceAccount": "app"}), "buckets", buckets);
    let both = json!([{"name": "photos", "access": "write"}, {"bucketName": "datasets"}]);
    world.apply("web/app", keyless(both)).unwrap();
    world.options.issuer = None;
    let folder = json!([{"name": "photos", "folder": "a"}]);
    assert!(world.apply("web/app", keyless(folder)).is_err());
    let principal = world.reduced();
    let grants = principal.grants.iter();
    let rights: Vec<_> = grants.map(|one| (one.folder.as_str(), one.level)).collect();
    assert_eq!(rights, [("a/", Level::Read)]);
}

#[test]
fn reduction_of_nested_folders_has_one_grant_for_each() {
    let shared = |access: &str| json!({"shareWith": [{"namespace": "shop", "access": access}]});
    let mut world = World::new("*", shared("write"));
    let entry = |depth| json!({"name": "photos", "namespace": "web", "access": "write", "folder": "a/".repeat(depth)});
    let spec = json!({"buckets": (0..32).map(entry).collect::<Vec<_>>()});
    world.apply("shop/app", spec.clone()).unwrap();
    world.apply("shop/app", invalid(spec)).unwrap_err();
    world.buckets = vec![resource("web/photos", shared("read"))];
    let levels: Vec<Level> = world
        .reduced()
        .grants
        .iter()
        .map(|grant| grant.level)
        .collect();
    assert_eq!(levels, [Level::Read; 32]);
}

#[test]
fn invalid_or_oversized_access_still_gives_up_buckets_keys_and_its_role() {
    let oversized = |spec| with(spec, "secret", json!({"extra": {"A": "x".repeat(70_000)}}));
    for spoil in [invalid, oversized] {
        let mut world = World::new("*", json!({}));
        world.apply("web/app", photos("write")).unwrap();
        world.apply("web/app", spoil(photos("read"))).unwrap_err();
        assert_eq!(world.reduced().grants[0].level, Level::Read);

        let rotated = with(
            with(photos("write"), "keyGeneration", json!(2)),
            "revokeKeysBefore",
            json!(2),
        );
        world.apply("web/app", spoil(rotated)).unwrap_err();
        assert!(matches!(world.reduced().login, Login::Keys { kept, .. } if kept.is_empty()));

        let keyless = |account: &str| with(photos("read"), "serviceAccount", json!(account));
        for spec in [keyless("other"), photos("read")] {
            let mut world = World::new("*", json!({}));
            let role = world
                .apply("web/app", keyless("app"))
                .unwrap()
                .principal
                .name;
            world.apply("web/app", spoil(spec)).unwrap_err();
            assert_eq!(world.plan().revocations(), [Change::AbsentPrincipal(role)]);
        }
    }
}

#[test]
fn access_that_the_controller_cannot_keep_in_memory_reaches_no_bucket() {
    let mut world = World::new("*", json!({}));
    world.apply("web/app", photos("write")).unwrap();
    assert_eq!(
        world.plan().remaining_buckets(&world.accesses[0]),
        ["web-photos"]
    );
    world.accesses[0].shed(Problem::new(Reason::LimitReached, "too large"));
    assert!(world.reduced().grants.is_empty());
    assert!(
        world
            .plan()
            .remaining_buckets(&world.accesses[0])
            .is_empty()
    );
}

#[test]
fn owner_keeps_each_limit_that_its_rule_does_not_name() {
    let by_hand = QuotaLimits {
        objects: Some(10),
        requests_per_second: NonZeroU32::new(5),
        ..QuotaLimits::default()
    };
    for (rule, objects, rate) in [
        ("web", Some(10), 5),
        ("web,objects=none", None, 5),
        ("web,objects=70,requests-per-second=9", Some(70), 9),
    ] {
        let mut world = World::new(rule, json!({}));
        world.inventory.owners = vec![Owner {
            id: "c.web".to_owned(),
            quota: by_hand,
            read_quota: None,
        }];
        let quota = world.plan().owner("web").quota;
        assert_eq!(quota.bytes, Some(100 << 30), "{rule}");
        assert_eq!(quota.objects, objects, "{rule}");
        assert_eq!(quota.requests_per_second, NonZeroU32::new(rate), "{rule}");
    }
}

#[test]
fn namespace_without_any_name_gets_only_new_buckets_of_its_default_names() {
    for (id, name, is_allowed) in [
        ("shop/mine", "shop-orders", true),
        ("shop/mine", "shop-us-orders", true),
        ("shop/mine", "shop-eu-orders", false),
        ("shop/mine", "web-orders", false),
        ("shop/mine", "later-orders", false),
        ("shop/mine", "shop", false),
        ("shop-eu/mine", "shop-eu-orders", true),
        ("trusted/mine", "orders", true),
        ("trusted/mine", "shop-eu-orders", false),
        ("web/old", "legacy", true),
    ] {
        let mut world = World::new("*", json!({}));
        let trusted = "trusted,any-name=true".parse().unwrap();
        world.options.namespaces.push(trusted);
        world.inventory.buckets[0].name = "legacy".to_owned();
        world.buckets = vec![
            resource(id, json!({"bucketName": name})),
            resource("shop-eu/other", json!({})),
        ];
        let expected = (!is_allowed).then_some(Reason::BucketNameTaken);
        assert_eq!(world.bucket_problem(0), expected, "{id} {name}");
    }
}

#[test]
fn lock_that_nobody_can_lift_needs_the_administrator() {
    for (rule, mode, expected) in [
        ("*", "governance", None),
        ("*", "Compliance", Some(Reason::LockNotAllowed)),
        ("*,compliance=true", "compliance", None),
    ] {
        let mut world = World::new(rule, json!({"lock": {"mode": mode, "days": 1}}));
        assert_eq!(world.bucket_problem(0), expected, "{rule} {mode}");

        world.inventory.buckets.clear();
        assert_eq!(world.bucket_problem(0), expected, "{rule} {mode}");
    }
}

#[test]
fn suspended_namespace_gets_nothing_and_can_still_give_up_rights() {
    let mut world = World::new("*", json!({"expiry": [{"days": 1}]}));
    world.apply("web/app", photos("write")).unwrap();
    world.inventory.suspended_owners.push("c.web".to_owned());

    assert_eq!(world.bucket_problem(0), Some(Reason::NamespaceSuspended));
    for id in ["web/app", "web/second"] {
        let problem = world.apply(id, photos("read")).err();
        assert_eq!(problem, Some(Reason::NamespaceSuspended), "{id}");
    }
    assert_eq!(world.reduced().grants[0].level, Level::Read);
}

#[test]
fn suspended_namespace_keeps_its_guests_and_admits_no_more() {
    let shares = ["old", "new"].map(|guest| json!({"namespace": guest, "access": "write"}));
    let mut world = World::new("*", json!({"shareWith": shares}));
    let access =
        |level: &str| json!({"buckets": [{"name": "photos", "namespace": "web", "access": level}]});
    world.apply("old/app", access("read")).unwrap();
    world.inventory.suspended_owners.push("c.web".to_owned());

    let kept = world.apply("old/app", access("read")).unwrap();
    assert_eq!((kept.problem, kept.principal.grants.len()), (None, 1));
    let added = world.apply("new/app", access("read"));
    assert_eq!(added.err(), Some(Reason::BucketNotShared));
    let raised = world.apply("old/app", access("write")).unwrap();
    assert!(raised.problem.is_some() && raised.principal.grants.is_empty());
}

#[test]
fn namespace_that_is_no_longer_served_loses_all_buckets_and_keeps_its_key() {
    let mut world = World::new("web", json!({}));
    world.apply("web/app", photos("write")).unwrap();

    world.options.namespaces.clear();

    let reduced = world.reduced();
    assert!(reduced.grants.is_empty());
    assert!(matches!(reduced.login, Login::Keys { kept, .. } if kept.len() == 1));
}

#[test]
fn deleted_access_is_revoked_even_if_a_namesake_follows() {
    let mut world = World::new("*", json!({}));
    let name = world
        .apply("web/app", photos("read"))
        .unwrap()
        .principal
        .name;
    assert!(world.plan().revocations().is_empty());
    world.accesses[0].metadata.uid = "another".to_owned();
    assert_eq!(world.plan().revocations(), [Change::AbsentPrincipal(name)]);
}

#[test]
fn rotation_keeps_eight_keys_until_they_are_revoked() {
    let mut world = World::new("*", json!({}));
    let generation = |number: u32| with(photos("read"), "keyGeneration", json!(number));
    for number in 1..=8 {
        assert_eq!(
            world.apply("web/app", generation(number)).unwrap().problem,
            None
        );
    }
    let key = |world: &World, number| world.names.key(&world.accesses[0].metadata, number);
    let full = world.apply("web/app", generation(9)).unwrap();
    assert_eq!(reason(full.problem.as_ref()), Some(Reason::TooManyKeys));
    let kept = (1..=7).map(|number| key(&world, number)).collect();
    assert_eq!(
        full.principal.login,
        Login::Keys {
            current: Some(key(&world, 8)),
            kept
        }
    );

    let rotated = world
        .apply("web/app", with(generation(9), "revokeKeysBefore", json!(8)))
        .unwrap();
    assert_eq!(
        rotated.principal.login,
        Login::Keys {
            current: Some(key(&world, 9)),
            kept: vec![key(&world, 8)]
        }
    );
}

#[test]
fn key_stays_until_the_role_that_replaces_it_exists() {
    let mut world = World::new("*", json!({}));
    let user = world
        .apply("web/app", photos("read"))
        .unwrap()
        .principal
        .name;
    let keyless = with(photos("read"), "serviceAccount", json!("app"));
    let issuer = world.options.issuer.take();
    assert_eq!(
        world.apply("web/app", keyless.clone()).err(),
        Some(Reason::PodIdentityDisabled)
    );
    assert!(world.plan().revocations().is_empty());

    world.options.issuer = issuer;
    let login = world.apply("web/app", keyless).unwrap().principal.login;
    assert!(
        matches!(login, Login::Token(trust) if trust.subject == "system:serviceaccount:web:app")
    );
    assert_eq!(world.plan().revocations(), [Change::AbsentPrincipal(user)]);
}

#[test]
fn secret_has_the_chosen_names_and_keeps_that_of_a_lost_bucket() {
    let mut world = World::new("*", json!({}));
    let spec = json!({
        "buckets": [{"name": "photos"}, {"bucketName": "datasets", "variable": "DATA"}],
        "secret": {"names": {"accessKey": "KEY", "region": "REGION", "pathStyle": ""}, "extra": {"MODE": "s3"}},
    });
    let known_buckets = world.apply("web/app", spec).unwrap().known_buckets;
    world.accesses[0].status.known_buckets = known_buckets;
    world.buckets.clear();
    let access = &world.accesses[0];
    let spec = access.spec.as_ref().unwrap();
    let planned = world.plan().access(access, spec).unwrap();
    assert_eq!(
        reason(planned.problem.as_ref()),
        Some(Reason::BucketNotFound)
    );
    assert_eq!(planned.principal.grants.len(), 1);

    let content = SecretContent {
        options: &world.options,
        ca: None,
        credentials: &Credentials::Key {
            id: "id".to_owned(),
            secret: SecretText("secret".to_owned()),
        },
        known_buckets: &planned.known_buckets,
    };
    let expected = json!({
        "KEY": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": "http://s3.test", "REGION": "eu-1",
        "BUCKET_NAME": "web-photos", "DATA": "datasets", "MODE": "s3",
    });
    assert_eq!(content.object(access, spec)["stringData"], expected);

    let twice = with(
        photos("read"),
        "secret",
        json!({"names": {"region": "BUCKET_NAME"}}),
    );
    assert_eq!(
        world.apply("web/app", twice).err(),
        Some(Reason::InvalidSpec)
    );
}
