//! Calls of IAM. Request and command line are built from the same parameters, so they cannot differ.

use crate::command::hyphenated;
use crate::{Command, Context, Link, PageError, Response, Xml, text};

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

    pub(super) async fn send(&self, context: &Context) -> Result<Xml, PageError> {
        let parameters: Vec<_> = self
            .parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        context.iam(self.action, &parameters).await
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

    /// Returns the elements at `path` from all pages of a listing.
    pub(super) async fn list(self, context: &Context, path: &str) -> Result<Vec<Xml>, PageError> {
        let first = self.with("MaxItems", "1000");
        let (mut call, mut members) = (first.clone(), Vec::new());
        for _ in 0..PAGES_MAX {
            let page = call.send(context).await?;
            members.extend(page.all(path).cloned());
            match page.get("Marker") {
                Some(marker) => call = first.clone().with("Marker", marker),
                None => return Ok(members),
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
