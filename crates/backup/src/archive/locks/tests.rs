//! Tests of backups in a bucket with Object Lock, on a server in memory whose clock counts days.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_runtime::{ManualClock, SharedClock};
use cairn_types::id::ClusterId;
use cairn_types::time::Timestamp;

use super::locker::DAY_MS;
use crate::archive::Archive;
use crate::archive::inventory::{Inventory, KnownSizes};
use crate::archive::point::{KeptPeriods, Point, point_name};
use crate::archive::tests::draft;
use crate::places::s3_server::{S3Server, Version};
use crate::points::Histories;
use crate::retention::Retention;

const RETENTION_DAYS: u64 = 10;

struct Setup {
    server: Arc<S3Server>,
    keys: KeyRing,
    archive: Archive,
}

impl Setup {
    fn new() -> Self {
        let server = Arc::new(S3Server::default());
        server.0.lock().has_lock = true;
        let keys = KeyRing::new(vec![MasterKey::generate()]);
        Self {
            archive: Archive::new(server.open(), &keys, ClusterId::new(1), 0),
            server,
            keys,
        }
    }

    fn set_default_in_governance_mode(&self, days: u64) {
        let mut contents = self.server.0.lock();
        contents.default_days = days;
        contents.is_default_governance = true;
    }

    /// Returns the days on which the locks in compliance mode end, of the versions in a folder.
    fn compliance_days(&self, folder: &str) -> Vec<u64> {
        self.days_of(folder, |version| {
            version.locked_until_ms > 0 && !version.is_governance
        })
    }

    /// Makes a point with a new volume and those of `base`, and deletes the old ones.
    async fn back_up(&self, day: u64, base: Option<&Point>) -> Point {
        self.server.0.lock().now_ms = day * DAY_MS;
        self.back_up_with(day, RETENTION_DAYS, base).await
    }

    /// Like `back_up`, but only the clock of the store shows `day`.
    async fn back_up_with(&self, day: u64, retention_days: u64, base: Option<&Point>) -> Point {
        let clock: SharedClock = ManualClock::new(Timestamp::from_millis(day * DAY_MS));
        let retention_ms = retention_days * DAY_MS;
        let retention = Duration::from_millis(retention_ms);
        let archive = self.archive.clone().locking(retention, &clock);
        let archive = archive.await.unwrap();
        let mut point = draft(&archive, day * DAY_MS).await;
        let reused = base.map(|base| base.volumes.clone());
        point.volumes.extend(reused.unwrap_or_default());
        let point = archive.commit(point).await.unwrap();
        archive.expire(&point, retention_ms).await.unwrap();
        point
    }

    /// Returns the days of the points, each of which must be intact.
    async fn days(&self) -> Vec<u64> {
        let inventory = Inventory::take(&self.archive).await.unwrap();
        let mut days = Vec::new();
        for number in self.archive.numbers().await.unwrap() {
            let mut point = self.archive.point(number).await.unwrap();
            let mut known = KnownSizes::default();
            inventory.check(&mut point, &mut known).await.unwrap();
            for volume in &point.volumes {
                self.archive.read_back(volume).await.unwrap();
            }
            days.push(point.time_ms / DAY_MS);
        }
        days
    }

    /// Returns the days on which the locks of the versions in a folder end.
    fn lock_days(&self, folder: &str) -> Vec<u64> {
        self.days_of(folder, |_| true)
    }

    fn days_of(&self, folder: &str, is_selected: fn(&&Version) -> bool) -> Vec<u64> {
        let contents = self.server.0.lock();
        let objects = contents.objects.iter();
        let objects = objects.filter(|(key, _)| key.contains(folder));
        let versions = objects
            .flat_map(|(_, versions)| versions)
            .filter(is_selected);
        let mut days: Vec<_> = versions.map(|one| one.locked_until_ms / DAY_MS).collect();
        days.sort_unstable();
        days
    }

    fn add(&self, name: &str, content: Option<Bytes>) {
        let key = format!("own/{}", self.archive.path(name));
        self.server.0.lock().add(&key, content, None);
    }

    /// Deletes all that is not locked, and covers the rest with garbage, a valid forgery and a delete marker.
    async fn attack(&self) {
        let mut names = Vec::new();
        {
            let mut contents = self.server.0.lock();
            let now_ms = contents.now_ms;
            for (key, versions) in &mut contents.objects {
                versions.retain(|version| version.locked_until_ms > now_ms);
                names.push(key.splitn(3, '/').last().unwrap().to_owned());
            }
        }
        for name in names {
            self.add(&name, Some("garbage".into()));
            self.archive.put(&name, b"{}".to_vec()).await.unwrap();
            self.add(&name, None);
        }
    }
}

#[tokio::test]
async fn reused_volume_is_extended_only_when_its_slack_is_used_up() {
    let setup = Setup::new();
    let first = setup.back_up(100, None).await;
    assert_eq!(first.lock.until_ms, Some(110 * DAY_MS));
    assert_eq!(first.lock.obstacle, None);
    assert_eq!(setup.lock_days("/points/"), [110]);
    assert_eq!(setup.lock_days("/packs/"), [117]);
    assert_eq!(setup.lock_days("/locks"), [0]);

    setup.back_up(107, Some(&first)).await;
    assert_eq!(setup.server.0.lock().extensions, 0);
    setup.back_up(108, Some(&first)).await;
    assert_eq!(setup.server.0.lock().extensions, 2);
    assert_eq!(setup.lock_days("/packs/"), [124, 125, 125]);
    assert_eq!(setup.lock_days("/volumes/"), [124, 125, 125]);
    assert_eq!(setup.lock_days("/locks"), [0]);
}

#[tokio::test]
async fn points_outlast_all_that_the_key_can_do_and_still_expire() {
    let setup = Setup::new();
    let first = setup.back_up(100, None).await;
    let second = setup.back_up(101, Some(&first)).await;
    setup.attack().await;
    for volume in &second.volumes {
        setup.archive.mark_damaged(volume).await.unwrap();
    }
    for number in [102 * DAY_MS, u64::MAX] {
        setup.add(&point_name(number), Some("garbage".into()));
    }
    assert_eq!(setup.days().await, [100, 101]);

    let forged = Archive::new(setup.server.open(), &setup.keys, ClusterId::new(2), 0);
    setup.server.0.lock().now_ms += 1000;
    let copy = draft(&forged, first.time_ms).await;
    forged.commit(copy).await.unwrap();
    let histories = Histories::read(&setup.server.open(), &setup.keys).await;
    let name = first.number.to_string();
    let (_, found) = histories.unwrap().select(Some(&name)).await.unwrap();
    assert_eq!(found.volumes, first.volumes);

    let third = setup.back_up(109, Some(&first)).await;
    assert_eq!(third.lock.until_ms, Some(119 * DAY_MS));
    assert!(third.lock.obstacle.unwrap().contains("2 locked backups"));
    setup.back_up(130, None).await;
    setup.back_up(131, None).await;
    assert_eq!(setup.days().await, [130, 131]);
    let folder = setup.archive.folder();
    assert_eq!(setup.lock_days(&format!("{folder}/packs/")), [147, 148]);
    assert_eq!(setup.lock_days(&format!("{folder}/points/")), [140, 141]);
    assert!(setup.lock_days("/damaged/").is_empty());
}

#[tokio::test]
async fn repeated_request_and_backdated_garbage_leave_the_real_version_locked() {
    let setup = Setup::new();
    let first = setup.back_up(100, None).await;
    for (key, versions) in &mut setup.server.0.lock().objects {
        if key.contains("/packs/") {
            let mut garbage = versions[0].clone();
            let mut repeated = versions[0].clone();
            garbage.id += 1000;
            garbage.content = Some("garbage".into());
            repeated.id += 2000;
            versions.insert(0, garbage);
            versions.push(repeated);
        }
    }
    setup.back_up(115, Some(&first)).await;
    setup.server.0.lock().now_ms = 124 * DAY_MS;
    setup.attack().await;
    assert_eq!(setup.days().await, [115]);
}

#[tokio::test]
async fn wrong_clock_or_retention_neither_expires_points_nor_locks_for_long() {
    let setup = Setup::new();
    setup.back_up(100, None).await;
    for day in 20_000..20_004 {
        setup.back_up_with(day, RETENTION_DAYS, None).await;
    }
    setup.server.0.lock().now_ms += 1000;
    setup.back_up_with(20_004, 0, None).await;
    assert_eq!(setup.days().await[0], 100);
    assert_eq!(setup.lock_days("").last(), Some(&117));

    let point = setup.back_up_with(100, 30_000, None).await;
    assert_eq!(point.lock.until_ms, Some(500 * DAY_MS));
    assert!(point.lock.obstacle.unwrap().contains("400 days"));
    assert_eq!(setup.lock_days("").last(), Some(&507));
}

#[tokio::test]
async fn first_point_of_a_month_is_locked_with_its_files_for_as_long_as_it_stays() {
    let setup = Setup::new();
    let retention = Retention {
        all_ms: RETENTION_DAYS * DAY_MS,
        periods: KeptPeriods {
            monthly: 3,
            ..KeptPeriods::default()
        },
    };
    // Day 100 is 11 April, and day 181 is 1 July.
    for day in [100, 101] {
        setup.server.0.lock().now_ms = day * DAY_MS;
        let clock: SharedClock = ManualClock::new(Timestamp::from_millis(day * DAY_MS));
        let for_all = Duration::from_millis(retention.all_ms);
        let archive = setup
            .archive
            .clone()
            .locking(for_all, &clock)
            .await
            .unwrap();
        let mut point = draft(&archive, day * DAY_MS).await;
        point.lifetime_ms = retention.lifetime_ms(&archive, &point).await.unwrap();
        archive.commit(point).await.unwrap();
    }
    assert_eq!(setup.lock_days("/points/"), [111, 181]);
    assert_eq!(setup.lock_days("/packs/"), [118, 181]);
}

#[tokio::test]
async fn longer_default_retention_holds_and_keeps_points_whole() {
    let setup = Setup::new();
    setup.server.0.lock().default_days = 60;
    let first = setup.back_up(100, None).await;
    assert_eq!(setup.lock_days("/packs/"), [160]);
    setup
        .server
        .0
        .lock()
        .objects
        .retain(|key, _| !key.ends_with("/locks"));
    for day in [130, 131] {
        let point = setup.back_up(day, Some(&first)).await;
        assert_eq!(point.lock.obstacle, None);
    }
    assert_eq!(setup.days().await, [100, 130, 131]);
    setup.back_up(161, None).await;
    assert_eq!(setup.days().await, [130, 131, 161]);
}

#[tokio::test]
async fn longer_default_in_governance_mode_is_neither_shortened_nor_made_irrevocable() {
    let setup = Setup::new();
    let earlier = setup.back_up(100, None).await;
    setup.set_default_in_governance_mode(12);
    let first = setup.back_up(101, Some(&earlier)).await;
    assert_eq!(first.lock.until_ms, Some(111 * DAY_MS));
    let obstacle = first.lock.obstacle.as_ref().unwrap();
    assert!(obstacle.contains("retention of 12 days"), "{obstacle}");
    assert_eq!(setup.lock_days("/points/"), [110, 113]);
    assert_eq!(setup.compliance_days("/points/"), [110]);

    // Each volume is extended in the mode that it has.
    let second = setup.back_up(109, Some(&first)).await;
    assert_eq!(second.lock.until_ms, Some(119 * DAY_MS));
    assert_eq!(setup.lock_days("/packs/"), [126, 126, 126]);
    assert_eq!(setup.compliance_days("/packs/"), [126]);
}

#[tokio::test]
async fn default_in_governance_mode_within_the_retention_gives_way_to_compliance_mode() {
    let setup = Setup::new();
    setup.set_default_in_governance_mode(RETENTION_DAYS);
    assert_eq!(setup.back_up(100, None).await.lock.obstacle, None);
    assert_eq!(setup.compliance_days(""), [110, 117, 117]);
}

#[tokio::test]
async fn wrong_answer_about_object_lock_does_not_end_the_locks_in_silence() {
    let setup = Setup::new();
    setup.back_up(100, None).await;
    let place = setup.server.open();
    for code in ["InvalidToken", "RequestTimeout"] {
        setup.server.0.lock().settings_fault = Some((400, code));
        assert!(place.versions().unwrap().examine().await.is_err(), "{code}");
    }
    setup.server.0.lock().settings_fault = Some((400, "InvalidRequest"));
    let obstacle = setup.back_up(101, None).await.lock.obstacle.unwrap();
    assert!(obstacle.contains("reports no Object Lock"), "{obstacle}");
}

#[tokio::test]
async fn point_that_an_earlier_release_has_expired_stays_hidden() {
    let setup = Setup::new();
    setup.server.0.lock().now_ms = 90 * DAY_MS;
    let earlier = draft(&setup.archive, 90 * DAY_MS).await;
    let earlier = setup.archive.commit(earlier).await.unwrap();
    setup.add(&point_name(earlier.number), None);
    setup.back_up(95, None).await;
    assert_eq!(setup.days().await, [95]);
    setup.back_up(101, None).await;
    assert_eq!(setup.lock_days("/packs/"), [112, 118]);
}

#[tokio::test]
async fn lacking_permission_is_named_and_fails_no_backup() {
    for (action, is_locked) in [
        ("GetBucketObjectLockConfiguration", false),
        ("ListBucketVersions", false),
        ("GetObjectVersion", false),
        ("PutObjectRetention", false),
        ("GetObjectRetention", true),
        ("DeleteObjectVersion", true),
    ] {
        let setup = Setup::new();
        setup.add("mark", Some("mark".into()));
        setup.server.0.lock().denied = BTreeSet::from([action]);
        let first = setup.back_up(100, None).await;
        setup.back_up(130, Some(&first)).await;
        let lock = setup.back_up(131, Some(&first)).await.lock;
        assert_eq!(lock.until_ms.is_some(), is_locked, "{action}");
        let obstacle = lock.obstacle.unwrap();
        assert!(obstacle.ends_with(&format!(" s3:{action}")), "{obstacle}");
        assert!(setup.days().await.ends_with(&[130, 131]));
    }
}

#[tokio::test]
async fn bucket_without_object_lock_needs_no_further_permission() {
    for denied in [BTreeSet::new(), ["GetBucketObjectLockConfiguration"].into()] {
        let setup = Setup::new();
        setup.server.0.lock().has_lock = false;
        setup.server.0.lock().denied = denied;
        setup.back_up(100, None).await;
        let point = setup.back_up(101, None).await;
        assert_eq!(point.lock, super::Lock::default());
        assert_eq!(setup.lock_days(""), [0; 6]);
    }
}

#[tokio::test]
async fn locks_that_the_place_has_lost_are_not_claimed_and_the_next_backup_sets_them_again() {
    for folder in ["/points/", "/volumes/"] {
        let setup = Setup::new();
        let first = setup.back_up(100, None).await;
        let confirmed = async |number| {
            let mut point = setup.archive.point(number).await.unwrap();
            setup.archive.confirm_locks(&mut point).await.unwrap();
            point.lock
        };
        assert_eq!(confirmed(first.number).await.until_ms, Some(110 * DAY_MS));
        for (key, versions) in &mut setup.server.0.lock().objects {
            if key.contains(folder) {
                versions[0].locked_until_ms = 0;
            }
        }

        let lock = confirmed(first.number).await;
        assert_eq!(lock.until_ms, None, "{folder}");
        assert!(lock.obstacle.unwrap().contains("lacks locks"));

        let second = setup.back_up(101, Some(&first)).await;
        let lock = confirmed(second.number).await;
        assert_eq!((lock.until_ms, lock.obstacle), (Some(111 * DAY_MS), None));
    }
}
