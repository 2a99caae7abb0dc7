//! JSON form of a server's mode: the boolean `is_for_real_data`, which all releases write and read.

use cairn_types::mode::Mode;
use serde::{Deserialize, Deserializer, Serializer};

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
pub(crate) fn serialize<S: Serializer>(mode: &Mode, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(mode.reports_real_data())
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Mode, D::Error> {
    bool::deserialize(deserializer).map(Mode::of_reported)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::ServerStatus;

    #[test]
    fn mode_travels_as_the_released_boolean() {
        for (mode, is_for_real_data, received) in [
            (Mode::Serve, true, Mode::Serve),
            (Mode::Dev, false, Mode::Dev),
            (Mode::DropIn, false, Mode::Dev),
        ] {
            let status = ServerStatus {
                mode,
                ..ServerStatus::default()
            };
            let json = serde_json::to_value(status).unwrap();
            assert_eq!(json["is_for_real_data"], is_for_real_data);
            assert!(json.get("mode").is_none());
            let read: ServerStatus = serde_json::from_value(json).unwrap();
            assert_eq!(read.mode, received);
        }
    }
}
