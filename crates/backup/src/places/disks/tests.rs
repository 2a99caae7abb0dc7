use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::TopologyCache;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_meta::{BackupStore, DiskUpkeep};
use cairn_rpc::proto::backup::piece_request::Action;
use cairn_rpc::proto::backup::{PieceReply, PieceRequest};
use cairn_runtime::{ManualClock, Mutex};
use cairn_testkit::topology::{disk, empty_topology};
use cairn_types::cluster::{PlacementGroup, Pool, Profile, Topology};
use cairn_types::id::{DiskId, Epoch, NodeId, PlacementGroupId, PoolId};
use cairn_types::time::Timestamp;

use super::edition::Edition;
use super::service::Disks;
use super::store::Cluster;
use super::{DiskStore, FoundDisks};

const TEXT: &str = "names and small objects, which no disk may show";

/// Disks in memory, with the ids 0 to 7.
struct Bench {
    /// A damaged piece has no content.
    pieces: Mutex<BTreeMap<(u128, String), Option<Bytes>>>,
    away: Mutex<Vec<u128>>,
    keys: KeyRing,
    clock: Arc<ManualClock>,
}

#[tonic::async_trait]
impl Disks for Bench {
    async fn send(&self, disk: DiskId, request: PieceRequest) -> io::Result<PieceReply> {
        if self.away.lock().contains(&disk.get()) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let mut pieces = self.pieces.lock();
        let mut reply = PieceReply::default();
        let key = (disk.get(), request.name);
        match request.action.unwrap() {
            Action::Write(content) => drop(pieces.insert(key, Some(content))),
            Action::Read(_) => reply.content = pieces.get(&key).cloned().flatten(),
            Action::Remove(_) => drop(pieces.remove(&key)),
            Action::List(_) | Action::BlobsSinceMs(_) => {
                let next = pieces
                    .keys()
                    .find(|other| other.0 == key.0 && other.1 > key.1);
                reply.names.extend(next.map(|(_, name)| name.clone()));
                reply.has_more = next.is_some();
            }
        }
        Ok(reply)
    }
}

impl Bench {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            pieces: Mutex::default(),
            away: Mutex::default(),
            keys: KeyRing::new(vec![MasterKey::generate()]),
            clock: ManualClock::new(Timestamp::from_millis(0)),
        })
    }

    /// Returns a store whose write pool has one placement group, on consecutive disks.
    fn store(self: &Arc<Self>, profile: &str, first_disk: u128) -> DiskStore {
        let pool = PoolId::new(1);
        let profile = Profile::parse(profile).unwrap();
        let disks = (0..8_u64).map(|id| disk(DiskId::new(id.into()), NodeId::new(id), 1));
        let topology = Topology {
            epoch: Epoch::new(7),
            disks: disks.collect(),
            pools: vec![Pool {
                id: pool,
                name: String::new(),
                profile,
                cell_len: 1,
                is_fallback: false,
                disk_class: None,
            }],
            placement_groups: vec![PlacementGroup {
                id: PlacementGroupId::new(1),
                pool,
                epoch: Epoch::new(1),
                members: (first_disk..)
                    .take(profile.width())
                    .map(DiskId::new)
                    .collect(),
                is_retiring: false,
                is_filled: false,
            }],
            write_pool: pool,
            ..empty_topology()
        };
        let store = DiskStore::default();
        store.cluster.get_or_init(|| Cluster {
            disks: Arc::<Self>::clone(self),
            topology: TopologyCache::fixed(topology),
            keys: self.keys.clone(),
            clock: Arc::<ManualClock>::clone(&self.clock),
        });
        store
    }

    async fn find(self: &Arc<Self>, key: &MasterKey) -> FoundDisks {
        let ids: Vec<_> = (0..8).map(DiskId::new).collect();
        FoundDisks::scan(
            Arc::<Self>::clone(self),
            &ids,
            KeyRing::new(vec![key.clone()]),
        )
        .await
    }

    /// Returns the disk of each piece.
    fn holders(&self) -> Vec<u128> {
        self.pieces.lock().keys().map(|(disk, _)| *disk).collect()
    }
}

/// Returns an empty place on three disks in memory.
pub(crate) fn empty_store() -> DiskStore {
    Bench::new().store("2+1", 0)
}

#[test]
fn any_k_pieces_give_the_file_but_only_with_its_name_and_key() {
    let key = MasterKey::generate();
    for profile in Profile::ALL {
        for text in ["", TEXT] {
            let (edition, pieces) = Edition::encode("a/b", text.as_bytes(), 5, &key, profile);
            assert!(!String::from_utf8_lossy(&pieces.concat()).contains("objects"));
            assert_eq!(
                Edition::parse(&edition.piece_name("a/b", 0)),
                Some(("a/b".into(), edition, 0))
            );
            let subset = |mask: u32| {
                let numbered = pieces.iter().enumerate();
                numbered
                    .map(|(index, piece)| (mask >> index & 1 == 1).then(|| piece.clone()))
                    .collect()
            };
            for mask in 0..1_u32 << profile.width() {
                let expected = (mask.count_ones() as usize >= profile.k()).then(|| text.into());
                assert_eq!(
                    edition.decode("a/b", subset(mask), &key),
                    expected,
                    "{profile} {mask:b}"
                );
            }
            assert_eq!(edition.decode("a/c", subset(u32::MAX), &key), None);
            assert_eq!(
                edition.decode("a/b", subset(u32::MAX), &MasterKey::generate()),
                None
            );
        }
    }
}

#[test]
fn piece_of_the_first_format_is_read() {
    let key = MasterKey::parse(&"0f".repeat(32)).unwrap();
    let (file, edition, _) =
        Edition::parse("a_b.0000000100000007.94fd95581db36ec7.1+0.48.0").unwrap();
    let piece = Bytes::from_static(
        b"0123456789abcdeftwelve bytes\
        \xe3\x51\xc4\x77\xa0\xdc\x23\x26\x0e\x32\x04\x08\x2d\x1e\x47\xc7\xa5\xd2\x83\xf1",
    );
    assert_eq!(edition.key, key.id());
    assert_eq!(
        edition.decode(&file, vec![Some(piece)], &key).unwrap(),
        "rows"
    );
}

#[tokio::test]
async fn file_follows_a_new_master_key_while_a_disk_of_a_mirror_is_away() {
    let bench = Bench::new();
    let store = bench.store("1+1", 0);
    store.put("a/b", TEXT.into()).await.unwrap();
    let new = MasterKey::generate();
    let old = bench.keys.keys().remove(0);
    *bench.away.lock() = (1..8).collect();
    bench.keys.replace(vec![new.clone(), old]);
    let report = store.run().await.unwrap();
    assert_eq!(report.master_keys, BTreeSet::from([new.id().to_u64()]));

    bench.keys.replace(vec![new.clone()]);
    bench.away.lock().clear();
    assert_eq!(store.run().await.unwrap().weak_files, 0);
    assert_eq!(bench.holders(), [0, 1]);
    let found = bench.find(&new).await.get("a/b").await;
    assert_eq!(found.unwrap().unwrap(), TEXT);
}

#[tokio::test]
async fn file_follows_the_profile_the_members_and_the_master_key() {
    let bench = Bench::new();
    bench.store("1+0", 7).put("a/b", TEXT.into()).await.unwrap();
    assert_eq!(bench.holders(), [7]);
    for (first, expected) in [(0, [0, 1, 2]), (1, [1, 2, 3])] {
        let report = bench.store("2+1", first).run().await.unwrap();
        assert_eq!((report.topology_epoch, report.weak_files), (7, 0));
        assert_eq!(bench.holders(), expected);
    }
    let store = bench.store("2+1", 1);
    let before = bench.pieces.lock().clone();
    store.run().await.unwrap();
    assert!(!store.is_due() && *bench.pieces.lock() == before);

    let new = MasterKey::generate();
    let old = bench.keys.keys().remove(0);
    assert_eq!(
        *bench.find(&new).await.unknown_keys(),
        BTreeSet::from([old.id()])
    );
    bench.keys.replace(vec![new.clone(), old]);
    assert!(store.is_due());
    store.run().await.unwrap();
    assert_eq!(bench.holders(), [1, 2, 3]);
    assert_eq!(
        bench.find(&new).await.get("a/b").await.unwrap().unwrap(),
        TEXT
    );
}

#[tokio::test]
async fn files_of_an_outage_and_damaged_pieces_become_whole() {
    for away in [vec![0], vec![0, 1], vec![0, 1, 2, 3, 4, 5]] {
        let bench = Bench::new();
        let store = bench.store("4+2", 0);
        store.put("a", "old".into()).await.unwrap();
        *bench.away.lock() = away;
        store.put("a", TEXT.into()).await.unwrap();
        bench.away.lock().clear();
        for _ in 0..2 {
            assert_eq!(store.run().await.unwrap().weak_files, 0);
            assert_eq!(bench.holders(), [0, 1, 2, 3, 4, 5]);
            assert!(bench.pieces.lock().values().all(Option::is_some));
            bench.pieces.lock().first_entry().unwrap().insert(None);
            assert_eq!(store.get("a").await.unwrap().unwrap(), TEXT);
        }
    }
}

#[tokio::test]
async fn absent_disks_are_awaited_and_only_true_leftovers_are_removed() {
    let bench = Bench::new();
    let store = bench.store("2+1", 0);
    let run_for_hours = async || {
        for _ in 0..2 {
            bench.clock.advance(Duration::from_hours(2));
            store.run().await.unwrap();
        }
    };
    store.put("a/b", TEXT.into()).await.unwrap();
    *bench.away.lock() = vec![0, 1];
    assert!(store.get("a/b").await.is_err());
    assert!(store.run().await.is_err() && store.list("").await.is_err());
    run_for_hours().await;
    assert!(store.list("").await.unwrap().is_empty());
    assert_eq!(bench.holders(), [0, 1, 2]);

    bench.away.lock().clear();
    run_for_hours().await;
    assert_eq!(store.list("").await.unwrap(), ["a"]);
    *bench.away.lock() = vec![0];
    store.delete("a/b").await.unwrap();
    bench.away.lock().clear();
    store.run().await.unwrap();
    assert_eq!(bench.holders(), [0]);
    run_for_hours().await;
    assert!(bench.holders().is_empty());

    store.put("a/b", TEXT.into()).await.unwrap();
    store.discard().await.unwrap();
    assert!(bench.holders().is_empty());
}
