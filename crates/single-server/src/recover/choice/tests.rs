use cairn_backup::restore::PointPreview;
use cairn_types::id::ClusterId;

use super::super::facts::{Backup, DirectoryFacts, Lookup};
use super::*;

const HOUR_MS: u64 = 60 * 60 * 1000;

/// Returns metadata that has had one change in each hour.
fn state(hours: u64) -> MetadataState {
    MetadataState {
        until_ms: hours * HOUR_MS,
        last_indexes: vec![5, hours],
        has_enough_disks: true,
        ..MetadataState::default()
    }
}

fn path(number: u64) -> PathBuf {
    format!("/disk{number}").into()
}

/// Returns a store with a copy on each disk, described by one letter: intact, mendable, holed, or gone (`-`). All
/// copies and the backup on the disks end at hour 10.
fn store(letters: &str) -> Facts {
    let count = letters.len() as u64;
    let copies = (1..).zip(letters.chars()).filter_map(|(node, letter)| {
        let health = match letter {
            'i' => CopyHealth::Intact,
            'm' => CopyHealth::Mendable,
            'h' => CopyHealth::Holed,
            _ => return None,
        };
        Some(MetadataCopy {
            directory: path(node),
            node,
            voters: (1..=count).collect(),
            health,
            state: state(10),
            ..MetadataCopy::default()
        })
    });
    let directory = |number| DirectoryFacts {
        path: path(number),
        ..DirectoryFacts::default()
    };
    Facts {
        contents: StoreContents::Store,
        directories: (1..=count).map(directory).collect(),
        copies: copies.collect(),
        on_disks: Lookup::Found(state(10)),
        ..Facts::default()
    }
}

fn backup(hours: u64) -> Backup {
    Backup {
        place: "/backup".to_owned(),
        point: PointPreview {
            cluster: ClusterId::new(1),
            number: hours,
            time_ms: hours * HOUR_MS,
            len_bytes: 0,
            unreadable_blobs: 0,
            lacks: Vec::new(),
        },
        is_of_other_store: false,
        replaced: cairn_census::restore::ReplacedStore::default(),
    }
}

impl Facts {
    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn on_disks_until(self, hours: u64) -> Self {
        self.with(|facts| facts.on_disks = Lookup::Found(state(hours)))
    }

    fn without_disk_backup(self) -> Self {
        self.with(|facts| facts.on_disks = Lookup::Failed(String::new()))
    }

    fn backed_up_at(self, hours: u64) -> Self {
        self.with(|facts| facts.backup = Lookup::Found(backup(hours)))
    }

    fn doubted(self) -> Self {
        self.with(|facts| facts.is_doubted = true)
    }

    fn with_last_directory(mut self, state: DirectoryState) -> Self {
        self.directories.last_mut().unwrap().state = state;
        self
    }
}

fn too_few_disks(state: DirectoryState) -> Facts {
    let facts = store("i---")
        .without_disk_backup()
        .with_last_directory(state);
    facts.with(|facts| facts.copies[0].state.has_enough_disks = false)
}

fn wishing(backup: BackupWish) -> Wishes {
    Wishes {
        backup,
        ..Wishes::default()
    }
}

#[test]
fn newest_metadata_on_the_disks_is_chosen() {
    let outdated = Way::AcceptOutdated(10 * HOUR_MS);
    #[rustfmt::skip]
    let cases = [
        ("nothing is damaged", store("iiii"), Way::Start),
        ("half of the copies are damaged", store("ii-m"), Way::Start),
        ("the backup on the disks lags", store("iii").on_disks_until(9), Way::Start),
        ("one copy lags", store("iii").with(|facts| facts.copies[0].state = state(8)), Way::Start),
        ("old files were put back", store("i").on_disks_until(12), Way::RestoreFromDisks),
        ("the other half went on", store("ii--").doubted(), outdated),
        ("its changes are on the disks", store("ii--").doubted().on_disks_until(12), Way::RestoreFromDisks),
        (
            "a damaged copy has its changes",
            store("iim-").doubted().with(|facts| facts.copies[2].state = state(12)),
            Way::RestoreCopy(path(3)),
        ),
        ("all copies are gone", store("----"), Way::RestoreFromDisks),
        ("one of four is left", store("--i-").on_disks_until(9), Way::RestoreCopy(path(3))),
        ("it is behind", store("--i-").on_disks_until(11), Way::RestoreFromDisks),
        ("it has holes", store("--h-").on_disks_until(9), Way::RestoreFromDisks),
        ("nothing else is left", store("--h-").without_disk_backup(), Way::RestoreCopy(path(3))),
        ("a copy without holes is left", store("mh--").without_disk_backup(), Way::RestoreCopy(path(1))),
        ("the only copy has a flipped bit", store("m"), Way::Salvage(path(1))),
        (
            "the only copy has lost changes",
            store("m").without_disk_backup().with(|facts| facts.copies[0].state.losses.push(String::new())),
            Way::RestoreCopy(path(1)),
        ),
        ("the start was refused", store("ii").with(|facts| facts.refusal = Some(String::new())), Way::RestoreCopy(path(2))),
        (
            "an interruption has left the copies from before a restore",
            store("immm").with(|facts| {
                facts.copies[0].restored_ms = 1;
                facts.copies[0].voters = [1].into();
            }),
            Way::Start,
        ),
    ];
    for (name, facts, way) in cases {
        assert_eq!(choose(&facts, &Wishes::default()), Ok(way), "{name}");
    }
}

#[test]
fn backup_is_chosen_only_if_it_loses_less() {
    use BackupWish::{Demanded, Offered, Unnamed};
    use DirectoryState::{Missing, NewDisk};
    let of_other_store = |facts: &mut Facts| {
        facts.backup = Lookup::Found(Backup {
            is_of_other_store: true,
            ..backup(20)
        });
    };
    let restored = |facts: &mut Facts| facts.copies[0].restored_point = Some(5);
    let unfinished = |facts: &mut Facts| facts.contents = StoreContents::UnfinishedRestore;
    let wrong_copy = |facts: &mut Facts| facts.has_wrong_key_copy = true;
    let lacks_key = |facts: &mut Facts| facts.lacking_key = Some(String::new());
    #[rustfmt::skip]
    let cases = [
        ("the store works", store("ii").backed_up_at(20), Offered, Ok(Way::Start)),
        ("the disks are newer", store("--").backed_up_at(5), Offered, Ok(Way::RestoreFromDisks)),
        ("the backup is as new", store("--").backed_up_at(10), Offered, Ok(Way::RestoreFromDisks)),
        ("the backup is newer", store("i-").doubted().backed_up_at(20), Unnamed, Ok(Way::RestoreBackup)),
        ("another store's is newer", store("--").with(of_other_store), Offered, Ok(Way::RestoreFromDisks)),
        ("only another store's is left", store("--").without_disk_backup().with(of_other_store), Offered, Err(Obstacle::OtherStore)),
        ("the disks were replaced", too_few_disks(NewDisk).backed_up_at(5), Unnamed, Ok(Way::RestoreBackup)),
        ("they may be unmounted", too_few_disks(Missing).backed_up_at(5), Unnamed, Err(Obstacle::Unmounted)),
        ("the operator expects the restore", too_few_disks(Missing).backed_up_at(5), Offered, Ok(Way::RestoreBackup)),
        ("there is no backup", too_few_disks(NewDisk), Unnamed, Err(Obstacle::TooFewDisks)),
        ("the machine is new", Facts::default().backed_up_at(5), Offered, Ok(Way::RestoreBackup)),
        ("nothing is left", Facts::default(), Unnamed, Err(Obstacle::NoBackup)),
        ("a point is demanded", store("i").backed_up_at(5), Demanded, Ok(Way::RestoreBackup)),
        ("it does not exist", store("i"), Demanded, Err(Obstacle::NoBackup)),
        ("it is restored already", store("i").backed_up_at(5).with(restored), Demanded, Ok(Way::Start)),
        ("another one is restored", store("i").backed_up_at(6).with(restored), Demanded, Ok(Way::RestoreBackup)),
        ("a restore was interrupted", Facts::default().with(unfinished), Demanded, Ok(Way::ContinueRestore)),
        ("a disk is away since", store("--").with(unfinished).with_last_directory(Missing), Demanded, Err(Obstacle::UnmountedInRestore)),
        ("a disk was added since", store("--").with(unfinished).with_last_directory(NewDisk), Unnamed, Ok(Way::ContinueRestore)),
        ("the named key is wrong", store("ii").without_disk_backup().with(wrong_copy), Unnamed, Err(Obstacle::WrongKeyCopy)),
        ("it is that of the demanded point", store("ii").backed_up_at(5).with(wrong_copy), Demanded, Ok(Way::RestoreBackup)),
        ("the key is missing", store("ii").backed_up_at(5).with(lacks_key), Offered, Err(Obstacle::LackingKey)),
    ];
    for (name, facts, wish, way) in cases {
        assert_eq!(choose(&facts, &wishing(wish)), way, "{name}");
    }
}

#[test]
fn operator_may_keep_the_disks_or_give_up_the_key() {
    let keeping = Wishes {
        kept: Some(path(1)),
        ..Wishes::default()
    };
    let facts = too_few_disks(DirectoryState::NewDisk).backed_up_at(20);
    assert_eq!(choose(&facts, &keeping), Ok(Way::RestoreCopy(path(1))));

    let without_key = Wishes {
        is_key_lost: true,
        ..Wishes::default()
    };
    let facts = store("ii").with(|facts| facts.lacking_key = Some(String::new()));
    assert_eq!(choose(&facts, &without_key), Ok(Way::Start));
}

#[test]
fn own_history_is_kept_before_the_one_that_was_used_last() {
    let side = |number, used_ms, is_own, suffices| HistorySide {
        path: path(number),
        used_ms,
        is_own,
        suffices,
    };
    for (mut sides, kept) in [
        ([side(1, 9, false, true), side(2, 5, true, true)], 2),
        ([side(1, 5, false, true), side(2, 9, false, true)], 2),
        ([side(1, 9, true, false), side(2, 5, false, true)], 2),
    ] {
        rank_histories(&mut sides);
        assert_eq!(sides[0].path, path(kept));
    }
}

#[test]
fn start_gives_up_only_what_was_proposed() {
    let with_new_ssd = |facts: &mut Facts| {
        facts.directories.insert(
            0,
            DirectoryFacts {
                path: path(9),
                is_for_metadata: true,
                state: DirectoryState::NewDisk,
            },
        );
    };
    let with_histories = |facts: &mut Facts| {
        facts.histories.push(HistorySide {
            path: path(2),
            ..HistorySide::default()
        });
    };
    let lacking_disk = || store("ii").with_last_directory(DirectoryState::Missing);
    #[rustfmt::skip]
    let cases: [(_, _, &[&str]); 7] = [
        (Way::Start, lacking_disk(), &[]),
        (Way::Salvage(path(1)), store("m"), &[]),
        (Way::AcceptOutdated(1), lacking_disk(), &["--accept-outdated"]),
        (Way::Start, store("ii").with(with_histories), &["--accept-outdated=/disk2"]),
        (Way::Start, store("ii").with(with_new_ssd), &["--replace-lost"]),
        (Way::Start, lacking_disk().with(with_new_ssd), &[]),
        (Way::RestoreBackup, store("ii").with(with_histories), &[]),
    ];
    for (way, facts, flags) in cases {
        assert_eq!(start_flags(&way, &facts, &Wishes::default()), flags);
    }
}
