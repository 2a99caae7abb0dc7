//! Lists the points of the running store, in pages.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use anyhow::Result;
use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::{PointList, PointSummary, PointsRequest};
use cairn_admin_api::units::objects_or_parts;

use crate::archive::Archive;
use crate::archive::inventory::{Inventory, KnownSizes};
use crate::error::Error;
use crate::lookout::Checks;
use crate::points::{lacking_given_up, lacking_imports};
use crate::site::Site;

/// Maximum number of points on a page. Each is read from the place.
const PAGE_LEN_MAX: usize = 100;

/// Returns a page of the points of all histories. Cost: a listing of the files of each history on the page.
pub(super) async fn list(site: &Site, request: PointsRequest) -> Result<PointList, ChangeError> {
    let present = site.archive();
    let present = present.map_err(|error| ChangeError::Unavailable(error.to_string()))?;
    let page = read_page(site, present.history_ms, request).await;
    page.map_err(|error| {
        let place = site.store.location();
        ChangeError::Refused(format!("cannot read the backup at {place}: {error:#}"))
    })
}

async fn read_page(site: &Site, present_ms: u64, request: PointsRequest) -> Result<PointList> {
    let archives = site.archives().await?;
    let mut all = Vec::new();
    for archive in &archives {
        for number in archive.numbers().await? {
            all.push((number, archive));
        }
    }
    let mut list = PointList {
        location: site.store.location(),
        total: all.len() as u64,
        ..PointList::default()
    };
    all.retain(|(number, _)| request.before.is_none_or(|before| *number < before));
    all.sort_by_key(|(number, _)| Reverse(*number));
    let limit = request.limit.unwrap_or(PAGE_LEN_MAX).clamp(1, PAGE_LEN_MAX);
    if all.len() > limit {
        all.truncate(limit);
        list.next = all.last().map(|(number, _)| *number);
    }
    let mut inventories = BTreeMap::new();
    let mut sizes = KnownSizes::default();
    for (number, archive) in all {
        let (inventory, checks) = match inventories.entry(archive.history_ms) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert((Inventory::take(archive).await?, archive.checks().await?))
            }
        };
        let is_of_present_history = archive.history_ms == present_ms;
        let expiry_ms = site.expiries.lock().get(&number).copied();
        list.points.push(PointSummary {
            number,
            history_ms: archive.history_ms,
            is_of_present_history,
            kept_until_ms: expiry_ms.filter(|_| is_of_present_history),
            ..summarize(archive, number, inventory, checks, &mut sizes).await?
        });
    }
    Ok(list)
}

/// Describes the contents and the defects of a point.
async fn summarize(
    archive: &Archive,
    number: u64,
    inventory: &Inventory,
    checks: &Checks,
    sizes: &mut KnownSizes,
) -> Result<PointSummary, Error> {
    let mut point = match archive.point(number).await {
        Err(error @ (Error::Damaged(_) | Error::Key(_))) => {
            return Ok(PointSummary {
                time_ms: number,
                defects: vec![error.to_string()],
                ..PointSummary::default()
            });
        }
        read => read?,
    };
    let mut defects = Vec::new();
    match inventory.check(&mut point, sizes).await {
        Err(error @ (Error::Damaged(_) | Error::Key(_))) => defects.push(error.to_string()),
        checked => checked?,
    }
    let verified_ms = checks.verified_ms(point.volumes());
    let verified_ms = verified_ms.filter(|_| defects.is_empty());
    archive.confirm_point_lock(&mut point).await?;
    if point.unreadable_blobs > 0 {
        defects.push(format!(
            "lacks {}",
            objects_or_parts(point.unreadable_blobs)
        ));
    }
    defects.extend(lacking_given_up(&point));
    defects.extend(lacking_imports(&point));
    let mut old_master_keys = point.master_keys();
    old_master_keys.remove(&archive.key_id().to_string());
    Ok(PointSummary {
        old_master_keys: Vec::from_iter(old_master_keys),
        time_ms: point.time_ms,
        len_bytes: point.len_bytes,
        objects: point.objects,
        sent_bytes: point.sent_bytes,
        defects,
        verified_ms,
        locked_until_ms: point.lock.until_ms,
        can_browse: point.contents.is_some(),
        ..PointSummary::default()
    })
}
