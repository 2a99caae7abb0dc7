//! Table of all pages and forms.

use futures::future::BoxFuture;

use crate::{Context, PageError, Response};

const AREAS: &[&[Route]] = &[
    crate::access::ROUTES,
    crate::backups::ROUTES,
    crate::buckets::ROUTES,
    crate::cluster::ROUTES,
    crate::imports::ROUTES,
    crate::objects::ROUTES,
    crate::people::ROUTES,
    crate::preview::ROUTES,
    crate::rewind::ROUTES,
    crate::settings::ROUTES,
    crate::sign_in::ROUTES,
    crate::store_settings::ROUTES,
    crate::uploads::ROUTES,
    crate::usage::ROUTES,
];

pub(crate) type Handler = fn(&Context) -> BoxFuture<'_, Result<Response, PageError>>;

/// People whom the router lets through to a handler. The handler's requests are authorized one by one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    Anybody,
    SignedIn,
    /// Operator, or person with `cairn:ViewCluster`. The handler can send any GET to the admin API, and
    /// query requests and their callers.
    Observer,
    /// Operator, or observer with `cairn:ChangeCluster`. The handler can make any call of the admin API.
    Maintainer,
    /// Holder of the cluster's root key.
    Operator,
}

/// Page, or target of a form.
pub(crate) struct Route {
    pub(crate) is_post: bool,
    /// Path segment; empty for the start page.
    pub(crate) name: &'static str,
    pub(crate) audience: Audience,
    pub(crate) handler: Handler,
    /// Page that shows the form again, with its input, if `handler` fails.
    pub(crate) form_page: Option<Handler>,
}

impl Route {
    pub(crate) fn all() -> impl Iterator<Item = &'static Self> {
        AREAS.iter().copied().flatten()
    }

    pub(crate) fn find(is_post: bool, name: &str) -> Option<&'static Self> {
        Self::all().find(|route| route.is_post == is_post && route.name == name)
    }
}

/// Lists routes as `POST "name" Audience => handler | form_page`; the last part is optional. The browser tests
/// read these lines, so that they check the guards of every route.
macro_rules! routes {
    (@is_post GET) => { false };
    (@is_post POST) => { true };
    (@optional) => { None };
    (@optional $page:path) => { Some(|context| Box::pin($page(context))) };
    ($($method:ident $name:literal $audience:ident => $handler:path $(| $page:path)?),* $(,)?) => {
        &[$($crate::Route {
            is_post: $crate::routes!(@is_post $method),
            name: $name,
            audience: $crate::route::Audience::$audience,
            handler: |context| Box::pin($handler(context)),
            form_page: $crate::routes!(@optional $($page)?),
        }),*]
    };
}
pub(crate) use routes;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_distinct_and_only_those_of_the_sign_in_are_open() {
        let mut seen = std::collections::BTreeSet::new();
        for Route {
            is_post,
            name,
            audience,
            ..
        } in Route::all()
        {
            assert!(seen.insert((is_post, name)), "{name}");
            assert_eq!(crate::link::encode(name), *name);
            assert!(
                *audience != Audience::Anybody || name.starts_with("sign-"),
                "{name}"
            );
        }
    }
}
