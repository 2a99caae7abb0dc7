//! Every release reads the rows that earlier releases wrote.
//!
//! The files `tests/golden/rows-v*.txt` contain a row of each type and variant: a name, the key and the row
//! in hexadecimal. A new apply version adds a file; released files never change. A row without a line fails
//! the test, which prints the line to add.

mod bucket;
mod decoding;
mod feed;
mod group;
mod identity;
mod object;
mod quota;
mod root;
mod version_6;

use cairn_types::account::CanonicalId;
use cairn_types::cluster::Profile;
use cairn_types::id::{BucketId, Order};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::time::Timestamp;

use super::{Record, decode, encode};
use crate::key::{IndexRow, RowKey};

const GOLDEN_FILE: &str = concat!(
    include_str!("../../tests/golden/rows-v1.txt"),
    include_str!("../../tests/golden/rows-v3.txt"),
    include_str!("../../tests/golden/rows-v5.txt"),
    include_str!("../../tests/golden/rows-v6.txt"),
    include_str!("../../tests/golden/rows-v7.txt"),
    include_str!("../../tests/golden/rows-v8.txt"),
    include_str!("../../tests/golden/rows-v9.txt"),
    include_str!("../../tests/golden/rows-v10.txt"),
);

const TIME: Timestamp = Timestamp::from_millis(1_700_000_000_123);
const BUCKET: BucketId = BucketId::new(0x0102_0304);
const ORDER: Order = Order::new(0x0506);

/// Compares encoded rows with the lines of the golden file.
struct Golden {
    seen: Vec<String>,
    to_add: Vec<String>,
}

impl Golden {
    fn row<R: Record + PartialEq + std::fmt::Debug>(
        &mut self,
        name: &str,
        key: &RowKey<R>,
        row: &R,
    ) {
        let encoded = encode(row);
        self.line(name, key.as_bytes(), &encoded);
        assert_eq!(&decode::<R>(encoded).unwrap(), row, "{name}");
    }

    fn index_row(&mut self, name: &str, key: &RowKey<IndexRow>) {
        self.line(name, key.as_bytes(), &[]);
    }

    fn line(&mut self, name: &str, key: &[u8], value: &[u8]) {
        let value = match value {
            [] => "-".to_owned(),
            value => hex::encode(value),
        };
        let line = format!("{name} {} {value}", hex::encode(key));
        let mut recorded = GOLDEN_FILE.lines();
        match recorded.find(|recorded| recorded.split(' ').next() == Some(name)) {
            Some(recorded) => assert_eq!(recorded, line),
            None => self.to_add.push(line),
        }
        self.seen.push(name.to_owned());
    }
}

#[test]
fn golden_rows_are_encoded_and_decoded_unchanged() {
    let mut golden = Golden {
        seen: Vec::new(),
        to_add: Vec::new(),
    };
    group::rows(&mut golden);
    bucket::rows(&mut golden);
    object::rows(&mut golden);
    root::rows(&mut golden);
    version_6::rows(&mut golden);
    identity::rows(&mut golden);
    quota::rows(&mut golden);
    feed::rows(&mut golden);
    assert!(
        golden.to_add.is_empty(),
        "missing from the golden file:\n{}",
        golden.to_add.join("\n")
    );
    let names = GOLDEN_FILE
        .lines()
        .map(|line| line.split(' ').next().unwrap());
    for name in names {
        assert!(golden.seen.iter().any(|seen| seen == name), "{name}");
    }
}

fn bucket_name() -> BucketName {
    BucketName::parse("a-bucket").unwrap()
}

fn object_key() -> ObjectKey {
    ObjectKey::parse("a\0/ü").unwrap()
}

fn profile() -> Profile {
    Profile::new(2, 1).unwrap()
}

fn account() -> CanonicalId {
    CanonicalId::parse("testx$9876").unwrap()
}
