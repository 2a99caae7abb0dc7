//! Modes of a process, and everything that a mode changes: one function per decision.
//!
//! Code outside this file calls a decision, and names a mode only where it chooses one. A new difference
//! between the modes needs a new function here, and a row in the test.

crate::words! {
    /// Purpose for which a process was started. The command selects it, and it never changes afterwards.
    #[derive(Default)]
    pub enum Mode {
        /// `cairn gateway`, `cairn meta` or `cairn storage`: one role of a cluster. Commands that only read the
        /// settings have this mode too.
        #[default]
        Cluster = "cluster",
        /// `cairn serve`: one server for real data.
        Serve = "serve",
        /// `cairn dev`: one server for development and tests.
        Dev = "dev",
        /// `cairn dev` in place of another S3 server such as MinIO, whose conventions it follows. The container
        /// image, or that server's command line or variables, select this mode. See `docs/test/drop-in.md`.
        DropIn = "drop-in",
        /// `cairn restore`: builds one server from a backup, and opens no port.
        Restore = "restore",
    }
}

/// Settings and keys.
impl Mode {
    /// Whether the settings for tests, such as `dev.in_memory` and `dev.faults_file`, are errors, and the test
    /// controls are always off.
    pub const fn rejects_test_settings(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether `dev.in_memory` takes effect.
    pub const fn can_keep_data_in_memory(self) -> bool {
        matches!(self, Self::Dev | Self::DropIn)
    }

    /// Whether a setting that only clusters use is an error on one server, and not just a warning.
    pub const fn rejects_cluster_settings(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether alerts name the store after the host, unless it has a name. In a cluster, the sending host changes.
    pub const fn names_store_after_host(self) -> bool {
        matches!(self, Self::Serve | Self::Dev | Self::DropIn)
    }

    /// Whether the variables and options of other S3 servers are read.
    pub const fn reads_aliases(self) -> bool {
        matches!(self, Self::Dev | Self::DropIn)
    }

    /// Whether variables that other programs also read, such as `AWS_ACCESS_KEY_ID`, are meant for this server.
    /// They then set the root keys, an invalid value stops the start, and an ignored one causes a warning.
    pub const fn owns_shared_variables(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether the variables `MINIO_NOTIFY_WEBHOOK_*` add targets for events.
    pub const fn reads_minio_webhooks(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether data directories are read as MinIO reads them: `{1...4}` is a range even if a directory has that
    /// very name, and a URL is an error.
    pub const fn reads_directories_as_minio(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether the console's default port gives way to the S3 port, as `minio server --address :9001` requires.
    pub const fn moves_console_off_s3_port(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether one server generates root keys if none are set, and rejects well-known ones. If not, it accepts the
    /// well-known keys.
    pub const fn generates_root_keys(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether a missing `cluster.master_key_file` is created. If not, it is an error.
    pub const fn creates_master_key_file(self) -> bool {
        matches!(self, Self::Serve)
    }
}

/// Regions. Each decision applies only if `s3.region` is not set.
impl Mode {
    /// Whether a new store gets the region in `AWS_REGION` or `AWS_DEFAULT_REGION`.
    pub const fn takes_region_from_clients(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether an existing store keeps the region that it was created with, even if that is not the default.
    pub const fn keeps_stored_region(self) -> bool {
        matches!(self, Self::DropIn | Self::Restore)
    }

    /// Whether `CreateBucket` accepts a `LocationConstraint` other than the server's region.
    pub const fn accepts_any_location(self) -> bool {
        matches!(self, Self::DropIn)
    }
}

/// The start and the directories of one server.
impl Mode {
    /// Whether the state directory always has a witness of the directories, and a start that finds none of them
    /// looks for the store there. If not, only a store that already has a witness keeps it.
    pub const fn relies_on_witness(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether a store in copied directories begins a history of its own. Users of `cairn dev` copy stores as
    /// fixtures.
    pub const fn gives_copies_own_history(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether the state directory gets a mark of the store's history, as the backup and the tiers do.
    pub const fn marks_state_directory(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether the start checks, before any background work, that no other copy has replaced the store, and that a
    /// new store was not created by mistake.
    pub const fn checks_for_other_stores(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether the metadata executes `PurgeBucket`, with which a reset deletes all objects, even locked ones.
    pub const fn allows_purging_buckets(self) -> bool {
        matches!(self, Self::Dev | Self::DropIn)
    }

    /// Whether the empty directories in the first data directory become buckets. MinIO serves them as buckets, so
    /// Compose files often run `mkdir /data/NAME` before they start the server.
    pub const fn creates_buckets_from_directories(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether a container runs the scripts in `LocalStack`'s init directory.
    pub const fn runs_localstack_scripts(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether requests of `cairn admin` wait while the server starts, instead of getting 503. Callers of other
    /// servers take an open port for readiness.
    pub const fn holds_admin_requests_during_start(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether the process uses the channels and the heartbeat in `[alerts]`.
    pub const fn sends_alerts(self) -> bool {
        matches!(self, Self::Cluster | Self::Serve)
    }

    /// Whether the banner summarizes the status. If not, it has only addresses.
    pub const fn prints_status_in_banner(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether the banner has the form that test libraries expect of MinIO: with external and local addresses, and
    /// on stderr even beside a JSON log.
    pub const fn prints_banner_as_minio(self) -> bool {
        matches!(self, Self::DropIn)
    }
}

/// The status and the operator's commands.
impl Mode {
    /// Whether directories on one physical disk count as failing together, and cause warnings.
    pub const fn considers_physical_disks(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether the status and `cairn admin backup` point out that the objects have no backup.
    pub const fn advises_full_backup(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether waiting for a repair goes on until the findings about missing shards and copies have ended.
    pub const fn awaits_findings_after_repair(self) -> bool {
        matches!(self, Self::Serve)
    }
}

/// Paths that are not part of S3.
impl Mode {
    /// Whether both ports serve the health paths of `RustFS`, `SeaweedFS` and `LocalStack`, and the console's port
    /// those of MinIO. MinIO's paths on the S3 port are served in every mode.
    pub const fn serves_foreign_health_paths(self) -> bool {
        matches!(self, Self::Serve | Self::Dev | Self::DropIn)
    }

    /// Whether the process has a handler for the test controls below `/_cairn/`, even one that rejects all calls.
    pub const fn routes_test_controls(self) -> bool {
        matches!(self, Self::Serve | Self::Dev | Self::DropIn)
    }

    /// Whether a bucket may be named like the start of a health path, such as `minio` or `status`.
    pub const fn accepts_reserved_bucket_names(self) -> bool {
        !matches!(self, Self::DropIn)
    }

    /// Whether `s3.minio_api = "auto"` turns MinIO's admin API on, even if nothing was imported from MinIO.
    pub const fn serves_minio_api_by_default(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether the paths of MinIO's metrics return an error that names Cairn's own. If not, they are S3 requests.
    pub const fn rejects_minio_metrics_paths(self) -> bool {
        matches!(self, Self::DropIn)
    }
}

/// S3, STS and the active storage API.
impl Mode {
    /// Whether every client is treated as one of MinIO's. If not, the `User-Agent` decides.
    pub const fn expects_only_minio_clients(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether creating one's own bucket again is `BucketAlreadyOwnedByYou` in every region and dialect, as programs
    /// written for MinIO expect.
    pub const fn rejects_recreated_buckets(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether a bucket without ACLs accepts a canned ACL, which grants nothing there, as in MinIO.
    pub const fn tolerates_canned_acls(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether `PutBucketPolicy` also accepts the policies that MinIO accepts and AWS does not.
    pub const fn accepts_minio_bucket_policies(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether parameters such as `response-content-disposition` may have any text in UTF-8, as in MinIO.
    pub const fn accepts_any_text_in_response_overrides(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether a request without a signature may have such parameters, as in MinIO.
    pub const fn accepts_anonymous_response_overrides(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether a public grant allows `CreateMultipartUpload` without a signature in every dialect, as in MinIO.
    pub const fn allows_anonymous_multipart_uploads(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether a missing object is `NoSuchKey` for every caller who could read it, as in MinIO. If not, the caller
    /// needs the permission to list.
    pub const fn reports_missing_objects_without_listing(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether `s3.root_lists_all_buckets` is on unless it is set.
    pub const fn lists_all_buckets_to_root_by_default(self) -> bool {
        matches!(self, Self::Serve)
    }

    /// Whether web pages may use buckets without CORS rules, unless `dev.cors_origins` is set.
    pub const fn allows_cors_by_default(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether `s3.allow_sse_c_without_tls` is on unless it is set.
    pub const fn accepts_customer_keys_without_tls_by_default(self) -> bool {
        matches!(self, Self::Dev | Self::DropIn)
    }

    /// Whether `active_storage.allow_basic_without_tls` is on unless it is set.
    pub const fn accepts_basic_without_tls_by_default(self) -> bool {
        matches!(self, Self::Dev | Self::DropIn)
    }

    /// Whether other machines get the console's pages over plain HTTP, even if no setting has chosen that.
    pub const fn serves_pages_without_tls(self) -> bool {
        matches!(self, Self::Dev | Self::DropIn)
    }

    /// Whether `AssumeRole` takes every ARN outside AWS's partitions for a placeholder, and so starts a session
    /// with the caller's own rights.
    pub const fn ignores_foreign_role_arns(self) -> bool {
        matches!(self, Self::DropIn)
    }

    /// Whether a session of `AssumeRole` without a role may last a year, as in MinIO.
    pub const fn allows_year_long_sessions(self) -> bool {
        matches!(self, Self::DropIn)
    }
}

#[cfg(test)]
mod tests;
