//! Keys of the root user: from Cairn's own variables, from aliases, or the well-known defaults.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use cairn_policy::AccessKey;
use cairn_runtime::{Secret, atomic_file, random, text};

use crate::aliases::{KeyNames, variables_file};
use crate::{Aliases, Config, ConfigError, Environment, installed};

/// Default value of both the access key and the secret key in `cairn dev`.
const DEV_KEY: &str = "cairnadmin";

/// Default keys of other S3 servers. Each is both an access key and its secret key.
const OTHER_DEFAULT_KEYS: [&str; 3] = ["minioadmin", "rustfsadmin", "test"];

const OWN_NAMES: KeyNames = KeyNames {
    access_key: "CAIRN_ROOT_ACCESS_KEY",
    secret_key: "CAIRN_ROOT_SECRET_KEY",
    are_shared: false,
};

/// Minimum length of `CAIRN_ROOT_SECRET_KEY`. Aliases may have shorter secret keys, such as `test`.
const OWN_SECRET_LEN_MIN: usize = 8;

/// Maximum length of a secret key.
const SECRET_LEN_MAX: usize = 256;

/// Maximum length of a key file in bytes.
const FILE_LEN_MAX: u64 = 4096;

/// Name of the file with generated keys in the state directory.
const GENERATED_FILE: &str = "root-keys.env";

/// Directory in which Docker and Podman mount secrets.
const SECRETS_DIRECTORY: &str = "/run/secrets";

/// Access key and secret key that sign requests as the root user.
#[derive(Debug, Clone)]
pub struct RootCredentials {
    /// Access key id.
    pub access_key: String,
    /// Secret from which signatures are derived.
    pub secret_key: Secret<String>,
    /// Name of the variable or option that set the secret key; `None` for default keys.
    source: Option<&'static str>,
}

/// All key pairs of the root user.
#[derive(Debug, Clone)]
pub struct RootKeys {
    /// The configured pair, or `cairnadmin` if none is configured.
    pub primary: RootCredentials,
    /// Additional pairs, which `cairn dev` accepts only if no pair is configured.
    pub further: Vec<RootCredentials>,
    /// File that has the primary pair, if `cairn serve` has generated it.
    pub file: Option<PathBuf>,
}

impl RootCredentials {
    /// Whether this pair is the published default of Cairn or of another S3 server.
    pub fn is_well_known(&self) -> bool {
        Self::is_well_known_pair(&self.access_key, self.secret_key.expose())
    }

    /// Like `is_well_known`, for the keys of any user.
    pub fn is_well_known_pair(access_key: &str, secret_key: &str) -> bool {
        secret_key == access_key && Self::well_known_keys().any(|key| key == access_key)
    }

    /// Returns the published defaults. Each is both an access key and its secret key.
    pub fn well_known_keys() -> impl Iterator<Item = &'static str> {
        OTHER_DEFAULT_KEYS.into_iter().chain([DEV_KEY])
    }

    /// Whether no variable, option or file has set this pair.
    pub const fn is_default(&self) -> bool {
        self.source.is_none()
    }

    /// Returns the pairs that servers of this machine keep in files, as far as this user can read them. Blocks.
    pub fn in_local_files(config: &Config) -> Vec<Self> {
        let files = Self::local_files(config).into_iter();
        files
            .filter_map(|file| read_pair_file(&file).ok())
            .collect()
    }

    /// Returns the files in which servers of this machine may keep their pairs.
    pub fn local_files(config: &Config) -> Vec<PathBuf> {
        let generated = config
            .state_directory()
            .map(|state| state.join(GENERATED_FILE));
        let of_cluster = [PathBuf::from(installed::CLUSTER_KEYS_FILE)];
        let files = of_cluster.into_iter().chain(generated);
        files.chain([installed::KEYS_FILE.into()]).collect()
    }

    /// Reads a file in the form of `root-keys.env`. Blocks.
    ///
    /// # Errors
    /// When the file cannot be read, or has no valid pair.
    pub fn read(file: &Path) -> std::io::Result<Self> {
        read_pair_file(file).map_err(std::io::Error::other)
    }

    /// Like `read`, but first generates the file if it is missing. Blocks.
    ///
    /// # Errors
    /// Also when the file cannot be written.
    pub fn read_or_generate(file: &Path) -> std::io::Result<Self> {
        generate_unless_exists(&file.with_file_name(""), file)?;
        Self::read(file)
    }

    /// Returns the name of the alias that set the secret key, or `None` if no alias set it.
    pub fn alias(&self) -> Option<&'static str> {
        self.source.filter(|name| *name != OWN_NAMES.secret_key)
    }

    fn well_known(key: &str) -> Self {
        Self {
            access_key: key.to_owned(),
            secret_key: Secret::new(key.to_owned()),
            source: None,
        }
    }
}

impl RootKeys {
    /// Returns the keys of `cairn dev`. The first pair that is set wins: options of other servers, then Cairn's
    /// own variables, then aliases. If none is set, all well-known pairs are accepted. Blocks.
    ///
    /// # Errors
    /// When the winning pair is incomplete, empty or malformed. Otherwise, a secret that failed to load would
    /// make the server accept the well-known pairs.
    pub fn of_dev(
        config: &Config,
        environment: &Environment,
        aliases: &Aliases,
    ) -> Result<Self, ConfigError> {
        let read_alias = |names| read_pair(names, 1, |name| aliases.raw(name));
        let is_for_clients =
            |names: &KeyNames| names.are_shared && !config.mode.owns_shared_variables();
        let variables = KeyNames::of_variables().filter(|names| !is_for_clients(names));
        let configured = KeyNames::of_flags()
            .map(read_alias)
            .chain([read_own_pair(environment)])
            .chain(variables.map(read_alias))
            .find_map(Result::transpose);
        if let Some(primary) = configured.transpose()? {
            return Ok(Self::only(primary));
        }
        let mut keys = Self::only(RootCredentials::well_known(DEV_KEY));
        let of_clients = KeyNames::of_variables().filter(is_for_clients);
        let of_clients = of_clients.filter_map(|names| read_alias(names).ok().flatten());
        for pair in of_clients.chain(OTHER_DEFAULT_KEYS.map(RootCredentials::well_known)) {
            if keys.all().all(|known| known.access_key != pair.access_key) {
                keys.further.push(pair);
            }
        }
        Ok(keys)
    }

    /// Returns the keys of `cairn serve`: the configured ones, or else those in the state directory, which the first
    /// call generates. Blocks.
    ///
    /// # Errors
    /// When the keys are malformed or well known, or their file cannot be used.
    pub fn of_serve(config: &Config, environment: &Environment) -> Result<Self, ConfigError> {
        let keys = if let Some(pair) = read_own_pair(environment)? {
            Self::only(pair)
        } else {
            let unusable = |reason: String| {
                let reason = format!(
                    "cannot keep the root keys ({reason}): name another directory, or set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY"
                );
                ConfigError::value("serve.state_directory", reason)
            };
            let state = config
                .state_directory()
                .ok_or_else(|| unusable("the user has no home directory".to_owned()))?;
            let file = state.join(GENERATED_FILE);
            generate_unless_exists(&state, &file)
                .map_err(|error| unusable(format!("{}: {error}", file.display())))?;
            let keys = Self::only(read_pair_file(&file).map_err(unusable)?);
            Self {
                file: Some(file),
                ..keys
            }
        };
        if keys.primary.is_well_known() {
            let reason = "`cairn serve` refuses well-known keys: choose your own, or set none to get random ones";
            return Err(ConfigError::named(OWN_NAMES.secret_key, reason));
        }
        Ok(keys)
    }

    /// Returns the keys of a cluster. Blocks.
    ///
    /// # Errors
    /// When the keys are not set or malformed, or one of them is the default key of `cairn dev`. In a
    /// container, the default keys of other S3 servers are rejected too.
    pub fn of_cluster(config: &Config, environment: &Environment) -> Result<Self, ConfigError> {
        let is_forbidden = |pair: &RootCredentials| {
            pair.access_key == DEV_KEY
                || pair.secret_key.expose() == DEV_KEY
                || (config.dev.container && pair.is_well_known())
        };
        match read_own_pair(environment)? {
            Some(pair) if !is_forbidden(&pair) => Ok(Self::only(pair)),
            _ => Err(ConfigError::named(
                OWN_NAMES.access_key,
                "set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY to your own keys, the same for all processes of the cluster",
            )),
        }
    }

    /// Returns the files that may have the secret key. Blocks.
    pub fn files(&self, environment: &Environment) -> Vec<PathBuf> {
        let named = environment.get("ROOT_SECRET_KEY_FILE");
        let named = named.map(|typed| key_file_path(Path::new(text::unquote(typed))));
        let of_package = environment
            .get("ROOT_SECRET_KEY")
            .map(|_| installed::KEYS_FILE.into());
        [self.file.clone(), named, of_package]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the primary pair, followed by the additional ones.
    pub fn all(&self) -> impl Iterator<Item = &RootCredentials> {
        [&self.primary].into_iter().chain(&self.further)
    }

    /// Warns about well-known keys, and about spaces or quotes around the secret key.
    pub fn log_warnings(&self) {
        if self.primary.is_well_known() {
            let pairs = self.all().filter(|pair| pair.is_well_known());
            let pairs: Vec<String> = pairs
                .map(|pair| format!("{0}/{0}", pair.access_key))
                .collect();
            tracing::warn!(
                "using the default keys {}: they give full access to every client with a loopback or private address, \
                 and to no other; set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY to your own keys",
                pairs.join(", ")
            );
        }
        let secret_key = self.primary.secret_key.expose();
        if let Some(name) = self.primary.source
            && text::unquote(secret_key) != secret_key
        {
            tracing::warn!("{name} has spaces or quotes around it: they count as part of it");
        }
    }

    const fn only(primary: RootCredentials) -> Self {
        Self {
            primary,
            further: Vec::new(),
            file: None,
        }
    }
}

fn generate_unless_exists(directory: &Path, file: &Path) -> std::io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    // Two servers of one user may start at the same time.
    let lock = std::fs::File::open(directory)?;
    lock.lock()?;
    if file.try_exists()? {
        return Ok(());
    }
    let KeyNames {
        access_key,
        secret_key,
        ..
    } = OWN_NAMES;
    let id = random::u64();
    let secret = random::u128();
    atomic_file::write(
        file,
        0o600,
        format!("{access_key}=root{id:016x}\n{secret_key}={secret:032x}\n"),
    )
}

fn read_pair_file(file: &Path) -> Result<RootCredentials, String> {
    let variables = variables_file::read(file)?;
    let look_up = |name: &str| Some(variables.iter().rfind(|one| one.0 == name)?.1.as_str());
    let pair = read_pair(OWN_NAMES, OWN_SECRET_LEN_MIN, look_up);
    pair.map_err(|error| format!("{}: {error}", file.display()))?
        .ok_or_else(|| format!("{} has no keys", file.display()))
}

fn read_own_pair(environment: &Environment) -> Result<Option<RootCredentials>, ConfigError> {
    read_pair(OWN_NAMES, OWN_SECRET_LEN_MIN, |name| environment.raw(name))
}

/// Reads and checks a pair of keys. Returns `None` if neither key is set. `look_up` returns the value of a
/// variable or option.
fn read_pair<'a>(
    names: KeyNames,
    secret_len_min: usize,
    look_up: impl Fn(&str) -> Option<&'a str>,
) -> Result<Option<RootCredentials>, ConfigError> {
    let incomplete = |missing, present| {
        ConfigError::named(missing, format!("must be set together with {present}"))
    };
    let access_key = read_key(names.access_key, &look_up)?;
    let (access_key, secret_key) = match (access_key, read_key(names.secret_key, &look_up)?) {
        (None, None) => return Ok(None),
        (Some(_), None) => return Err(incomplete(names.secret_key, names.access_key)),
        (None, Some(_)) => return Err(incomplete(names.access_key, names.secret_key)),
        (Some(access_key), Some(secret_key)) => (access_key, secret_key),
    };
    // Spaces or quotes may be a real part of a secret key. They are removed only if the access key is invalid
    // as typed, which suggests that a `.env` file added them to both values.
    let (access_key, secret_key) = match AccessKey::parse(&access_key) {
        Ok(_) => (access_key.as_str(), secret_key.as_str()),
        Err(_) => (text::unquote(&access_key), text::unquote(&secret_key)),
    };
    if let Err(error) = AccessKey::parse(access_key) {
        return Err(ConfigError::named(names.access_key, error.to_string()));
    }
    if !(secret_len_min..=SECRET_LEN_MAX).contains(&secret_key.len()) {
        let reason = format!("must have {secret_len_min} to {SECRET_LEN_MAX} characters");
        return Err(ConfigError::named(names.secret_key, reason));
    }
    Ok(Some(RootCredentials {
        access_key: access_key.to_owned(),
        secret_key: Secret::new(secret_key.to_owned()),
        source: Some(names.secret_key),
    }))
}

/// Returns the value of the variable `name`, or the content of the file that `<name>_FILE` names.
fn read_key<'a>(
    name: &str,
    look_up: impl Fn(&str) -> Option<&'a str>,
) -> Result<Option<String>, ConfigError> {
    let file_variable = format!("{name}_FILE");
    let invalid = |reason: String| ConfigError::named(&file_variable, reason);
    let value = look_up(name);
    let file = look_up(&file_variable).map(text::unquote);
    // Docker Compose passes unset variables as empty ones, so one form may be empty if the other is set.
    match (value, file) {
        (_, None) | (Some(_), Some("")) => Ok(value.map(str::to_owned)),
        (None, Some("")) => Err(invalid("must not be empty".to_owned())),
        (None | Some(""), Some(file)) => {
            let path = key_file_path(Path::new(file));
            let content = text::read_file(&path, FILE_LEN_MAX)
                .map_err(|error| invalid(format!("cannot read {}: {error}", path.display())))?;
            Ok(Some(text::trim(&content).to_owned()))
        }
        (Some(_), Some(_)) => Err(invalid(format!("{name} is set too: remove one of them"))),
    }
}

/// Returns the files that the `…_FILE` variables of the root keys name. Blocks.
pub(super) fn named_files(environment: &Environment, aliases: &Aliases) -> Vec<PathBuf> {
    let pairs = KeyNames::of_variables().chain([OWN_NAMES]);
    let names = pairs.flat_map(|names| [names.access_key, names.secret_key]);
    let path_in = |name: &str| {
        let variable = format!("{name}_FILE");
        let typed = environment.raw(&variable).or(aliases.raw(&variable))?;
        Some(key_file_path(Path::new(text::unquote(typed))))
    };
    names.filter_map(path_in).collect()
}

/// Returns the path of a key file. As in MinIO, a relative path may also be the name of a Docker secret.
fn key_file_path(typed: &Path) -> PathBuf {
    let secret = Path::new(SECRETS_DIRECTORY).join(typed);
    if !typed.exists() && secret.exists() {
        secret
    } else {
        typed.to_owned()
    }
}
