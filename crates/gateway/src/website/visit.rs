//! Applies a website's configuration to one request.
//!
//! The configuration may be outdated. Every path therefore reads an object under the settings guard, or fetches
//! the current rules.

use std::borrow::Cow;
use std::pin::pin;

use cairn_s3::code::Code;
use cairn_s3::query::Query;
use cairn_s3::route::{RequestTarget, Route, parse_key};
use cairn_s3::uri::encode_path;
use cairn_s3::website::{PageUrl, Pages, Redirect, RoutingRule, Website, redirect, set_error};
use cairn_types::name::BucketName;
use futures::FutureExt;
use http::StatusCode;
use http::request::Parts;

use super::built_in_page;
use crate::api_error::ApiError;
use crate::ops::{OperationContext, OperationResult, get_object};
use crate::overload::run_in_turn;
use crate::pipeline::log_error;
use crate::request_log::note;
use crate::response_body::ResponseBody;

/// Request for a page.
pub(super) struct Visit<'a> {
    pub(super) context: OperationContext<'a>,
    pub(super) bucket: &'a BucketName,
    pub(super) url: PageUrl<'a>,
}

impl Visit<'_> {
    pub(super) async fn respond(&self, website: Option<&Website>) -> OperationResult {
        let key = self.url.key;
        let pages = match website {
            Some(Website::Pages(pages)) => pages,
            Some(Website::RedirectAll(all)) => return self.redirect(all, ["", key]).boxed().await,
            None => {
                self.context.bucket_access()?.fresh_rules().boxed().await?;
                return Err(Code::NoSuchWebsiteConfiguration.into());
            }
        };
        // The rare paths are boxed, so that they do not enlarge the future of every request.
        let served = match pages.rule(key, None) {
            Some(rule) => self.follow(pages, rule).boxed().await,
            None => match self.read_page(pages, key).await {
                Err(error) => self.recover(pages, error).boxed().await,
                page => page,
            },
        };
        match served {
            Err(error) => self.error_document(pages, error).boxed().await,
            page => page,
        }
    }

    /// Tries the requested key as a folder, and then the rules for `error`.
    async fn recover(&self, pages: &Pages, error: ApiError) -> OperationResult {
        let key = self.url.key;
        if is_missing(&error)
            && !is_folder(key)
            && let Ok(index) = parse_key(&format!("{key}/{}", pages.index))
        {
            let access = self.context.bucket_access()?;
            let action = self.context.route.operation.row().action;
            match access.authorized_version(&index, None, action, false).await {
                Ok(_) => {
                    // A location that begins with two slashes would name another host.
                    let root = if key.starts_with('/') { "/./" } else { "/" };
                    let location = format!("{root}{}/", encode_path(key));
                    return Ok(redirect(StatusCode::FOUND, &location, self.url.query)
                        .map(ResponseBody::full));
                }
                Err(error) if is_missing(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let status = error.code().status();
        match self.rule_after(pages, status) {
            // The metadata may be unavailable, so the cached rule has to do.
            Some(rule) if status.is_server_error() && !rule.redirect.is_rewrite() => {
                log_error(&error);
                Ok(rule
                    .redirect
                    .response(self.url, rule.new_key(key))
                    .map(ResponseBody::full))
            }
            Some(rule) => self.follow(pages, rule).await,
            None => Err(error),
        }
    }

    /// Returns the rule for a failed read. Where S3 forbids a missing page, a rule for 403 applies to it too, unless
    /// a redirect for 404 matches.
    fn rule_after<'p>(&self, pages: &'p Pages, status: StatusCode) -> Option<&'p RoutingRule> {
        let key = self.url.key;
        let rule = pages.rule(key, Some(status));
        let is_hidden_in_s3 = || {
            let page = parse_key(&page_key(pages, key));
            let access = self.context.bucket_access();
            matches!((access, page), (Ok(access), Ok(page)) if !access.allows_listing(&page))
        };
        if status == StatusCode::NOT_FOUND
            && rule.is_none_or(|rule| rule.redirect.is_rewrite())
            && is_hidden_in_s3()
        {
            return pages.rule(key, Some(StatusCode::FORBIDDEN));
        }
        rule
    }

    async fn follow(&self, pages: &Pages, rule: &RoutingRule) -> OperationResult {
        let key = rule.new_key(self.url.key);
        if rule.redirect.is_rewrite() {
            self.read_page(pages, &key.concat()).await
        } else {
            self.redirect(&rule.redirect, key).await
        }
    }

    async fn redirect(&self, redirect: &Redirect, key: [&str; 2]) -> OperationResult {
        self.context.bucket_access()?.fresh_rules().await?;
        Ok(redirect.response(self.url, key).map(ResponseBody::full))
    }

    async fn error_document(&self, pages: &Pages, error: ApiError) -> OperationResult {
        let OperationContext {
            parts, request_id, ..
        } = self.context;
        let Some(key) = pages
            .error
            .as_ref()
            .filter(|_| error.code().status().is_client_error())
        else {
            return Ok(built_in_page(&error, None, parts, request_id));
        };
        // The range and the conditions concern the requested page.
        let mut plain = parts.clone();
        plain.headers.clear();
        match self.read(key, &plain).await {
            Ok(mut page) => {
                note::visitor_error(&error);
                if page.status().is_success() {
                    set_error(&mut page, &error.s3_error);
                }
                Ok(page)
            }
            Err(other) => Ok(built_in_page(
                &error,
                Some(&other.s3_error),
                parts,
                request_id,
            )),
        }
    }

    async fn read_page(&self, pages: &Pages, key: &str) -> OperationResult {
        self.read(&page_key(pages, key), self.context.parts).await
    }

    async fn read(&self, key: &str, parts: &Parts) -> OperationResult {
        let route = &Route {
            operation: self.context.route.operation,
            target: RequestTarget::Object(self.bucket.clone(), parse_key(key)?),
            tenant: None,
            query: Query::default(),
        };
        let context = OperationContext {
            parts,
            route,
            ..self.context
        };
        let turn = context.gateway.take_turn(context, None).await?;
        let page = run_in_turn(turn, pin!(get_object::serve(context))).await;
        page.map_err(|mut error| {
            if error.code() == Code::AccessDenied && self.is_public(route) {
                error = Code::NoSuchKey.into();
            } else if error.code() == Code::AccessDenied {
                // The key shows the author what was looked for.
                error.s3_error = error.s3_error.detail("Key", key);
            }
            error.with_resource(route)
        })
    }

    /// Whether the policy opens a key to visitors. There, a page is either served or not found, also if its tags, its
    /// owner or its KMS key withhold it. Elsewhere it is forbidden, whether it exists or not. So the status never
    /// reveals a private object.
    ///
    /// Source: AWS, "Setting permissions for website access", for 404 without the permission to list.
    fn is_public(&self, route: &Route) -> bool {
        let action = route.operation.row().action;
        let access = self.context.bucket_access().ok();
        access
            .zip(route.target.key())
            .is_some_and(|(access, key)| access.allows_plain_object(action, key))
    }
}

/// Returns the key of the object that is served for a requested key.
fn page_key<'a>(pages: &Pages, key: &'a str) -> Cow<'a, str> {
    if is_folder(key) {
        format!("{key}{}", pages.index).into()
    } else {
        key.into()
    }
}

fn is_folder(key: &str) -> bool {
    key.is_empty() || key.ends_with('/')
}

/// Whether an object is missing, or hidden from visitors.
fn is_missing(error: &ApiError) -> bool {
    matches!(error.code(), Code::NoSuchKey | Code::AccessDenied)
}
