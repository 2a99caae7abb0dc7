//! Target of the load: an existing endpoint, or a server that is started for the benchmark.

use std::net::SocketAddr;
use std::time::Duration;

use cairn_cluster_tests::description::{Description, DescriptionError};
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection;
use cairn_dev_tests::metrics::Scrape;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, StartError};
use cairn_dev_tests::sign::Signer;

use crate::args::{Signing, TargetArgs};

/// Timeout for one request, long enough for a 64 MiB upload to a slow disk.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(5);
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

/// Endpoint and its client. Dropping the target stops the server that it started, if any.
#[derive(Debug)]
pub(crate) struct Target {
    client: S3Client,
    // Consoles of all processes, for their metrics.
    consoles: Vec<SocketAddr>,
    // Dropped in this order: the server, then its directories.
    _server: Option<Server>,
    _scratch: Option<Scratch>,
}

/// Failure to find or start the target.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TargetError {
    #[error("--endpoint {0:?}: must start with http://, or with https:// if --ca-file is given")]
    Scheme(String),
    #[error("read --ca-file: {0}")]
    CaFile(#[source] std::io::Error),
    #[error("{0} is missing: set the option or the environment variable")]
    Credentials(&'static str),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Cluster(#[from] DescriptionError),
    #[error("--cluster: no such file")]
    NoCluster,
}

impl Target {
    /// Uses the given endpoint or cluster. If none is given, starts a server and waits until it is ready.
    pub(crate) fn new(args: &TargetArgs) -> Result<Self, TargetError> {
        match (&args.endpoint, &args.cluster) {
            (Some(url), _) => Self::existing(args, url),
            (None, Some(file)) => Ok(Self::cluster(args, &Description::read(file)?)),
            (None, None) => Self::start_server(args),
        }
    }

    /// Creates a target that uses all gateways of a cluster in turn.
    pub(crate) fn cluster(args: &TargetArgs, description: &Description) -> Self {
        let processes = description.processes.iter();
        Self {
            client: configured(description.spread_client(), args),
            consoles: processes.map(|process| process.admin).collect(),
            _server: None,
            _scratch: None,
        }
    }

    fn existing(args: &TargetArgs, urls: &str) -> Result<Self, TargetError> {
        let prefix = if args.ca_file.is_some() {
            "https://"
        } else {
            "http://"
        };
        let host = |url: &str| match url.strip_prefix(prefix) {
            Some(host) => Ok(host.trim_end_matches('/').to_owned()),
            None => Err(TargetError::Scheme(url.to_owned())),
        };
        let hosts = urls.split(',').map(host).collect::<Result<_, _>>()?;
        let credential = |existing: &Option<String>, name: &'static str| {
            let from_environment = || std::env::var(name).ok();
            existing.clone().or_else(from_environment).ok_or(name)
        };
        let signer = Signer {
            access_key: credential(&args.access_key, "AWS_ACCESS_KEY_ID")
                .map_err(TargetError::Credentials)?,
            secret_key: credential(&args.secret_key, "AWS_SECRET_ACCESS_KEY")
                .map_err(TargetError::Credentials)?,
            region: args.region.clone(),
        };
        let mut client = S3Client::with_hosts(hosts, signer);
        if let Some(ca_file) = &args.ca_file {
            client = client.with_https(ca_file).map_err(TargetError::CaFile)?;
        }
        Ok(Self {
            client: configured(client, args),
            consoles: args.console.into_iter().collect(),
            _server: None,
            _scratch: None,
        })
    }

    fn start_server(args: &TargetArgs) -> Result<Self, TargetError> {
        let (scratch, options) = options(args);
        let server = Server::try_start(&options)?;
        Ok(Self {
            client: configured(server.client(), args),
            consoles: vec![options.console],
            _server: Some(server),
            _scratch: Some(scratch),
        })
    }

    /// Client of the target; clones share its connections.
    pub(crate) fn client(&self) -> &S3Client {
        &self.client
    }

    /// Fetches the current metrics of all processes that respond; `None` if none responds.
    pub(crate) fn scrape(&self) -> Option<Scrape> {
        let scrapes = self.consoles.iter().filter_map(|console| {
            let response = connection::fetch(*console, "/metrics", SCRAPE_TIMEOUT).ok()?;
            (response.status == 200).then(|| Scrape::parse(&response.text()))
        });
        let scrapes: Vec<Scrape> = scrapes.collect();
        (!scrapes.is_empty()).then(|| Scrape::merged(scrapes))
    }
}

/// Creates options for a server, and its scratch directory.
pub(crate) fn options(args: &TargetArgs) -> (Scratch, Options) {
    let scratch = Scratch::new("bench");
    let disks = match &args.data {
        Some(data) => (1..=args.disks)
            .map(|number| data.join(format!("disk{number}")))
            .collect(),
        None => scratch.disks(usize::from(args.disks)),
    };
    let mut options = Options::new(&scratch, disks);
    options.environment.clone_from(&args.environment);
    (scratch, options)
}

/// Configures a client for measurements.
pub(crate) fn configured(client: S3Client, args: &TargetArgs) -> S3Client {
    let client = client.with_timeout(REQUEST_TIMEOUT);
    match args.sign {
        Signing::None => client.with_unsigned_bodies(),
        Signing::Body => client,
        Signing::Chunks => client.with_signed_chunks(),
    }
}
