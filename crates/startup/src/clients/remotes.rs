//! Clients of the servers outside the cluster: Vault, the buckets of the cold tiers and of the backup, and the
//! receivers of events, replicas and alerts.
//!
//! Creating a client reads the files of its keys and certificates, which blocks. It does not contact the server,
//! so a process also starts while the server is unavailable. All clients except Vault's follow the store's settings.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_alerts::Channels;
use cairn_backup::histories::{PlaceSettings, SharedPlaces};
use cairn_config::store_wide::Area;
use cairn_config::{Config, RemoteBucket, Role};
use cairn_keys::VaultConfig;
use cairn_policy::SecretKey;
use cairn_remote::{HttpClient, Proxy};
use cairn_replication::Remote;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_runtime::{Mutex, Secret, SystemClock, text, threads};
use cairn_s3_client::{Bucket, Client, Credentials, Endpoint, WebIdentity};
use cairn_status::alerts::TestResult;
use cairn_targets::Targets;
use http::Uri;

use super::live::Live;
use crate::settings::backup::{location, place_settings, tier_locations};

/// Maximum length of a file with a secret key in bytes.
const SECRET_FILE_LEN_MAX: u64 = 4096;

/// Servers outside the cluster, as far as a process uses them. Clones share their clients.
#[derive(Clone, Default)]
pub struct Remotes {
    pub(crate) vault: Option<VaultConfig>,
    pub(crate) places: Live<Places>,
    pub(crate) targets: Targets,
    pub(crate) replication: cairn_replication::Remotes,
    pub(crate) alerts: Live<Channels>,
    /// Deliveries of the last trial of new channels, which wait for the sender that uses those channels.
    pub(crate) tried_channels: Arc<Mutex<Vec<TestResult>>>,
}

/// Backup and cold tiers of a process with metadata.
#[derive(Clone, Default)]
pub(crate) struct Places {
    /// Places with their marks.
    pub(crate) shared: SharedPlaces,
    /// Source of `shared`.
    pub(crate) settings: PlaceSettings,
    pub(crate) tiers: BTreeMap<String, Bucket>,
    /// Settings whose `[backup]` applies.
    pub(crate) backup_config: Arc<Config>,
}

impl Places {
    fn new(config: &Config, settings: PlaceSettings) -> Result<Self> {
        Ok(Self {
            shared: SharedPlaces::new(settings.clone()),
            settings,
            tiers: tiers(config)?,
            backup_config: Arc::new(config.clone()),
        })
    }

    /// Returns these places with the backup or the tiers of `config`.
    fn with_area(mut self, area: Area, config: Config) -> Result<Self> {
        if area == Area::Backup {
            self.settings.backup = location(&config.backup)?.filter(|_| !config.dev.in_memory);
            self.backup_config = Arc::new(config);
        } else {
            self.settings.tiers = tier_locations(&config)?;
            self.tiers = tiers(&config)?;
        }
        self.shared = SharedPlaces::new(self.settings.clone());
        Ok(self)
    }
}

impl Remotes {
    /// Creates the clients of all configured servers.
    ///
    /// # Errors
    /// When a setting is invalid, or a file with a key or a certificate cannot be read.
    pub fn all(config: &Config) -> Result<Self> {
        let mut places = place_settings(config)?;
        places.backup.take_if(|_| config.dev.in_memory);
        Ok(Self {
            places: Live::new(Places::new(config, places)?),
            alerts: Live::new(alerts(config)?),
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
        for target in common.targets.list() {
            tracing::info!(arn = target.arn(), "read the settings of a target");
        }
        Ok(match role {
            Role::Meta => Self {
                vault: vault(config)?,
                places: Live::new(Places::new(config, place_settings(config)?)?),
                alerts: Live::new(alerts(config)?),
                ..common
            },
            Role::Gateway => Self {
                vault: vault(config)?,
                replication: cairn_replication::Remotes::new(replication(config)?),
                ..common
            },
            Role::Storage => common,
        })
    }

    /// Returns the present places of the backup and the tiers.
    pub fn places(&self) -> SharedPlaces {
        self.places.get().shared
    }

    /// Returns the present cold tiers, by name.
    pub fn tiers(&self) -> BTreeMap<String, Bucket> {
        self.places.get().tiers
    }

    /// Replaces the clients of an area by those of `config`, and restarts the work that depends on them. After an error,
    /// the former clients stay.
    pub(crate) async fn replace(&self, area: Area, config: Config) -> Result<()> {
        match area {
            Area::Backup | Area::Tiers => {
                let former = self.places.get();
                let places =
                    threads::spawn_blocking(move || former.with_area(area, config)).await??;
                self.places.replace(places).await;
            }
            Area::Alerts => {
                let channels = threads::spawn_blocking(move || alerts(&config)).await??;
                self.alerts.replace(channels).await;
            }
            Area::Remotes => {
                let remotes = threads::spawn_blocking(move || replication(&config)).await??;
                self.replication.replace(remotes);
            }
            Area::Targets => {
                let open = move || Targets::new(&config.targets, &SystemClock::shared());
                self.targets.replace(&threads::spawn_blocking(open).await??);
            }
        }
        Ok(())
    }
}

/// Creates the client of a bucket.
pub(crate) fn bucket(settings: &RemoteBucket) -> Result<Bucket> {
    let address = settings.address()?;
    let client = s3_client(settings, address.endpoint)?;
    Ok(Bucket::new(client, address.bucket, address.prefix))
}

pub(crate) fn alerts(config: &Config) -> Result<Channels> {
    if config.mode().sends_alerts() {
        Ok(Channels::new(config)?)
    } else {
        Ok(Channels::default())
    }
}

pub(crate) fn tiers(config: &Config) -> Result<BTreeMap<String, Bucket>> {
    let tiers = config.tiers.iter();
    tiers
        .map(|(name, settings)| Ok((name.clone(), bucket(settings)?)))
        .collect()
}

fn replication(config: &Config) -> Result<BTreeMap<String, Remote>> {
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
    Ok(remotes)
}

pub(crate) fn s3_client(settings: &RemoteBucket, endpoint: Uri) -> Result<Client> {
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
        let secret_key = match settings.secret_key.get() {
            Some(secret_key) => secret_key.to_owned(),
            None => read(&settings.secret_key_file, "secret_key_file")?,
        };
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
    let remedy =
        format!("set {section}.ca_file to a PEM file with the CA certificate of the server");
    if section == Area::Backup.section() {
        return format!("{remedy}{}", CommandLineNote("--ca-file, for a restore"));
    }
    remedy
}
