//! Initial contents of a server: default buckets, provisioning files, init scripts and fault rules.

use std::path::{Path, PathBuf};

use anyhow::Result;
use cairn_config::Config;
use cairn_config::values::{self, DefaultBucket};
use cairn_gateway::faults::Rule;
use cairn_gateway::is_reserved_bucket_name;
use cairn_provisioning::Provisioner;

use super::init_directory::{InitDirectory, localstack_scripts};
use crate::directories::foreign_empty_directories;
use crate::test_controls;

/// Users, buckets, scripts and fault rules that a server applies before it reports that it is ready.
pub(super) struct Setup {
    pub(super) provisioner: Provisioner,
    /// Init scripts, in the order in which they run.
    pub(super) scripts: Vec<PathBuf>,
    /// Scripts of `LocalStack`, which run after the init scripts and may fail.
    pub(super) localstack_scripts: Vec<PathBuf>,
    pub(super) faults: Vec<Rule>,
}

impl Setup {
    /// Reads and checks all files that the configuration names. Blocks.
    pub(super) fn read(config: &Config) -> Result<Self> {
        let init = InitDirectory::read(config)?;
        let named = configured(config.server_provision_file()).map(Path::to_owned);
        let files: Vec<PathBuf> = named.into_iter().chain(init.provisioning_files).collect();
        let faults = configured(&config.dev.faults_file).map(test_controls::read_faults);
        Ok(Self {
            provisioner: Provisioner::read(
                files,
                default_buckets(config),
                config.s3.dialect.into(),
            )?,
            scripts: init.scripts,
            localstack_scripts: localstack_scripts(config),
            faults: faults.transpose()?.unwrap_or_default(),
        })
    }
}

fn configured(path: &Path) -> Option<&Path> {
    Some(path).filter(|path| !path.as_os_str().is_empty())
}

/// Returns the buckets in `dev.default_buckets`, and in drop-in mode those that were prepared with `mkdir`.
fn default_buckets(config: &Config) -> Vec<DefaultBucket> {
    let parse = |typed: &String| values::default_bucket(typed).ok();
    let mut buckets: Vec<DefaultBucket> = config
        .dev
        .default_buckets
        .iter()
        .filter_map(parse)
        .collect();
    if config.mode().creates_buckets_from_directories()
        && !config.dev.in_memory
        && let Some(first) = config.data_directories().first()
    {
        let mut names = foreign_empty_directories(first);
        names.retain(|name| !name.contains(':') && !is_reserved_bucket_name(name));
        buckets.extend(names.iter().filter_map(parse));
    }
    buckets
}
