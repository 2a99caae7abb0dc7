//! Calls of IAM. Request and command line are built from the same parameters, so they cannot differ.

use cairn_identity::ReplacedPolicy;
use cairn_identity_api::Service;
use cairn_policy::Resource;
use serde_json::Value;

use super::kind::{Kind, check_name};
use super::results::{Listing, Page};
use super::{keys, minio};
use crate::command::hyphenated;
use crate::{Command, Context, Document, Link, PageError, Response, text};

/// Maximum number of pages, of 1,000 entities each, that are read from one listing.
const PAGES_MAX: usize = 100;

/// Parameters with names, in the order in which they select the entity on which IAM authorizes a call.
const NAMES: [(&str, Kind); 4] = [
    ("GroupName", Kind::Group),
    ("UserName", Kind::User),
    ("RoleName", Kind::Role),
    ("PolicyName", Kind::Policy),
];

#[derive(Clone)]
pub(super) struct Call {
    pub(super) permission: &'static str,
    parameters: Vec<(String, String)>,
    /// Condition of a write of a policy.
    pub(super) replaced: Option<ReplacedPolicy>,
}

impl Call {
    /// Starts the call that needs `permission`, such as `iam:GetUser`.
    pub(super) const fn new(permission: &'static str) -> Self {
        Self {
            permission,
            parameters: Vec::new(),
            replaced: None,
        }
    }

    pub(super) fn with(mut self, name: &str, value: &str) -> Self {
        self.parameters.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Returns the value of a parameter; empty if it is absent.
    pub(super) fn parameter(&self, name: &str) -> &str {
        self.optional(name).unwrap_or_default()
    }

    /// Makes the call, and returns its result for `Document::read`.
    pub(super) async fn send(&self, context: &Context) -> Result<Value, PageError> {
        if self.needs_minio(context).await {
            return Box::pin(minio::send(context, self)).await;
        }
        let parameters: Vec<_> = self
            .parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        let replaced = self.replaced.clone();
        let calling = context.call_action(Service::Iam, self.action(), &parameters, replaced);
        let result = calling.await.map_err(|error| self.in_plain_words(error))?;
        Ok(Value::read_xml(&result))
    }

    /// Makes a change, and redirects with a notice.
    pub(super) async fn change(
        self,
        context: &Context,
        to: &Link,
        notice: String,
    ) -> Result<Response, PageError> {
        let command = self.usable_command(context).await;
        self.send(context).await?;
        Ok(context.done(to, notice, command))
    }

    /// Reads all pages of a listing.
    pub(super) async fn list(self, context: &Context) -> Result<Listing, PageError> {
        let first = self.with("MaxItems", "1000");
        let mut call = first.clone();
        let mut pages = Vec::new();
        for _ in 0..PAGES_MAX {
            let mut page = Page::read(&call.send(context).await?);
            let marker = page.Marker.take();
            pages.push(page);
            match marker {
                Some(marker) => call = first.clone().with("Marker", &marker),
                None => return Ok(Listing(pages)),
            }
        }
        Err(PageError::conflict(text::people::too_many()))
    }

    /// Whether the person may make the call only through MinIO's admin API.
    pub(super) async fn needs_minio(&self, context: &Context) -> bool {
        if context.is_operator() {
            return false;
        }
        let target = self.target(context);
        minio::permits(context, self.permission, &target).await
            && !context.may(self.permission, Resource::Arn(&target)).await
    }

    /// Returns the command line, unless IAM would refuse it because the person's rights are MinIO's.
    pub(super) async fn usable_command(&self, context: &Context) -> Option<Command> {
        (!self.needs_minio(context).await).then(|| self.command(context))
    }

    pub(super) fn command(&self, context: &Context) -> Command {
        let words = format!("iam {}", hyphenated(self.action()));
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

    fn action(&self) -> &'static str {
        self.permission.trim_start_matches("iam:")
    }

    fn optional(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(given, _)| given == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the ARN on which the call needs its permission, without the path that the entity may have.
    fn target(&self, context: &Context) -> String {
        let named = NAMES
            .into_iter()
            .find_map(|(parameter, kind)| Some(kind.arn(context, self.optional(parameter)?)));
        let listed = Kind::ALL
            .into_iter()
            .find(|kind| kind.words().list_action == self.permission);
        let other = self.optional("PolicyArn").or(keys::own_arn(context));
        named
            .or_else(|| listed.map(|kind| kind.arn(context, "")))
            .unwrap_or_else(|| other.unwrap_or("*").to_owned())
    }

    /// Replaces the texts of AWS that name a parameter or a quota, and no cure.
    fn in_plain_words(&self, error: PageError) -> PageError {
        if error.code() == "ValidationError" {
            let invalid = NAMES
                .into_iter()
                .find_map(|(parameter, kind)| check_name(kind, self.optional(parameter)?).err());
            return invalid.unwrap_or(error);
        }
        let message = match error.quota() {
            Some(("AccessKeysPerUser" | "NamedAccessKeysPerUser", limit)) => {
                text::access_keys::too_many(limit)
            }
            Some((quota, limit))
                if quota.ends_with("PolicySize") && self.action().starts_with("Put") =>
            {
                text::policy_editor::inline_too_long(limit)
            }
            _ => return error,
        };
        error.with_message(message)
    }
}
