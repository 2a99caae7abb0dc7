//! The mode of the process, and its effect on the settings. `cairn_types::mode` lists all that a mode changes.

use cairn_types::mode::Mode;

use crate::{Config, ConfigError, Toggle};

impl Config {
    /// Returns the mode that the command has chosen.
    pub const fn mode(&self) -> Mode {
        self.mode
    }

    /// Gives a mode to the result of `load`, and applies the defaults of that mode.
    ///
    /// # Errors
    /// When the mode rejects the settings for tests, and one of them is on.
    pub fn set_mode(&mut self, mode: Mode) -> Result<(), ConfigError> {
        if mode.rejects_test_settings() {
            self.check_no_test_settings()?;
            self.dev.test_controls = Toggle::Off;
        }
        if mode.lists_all_buckets_to_root_by_default() && !self.is_set("s3.root_lists_all_buckets")
        {
            self.s3.root_lists_all_buckets = true;
        }
        if mode.accepts_basic_without_tls_by_default()
            && !self.is_set("active_storage.allow_basic_without_tls")
        {
            self.active_storage.allow_basic_without_tls = true;
        }
        if mode.accepts_customer_keys_without_tls_by_default()
            && !self.is_set("s3.allow_sse_c_without_tls")
        {
            self.s3.allow_sse_c_without_tls = true;
        }
        self.mode = mode;
        Ok(())
    }

    fn check_no_test_settings(&self) -> Result<(), ConfigError> {
        let dev = &self.dev;
        for (setting, is_on) in [
            ("dev.in_memory", dev.in_memory),
            ("dev.faults_file", !dev.faults_file.as_os_str().is_empty()),
            ("dev.test_controls", dev.test_controls == Toggle::On),
            ("dev.auto_create_buckets", dev.auto_create_buckets),
        ] {
            if is_on {
                let reason = "is for tests: remove it, or use `cairn dev`";
                return Err(self.invalid(setting, reason));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::load;
    use crate::{Aliases, Environment};

    fn load_dev(variables: &[(&str, &str)]) -> Config {
        let environment = Environment::from_pairs(variables);
        Config::load_with_aliases(None, &environment, &Aliases::default()).unwrap()
    }

    #[test]
    fn container_selects_drop_in_mode_only_for_cairn_dev() {
        let container = [("CAIRN_DEV_CONTAINER", "true")];
        assert_eq!(load_dev(&[]).mode(), Mode::Dev);
        assert_eq!(load_dev(&container).mode(), Mode::DropIn);
        assert_eq!(load("", &container).unwrap().mode(), Mode::Cluster);
    }

    #[test]
    fn defaults_of_a_mode_give_way_to_settings() {
        assert!(load_dev(&[]).active_storage.allow_basic_without_tls);
        let variable = ("CAIRN_ACTIVE_STORAGE_ALLOW_BASIC_WITHOUT_TLS", "false");
        assert!(!load_dev(&[variable]).active_storage.allow_basic_without_tls);
        assert!(load_dev(&[]).s3.allow_sse_c_without_tls);
        let variable = ("CAIRN_S3_ALLOW_SSE_C_WITHOUT_TLS", "false");
        assert!(!load_dev(&[variable]).s3.allow_sse_c_without_tls);

        for (file, expected) in [("", true), ("[s3]\nroot_lists_all_buckets = false", false)] {
            let mut config = load(file, &[]).unwrap();
            config.set_mode(Mode::Serve).unwrap();
            assert_eq!(config.s3.root_lists_all_buckets, expected);
            assert!(!config.active_storage.allow_basic_without_tls);
            assert!(!config.s3.allow_sse_c_without_tls);
        }
    }

    #[test]
    fn cairn_serve_rejects_a_setting_for_tests() {
        let mut config = load("", &[("CAIRN_DEV_IN_MEMORY", "true")]).unwrap();
        let error = config.set_mode(Mode::Serve).unwrap_err().to_string();
        assert!(error.contains("CAIRN_DEV_IN_MEMORY"), "{error}");
        config.set_mode(Mode::Restore).unwrap();
    }
}
