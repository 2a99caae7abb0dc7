//! Access to a bucket: who has it and why, the forms that give and take it, and the bucket's policy.

mod give;
pub(crate) mod grants;
pub(crate) mod list;
pub(crate) mod meaning;
pub(crate) mod own;
mod patterns;
pub(crate) mod policy;
mod principals;
mod removal;
pub(crate) mod website;

use askama::Template;
use cairn_access_admin::grants::{Access, Grant};
use cairn_types::name::BucketName;

use crate::layout::{BucketTab, Layout};
use crate::settings::change::{self, Review, Submission};
use crate::settings::editor::Editor;
use crate::{Context, Link, PageError, Response, Route, routes, text};
use list::{AccessList, View};
use policy::POLICY;

pub(crate) const ROUTES: &[Route] = routes![
    GET "access" SignedIn => show,
    POST "access" SignedIn => submit | show,
    GET "give-access" SignedIn => give::show,
    POST "give-access" SignedIn => give::save | give::show,
    POST "remove-grant" SignedIn => removal::remove_grant,
    POST "stop-sharing" SignedIn => removal::stop_sharing,
];

#[derive(Template)]
#[template(path = "access/access.html")]
struct AccessPage<'a> {
    context: &'a Context,
    give: Option<Link>,
    is_public: bool,
    /// `None` during a review, in which it could be taken for the result of the change.
    list: Option<Result<AccessList<'a>, PageError>>,
    /// Grant that has just been made.
    given: Option<&'a Grant>,
    missing_folder: Option<String>,
    editor: Editor<'a>,
}

impl AccessPage<'_> {
    fn link_to_send(&self, grant: &Grant) -> String {
        let folder = Link::to("objects").with("bucket", &grant.bucket);
        self.context.absolute(&folder.with("prefix", &grant.folder))
    }
}

async fn show(context: &Context) -> Result<Response, PageError> {
    page(context, None).await
}

async fn submit(context: &Context) -> Result<Response, PageError> {
    match change::submit(context, &POLICY).await? {
        Submission::Checked(review) => page(context, Some(review)).await,
        Submission::Saved(response) => Ok(response),
    }
}

async fn page(context: &Context, review: Option<Review>) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let stored = POLICY.store.read(context, &bucket).await?;
    let may_give = review.is_none() && give::is_offered(context, &bucket).await;
    let who = Some(context.query("who").trim()).filter(|who| !who.is_empty());
    let access = match review {
        Some(_) => None,
        None => Some(grants::of_bucket(context, &bucket, requested_path(context), who).await),
    };
    let mut given = None;
    let list = match &access {
        Some(Ok(access)) => {
            given = access.grants.iter().find(|grant| {
                grant.who.arn == context.query("given") && grant.folder == context.query("folder")
            });
            Some(list_of(context, &bucket, access).await)
        }
        Some(Err(error)) => Some(Err(error.clone())),
        None => None,
    };
    let folder = requested_path(context).trim_end_matches(|letter| letter != '/');
    let give = Link::to("give-access").with("bucket", &bucket);
    let page = AccessPage {
        context,
        give: may_give.then(|| give.with("prefix", folder)),
        is_public: context.bucket_rights(&bucket).await?.is_public(),
        list,
        given,
        missing_folder: grants::missing_folder(context, given).await,
        editor: Editor::new(context, &POLICY, &stored, review).await,
    };
    let layout = Layout::bucket(&bucket, BucketTab::Access, text::access::title());
    layout.render(context, &page).await
}

async fn list_of<'a>(
    context: &'a Context,
    bucket: &BucketName,
    access: &Access,
) -> Result<AccessList<'a>, PageError> {
    let path = requested_path(context);
    let view = if path.is_empty() || path.ends_with('/') {
        View::Folder
    } else {
        View::Object
    };
    let page = POLICY.link(bucket).with("path", path);
    AccessList::new(
        context,
        access,
        view,
        page.with("who", context.query("who")),
    )
    .await
}

/// Returns the key or the folder in the query of a bucket's page, which may be pasted with `s3://BUCKET/`.
fn requested_path(context: &Context) -> &str {
    let Some(bucket) = context.optional("bucket") else {
        return "";
    };
    let path = context.query("path");
    path.strip_prefix(&format!("s3://{bucket}/"))
        .unwrap_or(path)
}
