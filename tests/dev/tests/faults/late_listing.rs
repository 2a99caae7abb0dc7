//! The action `list-late` in all three listings.

use std::thread;
use std::time::{Duration, Instant};

use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;
use serde_json::json;

use super::{create_bucket, get, put};
use crate::fixture::BUCKET;
use crate::wire::Wire;

/// Difference in age between the old and the new objects. A listing that takes longer is repeated.
const AGE_GAP: Duration = Duration::from_millis(300);

/// Query parameter that selects a kind of listing, and the elements of a page that the next request needs.
struct Listing {
    selector: (&'static str, &'static str),
    /// Pairs of an element in the response and the query parameter that takes its value.
    markers: &'static [(&'static str, &'static str)],
}

const OBJECTS_V1: Listing = Listing {
    selector: ("x-id", "ListObjects"),
    markers: &[("NextMarker", "marker")],
};

const OBJECTS_V2: Listing = Listing {
    selector: ("list-type", "2"),
    markers: &[("NextContinuationToken", "continuation-token")],
};

const VERSIONS: Listing = Listing {
    selector: ("versions", ""),
    markers: &[
        ("NextKeyMarker", "key-marker"),
        ("NextVersionIdMarker", "version-id-marker"),
    ],
};

/// Versioned bucket with old and new objects.
struct AgedBucket {
    wire: Wire,
    /// Time at which the last old object had been written.
    old_until: Instant,
}

impl AgedBucket {
    fn new() -> Self {
        let wire = Wire::start("fault-list-late");
        create_bucket(&wire);
        let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        let versioning = Request::new("PUT", format!("/{BUCKET}")).query("versioning", "");
        wire.ok(versioning.body(enabled));
        for key in ["c", "c", "e/2", "g", "replaced"] {
            wire.ok(put(key));
        }
        let old_until = Instant::now();
        // The margin covers the rounding of times to milliseconds.
        thread::sleep(AGE_GAP + Duration::from_millis(10));
        for key in ["a", "b", "d/1", "d/2", "e/1", "f", "replaced", "y", "z"] {
            wire.ok(put(key));
        }
        wire.ok(Request::key("DELETE", BUCKET, "z"));
        Self { wire, old_until }
    }

    /// Requests a page under a rule that hides exactly the new objects.
    fn page(&self, request: &Request) -> Vec<u8> {
        let mut attempts = (0..100).filter_map(|_| {
            let start = Instant::now();
            let duration = format!(
                "{}ms",
                (start - self.old_until).as_millis().saturating_sub(2)
            );
            let rule = json!({"action": "list-late", "duration": duration});
            self.wire.set_faults(&[rule]);
            let page = self.wire.ok(request.clone());
            assert_eq!(page.header("x-cairn-fault"), Some("list-late"));
            (start.elapsed() < AGE_GAP).then_some(page.body)
        });
        attempts.next().unwrap()
    }

    /// Returns the keys and common prefixes of each page, in ascending order.
    fn pages(&self, listing: &Listing, delimiter: &str, page_len: usize) -> Vec<Vec<String>> {
        let first = Request::new("GET", format!("/{BUCKET}"))
            .query(listing.selector.0, listing.selector.1)
            .query("delimiter", delimiter)
            .query("max-keys", page_len.to_string());
        let mut request = first.clone();
        let mut pages = Vec::new();
        loop {
            let page = self.page(&request);
            let mut names = [xml::texts(&page, "Key"), xml::texts(&page, "Prefix")].concat();
            names.retain(|name| !name.is_empty());
            names.sort();
            pages.push(names.clone());
            if xml::text(&page, "IsTruncated").unwrap() == "false" {
                return pages;
            }
            assert!(pages.len() < 20, "the listing does not end: {pages:?}");
            request = first.clone();
            for (element, parameter) in listing.markers {
                match xml::text(&page, element) {
                    Some(value) if !value.is_empty() => request = request.query(parameter, value),
                    // Without a delimiter, `ListObjects` has no `NextMarker`, and clients use the last key.
                    _ if *parameter == "marker" => {
                        request = request.query(parameter, names.last().unwrap());
                    }
                    _ => {}
                }
            }
        }
    }
}

#[test]
fn late_listing_has_full_pages_of_exactly_the_old_objects() {
    let bucket = AgedBucket::new();
    for (listing, delimiter, expected) in [
        (&OBJECTS_V1, "", ["c", "e/2", "g"].as_slice()),
        (&OBJECTS_V1, "/", &["c", "e/", "g"]),
        (&OBJECTS_V2, "", &["c", "e/2", "g"]),
        (&OBJECTS_V2, "/", &["c", "e/", "g"]),
        (&VERSIONS, "", &["c", "c", "e/2", "g", "replaced"]),
        (&VERSIONS, "/", &["c", "c", "e/", "g", "replaced"]),
    ] {
        for page_len in [1, 2, 3, 1_000] {
            let expected: Vec<_> = expected.chunks(page_len).collect();
            let pages = bucket.pages(listing, delimiter, page_len);
            assert_eq!(pages, expected, "{:?} {delimiter:?}", listing.selector);
        }
    }
    assert_eq!(bucket.pages(&OBJECTS_V2, "", 0), [[""; 0]]);
}

#[test]
fn new_object_is_readable_but_not_listed() {
    Wire::with_each_protocol("fault-list-late-read", |wire| {
        create_bucket(wire);
        wire.set_faults(&[json!({"action": "list-late", "duration": "1h"})]);
        wire.ok(put("key"));
        assert_eq!(wire.ok(get("key")).header("x-cairn-fault"), None);
        let list = || wire.ok(Request::new("GET", format!("/{BUCKET}")).query("list-type", "2"));
        assert_eq!(xml::text(&list().body, "KeyCount").unwrap(), "0");
        assert_eq!(wire.hits(), [1]);
        wire.set_faults(&[]);
        assert_eq!(xml::texts(&list().body, "Key"), ["key"]);
    });
}
