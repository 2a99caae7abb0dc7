//! State of the console in one process.

use std::sync::Arc;

use cairn_admin::Admin;
use cairn_cluster_client::{Buckets, MetaClient};
use cairn_federation::Federation;
use cairn_gateway::Gateway;
use cairn_identity::IdentityService;
use cairn_request_log::AuditLog;
use cairn_runtime::SharedClock;
use cairn_runtime::slots::{Shares, Slots};

use crate::Config;
use crate::objects::archive_slots;
use crate::preview::parquet_slots;
use crate::seal::Sealer;
use crate::session::SignOuts;
use crate::sign_in::{FORMS_PER_CLIENT_MAX, Failures};

/// Parts of the process that pages use.
pub struct Services {
    /// Serves and authorizes the requests of S3, IAM and STS.
    pub gateway: Arc<Gateway>,
    /// Serves the calls of operators, and has the master keys.
    pub admin: Admin,
    /// Receives sign-ins, sign-outs and admin calls.
    pub audit: AuditLog,
    /// Users and roles. Reading them authorizes nothing.
    pub identities: IdentityService,
    /// Providers for single sign-on.
    pub federation: Federation,
    /// Records and counters of buckets. Reading them authorizes nothing.
    pub buckets: Buckets,
    /// Stores the revocations of ended sessions.
    pub meta: MetaClient,
    /// Must be the gateway's clock, which checks the times of signatures.
    pub clock: SharedClock,
}

/// Handler of all requests of browsers. It holds only caches and limits, so any gateway can serve any session.
pub struct Pages {
    pub(crate) config: Config,
    pub(crate) services: Services,
    pub(crate) sealer: Sealer,
    pub(crate) sign_outs: SignOuts,
    pub(crate) failures: Failures,
    pub(crate) pending_forms: Shares,
    pub(crate) archive_slots: Slots,
    pub(crate) parquet_slots: Slots,
}

impl Pages {
    /// Creates the console. Does no I/O.
    pub fn new(config: Config, services: Services) -> Arc<Self> {
        let sealer = match &services.admin.master_keys {
            Some(keys) => Sealer::MasterKeys(keys.ring.clone()),
            None => Sealer::RootSecret(services.identities.config().root.secret.clone()),
        };
        Arc::new(Self {
            sealer,
            sign_outs: SignOuts::new(&services.meta),
            failures: Failures::new(&services.clock),
            pending_forms: Shares::new(FORMS_PER_CLIENT_MAX),
            archive_slots: archive_slots(),
            parquet_slots: parquet_slots(),
            config,
            services,
        })
    }
}
