//! Settings of a restored store for the restore itself, which has no keeper and must not change the record.

use cairn_cluster_client::MetaClient;
use cairn_config::Config;
use cairn_config::store_wide::{Area, Values};
use cairn_keys::Keys;

use crate::storage::RecordStorage;

/// Returns `config` with the values of an area that a single server will have at its first start: those of the
/// original, unless `config` pins others.
///
/// # Errors
/// When the root group does not reply, a secret cannot be opened, or the values are invalid.
pub async fn restored_config(
    config: &Config,
    area: Area,
    meta: MetaClient,
    keys: Keys,
) -> Result<Config, String> {
    let storage = RecordStorage { meta, keys };
    let stored = storage.read_sealed().await;
    let mut record = storage
        .open(stored.map_err(|error| error.to_string())?)
        .await;
    let pins = config.pins().into_iter();
    let pins: Values = pins.map(|(name, pin)| (name, pin.value)).collect();
    record.release_pins(0);
    record.adopt(area, &pins);
    record.drop_conflicts(area, config);
    let restored = config.with_area(area, &record.values(area)?);
    restored.map_err(|error| error.to_string())
}
