//! The table of all aliases. A test compares it with the table in `docs/test/drop-in.md`.

use Effect::{
    Append, Directories, ExtraPort, Ignored, IgnoredValue, Keys, KmsKey, Port, RegionOfNewStore,
    Set, TlsDirectory, VariablesFile,
};

/// Variable or command-line option of another S3 server, and its meaning for `cairn dev`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Alias {
    /// Name of a variable, or of an option with its dashes.
    pub(super) name: &'static str,
    pub(super) effect: Effect,
}

/// Meaning of an alias. Settings are named as `section.key`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The alias is the root access key. The secret key is in the variable or option named here.
    Keys(&'static str),
    /// The value replaces the value of a setting.
    Set(&'static str),
    /// The value is a list, whose items are added to a setting.
    Append(&'static str),
    /// The value replaces only the port in an address setting.
    Port(&'static str),
    /// The value lists the data directories, separated by spaces or commas.
    Directories,
    /// The value is a directory that contains a TLS certificate and its key under these two file names.
    TlsDirectory(&'static str, &'static str),
    /// In drop-in mode, the value is the region of a new store. An existing store keeps its region.
    RegionOfNewStore,
    /// The value is `NAME:BYTES`, and a cluster key of that name is created.
    KmsKey,
    /// The value is the path of a file that sets further variables.
    VariablesFile,
    /// In a container, the variable shows that clients expect the S3 API on this port too. The name of such an
    /// alias may be a pattern: `PREFIX_*` or `NAME=value`.
    ExtraPort(u16),
    /// The option has no value and no effect.
    Ignored,
    /// The option has a value, but no effect.
    IgnoredValue,
}

const MINIO_TLS: Effect = TlsDirectory("public.crt", "private.key");

const RUSTFS_TLS: Effect = TlsDirectory("rustfs_cert.pem", "rustfs_key.pem");

/// All aliases. If several aliases replace the same value, the first one that is set wins.
pub(super) const ALIASES: &[Alias] = &[
    alias("RUSTFS_ACCESS_KEY", Keys("RUSTFS_SECRET_KEY")),
    alias("RUSTFS_ROOT_USER", Keys("RUSTFS_ROOT_PASSWORD")),
    alias("MINIO_ROOT_USER", Keys("MINIO_ROOT_PASSWORD")),
    alias("MINIO_ACCESS_KEY", Keys("MINIO_SECRET_KEY")),
    alias("AWS_ACCESS_KEY_ID", Keys("AWS_SECRET_ACCESS_KEY")),
    alias("ROOT_ACCESS_KEY", Keys("ROOT_SECRET_KEY")),
    alias("RUSTFS_ADDRESS", Set("s3.address")),
    alias("MINIO_ADDRESS", Set("s3.address")),
    alias("MINIO_API_PORT_NUMBER", Port("s3.address")),
    alias("RUSTFS_CONSOLE_ADDRESS", Set("console.address")),
    alias("MINIO_CONSOLE_ADDRESS", Set("console.address")),
    alias("MINIO_CONSOLE_PORT_NUMBER", Port("console.address")),
    alias("RUSTFS_CONSOLE_ENABLE", Set("dev.expose_console")),
    alias("MINIO_BROWSER", Set("dev.expose_console")),
    alias("RUSTFS_VOLUMES", Directories),
    alias("MINIO_VOLUMES", Directories),
    alias("RUSTFS_SERVER_DOMAINS", Append("s3.domains")),
    alias("MINIO_DOMAIN", Append("s3.domains")),
    alias("RUSTFS_REGION", Set("s3.region")),
    alias("MINIO_SITE_REGION", Set("s3.region")),
    alias("MINIO_REGION", Set("s3.region")),
    alias("MINIO_REGION_NAME", Set("s3.region")),
    alias("AWS_DEFAULT_REGION", RegionOfNewStore),
    alias("AWS_REGION", RegionOfNewStore),
    alias("RUSTFS_TLS_PATH", RUSTFS_TLS),
    alias("MINIO_SERVER_URL", Set("dev.public_url")),
    alias("RUSTFS_CORS_ALLOWED_ORIGINS", Set("dev.cors_origins")),
    alias("MINIO_API_CORS_ALLOW_ORIGIN", Set("dev.cors_origins")),
    alias("MINIO_KMS_SECRET_KEY", KmsKey),
    alias("MINIO_CONFIG_ENV_FILE", VariablesFile),
    alias("DEFAULT_BUCKETS", Append("dev.default_buckets")),
    alias("MINIO_DEFAULT_BUCKETS", Append("dev.default_buckets")),
    alias("RUSTFS_DEFAULT_BUCKETS", Append("dev.default_buckets")),
    alias("S3_BUCKET", Append("dev.default_buckets")),
    alias("initialBuckets", Append("dev.default_buckets")),
    alias("S3_BUCKET", ExtraPort(8333)),
    alias("SERVICES", ExtraPort(4566)),
    alias("EAGER_SERVICE_LOADING", ExtraPort(4566)),
    alias("LOCALSTACK_*", ExtraPort(4566)),
    alias(
        "AWS_ACCESS_KEY_ID=testcontainers-localstack",
        ExtraPort(4566),
    ),
    alias("--access-key", Keys("--secret-key")),
    alias("--console-enable", Set("dev.expose_console")),
    alias("--server-domains", Append("s3.domains")),
    alias("--region", Set("s3.region")),
    alias("--tls-path", RUSTFS_TLS),
    alias("--certs-dir", MINIO_TLS),
    alias("-S", MINIO_TLS),
    alias("--config-dir", IgnoredValue),
    alias("-C", IgnoredValue),
    alias("--compat", Ignored),
    alias("--quiet", Ignored),
    alias("--anonymous", Ignored),
    alias("--json", Ignored),
];

const fn alias(name: &'static str, effect: Effect) -> Alias {
    Alias { name, effect }
}

impl Alias {
    /// Whether the alias is a command-line option.
    pub(super) fn is_flag(&self) -> bool {
        self.name.starts_with('-')
    }

    /// Whether the variable is commonly set for other programs, such as S3 clients. Outside drop-in mode, an
    /// invalid value of such a variable must not stop the start.
    pub(super) fn is_shared(&self) -> bool {
        !self.is_flag() && !is_of_other_server(self.name) && self.name != "DEFAULT_BUCKETS"
    }

    /// Whether a variable or option belongs to this alias. An alias of keys also includes the secret key, and
    /// the `_FILE` form of both names.
    pub(super) fn includes(&self, name: &str) -> bool {
        match self.effect {
            Keys(secret_name) => {
                let name = name.strip_suffix("_FILE").unwrap_or(name);
                name == self.name || name == secret_name
            }
            _ => match self.name.strip_suffix('*') {
                Some(prefix) => name.starts_with(prefix),
                None => name == self.name,
            },
        }
    }
}

/// Whether the name of a variable has the prefix of MinIO or of `RustFS`.
pub(super) fn is_of_other_server(name: &str) -> bool {
    name.starts_with("MINIO_") || name.starts_with("RUSTFS_")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Setting;

    /// Returns the start of the alias's row in the manual.
    fn row(Alias { name, effect }: &Alias) -> String {
        let setting = |name| &Setting::named(name).name;
        let meaning = match *effect {
            Keys(secret_name) => return format!("| `{name}`, `{secret_name}` | root keys |"),
            Set(name) => format!("`{}`", setting(name)),
            Append(name) => format!("added to `{}`", setting(name)),
            Port(name) => format!("port of `{}`", setting(name)),
            Directories => "`dev.directories`".to_owned(),
            TlsDirectory(certificate, key) => format!("directory with `{certificate}` and `{key}`"),
            RegionOfNewStore => "region of a new store".to_owned(),
            VariablesFile => "file with further variables".to_owned(),
            ExtraPort(port) => format!("opens port {port} in a container"),
            KmsKey => "name of a new cluster key".to_owned(),
            Ignored | IgnoredValue => "ignored".to_owned(),
        };
        format!("| `{name}` | {meaning} |")
    }

    #[test]
    fn manual_lists_every_alias_with_its_meaning_in_order_of_precedence() {
        let page = include_str!("../../../../docs/test/drop-in.md");
        let section = page.split("\n## ").find(|text| text.starts_with("Aliases"));
        let lines = section.unwrap().lines();
        let rows: Vec<&str> = lines.filter(|line| line.starts_with("| `")).collect();
        for (found, expected) in rows.iter().zip(ALIASES.iter().map(row)) {
            assert!(found.starts_with(&expected), "{found}\nmust be\n{expected}");
        }
        assert_eq!(rows.len(), ALIASES.len());
    }
}
