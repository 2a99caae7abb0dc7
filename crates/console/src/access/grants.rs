//! The list of grants, read and changed with the rights of the person who is signed in.

use std::sync::Arc;

use cairn_access_admin::grants::{
    Access, BucketFolder, Caller, Creation, Field, Grant, GrantError, Granted, Level, Revoked,
    Scope,
};
use cairn_policy::{Identity, Resource};
use cairn_request_log::RequestRecord;
use cairn_types::name::BucketName;
use futures::future::BoxFuture;
use http::StatusCode;
use serde_json::{Value, json};

use crate::error::sentence;
use crate::{Command, Context, PageError, format, objects, people, text};

/// Person for whom the list decides what may be seen and changed.
struct SignedIn<'a> {
    context: &'a Context,
    identity: &'a Arc<Identity>,
}

impl<'a> SignedIn<'a> {
    fn of(context: &'a Context) -> Result<Self, PageError> {
        let identity = context.identity()?;
        Ok(Self { context, identity })
    }
}

impl Caller for SignedIn<'_> {
    fn identity(&self) -> Option<&Identity> {
        (!self.context.is_operator()).then_some(self.identity.as_ref())
    }

    fn may<'a>(&'a self, action: &'static str, resource: Resource<'a>) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            match resource {
                Resource::Arn(arn) => may(self.context, action, arn).await,
                _ => self.context.may(action, resource).await,
            }
        })
    }
}

/// Decides an action of IAM that seeing or changing the grants of the user or role `arn` needs.
pub(crate) async fn may(context: &Context, action: &'static str, arn: &str) -> bool {
    people::may(context, action, arn).await
        || people::may_grant_as_on_minio(context, action, arn).await
}

pub(crate) async fn of_person(context: &Context, arn: &str) -> Result<Access, PageError> {
    let grants = &context.services().admin.access.grants;
    Ok(grants.of_person(&SignedIn::of(context)?, arn).await?)
}

pub(super) async fn of_bucket(
    context: &Context,
    bucket: &BucketName,
    path: &str,
    who: Option<&str>,
) -> Result<Access, PageError> {
    let grants = &context.services().admin.access.grants;
    let caller = SignedIn::of(context)?;
    Ok(grants.of_bucket(&caller, bucket, path, who).await?)
}

pub(crate) async fn give(
    context: &Context,
    who: &str,
    location: &BucketFolder,
    level: Level,
    creation: Creation,
) -> Result<Granted, PageError> {
    let grants = &context.services().admin.access.grants;
    let caller = SignedIn::of(context)?;
    let result = grants.grant(&caller, who, location, level, creation).await;
    let result = result.map_err(PageError::from);
    let details = [
        ("access", json!(level)),
        ("creates_user", json!(matches!(creation, Creation::Always))),
    ];
    audit(
        context,
        "grant",
        (who, location),
        &details,
        result.as_ref().err(),
    );
    result
}

pub(super) async fn take(
    context: &Context,
    who: &str,
    location: &BucketFolder,
) -> Result<Revoked, PageError> {
    let grants = &context.services().admin.access.grants;
    let caller = SignedIn::of(context)?;
    let scope = Scope::Exactly(location.clone());
    let result = grants.revoke(&caller, who, &scope).await;
    let result = result.map_err(PageError::from);
    audit(
        context,
        "revoke",
        (who, location),
        &[],
        result.as_ref().err(),
    );
    result
}

/// Returns the bucket and the folder of a form. The folder of a link is exact: it may begin with a space or a slash.
pub(crate) fn typed_location(
    bucket: &str,
    folder: &str,
    linked: &str,
) -> Result<BucketFolder, PageError> {
    let folder = if folder == linked {
        folder
    } else {
        folder.trim().trim_start_matches('/')
    };
    Ok(BucketFolder::new(bucket, folder)?)
}

/// Returns a hint if the folder of a new grant does not exist, because its name may be mistyped.
pub(crate) async fn missing_folder(context: &Context, grant: Option<&Grant>) -> Option<String> {
    let grant = grant.filter(|grant| !grant.folder.is_empty())?;
    let bucket = BucketName::parse(&grant.bucket).ok()?;
    let is_missing = objects::is_empty_folder(context, &bucket, &grant.folder).await;
    is_missing.then(|| text::give::missing_folder(format::name(&grant.folder)))
}

pub(crate) fn typed_level(context: &Context) -> Level {
    Level::parse(context.field("level")).unwrap_or(Level::Read)
}

/// Returns the command that makes a grant. Only operators have a key that `cairn admin` accepts.
pub(crate) fn grant_command(context: &Context, grant: &Grant) -> Option<Command> {
    let words = match grant.level {
        Level::Read => "grant",
        Level::Write => "grant --write",
    };
    let command = people::with_name(Command::admin(words), grant.who.reference());
    context.is_operator().then(|| command.arg(grant.path()))
}

/// Records a change as the admin API does. The list is changed within the process, so no listener sees it.
fn audit(
    context: &Context,
    operation: &str,
    (who, location): (&str, &BucketFolder),
    details: &[(&str, Value)],
    error: Option<&PageError>,
) {
    let target = [
        ("user", json!(who)),
        ("bucket", json!(location.bucket.as_str())),
        ("folder", json!(location.folder)),
    ];
    let parameters = target.iter().chain(details).cloned();
    let status = error.map_or(StatusCode::OK, PageError::status);
    context.services().audit.record(&RequestRecord {
        time: context.now(),
        api: "admin",
        operation: operation.to_owned(),
        method: context.head.method.to_string(),
        path: context.head.uri.path().to_owned(),
        principal: context
            .identity()
            .ok()
            .map(|identity| identity.arn().to_owned()),
        access_key: Some(context.access_key().to_owned()),
        parameters: parameters
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
        status: Some(status.as_u16()),
        is_outcome_unknown: status == StatusCode::GATEWAY_TIMEOUT,
        ..context.browser.record()
    });
}

impl From<GrantError> for PageError {
    fn from(error: GrantError) -> Self {
        match error {
            GrantError::Invalid { field, reason } => {
                let label = match field {
                    Field::Person => text::people::name(),
                    Field::Bucket => text::add_person::bucket(),
                    Field::Folder => text::access_list::folder(),
                };
                Self::invalid(text::error::in_field(label, sentence(&reason)))
            }
            GrantError::Denied(reason) => Self::denied().with_message(sentence(&reason)),
            GrantError::Change(error) => error.into(),
        }
    }
}
