//! Fields that the previous release reads and writes under another name. JSON has both names, for a rolling upgrade.
//! The release after 0.2 deletes this module.

/// `mode`, formerly the boolean `is_for_real_data`.
pub(crate) mod mode {
    use cairn_types::mode::Mode;
    use cairn_types::word::Word;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Names {
        mode: String,
        is_for_real_data: bool,
    }

    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde passes a reference"
    )]
    pub(crate) fn serialize<S: Serializer>(mode: &Mode, to: S) -> Result<S::Ok, S::Error> {
        let names = Names {
            mode: mode.to_string(),
            is_for_real_data: *mode == Mode::Serve,
        };
        names.serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Mode, D::Error> {
        let names = Names::deserialize(from)?;
        Ok(match Mode::from_word(&names.mode) {
            Some(mode) => mode,
            None if names.is_for_real_data => Mode::Serve,
            None => Mode::Dev,
        })
    }
}

/// `alert_log`, formerly `ledger`.
pub(crate) mod alert_log {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct Names<T> {
        alert_log: Option<T>,
        ledger: Option<T>,
    }

    pub(crate) fn serialize<S: Serializer>(log: &str, to: S) -> Result<S::Ok, S::Error> {
        let names = Names {
            alert_log: Some(log),
            ledger: Some(log),
        };
        names.serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        let names = Names::<String>::deserialize(from)?;
        Ok(names.alert_log.or(names.ledger).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::mode::Mode;
    use serde_json::{from_value, json, to_value};

    use crate::status::{AlertsView, ServerStatus};

    #[test]
    fn mode_is_written_under_both_names_and_read_from_either() {
        let status = ServerStatus {
            mode: Mode::Serve,
            ..ServerStatus::default()
        };
        let written = to_value(status).unwrap();
        assert_eq!(written["mode"], "serve");
        assert_eq!(written["is_for_real_data"], true);

        for (sent, mode) in [
            (written, Mode::Serve),
            (json!({"mode": "drop-in"}), Mode::DropIn),
            (json!({"is_for_real_data": true}), Mode::Serve),
            (json!({"is_for_real_data": false}), Mode::Dev),
        ] {
            assert_eq!(from_value::<ServerStatus>(sent).unwrap().mode, mode);
        }
    }

    #[test]
    fn alert_log_is_written_under_both_names_and_read_from_either() {
        let view = AlertsView {
            alert_log: "{}".to_owned(),
            ..AlertsView::default()
        };
        let written = to_value(&view).unwrap();
        assert_eq!(written["alert_log"], "{}");
        assert_eq!(written["ledger"], "{}");

        for sent in [written, json!({"alert_log": "{}"}), json!({"ledger": "{}"})] {
            assert_eq!(from_value::<AlertsView>(sent).unwrap(), view);
        }
    }
}
