//! Clients of the servers outside the cluster: Vault, the buckets of the cold tiers and of the backup, and the
//! receivers of events, replicas and alerts.
//!
//! Creating a client reads the files of its keys and certificates, which blocks. It does not contact the server,
//! so a process also starts while the server is unavailable.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use cairn_alerts::Channels;
use cairn_backup::histories::{BackupContents, SharedPlaces};
use cairn_config::{Config, RemoteBucket, Role};
use cairn_keys::VaultConfig;
use cairn_policy::SecretKey;
use cairn_remote::{HttpClient, Proxy};
use cairn_replication::Remote;
use cairn_runtime::{Secret, SystemClock, text};
use cairn_s3_client::{Bucket, Client, Credentials, Endpoint, WebIdentity};
use cairn_targets::Targets;
use http::Uri;

use crate::settings::backup::place_settings;

/// Maximum length of a file with a secret key in bytes.
const SECRET_FILE_LEN_MAX: u64 = 4096;

/// Servers outside the cluster, as far as a process uses them.
#[derive(Default)]
pub struct Remotes {
    pub(crate) vault: Option<VaultConfig>,
    pub(crate) tiers: BTreeMap<String, Bucket>,
    /// Places of the backup and the tiers, with their marks.
    pub places: SharedPlaces,
    pub(crate) targets: Targets,
    pub(crate) replication: cairn_replication::Remotes,
    pub(crate) alerts: Channels,
}

impl Remotes {
    /// Creates the clients of all configured servers.
    ///
    /// # Errors
    /// When a setting is invalid, or a file with a key or a certificate cannot be read.
    pub fn all(config: &Config) -> Result<Self> {
        let tiers = tiers(config)?;
        let mut places = place_settings(config, BackupContents::Everything)?;
        places.backup.take_if(|_| config.dev.in_memory);
        Ok(Self {
            tiers,
            places: SharedPlaces::new(places),
            alerts: alerts(config)?,
            ..Self::of_role(Role::Gateway, config)?
        })
    }

    /// Creates the clients that a role uses, so that roles can share their settings without sharing secrets.
    ///
    /// # Errors
    /// When a setting is invalid, or a file with a key or a certificate cannot be read.
    pub fn of_role(role: Role, config: &Config) -> Result<Self> {
        let mut targets = config.targets.clone();
        targets.retain(|name, _| role == Role::Gateway || *name == config.audit.target);
        let common = Self {
            targets: Targets::new(&targets, &SystemClock::shared())?,
            ..Self::default()
        };
        for target in common.targets.iter() {
            tracing::info!(arn = target.arn(), "read the settings of a target");
        }
        let contents = if config.backup.url.is_empty() {
            BackupContents::Everything
        } else {
            BackupContents::Metadata
        };
        Ok(match role {
            Role::Meta => Self {
                vault: vault(config)?,
                tiers: tiers(config)?,
                places: SharedPlaces::new(place_settings(config, contents)?),
                alerts: alerts(config)?,
                ..common
            },
            Role::Gateway => Self {
                vault: vault(config)?,
                replication: replication(config)?,
                ..common
            },
            Role::Storage => common,
        })
    }
}

/// Creates the client of a bucket.
pub(crate) fn bucket(settings: &RemoteBucket) -> Result<Bucket> {
    let address = settings.address()?;
    let client = s3_client(settings, address.endpoint)?;
    Ok(Bucket::new(client, address.bucket, address.prefix))
}

fn alerts(config: &Config) -> Result<Channels> {
    if config.mode().sends_alerts() {
        Ok(Channels::new(config)?)
    } else {
        Ok(Channels::default())
    }
}

fn tiers(config: &Config) -> Result<BTreeMap<String, Bucket>> {
    let tiers = config.tiers.iter();
    tiers
        .map(|(name, settings)| Ok((name.clone(), bucket(settings)?)))
        .collect()
}

fn replication(config: &Config) -> Result<cairn_replication::Remotes> {
    let mut remotes = BTreeMap::new();
    for (name, section) in &config.remotes {
        let settings = &section.server;
        let remote = Remote {
            client: s3_client(settings, settings.server()?)?,
            owners: section.owners.clone(),
            sse_s3: match section.sse_s3.as_str() {
                "always" => Some(true),
                "never" => Some(false),
                _ => None,
            },
        };
        remotes.insert(name.clone(), remote);
    }
    Ok(cairn_replication::Remotes::new(remotes))
}

fn s3_client(settings: &RemoteBucket, endpoint: Uri) -> Result<Client> {
    let section = &settings.section;
    let given = |file: &Path| (!file.as_os_str().is_empty()).then(|| file.to_owned());
    let read = |file: &Path, key: &str| {
        text::read_file(file, SECRET_FILE_LEN_MAX)
            .map(|content| text::trim(&content).to_owned())
            .with_context(|| format!("cannot read {} ({section}.{key})", file.display()))
    };
    let client_of = |url: Uri| -> Result<HttpClient> {
        let client = HttpClient::new(url, &settings.ca_file).with_context(|| needs_ca(section))?;
        if settings.proxy.is_empty() {
            return Ok(client);
        }
        let login = given(&settings.proxy_login_file).map(|file| read(&file, "proxy_login_file"));
        Ok(client.proxied(Proxy {
            url: settings.proxy.parse()?,
            login: login.transpose()?.map(Secret::new),
        }))
    };
    // Another program renews the credentials file and the token file, and may not have written them yet.
    let credentials = if let Some(file) = given(&settings.credentials_file) {
        Credentials::file(file, SystemClock::shared())
    } else if let Some(token_file) = given(&settings.web_identity_token_file) {
        let sts = match settings.sts_address.as_str() {
            "" => endpoint.clone(),
            address => address.parse()?,
        };
        let identity = WebIdentity {
            sts: client_of(sts)?,
            role_arn: settings.role_arn.clone(),
            token_file,
        };
        Credentials::web_identity(identity, SystemClock::shared())
    } else {
        let secret_key = read(&settings.secret_key_file, "secret_key_file")?;
        Credentials::fixed(&settings.access_key, SecretKey::new(secret_key.as_str()))
    };
    let server = Endpoint {
        http: client_of(endpoint)?,
        region: settings.region.clone(),
        credentials,
    };
    Ok(server.client())
}

fn vault(config: &Config) -> Result<Option<VaultConfig>> {
    let section = &config.vault;
    let Some(server) = section.server()? else {
        return Ok(None);
    };
    // An agent may write the file only when Vault is back, and most requests do not need it.
    if let Err(error) = std::fs::File::open(&section.token_file) {
        tracing::warn!(%error, "cannot read vault.token_file; requests that need Vault fail meanwhile");
    }
    Ok(Some(VaultConfig {
        client: HttpClient::new(server, &section.ca_file).with_context(|| needs_ca("vault"))?,
        token_file: section.token_file.clone(),
        mount: section.mount().to_owned(),
        namespace: section.namespace().to_owned(),
    }))
}

fn needs_ca(section: &str) -> String {
    format!("set {section}.ca_file to a PEM file with the CA certificate of the server")
}
