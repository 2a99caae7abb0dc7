//! Sites that are killed, or fail during an upload.

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::rng::Rng;
use serde_json::json;

use super::{DELETIONS, Site, object, subresource, tagging, version};
use crate::fixture::{BUCKET, MIB};

#[test]
fn random_changes_on_both_sides_converge_despite_kills() {
    let mut rng = Rng::from_environment("replication");
    let mut sites: [Site; 2] = Site::pair("random").into();
    let back = "<SourceSelectionCriteria><ReplicaModifications><Status>Enabled</Status></ReplicaModifications></SourceSelectionCriteria>";
    for site in &sites {
        site.replicate(&format!("{DELETIONS}{back}"));
    }
    let mut alive: Vec<(&str, String)> = Vec::new();
    for round in 0..3 {
        for number in 0..50 {
            let site = rng.choose(&sites);
            let key = *rng.choose(&["a", "ab", "b", "c"]);
            match rng.below(if alive.is_empty() { 4 } else { 7 }) {
                0..3 => alive.push((key, site.put(key, &format!("{round}-{number}")))),
                3 => alive.push((key, site.write(object("DELETE", key)))),
                action => {
                    let (key, id) = rng.choose(&alive).clone();
                    if action > 4 {
                        // Fails for a marker, and for a version that has not arrived.
                        site.send(tagging(version("PUT", key, &id), &number.to_string()));
                    } else if site.send(version("HEAD", key, &id)).status != 404 {
                        site.ok(version("DELETE", key, &id));
                        alive.retain(|(_, known)| *known != id);
                    }
                }
            }
        }
        if let Some(site) = sites.get_mut(round) {
            site.restart();
        }
    }

    for site in &sites {
        site.catch_up();
    }
    sites.iter().for_each(Site::assert_in_sync);
    assert_eq!(sites[0].listing(), sites[1].listing());
    let mut listed = sites[0].listed(BUCKET, "VersionId");
    let mut expected: Vec<_> = alive.into_iter().map(|(_, id)| id).collect();
    listed.sort();
    expected.sort();
    assert_eq!(listed, expected);
}

#[test]
fn interrupted_upload_is_continued_or_aborted() {
    let (east, west) = Site::pair("resume");
    east.replicate("");
    west.set_faults(&[json!({"action": "error", "operation": "CompleteMultipartUpload"})]);
    let deleted = east.put_parts("deleted", vec!["part".into()]);
    east.await_status(|status| status["error"].is_string());
    east.put_parts("large", Pattern::of("large", 1, 5 * MIB + 1).parts(5 * MIB));
    east.ok(version("DELETE", "deleted", &deleted));
    east.await_status(|status| status["error"].to_string().contains("large"));

    west.set_faults(&[json!({"action": "error", "operation": "UploadPart"})]);

    east.assert_in_sync();
    assert_eq!(east.listing(), west.listing());
    assert!(
        !west
            .ok(subresource("GET", BUCKET, "uploads"))
            .text()
            .contains("<Upload>")
    );
}
