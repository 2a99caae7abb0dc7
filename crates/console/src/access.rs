//! Access to a bucket: its readers, its policy, and a form that adds a person to the policy.

mod give;
pub(crate) mod grant;
pub(crate) mod meaning;
pub(crate) mod own;
mod patterns;
pub(crate) mod policy;
mod principals;
mod readers;
pub(crate) mod shares;
pub(crate) mod website;

use askama::Template;

use crate::layout::{BucketTab, Layout};
use crate::settings::change::{self, Review, Submission};
use crate::settings::editor::Editor;
use crate::{Context, Link, PageError, Response, Route, routes, text};
use policy::POLICY;
use readers::Readers;

pub(crate) const ROUTES: &[Route] = routes![
    GET "access" SignedIn => show,
    POST "access" SignedIn => submit | show,
    GET "give-access" SignedIn => give::show,
    POST "give-access" SignedIn => give::save | give::show,
    POST "stop-sharing" SignedIn => shares::stop,
];

#[derive(Template)]
#[template(path = "access/access.html")]
struct AccessPage<'a> {
    give: Option<Link>,
    is_public: bool,
    /// `None` during a review, in which they could be taken for the result of the change.
    readers: Option<Readers>,
    editor: Editor<'a>,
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
    // The permission for this read also covers the list of readers.
    let stored = POLICY.store.read(context, &bucket).await?;
    let may_give = review.is_none() && POLICY.store.may_change(context, &bucket).await;
    let page = AccessPage {
        give: may_give.then(|| Link::to("give-access").with("bucket", &bucket)),
        is_public: context.bucket_rights(&bucket).await?.is_public(),
        readers: match review {
            Some(_) => None,
            None => Some(Readers::find(context, &stored).await?),
        },
        editor: Editor::new(context, &POLICY, &stored, review).await,
    };
    let layout = Layout::bucket(&bucket, BucketTab::Access, text::access::title());
    layout.render(context, &page).await
}
