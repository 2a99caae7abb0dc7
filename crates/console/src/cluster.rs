//! Pages for operators: health, nodes and disks, activity, and the changes that they offer.

mod action;
mod activity;
mod change;
mod health;
pub(crate) mod labels;
mod nodes;
mod placement;
mod problems;
mod request;

use cairn_admin::listener::api::STATUS;
use cairn_admin_api::status::ClusterStatus;

use crate::{Context, PageError, Response, Route, response, routes, text};

pub(crate) const ROUTES: &[Route] = routes![
    GET "cluster" Observer => health::show,
    GET "headline" Observer => send_headline,
    GET "nodes" Observer => nodes::overview,
    GET "node" Observer => nodes::node,
    GET "disk" Observer => nodes::disk,
    GET "placement-groups" Observer => placement::show,
    GET "activity" Observer => activity::show,
    GET "request" Observer => request::show,
    GET "change-cluster" Maintainer => change::form,
    POST "change-cluster" Maintainer => change::submit | change::form,
];

/// State of the cluster in a few words.
#[derive(serde::Serialize)]
pub(crate) struct Headline {
    /// Class of the color in the stylesheet.
    pub(crate) tone: &'static str,
    pub(crate) sentence: String,
}

/// Returns the result of the process's last check of the cluster without waiting; `None` except for observers.
pub(crate) fn headline(context: &Context) -> Option<Headline> {
    if !context.may_view_cluster() {
        return None;
    }
    Some(match context.services().admin.monitor.latest() {
        Some(status) => problems::headline(&status),
        None => Headline {
            tone: "",
            sentence: text::health::checking().to_owned(),
        },
    })
}

fn send_headline(context: &Context) -> impl Future<Output = Result<Response, PageError>> {
    std::future::ready(Ok(response::json(&headline(context))))
}

async fn status(context: &Context) -> Result<ClusterStatus, PageError> {
    context.admin_get(STATUS).await
}
