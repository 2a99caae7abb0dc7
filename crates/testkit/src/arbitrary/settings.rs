//! Strategies for ACLs, tags, object lock and other settings of buckets and objects.

use std::num::{NonZeroU32, NonZeroU64};

use bytes::Bytes;
use cairn_types::acl::{Acl, Grant, Grantee, Group, Permission};
use cairn_types::lock::{
    BucketLock, DefaultRetention, LegalHold, ObjectLock, Retention, RetentionMode, RetentionPeriod,
};
use cairn_types::settings::{
    BucketPolicy, BucketSettings, Document, DocumentKind, InitialSettings, ObjectSettings, Quota,
    SettingChange,
};
use cairn_types::tag::Tags;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::sample::select;

use super::feed::{feed_limits, subscription};
use super::replication::replication_state;
use super::{canonical_id, epoch, text, timestamp, versioning};

/// Generates ACLs with up to three grants.
pub fn acl() -> impl Strategy<Value = Acl> {
    let grantee = prop_oneof![
        canonical_id().prop_map(Grantee::Account),
        select(Group::ALL.as_slice()).prop_map(Grantee::Group),
    ];
    let permission = select(Permission::ALL.as_slice());
    let grant = (grantee, permission).prop_map(|(grantee, permission)| Grant {
        grantee,
        permission,
    });
    vec(grant, 0..4).prop_map(|grants| Acl::new(grants).expect("an ACL can have three grants"))
}

/// Generates up to ten tags with different keys.
pub fn tags() -> impl Strategy<Value = Tags> {
    let values = vec(text(), 0..=Tags::MAX_PER_OBJECT);
    values.prop_map(|values| {
        let tags = values.into_iter().enumerate();
        let tags = tags.map(|(at, value)| (format!("key-{at}"), value));
        Tags::of_object(tags.collect()).expect("an object can have ten short tags")
    })
}

/// Generates retentions that end at any time.
pub fn retention() -> impl Strategy<Value = Retention> {
    (retention_mode(), timestamp()).prop_map(|(mode, until)| Retention { mode, until })
}

/// Generates legal holds that are on or off.
pub fn legal_hold() -> impl Strategy<Value = LegalHold> {
    select([LegalHold::On, LegalHold::Off].as_slice())
}

/// Generates object lock configurations with and without a default retention.
pub fn bucket_lock() -> impl Strategy<Value = BucketLock> {
    let count = || any::<NonZeroU32>();
    let period = prop_oneof![
        count().prop_map(RetentionPeriod::Days),
        count().prop_map(RetentionPeriod::Years),
    ];
    let default =
        (retention_mode(), period).prop_map(|(mode, period)| DefaultRetention { mode, period });
    option::of(default).prop_map(|default| BucketLock { default })
}

/// Generates object settings, two thirds of them empty.
pub fn object_settings() -> impl Strategy<Value = ObjectSettings> {
    let some = (
        option::of(canonical_id()),
        option::of(acl()),
        tags(),
        option::of(retention()),
        option::of(legal_hold()),
        replication_state(),
    )
        .prop_map(
            |(owner, acl, tags, retention, legal_hold, replication)| ObjectSettings {
                owner,
                acl,
                tags,
                lock: ObjectLock {
                    retention,
                    legal_hold,
                },
                replication,
            },
        );
    prop_oneof![2 => Just(ObjectSettings::default()), 1 => some]
}

/// Generates initial bucket settings, two thirds of them empty.
pub fn initial_settings() -> impl Strategy<Value = InitialSettings> {
    let documents = [(); 3].map(|()| option::of(document()));
    let some = (option::of(acl()), documents, any::<bool>()).prop_map(
        |(acl, [ownership_controls, tags, public_access_block], is_lock_enabled)| InitialSettings {
            acl,
            ownership_controls,
            is_lock_enabled,
            tags,
            public_access_block,
            quota_owner: None,
        },
    );
    prop_oneof![2 => Just(InitialSettings::default()), 1 => some]
}

/// Generates changes of one bucket setting.
pub fn setting_change() -> impl Strategy<Value = SettingChange> {
    let subscriptions = vec(subscription(), 0..3);
    let subscribed = (document_kind(), option::of(document()), subscriptions).prop_map(
        |(kind, document, subscriptions)| SettingChange::Subscribed {
            kind,
            document,
            subscriptions,
        },
    );
    let document = (document_kind(), option::of(document()));
    prop_oneof![
        versioning().prop_map(SettingChange::Versioning),
        bucket_lock().prop_map(SettingChange::Lock),
        acl().prop_map(SettingChange::Acl),
        option::of(bucket_policy()).prop_map(SettingChange::Policy),
        document.prop_map(|(kind, document)| SettingChange::Document { kind, document }),
        quota().prop_map(SettingChange::Quota),
        option::of(feed_limits()).prop_map(SettingChange::Feed),
        subscribed.boxed(),
    ]
}

/// Generates complete bucket settings.
pub fn bucket_settings() -> impl Strategy<Value = BucketSettings> {
    (
        epoch(),
        option::of(versioning()),
        option::of(bucket_lock()),
        option::of(acl()),
        option::of(bucket_policy()),
        btree_map(document_kind(), document(), 0..4),
        quota(),
        option::of(feed_limits()),
    )
        .prop_map(
            |(epoch, versioning, lock, acl, policy, documents, quota, feed)| BucketSettings {
                epoch,
                versioning,
                lock,
                acl,
                policy,
                documents,
                quota,
                feed,
            },
        )
}

pub(super) fn quota() -> impl Strategy<Value = Quota> {
    let limit = || option::of(prop_oneof![Just(0), any::<u64>()]);
    (limit(), limit(), 0..3_u32, 0..3_u64).prop_map(|(bytes, objects, rate, byte_rate)| Quota {
        bytes,
        objects,
        requests_per_second: NonZeroU32::new(rate),
        bytes_per_second: NonZeroU64::new(byte_rate << 32),
    })
}

fn retention_mode() -> impl Strategy<Value = RetentionMode> {
    select([RetentionMode::Governance, RetentionMode::Compliance].as_slice())
}

fn bucket_policy() -> impl Strategy<Value = BucketPolicy> {
    (document(), any::<bool>()).prop_map(|(text, is_owner_locked_out)| BucketPolicy {
        text,
        is_owner_locked_out,
    })
}

fn document_kind() -> impl Strategy<Value = DocumentKind> {
    select(DocumentKind::ALL.as_slice())
}

fn document() -> impl Strategy<Value = Document> {
    text().prop_map(|text| Document::new(Bytes::from(text)).expect("a short text is valid"))
}
