//! Number of reads that queries and commands need, and the effect of read errors on commands.

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Cursor, Overlay, Store, StoreError, Txn, apply};
use cairn_testkit::{BTreeStore, ReadCounts};
use cairn_types::namespace::data::{ListObjects, ListUploads, ListVersions};
use cairn_types::namespace::{DataMutation, DataQuery, DataView, Mutation, Query, View};

use crate::group::{BUCKET, GROUP, Group, inline, malformed, object_key};

fn list(prefix: &str, delimiter: &str, after: &str, limit: u32) -> DataQuery {
    DataQuery::ListObjects(ListObjects {
        bucket: BUCKET,
        prefix: prefix.to_owned(),
        delimiter: delimiter.to_owned(),
        after: after.to_owned(),
        limit,
    })
}

/// Returns a group with 50 folders of 40 objects each, plus one object at the top level.
fn folders() -> Group {
    let mut group = Group::with_bucket();
    for folder in 0..50 {
        for file in 0..40 {
            let key = format!("folder-{folder:02}/{file:02}");
            assert!(group.put(&key, inline(b"x")).is_ok());
        }
    }
    assert!(group.put("file", inline(b"x")).is_ok());
    group
}

fn read(group: &Group, query: DataQuery) -> (usize, usize, ReadCounts) {
    group.store.reset_read_counts();
    match group.query(query) {
        Ok(DataView::Objects {
            objects,
            common_prefixes,
            ..
        }) => (
            objects.len(),
            common_prefixes.len(),
            group.store.reset_read_counts(),
        ),
        other => panic!("{other:?}"),
    }
}

#[test]
fn listing_needs_one_seek_per_common_prefix() {
    let group = folders();
    let (objects, prefixes, counts) = read(&group, list("", "/", "", 1_000));
    assert_eq!((objects, prefixes), (1, 50));
    assert_eq!((counts.seeks, counts.nexts), (51, 1));

    let (objects, prefixes, counts) = read(&group, list("", "", "", 1_000));
    assert_eq!((objects, prefixes), (1_000, 0));
    assert_eq!((counts.seeks, counts.nexts), (1, 1_000));

    let (objects, prefixes, counts) = read(&group, list("folder-07/", "/", "", 1_000));
    assert_eq!((objects, prefixes), (40, 0));
    assert_eq!((counts.seeks, counts.nexts), (1, 40));

    let (objects, prefixes, counts) = read(&group, list("", "/", "folder-09/17", 3));
    assert_eq!((objects, prefixes), (0, 3));
    assert_eq!((counts.seeks, counts.nexts), (4, 0));
}

#[test]
fn page_with_limit_zero_reads_no_rows() {
    let group = folders();
    let (objects, prefixes, counts) = read(&group, list("", "/", "", 0));
    assert_eq!((objects, prefixes), (0, 0));
    assert_eq!((counts.seeks, counts.nexts), (0, 0));

    let (objects, prefixes, counts) = read(&group, list("g", "/", "", 10));
    assert_eq!((objects, prefixes, counts.seeks), (0, 0, 1));
    assert_eq!(group.query(list("", "", "", 1_001)), Err(malformed()));
}

#[test]
fn put_and_head_need_only_point_reads() {
    let mut group = Group::with_bucket();
    // The first command searches for expired requests.
    assert!(group.put("a", inline(b"x")).is_ok());
    for _ in 0..2 {
        group.store.reset_read_counts();
        assert!(group.put("a", inline(b"x")).is_ok());
        let counts = group.store.reset_read_counts();
        assert_eq!(counts.seeks, 0);
        assert!(counts.gets <= 8, "{counts:?}");
    }
    let head = DataQuery::ObjectHead {
        bucket: BUCKET,
        key: object_key("a"),
        version: None,
    };
    assert!(group.query(head).is_ok());
    let counts = group.store.reset_read_counts();
    assert_eq!((counts.gets, counts.seeks), (3, 0));
}

/// Store that fails after a number of reads.
struct FailingStore {
    store: BTreeStore,
    reads_left: std::cell::Cell<usize>,
}

impl FailingStore {
    fn read(&self) -> Result<(), StoreError> {
        match self.reads_left.get().checked_sub(1) {
            Some(left) => {
                self.reads_left.set(left);
                Ok(())
            }
            None => Err(StoreError::Backend("simulated read error".into())),
        }
    }
}

struct FailingCursor<'a> {
    store: &'a FailingStore,
    cursor: BoxedCursor<'a>,
}

impl Store for FailingStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read()?;
        self.store.get(key)
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(FailingCursor {
            store: self,
            cursor: self.store.cursor(),
        })
    }
}

impl Cursor for FailingCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError> {
        self.store.read()?;
        self.cursor.seek(key)
    }

    fn next(&mut self) -> Result<(), StoreError> {
        self.store.read()?;
        self.cursor.next()
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        self.cursor.current()
    }
}

impl Txn for FailingStore {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.store.put(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.store.delete(key);
    }
}

#[test]
fn command_with_read_error_writes_nothing() {
    let mut group = Group::with_bucket();
    assert!(group.put("a", inline(b"x")).is_ok());
    let command = group.command(Mutation::Data(DataMutation::DeleteObjects {
        bucket: BUCKET,
        targets: vec![object_key("a").into(), object_key("b").into()],
    }));
    let mut failed = 0;
    loop {
        let mut failing = FailingStore {
            store: group.store.clone(),
            reads_left: std::cell::Cell::new(failed),
        };
        if apply(&mut failing, GROUP, &command).is_ok() {
            break;
        }
        assert!(failing.store == group.store, "{failed} reads");
        // A failed command leaves no writes in an overlay either.
        let failing = FailingStore {
            store: group.store.clone(),
            reads_left: std::cell::Cell::new(failed),
        };
        let mut overlay = Overlay::new(&failing);
        assert!(apply(&mut overlay, GROUP, &command).is_err());
        assert_eq!(overlay.write_count(), 0);
        failed += 1;
    }
    assert!(failed > 5);
}

/// Store whose cursors use up their budget after a number of moves.
struct BudgetStore<'a> {
    store: &'a BTreeStore,
    moves: usize,
}

struct BudgetCursor<'a> {
    /// `None` once the budget is used up.
    cursor: Option<BoxedCursor<'a>>,
    moves_left: usize,
}

impl Store for BudgetStore<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(key)
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(BudgetCursor {
            cursor: Some(self.store.cursor()),
            moves_left: self.moves,
        })
    }
}

impl<'a> BudgetCursor<'a> {
    fn spend(&mut self) -> Result<&mut BoxedCursor<'a>, StoreError> {
        match self.moves_left.checked_sub(1) {
            Some(left) => self.moves_left = left,
            None => self.cursor = None,
        }
        let position = Vec::new();
        self.cursor
            .as_mut()
            .ok_or(StoreError::OverBudget { position })
    }
}

impl Cursor for BudgetCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError> {
        self.spend()?.seek(key)
    }

    fn next(&mut self) -> Result<(), StoreError> {
        self.spend()?.next()
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        self.cursor.as_ref()?.current()
    }
}

#[test]
fn page_over_budget_equals_a_page_with_a_lower_limit_and_is_never_empty() {
    let mut group = Group::with_bucket();
    for key in ["a", "b/1", "b/2", "c", "d"] {
        assert!(group.put(key, inline(b"x")).is_ok());
        crate::upload::create(&mut group, key);
    }
    let queries = |limit| {
        let versions = ListVersions {
            bucket: BUCKET,
            prefix: String::new(),
            delimiter: "/".to_owned(),
            after_key: String::new(),
            after_version: None,
            limit,
        };
        let uploads = ListUploads {
            bucket: BUCKET,
            prefix: String::new(),
            delimiter: "/".to_owned(),
            after_key: String::new(),
            after_upload: None,
            limit,
            hides_imports: false,
        };
        [
            list("", "/", "", limit),
            DataQuery::ListVersions(versions),
            DataQuery::Uploads(uploads),
        ]
    };
    for limit in 0..4 {
        let store = BudgetStore {
            store: &group.store,
            moves: limit as usize,
        };
        for (full, short) in queries(1_000).into_iter().zip(queries(limit)) {
            let page = cairn_catalog::query(&store, GROUP, &Query::Data(full));
            if limit == 0 {
                assert!(matches!(page, Err(StoreError::OverBudget { .. })));
            } else {
                assert_eq!(page.unwrap(), group.query(short).map(View::Data));
            }
        }
    }
}
