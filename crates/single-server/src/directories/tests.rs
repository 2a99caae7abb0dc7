use super::*;

use cairn_startup::system::paths::canonical;

fn fill(path: &Path) {
    fs::create_dir_all(path).unwrap();
    fs::write(path.join("something"), "").unwrap();
}

#[test]
fn replica_count_follows_the_number_of_directories() {
    for (count, replicas) in [(1, 1), (2, 2), (3, 3), (4, 4), (5, 5), (6, 5), (12, 9)] {
        let root = tempfile::tempdir().unwrap();
        let paths: Vec<PathBuf> = (0..count)
            .map(|n| root.path().join(n.to_string()))
            .collect();
        let directories = Directories::at(&paths).unwrap();
        assert_eq!(directories.cluster, None);
        assert_eq!(directories.data().count(), count);
        assert_eq!(directories.vacant.len(), replicas, "{count}");
    }
}

#[test]
fn duplicate_directories_and_missing_metadata_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let a = root.path().join("a");
    let b = root.path().join("b");
    let twice = Directories::at(&[a.clone(), a.clone()]);
    assert!(twice.unwrap_err().to_string().contains("is given twice"));
    fill(&a.join("disk"));
    let without_metadata = Directories::at(&[a, b]);
    let error = without_metadata.unwrap_err().to_string();
    assert!(error.contains("none of the directories holds"), "{error}");
}

#[test]
fn rosters_of_earlier_releases_are_compared_by_era_witness_and_holders() {
    use histories::Relation::{self, Diverged, GivenUp, Included, Superseded};
    let roster = |era, witness, holders: &[u64]| Roster {
        era,
        witness,
        holders: holders.iter().copied().collect(),
        ..Roster::default()
    };
    let own = roster(5, 1, &[1]);
    for (case, found, relation) in [
        ("away", roster(5, 1, &[1, 2]), Included),
        ("unused since", roster(0, 2, &[1, 2]), Superseded),
        ("given up here", roster(0, 1, &[2]), Superseded),
        ("gone on elsewhere", roster(0, 2, &[2]), Diverged),
        ("accepted elsewhere", roster(9, 2, &[2]), Diverged),
    ] {
        assert_eq!(Relation::of(&found, &own), relation, "{case}");
        let mut chosen = own.clone();
        if relation == Diverged {
            chosen.give_up(&found);
            assert_eq!(Relation::of(&found, &chosen), GivenUp, "{case}");
            assert_eq!(Relation::of(&own, &chosen), Included, "{case}");
        }
    }
}

#[test]
fn no_store_is_created_above_or_inside_another() {
    let root = tempfile::tempdir().unwrap();
    let store = canonical(root.path()).join("mount/cairn");
    fill(&store.join("disk"));
    Roster::default().write(&store).unwrap();
    for wrong in [root.path().join("mount"), store.join("disk")] {
        let error = Directories::at(&[wrong]).unwrap_err().to_string();
        let advice = format!("name {} instead", store.display());
        assert!(error.contains(&advice), "{error}");
    }
    Directories::at(&[root.path().join("mount/other")]).unwrap();
}
