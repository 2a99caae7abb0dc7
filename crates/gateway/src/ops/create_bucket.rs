//! `CreateBucket`.

use cairn_cluster_client::MutateError;
use cairn_import::settings::TrialCreation;
use cairn_policy::acl::{Acl, CannedAcl};
use cairn_policy::ownership::Ownership;
use cairn_policy::public_access::PublicAccessBlock;
use cairn_s3::code::Code;
use cairn_s3::dialect::BucketRecreation;
use cairn_s3::error::S3Error;
use cairn_s3::input::{AclInput, CreateBucketInput};
use cairn_s3::operations::Operation;
use cairn_s3::output::bucket_created;
use cairn_s3::xml::create_bucket::parse_create_bucket;
use cairn_s3::xml::ownership_controls::write_ownership_controls;
use cairn_s3::xml::public_access_block::write_public_access_block;
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::settings::InitialSettings;

use super::{OperationContext, OperationResult, account_limits, bucket_settings, bucket_tagging};
use crate::acl::{RequestedAcl, acl_error};
use crate::api_error::ApiError;
use crate::authorize::context::bucket_tag_conditions;
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;
use crate::{GatewayConfig, is_reserved_bucket_name};

/// Creates a bucket that belongs to the caller's account.
pub(super) async fn serve(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let configuration = context.read_document(body, parse_create_bucket).await?;
    let input = CreateBucketInput::parse(&context.request(), configuration)?;
    authorize(context, &input)?;
    let config = &context.gateway.config;
    check_name(config, &input.bucket)?;
    let accepts_any_location = config
        .one_server
        .as_ref()
        .is_some_and(|server| server.accepts_any_location);
    if let Some(location) = &input.location
        && *location != config.region
        && !accepts_any_location
    {
        return Err(other_location(location, &config.region).into());
    }
    let initial = initial_settings(context, &input).await?;
    let signer = context.signer()?;
    let engine = context.engine();
    account_limits::check_new_bucket(context.gateway, engine, signer, &input.bucket).await?;
    if let Some(TrialCreation(settings)) = context.parts.extensions.get() {
        settings.get_or_init(|| initial);
        return Ok(bucket_created(&input.bucket).map(ResponseBody::full));
    }
    let owner = signer.id.as_str();
    let buckets = engine.buckets();
    match buckets.create_with(&input.bucket, owner, &initial).await {
        Ok(_) => Ok(bucket_created(&input.bucket).map(ResponseBody::full)),
        Err(MutateError::Refused(Refusal::BucketExists)) => {
            recreate(context, &input.bucket, owner, &initial).await
        }
        Err(error) => Err(error.into()),
    }
}

/// Authorizes the creation, and each setting that the request gives the bucket.
///
/// Source: AWS, `CreateBucket`, section "Permissions".
fn authorize(context: OperationContext<'_>, input: &CreateBucketInput) -> Result<(), ApiError> {
    let mut conditions = bucket_tag_conditions(&input.tags);
    if let Some(location) = &input.location {
        conditions.add_text("s3:LocationConstraint", location);
    }
    let is_private = matches!(
        input.acl,
        AclInput::Unspecified | AclInput::Canned(CannedAcl::Private)
    );
    let checks_ownership = context.dialect().authorizes_ownership_of_new_bucket();
    let caller = &context.authorized.caller;
    let resource = context.route.target.resource();
    for (is_needed, operation) in [
        (true, Operation::CreateBucket),
        (!is_private, Operation::PutBucketAcl),
        (
            checks_ownership && input.ownership.is_some(),
            Operation::PutBucketOwnershipControls,
        ),
        (input.is_lock_enabled, Operation::PutObjectLockConfiguration),
        (input.is_lock_enabled, Operation::PutBucketVersioning),
        (!input.tags.is_empty(), Operation::TagResource),
    ] {
        if is_needed {
            caller.authorize(operation.row().action, resource, &conditions)?;
        }
    }
    Ok(())
}

/// Checks that a new bucket may have this name.
///
/// # Errors
/// `InvalidBucketName` in drop-in mode, if a health path begins with the name.
pub(crate) fn check_name(config: &GatewayConfig, name: &BucketName) -> Result<(), S3Error> {
    if config.compatibility.accepts_reserved_bucket_names()
        || !is_reserved_bucket_name(name.as_str())
    {
        return Ok(());
    }
    let code = Code::InvalidBucketName;
    let message = format!(
        "{} The name {name} is reserved for health checks.",
        code.message()
    );
    Err(S3Error::with_message(code, message).detail("BucketName", name.as_str()))
}

/// Returns the error for a location constraint other than the server's region. If the constraint looks like a
/// region name, which AWS might accept, the server's region is appended to AWS's standard message.
fn other_location(location: &str, region: &str) -> S3Error {
    let code = Code::InvalidLocationConstraint;
    let hint = format!("this server's region is {region} (setting s3.region)");
    let error = S3Error::new(code)
        .detail("LocationConstraint", location)
        .hint(&hint);
    if location.contains('-') && location.ends_with(|letter: char| letter.is_ascii_digit()) {
        error.replace_message(format!("{}: {hint}", code.message()))
    } else {
        error
    }
}

/// Responds to a `CreateBucket` for a bucket that already exists. The result depends on the owner, the
/// region, the ACL, the tags, object lock and the request's `Compatibility`.
async fn recreate(
    context: OperationContext<'_>,
    name: &BucketName,
    owner: &str,
    initial: &InitialSettings,
) -> OperationResult {
    let error = |code| {
        S3Error::new(code)
            .detail("BucketName", name.as_str())
            .into()
    };
    let engine = context.engine();
    let buckets = engine.buckets();
    let existing = buckets.fetch(name).await?.value;
    if existing.owner != owner {
        return Err(error(Code::BucketAlreadyExists));
    }
    let region = &context.gateway.config.region;
    let recreation = context.compatibility().recreate_owned_bucket(region);
    if let BucketRecreation::Fails(code) = recreation {
        return Err(error(code));
    }
    // The request's tags are not applied to an existing bucket, so a success response would mislead.
    if initial.tags.is_some() {
        return Err(error(Code::BucketAlreadyOwnedByYou));
    }
    let settings = buckets.settings(&existing).await?.value.settings;
    let has_other_acl = recreation == BucketRecreation::NeedsSameAcl && settings.acl != initial.acl;
    // After a success response, the client would rely on a protection that the bucket lacks.
    let lacks_lock = initial.is_lock_enabled && settings.lock.is_none();
    if has_other_acl || lacks_lock {
        return Err(error(Code::BucketAlreadyOwnedByYou));
    }
    Ok(bucket_created(name).map(ResponseBody::full))
}

/// Returns the settings of a new bucket. Rejects an ACL with grants to others if the ownership controls
/// disable ACLs, and a public ACL if new buckets block public access.
async fn initial_settings(
    context: OperationContext<'_>,
    input: &CreateBucketInput,
) -> Result<InitialSettings, ApiError> {
    let owner = &context.signer()?.id;
    let requested = RequestedAcl::resolve(context.gateway, input.acl.clone()).await?;

    let dialect = context.dialect();
    let ownership = input.ownership.or(dialect.ownership_of_new_bucket());
    let acl = requested
        .effective(ownership.is_none_or(Ownership::has_acls))
        .for_bucket(owner)?;
    if let (Some(ownership), Some(acl)) = (ownership, &acl) {
        ownership.check_bucket_acl(acl, owner).map_err(acl_error)?;
    }
    let is_blocked = context.gateway.config.block_public_access;
    if is_blocked && acl.as_ref().is_some_and(Acl::is_public) {
        return Err(Code::InvalidBucketAclWithBlockPublicAccessError.into());
    }
    Ok(InitialSettings {
        acl: acl.filter(|acl| *acl != Acl::private(owner)),
        is_lock_enabled: input.is_lock_enabled,
        tags: bucket_tagging::document(input.tags.iter())?,
        ..access_settings(&context.gateway.config, ownership)?
    })
}

/// Returns the settings that a new bucket gets if the request specifies none.
///
/// # Errors
/// An internal error if a settings document cannot be stored.
pub(crate) fn default_settings(config: &GatewayConfig) -> Result<InitialSettings, ApiError> {
    access_settings(
        config,
        config.compatibility.dialect().ownership_of_new_bucket(),
    )
}

/// Returns settings that contain only the given object ownership and the configured public access block.
fn access_settings(
    config: &GatewayConfig,
    ownership: Option<Ownership>,
) -> Result<InitialSettings, ApiError> {
    let is_blocked = config.block_public_access;
    let block = is_blocked.then(|| write_public_access_block(PublicAccessBlock::ALL));
    let controls = ownership.map(write_ownership_controls);
    Ok(InitialSettings {
        public_access_block: block.map(bucket_settings::document).transpose()?,
        ownership_controls: controls.map(bucket_settings::document).transpose()?,
        ..InitialSettings::default()
    })
}
