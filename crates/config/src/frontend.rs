//! Settings of the S3 API: the section `[s3]`.

use std::fmt::Display;
use std::net::SocketAddr;
use std::path::PathBuf;

use cairn_s3::dialect::Dialect;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::{ConfigError, Toggle, values};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DialectName {
    Aws,
    Ceph,
}

impl From<DialectName> for Dialect {
    fn from(name: DialectName) -> Self {
        match name {
            DialectName::Aws => Self::Aws,
            DialectName::Ceph => Self::Ceph,
        }
    }
}

section! {
    /// The section `[s3]`: listener and behaviour of the S3 API.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct S3Section {
        /// Address on which the S3 API listens.
        #[setting(Node, Public)]
        pub address: SocketAddr,
        /// Region reported for all buckets. Fixed when the cluster is created.
        #[setting(Node, Public)]
        pub region: String,
        /// S3 implementation to imitate where implementations differ: `aws` or `ceph`. Must be the same for all
        /// gateways of a cluster.
        #[setting(Node, Public)]
        pub dialect: DialectName,
        /// Domains for virtual-hosted-style requests, in which `bucket.domain` addresses a bucket.
        #[setting(Node, Public)]
        pub domains: Vec<String>,
        /// Whether requests with AWS Signature Version 2 are accepted: `on`, `off`, or `auto`, which is the same
        /// as `on`, because boto3 and the AWS CLI presign with Version 2 in `us-east-1`.
        #[setting(Node, Public)]
        pub signature_v2: Toggle,
        /// Whether new buckets block public access, as on AWS. If so, a bucket policy or an ACL can grant access to
        /// everybody only after `DeletePublicAccessBlock`.
        #[setting(Node, Public)]
        pub block_public_access: bool,
        /// Whether the root user's list of buckets includes those of other owners. `cairn serve` turns this on.
        #[setting(Node, Public)]
        pub root_lists_all_buckets: bool,
        /// Whether a user's list of buckets includes all that the user may use, also without `s3:ListAllMyBuckets`:
        /// `on` or `off`. `auto` is the same as `on`.
        #[setting(Node, Public)]
        pub list_usable_buckets: Toggle,
        /// Whether MinIO's admin API and its stream of events are served: `on`, `off`, or `auto`, which serves them in
        /// drop-in mode and after an import of identities.
        #[setting(Node, Public)]
        pub minio_api: Toggle,
        /// PEM file with the certificate of the server, followed by its intermediate certificates. Together with
        /// `s3.tls_key_file`, it enables HTTPS instead of HTTP. Changed files are reloaded.
        #[setting(Node, Public)]
        pub tls_certificate_file: PathBuf,
        /// PEM file with the private key of `s3.tls_certificate_file`.
        #[setting(Node, SecretFile)]
        pub tls_key_file: PathBuf,
        /// Whether other machines may send the keys of SSE-C over plain HTTP. `cairn dev` turns this on.
        #[setting(Node, Public)]
        pub allow_sse_c_without_tls: bool,
        /// Maximum number of open client connections, 1 or more. A low limit of open files may reduce it.
        #[setting(Node, Public)]
        pub max_connections: usize,
        /// Idle timeout for request bodies in milliseconds, 100 or more. A request is aborted if less than 4 KiB
        /// of its body arrive in this time.
        #[setting(Node, Public)]
        pub idle_timeout_ms: u64,
        /// Time in milliseconds for which new connections are still accepted after SIGTERM. Meanwhile `/-/ready`
        /// returns 503, so that load balancers stop sending requests to this process.
        #[setting(Node, Public)]
        pub drain_delay_ms: u64,
        /// Addresses and networks of the proxies that may report the address and the protocol of a client.
        #[setting(Node, Public)]
        pub trusted_proxies: Vec<String>,
        /// Whether connections from `s3.trusted_proxies` begin with a PROXY header.
        #[setting(Node, Public)]
        pub proxy_protocol: bool,
        /// Whether the metrics count requests, errors and bytes for each bucket and each owner.
        #[setting(Node, Public)]
        pub usage_metrics: bool,
    }
}

impl S3Section {
    /// Returns the networks of the trusted proxies.
    pub fn proxy_networks(&self) -> Vec<IpNet> {
        // Invalid entries were refused when the setting was read.
        let networks = self.trusted_proxies.iter();
        networks.flat_map(|text| values::network(text)).collect()
    }

    pub(super) fn check_tls(&self) -> Result<(), ConfigError> {
        let has_certificate = !self.tls_certificate_file.as_os_str().is_empty();
        let has_key = !self.tls_key_file.as_os_str().is_empty();
        let (setting, missing) = match (has_certificate, has_key) {
            (true, false) => ("s3.tls_certificate_file", "s3.tls_key_file"),
            (false, true) => ("s3.tls_key_file", "s3.tls_certificate_file"),
            _ => return Ok(()),
        };
        let reason = format!("is set, but {missing} is missing: HTTPS needs both");
        Err(ConfigError::value(setting, reason))
    }

    pub(super) fn check_proxies(&self) -> Result<(), ConfigError> {
        if self.proxy_protocol && self.trusted_proxies.is_empty() {
            let reason =
                "is on, but s3.trusted_proxies is empty: list the addresses of the proxies";
            return Err(ConfigError::value("s3.proxy_protocol", reason));
        }
        Ok(())
    }

    /// Returns the URL of the S3 API at `address`, which has the form `host:port`.
    pub fn url(&self, address: impl Display) -> String {
        let is_plain = self.tls_certificate_file.as_os_str().is_empty();
        let scheme = if is_plain { "http" } else { "https" };
        format!("{scheme}://{address}")
    }
}

impl Default for S3Section {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], 9000)),
            region: "us-east-1".to_owned(),
            dialect: DialectName::Aws,
            domains: ["localhost", "s3.localhost", "s3.localhost.localstack.cloud"]
                .map(str::to_owned)
                .into(),
            signature_v2: Toggle::Auto,
            block_public_access: false,
            root_lists_all_buckets: false,
            list_usable_buckets: Toggle::On,
            minio_api: Toggle::Auto,
            tls_certificate_file: PathBuf::new(),
            tls_key_file: PathBuf::new(),
            allow_sse_c_without_tls: false,
            max_connections: 10_000,
            idle_timeout_ms: 30_000,
            drain_delay_ms: 0,
            trusted_proxies: Vec::new(),
            proxy_protocol: false,
            usage_metrics: false,
        }
    }
}
