//! Calls of IAM. Request and command line are built from the same parameters, so they cannot differ.

use cairn_identity_api::Service;
use cairn_s3::xml::Element;

use super::results::{Listing, Page};
use crate::command::hyphenated;
use crate::{Command, Context, Document, Link, PageError, Response, text};

/// Maximum number of pages, of 1,000 entities each, that are read from one listing.
const PAGES_MAX: usize = 100;

#[derive(Clone)]
pub(super) struct Call {
    action: &'static str,
    parameters: Vec<(String, String)>,
}

impl Call {
    /// Starts the call that needs `permission`, such as `iam:GetUser`.
    pub(super) fn new(permission: &'static str) -> Self {
        Self {
            action: permission.trim_start_matches("iam:"),
            parameters: Vec::new(),
        }
    }

    pub(super) fn with(mut self, name: &str, value: &str) -> Self {
        self.parameters.push((name.to_owned(), value.to_owned()));
        self
    }

    pub(super) async fn send(&self, context: &Context) -> Result<Element, PageError> {
        let parameters: Vec<_> = self
            .parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        context
            .call_action(Service::Iam, self.action, &parameters)
            .await
    }

    /// Makes a change, and redirects with a notice.
    pub(super) async fn change(
        self,
        context: &Context,
        to: &Link,
        notice: String,
    ) -> Result<Response, PageError> {
        self.send(context).await?;
        Ok(context.done(to, notice, self.command(context)))
    }

    /// Reads all pages of a listing.
    pub(super) async fn list(self, context: &Context) -> Result<Listing, PageError> {
        let first = self.with("MaxItems", "1000");
        let (mut call, mut pages) = (first.clone(), Vec::new());
        for _ in 0..PAGES_MAX {
            let mut page = Page::read_xml(&call.send(context).await?);
            let marker = page.Marker.take();
            pages.push(page);
            match marker {
                Some(marker) => call = first.clone().with("Marker", &marker),
                None => return Ok(Listing(pages)),
            }
        }
        Err(PageError::conflict(text::people::too_many()))
    }

    pub(super) fn command(&self, context: &Context) -> Command {
        let words = format!("iam {}", hyphenated(self.action));
        // Only operators have a key that `cairn admin` accepts.
        let command = if context.is_operator() {
            Command::admin(&words)
        } else {
            context.aws(&words)
        };
        self.parameters
            .iter()
            .fold(command, |command, (name, value)| {
                let option = format!("--{}", hyphenated(name));
                match name.as_str() {
                    "SetAsDefault" => command.flag(&option),
                    _ if name.ends_with("Document") => command.document(&option, value),
                    _ => command.option(&option, value),
                }
            })
    }
}
