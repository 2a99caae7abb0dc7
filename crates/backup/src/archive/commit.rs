//! Last step of a backup, which makes its point restorable.

use super::Archive;
use super::inventory::{Inventory, KnownSizes};
use super::point::Point;
use crate::error::Error;

impl Archive {
    /// Stores and locks a point as the newest one, if all its files are in the place. Returns it with its number.
    ///
    /// # Errors
    /// `Damaged` if a file has vanished or has another length by now, or the failure of the place.
    pub(crate) async fn commit(&self, mut point: Point) -> Result<Point, Error> {
        let last = self.numbers().await?.pop_last();
        point.number = point
            .time_ms
            .max(last.map_or(0, |last| last.saturating_add(1)));
        let inventory = Inventory::take(self).await?;
        let mut known = KnownSizes::default();
        inventory.check(&mut point, &mut known).await?;
        point.place_bytes = Some(inventory.len_bytes());
        point.lock = Box::pin(self.lock_volumes(&point)).await?;
        self.store_point(&mut point).await?;
        Ok(point)
    }
}
