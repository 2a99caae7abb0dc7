//! The server to recover: the installed service, or one that the operator starts. All functions block.

use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin_api::status::ClusterStatus;
use cairn_cli::arguments::{RecoverArguments, ServerArguments};
use cairn_cli::configure::load_for_serve;
use cairn_cli::local_server::local_address;
use cairn_config::installed::{CLUSTER_DIRECTORY, CONFIG_FILE};
use cairn_config::{Config, Environment};
use cairn_crypto::MasterKey;
use cairn_runtime::{SystemClock, text};
use cairn_startup::keys::master_key::read_key_file;
use cairn_startup::system::paths::canonical;
use cairn_storage::disk::posix::{DirectoryError, PosixDisk};
use cairn_types::mode::Mode;
use rustix::process::geteuid;

use super::ca_file::CaFile;
use crate::directories::ellipsis::expand_all;
use crate::directories::{DISK, with_added};
use crate::service::admin::{LocalAdmin, OwnProgram};
use crate::service::settings::ServiceSettings;
use crate::service::system::{self, ServiceUser};

/// Time for which a server that starts or stops may take to respond or to end.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(45);

/// Interval at which such a server is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Maximum length of the file with a bucket's secret key, in bytes.
const SECRET_LEN_MAX: u64 = 4096;

/// Settings and user of a single server.
pub(super) struct Server<'a> {
    pub(super) arguments: &'a RecoverArguments,
    /// Settings of `cairn serve`, with expanded directories without links.
    pub(super) config: Config,
    pub(super) environment: Environment,
    /// Configuration file, if there is one.
    file: Option<PathBuf>,
    /// User of the service; `None` for a server that the operator starts.
    user: Option<ServiceUser>,
    /// Keys in the operator's file, which the service's user may be unable to read.
    pub(super) key_copy: Option<Vec<MasterKey>>,
    /// Secret key for the bucket of the backup.
    pub(super) secret_key: Option<String>,
    /// Private CA of that bucket's server.
    pub(super) ca_file: Option<CaFile>,
}

/// State of the server's process.
pub(super) enum Activity {
    Stopped,
    /// The server runs, but the request for its status fails with this error.
    Silent(anyhow::Error),
    Serving(Box<ClusterStatus>),
}

impl<'a> Server<'a> {
    /// Returns `None` if the arguments and the machine show no files of a single server, as in a cluster.
    pub(super) fn find(arguments: &'a RecoverArguments) -> Result<Option<Self>> {
        let options = &arguments.server;
        let environment = Environment::of_process()?;
        let is_named = !options.directories.is_empty() || options.config.is_some();
        let is_elsewhere = arguments.cluster.is_some()
            || environment.get("CLUSTER").is_some()
            || options.console_address.is_some()
            || Path::new(CLUSTER_DIRECTORY).exists();
        if is_elsewhere && !is_named {
            return Ok(None);
        }
        let installed = Some(PathBuf::from(CONFIG_FILE))
            .filter(|file| options.directories.is_empty() && file.exists());
        let file = options.config.clone().or_else(|| installed.clone());
        if installed.is_some() && file == installed && system::is_installed() {
            return Self::service(arguments).map(Some);
        }
        if !Config::load(file.as_deref(), &environment)?
            .cluster
            .members
            .is_empty()
        {
            return Ok(None);
        }
        let options = ServerArguments {
            config: file.clone(),
            ..options.clone()
        };
        let config = load_for_serve(&options, &environment);
        // The image names a directory in a variable, also for the roles of a cluster.
        let holds_store = |config: &Config| {
            config
                .data_directories()
                .iter()
                .any(|path| path.join(DISK).exists())
        };
        let is_meant = is_named
            || file.is_some()
            || arguments.from.is_some()
            || config.as_ref().is_ok_and(holds_store);
        is_meant
            .then(|| Self::new(arguments, config?, environment, file))
            .transpose()
    }

    fn service(arguments: &'a RecoverArguments) -> Result<Self> {
        ensure!(
            geteuid().is_root(),
            "recovering the service needs root: use `sudo cairn recover`, or name the directories of your own server"
        );
        let settings = ServiceSettings::read()?;
        let mut config = settings.effective;
        config.set_mode(Mode::Serve)?;
        let copy = arguments.server.master_key_file.as_deref();
        let copy_ca = |file: &Path| CaFile::copied(file, Path::new(CONFIG_FILE));
        Ok(Self {
            user: Some(ServiceUser::find_or_create()?),
            ca_file: arguments.ca_file.as_deref().map(copy_ca).transpose()?,
            key_copy: copy.map(read_key_file).transpose()?,
            ..Self::new(
                arguments,
                config,
                settings.environment,
                Some(CONFIG_FILE.into()),
            )?
        })
    }

    fn new(
        arguments: &'a RecoverArguments,
        mut config: Config,
        environment: Environment,
        file: Option<PathBuf>,
    ) -> Result<Self> {
        let resolve = |typed: &[PathBuf]| {
            anyhow::Ok(
                expand_all(typed)?
                    .iter()
                    .map(|path| canonical(path))
                    .collect(),
            )
        };
        config.set_data_directories(resolve(config.data_directories())?);
        config.serve.meta_directories = resolve(&config.serve.meta_directories)?;
        let read_secret = |file: &Path| {
            let content = text::read_file(file, SECRET_LEN_MAX);
            let content = content.with_context(|| format!("cannot read {}", file.display()))?;
            anyhow::Ok(text::trim(&content).to_owned())
        };
        Ok(Self {
            arguments,
            config,
            environment,
            file,
            user: None,
            key_copy: None,
            ca_file: arguments
                .ca_file
                .as_deref()
                .map(CaFile::named)
                .transpose()?,
            secret_key: arguments
                .secret_key_file
                .as_deref()
                .map(read_secret)
                .transpose()?,
        })
    }

    pub(super) const fn is_service(&self) -> bool {
        self.user.is_some()
    }

    /// Runs `work` as the user of the server, so that the server can use the files that it creates.
    pub(super) fn act<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        match &self.user {
            Some(user) => user.act(work),
            None => work(),
        }
    }

    /// Creates a directory for the server, if it is missing.
    pub(super) fn create_directory(&self, path: &Path) -> Result<()> {
        match &self.user {
            Some(user) => user.give_directory(path),
            None => fs::create_dir_all(path)
                .with_context(|| format!("cannot create {}", path.display())),
        }
    }

    /// Fails if the store has files of another user, which would look lost, or get neighbours that it cannot use.
    pub(super) fn check_owner(&self) -> Result<()> {
        let own = self
            .user
            .as_ref()
            .map_or(geteuid().as_raw(), |user| user.user);
        let advice = if self.is_service() {
            "give it to the service with `chown -R cairn:`"
        } else {
            "run this command as the user of the server, or for the service as `sudo cairn recover` without directories"
        };
        for directory in self.configured_directories() {
            let mut paths = vec![directory.join(DISK), directory.join("meta")];
            if own == 0 {
                paths.push(directory.clone());
            }
            for path in paths {
                let is_foreign = match fs::metadata(&path) {
                    Ok(found) => found.uid() != own,
                    Err(error) => error.kind() == ErrorKind::PermissionDenied,
                };
                ensure!(
                    !is_foreign,
                    "{} belongs to another user: {advice}",
                    directory.display()
                );
            }
        }
        Ok(())
    }

    /// Returns the directories that the settings name.
    pub(super) fn configured_directories(&self) -> impl Iterator<Item = &PathBuf> {
        let data = self.config.data_directories().iter();
        data.chain(&self.config.serve.meta_directories)
    }

    /// Returns this program with the variables of the server.
    pub(super) fn program(&self) -> OwnProgram {
        OwnProgram {
            inherits_variables: !self.is_service(),
            variables: self.environment.pairs().to_vec(),
        }
    }

    /// Returns the option that names the configuration file, if there is one.
    pub(super) fn config_option(&self) -> Vec<OsString> {
        let file = self.file.iter();
        file.flat_map(|file| ["--config".into(), file.into()])
            .collect()
    }

    /// Returns the console of the server at its usual address.
    pub(super) fn admin(&self) -> LocalAdmin {
        let mut options = self.config_option();
        let console = local_address(self.config.console.address);
        options.push(format!("--console-address={console}").into());
        let program = self.program();
        LocalAdmin { program, options }
    }

    /// Finds out whether the server runs. Waits for one that starts or stops.
    pub(super) fn observe(&self) -> Result<Activity> {
        let clock = SystemClock::shared();
        let deadline = clock.monotonic() + SETTLE_TIMEOUT;
        let directories = if self.is_service() {
            Vec::new()
        } else {
            with_added(&self.config)
        };
        let is_locked = |path: &PathBuf| {
            matches!(
                PosixDisk::open(&path.join(DISK)),
                Err(DirectoryError::Locked)
            )
        };
        while directories.iter().any(is_locked) || (self.is_service() && system::is_running()?) {
            match self.admin().status() {
                Ok(status) if self.is_own(&status) => {
                    return Ok(Activity::Serving(Box::new(status)));
                }
                Ok(_) => bail!(
                    "another server responds at {}: name the console of this one with --console-address, or stop it",
                    self.config.console.address
                ),
                Err(error) if clock.monotonic() > deadline => return Ok(Activity::Silent(error)),
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
        Ok(Activity::Stopped)
    }

    /// Stops the service, also one that fails again and again. Returns whether it was active.
    pub(super) fn stop_service(&self) -> Result<bool> {
        let is_active = self.is_service() && system::is_active()?;
        if is_active {
            system::systemctl(&["stop", "cairn"])?;
        }
        Ok(is_active)
    }

    /// Starts the service, and waits until it is ready.
    pub(super) fn start_service(&self) -> Result<()> {
        system::start()?;
        system::wait_until_ready(&self.admin())
    }

    fn is_own(&self, status: &ClusterStatus) -> bool {
        let mut used = status.server.iter().flat_map(|server| &server.directories);
        self.is_service()
            || used.any(|one| {
                self.configured_directories()
                    .any(|own| *own == Path::new(&one.path))
            })
    }
}

/// Returns the console of the store that `cairn admin` would call with the same options.
pub(super) fn running_store(arguments: &RecoverArguments) -> LocalAdmin {
    let console = arguments.server.console_address;
    let named: [(&str, Option<OsString>); 3] = [
        ("--cluster", arguments.cluster.clone().map(Into::into)),
        ("--config", arguments.server.config.clone().map(Into::into)),
        (
            "--console-address",
            console.map(|address| address.to_string().into()),
        ),
    ];
    let options = named
        .into_iter()
        .filter_map(|(name, value)| Some([name.into(), value?]));
    LocalAdmin {
        program: OwnProgram {
            inherits_variables: true,
            variables: Vec::new(),
        },
        options: options.flatten().collect(),
    }
}
