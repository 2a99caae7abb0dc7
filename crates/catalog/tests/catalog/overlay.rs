//! Reading an `Overlay` gives the same results as reading the underlying store after applying the overlay's
//! writes.

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Overlay, Store, Txn};
use cairn_testkit::BTreeStore;
use proptest::collection::{btree_map, vec};
use proptest::prelude::any;
use proptest::proptest;

fn rows_from(mut cursor: BoxedCursor<'_>, from: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut rows = Vec::new();
    cursor.seek(from).unwrap();
    while let Some((key, value)) = cursor.current() {
        rows.push((key.to_vec(), value.to_vec()));
        cursor.next().unwrap();
    }
    rows
}

#[test]
fn cursor_has_no_current_row_before_first_seek() {
    let store: BTreeStore = [(vec![1], Bytes::from_static(b"x"))].into_iter().collect();
    let overlay = Overlay::new(&store);
    let mut cursor = overlay.cursor();
    assert_eq!(cursor.current(), None);
    cursor.next().unwrap();
    assert_eq!(cursor.current(), None);
}

proptest! {
    #[test]
    fn overlay_reads_like_store_after_same_writes(
        rows in btree_map(vec(0_u8..3, 0..3), any::<u8>(), 0..12),
        writes in vec((vec(0_u8..3, 0..3), any::<Option<u8>>()), 0..12),
        from in vec(0_u8..3, 0..3),
        end in vec(0_u8..3, 0..3),
    ) {
        let store: BTreeStore = rows
            .into_iter()
            .map(|(key, value)| (key, Bytes::from(vec![value])))
            .collect();
        let mut overlay = Overlay::new(&store);
        let mut changed = store.clone();
        for (key, value) in writes {
            if let Some(value) = value {
                overlay.put(key.clone(), Bytes::from(vec![value]));
                changed.put(key, Bytes::from(vec![value]));
            } else {
                overlay.delete(key.clone());
                changed.delete(key);
            }
        }
        assert_eq!(rows_from(overlay.cursor(), &from), rows_from(changed.cursor(), &from));
        assert_eq!(overlay.get(&from).unwrap(), changed.get(&from).unwrap());
        let mut before_end = rows_from(changed.cursor(), &from);
        before_end.retain(|(key, _)| *key < end);
        assert_eq!(rows_from(overlay.cursor_before(&end), &from), before_end);
    }
}
