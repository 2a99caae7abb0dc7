//! Pages for operators: health, nodes and disks, activity, and the changes that they offer.

mod action;
mod activity;
mod change;
mod guide;
mod health;
pub(crate) mod labels;
mod nodes;
mod placement;
mod problems;

use cairn_admin::ClusterStatus;
use cairn_admin::listener::api::STATUS;

use crate::{Context, PageError, Response, Route, response, routes, text};

pub(crate) const ROUTES: &[Route] = routes![
    GET "cluster" Operator => health::show,
    GET "headline" Operator => send_headline,
    GET "nodes" Operator => nodes::overview,
    GET "node" Operator => nodes::node,
    GET "disk" Operator => nodes::disk,
    GET "placement-groups" Operator => placement::show,
    GET "activity" Operator => activity::show,
    GET "change-cluster" Operator => change::form,
    POST "change-cluster" Operator => change::submit | change::form,
];

/// State of the cluster in a few words.
#[derive(serde::Serialize)]
pub(crate) struct Headline {
    /// Class of the color in the stylesheet.
    pub(crate) tone: &'static str,
    pub(crate) sentence: String,
}

/// Returns the result of the process's last check of the cluster without waiting; `None` except for operators.
pub(crate) fn headline(context: &Context) -> Option<Headline> {
    if !context.is_operator() {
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
