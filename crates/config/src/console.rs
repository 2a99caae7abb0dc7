//! Settings of the console's port and its web pages: the section `[console]`.

mod base_url;

use std::net::SocketAddr;
use std::path::PathBuf;

use cairn_runtime::{Secret, text};
use cairn_types::console_paths::is_reserved_path;
use serde::{Deserialize, Serialize};

use crate::ConfigError;
use crate::declaration::section;

/// Maximum length of the file with the token of the metrics, in bytes.
const TOKEN_FILE_LEN_MAX: u64 = 4096;

pub use base_url::{BaseUrl, UrlError};

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct ConsoleSection {
        /// Address on which the web pages, health checks, metrics and the admin API listen.
        #[setting(Node, Public)]
        pub address: SocketAddr,
        /// Whether gateways and `cairn dev` serve the web pages.
        #[setting(Node, Public)]
        pub pages: bool,
        /// Whether policies of the default account can open the pages about the cluster, with `cairn:ViewCluster` and
        /// `cairn:ChangeCluster`. Whoever may write policies there can then get these rights.
        #[setting(Node, Public)]
        pub operator_policies: bool,
        /// URL at which browsers reach the pages; empty for the host that each request names.
        #[setting(Node, Public)]
        public_url: String,
        /// URL at which browsers reach the S3 API; empty for the host name of the page with the S3 port.
        #[setting(Node, Public)]
        s3_url: String,
        /// File with the bearer token that `/metrics` requires; empty for none.
        #[setting(Node, SecretFile)]
        metrics_token_file: PathBuf,
        /// Whether other machines may read `/metrics` if no token is set.
        #[setting(Node, Public)]
        pub public_metrics: bool,
    }
}

impl ConsoleSection {
    /// Returns `console.public_url`, if it is set.
    pub fn public_url(&self) -> Option<BaseUrl> {
        BaseUrl::parse(&self.public_url).ok()
    }

    /// Returns `console.s3_url`, if it is set.
    pub fn s3_url(&self) -> Option<BaseUrl> {
        BaseUrl::parse_origin(&self.s3_url).ok()
    }

    /// Reads the token in `console.metrics_token_file`; `None` if that is not set. Blocks.
    ///
    /// # Errors
    /// The file is unreadable, or has no usable token.
    pub fn metrics_token(&self) -> Result<Option<Secret<String>>, ConfigError> {
        let path = &self.metrics_token_file;
        if path.as_os_str().is_empty() {
            return Ok(None);
        }
        let invalid = |reason: &str| {
            ConfigError::value(
                "console.metrics_token_file",
                format!("cannot be used: {}: {reason}", path.display()),
            )
        };
        let content = text::read_file(path, TOKEN_FILE_LEN_MAX)
            .map_err(|error| invalid(&error.to_string()))?;
        let token = content.trim();
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid("expected one word of ASCII characters"));
        }
        Ok(Some(Secret::new(token.to_owned())))
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let public = read("console.public_url", &self.public_url, BaseUrl::parse)?;
        let s3 = read("console.s3_url", &self.s3_url, BaseUrl::parse_origin)?;
        let (setting, reason) = match (public, s3) {
            (Some(public), _) if is_reserved_path(public.path()) => (
                "console.public_url",
                "has a path that the server itself uses: choose another, such as /console/",
            ),
            (Some(public), Some(s3)) if public.origin() == s3.origin() => (
                "console.s3_url",
                "must differ from console.public_url in host or port: otherwise a stored HTML object could act as the console",
            ),
            (Some(public), Some(s3)) if public.is_secure() && !s3.is_secure() => (
                "console.s3_url",
                "must use https like console.public_url: browsers block plain requests of such pages",
            ),
            _ => return Ok(()),
        };
        Err(ConfigError::value(setting, reason))
    }
}

impl Default for ConsoleSection {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], 9001)),
            pages: true,
            operator_policies: false,
            public_url: String::new(),
            s3_url: String::new(),
            metrics_token_file: PathBuf::new(),
            public_metrics: false,
        }
    }
}

fn read(
    setting: &'static str,
    text: &str,
    parse: fn(&str) -> Result<BaseUrl, UrlError>,
) -> Result<Option<BaseUrl>, ConfigError> {
    let url = (!text.is_empty()).then(|| parse(text)).transpose();
    url.map_err(|error| ConfigError::value(setting, format!("cannot be used: {error}")))
}

#[cfg(test)]
mod tests {
    use crate::tests::load;

    #[test]
    fn urls_that_are_unsafe_or_cannot_work_are_refused() {
        let check = |public, s3| {
            load(
                "",
                &[
                    ("CAIRN_CONSOLE_PUBLIC_URL", public),
                    ("CAIRN_CONSOLE_S3_URL", s3),
                ],
            )
        };
        check("https://a.test/console", "https://a.test:9000").unwrap();
        for (public, s3, expected) in [
            ("a.test", "", "PUBLIC_URL"),
            ("https://ann:hush@a.test", "", "PUBLIC_URL"),
            ("https://a.test/admin/v1", "", "choose another"),
            ("", "https://a.test/s3", "S3_URL"),
            (
                "https://a.test/console",
                "https://A.test:443",
                "must differ",
            ),
            ("https://a.test", "http://b.test", "must use https"),
        ] {
            let error = check(public, s3).unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
