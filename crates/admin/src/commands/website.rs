//! `cairn admin bucket publish` and `unpublish`: a bucket's website, policy and public access block together.

mod files;
mod settings;

use cairn_access_admin::buckets::{ATTEMPTS, bucket_name, keeps_changing};
use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_s3::website::Website;
use cairn_s3_client::Object;
use cairn_types::name::BucketName;
use cairn_types::settings::BucketSettings;
use http::StatusCode;
use serde::{Deserialize, Serialize};

pub(crate) use self::files::upload;
pub use self::files::{FILE_LEN_MAX, FileHead, UPLOAD_PATH};
use self::settings::SiteSettings;
use super::{Admin, Outbound};

/// Path of the endpoint that takes a [`Publication`] and returns a [`Site`].
pub const PUBLISH_PATH: &str = "/admin/v1/publish";

/// Path of the endpoint that takes a [`Withdrawal`] and returns a [`Withdrawn`].
pub const UNPUBLISH_PATH: &str = "/admin/v1/unpublish";

/// Key that becomes the error page if the object exists and the website has none.
pub const ERROR_PAGE: &str = "404.html";

const NO_LISTENER: &str = "this server serves no websites: set website.address, such as \":9003\", in its configuration or with --website-address, and restart it; in a cluster, do so for each gateway";

/// Request to serve a bucket as a website that everybody can read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Publication {
    /// Name of the bucket.
    pub bucket: String,
    /// Name of the page for a folder; `None` keeps the current one, or selects `index.html`.
    pub index: Option<String>,
    /// Key of the page for errors; `None` keeps the current one, or selects [`ERROR_PAGE`].
    pub error: Option<String>,
    /// Whether a block of public policies may be lifted.
    pub lifts_block: bool,
    /// Whether nothing is changed. The bucket then need not exist.
    pub is_dry_run: bool,
}

/// Website after a [`Publication`], in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// Name of the bucket.
    pub bucket: String,
    /// Whether the bucket exists, which only a dry run can deny.
    pub exists: bool,
    /// Address for visitors.
    pub url: String,
    /// Name of the page for a folder.
    pub index: String,
    /// Key of the page for errors.
    pub error: Option<String>,
    /// Number of current objects.
    pub objects: u64,
    /// Whether the block of public policies is lifted by this request.
    pub lifts_block: bool,
    /// Whether the policy has further statements, which stay.
    pub has_other_statements: bool,
    /// Those of `index` and `error` that the bucket lacks at its top level.
    pub missing_pages: Vec<String>,
    /// Other reasons why visitors may not get the pages.
    pub warnings: Vec<String>,
}

/// Request to end a website.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Withdrawal {
    /// Name of the bucket.
    pub bucket: String,
}

/// Result of a [`Withdrawal`], in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withdrawn {
    /// Name of the bucket.
    pub bucket: String,
    /// Whether the bucket had a website, or its statement.
    pub changed: bool,
    /// Whether public policies are blocked again.
    pub restores_block: bool,
    /// Ways in which objects stay public.
    pub warnings: Vec<String>,
}

pub(crate) async fn publish(admin: &Admin, request: Publication) -> Result<Site, ChangeError> {
    let outbound = admin.outbound()?;
    let name = bucket_name(&request.bucket)?;
    let url = (outbound.website_url)(name.as_str());
    let url = url.ok_or_else(|| ChangeError::refused(NO_LISTENER))?;
    for _ in 0..ATTEMPTS {
        let current = if request.is_dry_run {
            admin.access.buckets.find(&name).await?
        } else {
            Some(admin.access.buckets.require(&name).await?)
        };
        let initial = BucketSettings::from(admin.access.buckets.initial_settings());
        let stored = current.as_ref().map_or(&initial, |read| &read.settings);
        let settings = SiteSettings::read(&name, stored)?;
        let mut pages = settings.pages(&request)?;
        if pages.error.is_none() && has_object(outbound, &name, ERROR_PAGE).await? {
            pages.error = Some(ERROR_PAGE.to_owned());
        }
        let changes = settings.opening(&Website::Pages(pages.clone()), request.lifts_block)?;
        let mut missing_pages = Vec::new();
        for key in std::iter::once(&pages.index).chain(&pages.error) {
            if !has_object(outbound, &name, key).await? {
                missing_pages.push(key.clone());
            }
        }
        let objects = object_count(admin, current.as_ref()).await?;
        if let Some(current) = current.as_ref().filter(|_| !request.is_dry_run) {
            if !admin.access.buckets.store(current, &changes).await? {
                continue;
            }
            tracing::info!(bucket = request.bucket, "published a website");
        }
        return Ok(Site {
            bucket: name.to_string(),
            exists: current.is_some(),
            url,
            index: pages.index,
            error: pages.error,
            objects,
            lifts_block: settings.is_blocked(),
            has_other_statements: settings.has_other_statements(),
            missing_pages,
            warnings: Vec::from_iter(settings.encryption_warning()),
        });
    }
    Err(keeps_changing(&name))
}

pub(crate) async fn unpublish(
    admin: &Admin,
    request: Withdrawal,
) -> Result<Withdrawn, ChangeError> {
    let name = bucket_name(&request.bucket)?;
    for _ in 0..ATTEMPTS {
        let current = admin.access.buckets.require(&name).await?;
        let settings = SiteSettings::read(&name, &current.settings)?;
        let closing = settings.closing()?;
        if admin.access.buckets.store(&current, &closing).await? {
            let changed = !closing.is_empty();
            tracing::info!(bucket = request.bucket, changed, "withdrew a website");
            return Ok(Withdrawn {
                bucket: name.to_string(),
                changed,
                restores_block: settings.restores_block(),
                warnings: Vec::from_iter(settings.remaining_exposure()),
            });
        }
    }
    Err(keeps_changing(&name))
}

async fn object_count(
    admin: &Admin,
    current: Option<&BucketWithSettings>,
) -> Result<u64, ChangeError> {
    Ok(match current {
        Some(read) => {
            admin
                .access
                .buckets
                .client()
                .counters(&read.bucket)
                .await?
                .objects
        }
        None => 0,
    })
}

/// Whether an object exists. One that the root user may not read counts as missing.
async fn has_object(
    outbound: &Outbound,
    bucket: &BucketName,
    key: &str,
) -> Result<bool, ChangeError> {
    let head = outbound.s3.head(Object::new(bucket.as_str(), key)).await;
    match head {
        Ok(_) => Ok(true),
        Err(error)
            if error
                .status()
                .as_ref()
                .is_some_and(StatusCode::is_client_error) =>
        {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}
