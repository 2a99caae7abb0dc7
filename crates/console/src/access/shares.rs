//! The statements of bucket policies that name one user or role, for the page of that principal.

use std::time::Duration;

use askama::Template;
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_types::name::BucketName;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::meaning::Meaning;
use super::policy::{POLICY, statements};
use super::principals::Principal;
use crate::objects::Rights;
use crate::{Context, PageError, buckets, text};

/// Maximum number of buckets whose policies are read. No index leads from a principal to its buckets.
const BUCKETS_MAX: u32 = 200;

/// Time after which a bucket is left out, so that one data group cannot hold up the page.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Template)]
#[template(path = "access/shares.html")]
pub(crate) struct Shares {
    arn: String,
    found: Vec<(BucketName, Meaning)>,
    /// Buckets to which the person may give access.
    changeable: Vec<BucketName>,
    is_incomplete: bool,
}

impl Shares {
    /// Searches the buckets that the person may list. Returns `None` for a group, and if there is nothing to show
    /// or to offer.
    pub(crate) async fn find(context: &Context, arn: &str) -> Result<Option<Self>, PageError> {
        let directory = context.services().identities.current().await?;
        let Some(principal) = Principal::find(&directory, DEFAULT_ACCOUNT, arn) else {
            return Ok(None);
        };
        let names = buckets::names(context, "", "", BUCKETS_MAX)
            .await?
            .unwrap_or_default();
        let mut shares = Self {
            arn: principal.arn(&directory),
            found: Vec::new(),
            changeable: Vec::new(),
            is_incomplete: names.is_truncated,
        };
        let reads = names.entries.into_iter().map(|(name, _)| async move {
            (
                timeout(READ_TIMEOUT, Rights::of(context, &name)).await,
                name,
            )
        });
        for (read, name) in join_all(reads).await {
            let Ok(Ok(rights)) = read else {
                shares.is_incomplete = true;
                continue;
            };
            shares
                .changeable
                .extend(rights.may_give_access().then(|| name.clone()));
            let meaning = rights
                .policy()
                .and_then(|policy| meaning_for(principal, &policy, &directory));
            shares.found.extend(meaning.map(|meaning| (name, meaning)));
        }
        let is_empty =
            shares.found.is_empty() && shares.changeable.is_empty() && !shares.is_incomplete;
        Ok((!is_empty).then_some(shares))
    }
}

/// Describes the statements that name a principal; `None` if there are none.
fn meaning_for(principal: Principal<'_>, policy: &Value, directory: &Directory) -> Option<Meaning> {
    let names_principal = |statement: &&Value| principal.is_named_in(statement, directory);
    let own: Vec<_> = statements(policy).iter().filter(names_principal).collect();
    (!own.is_empty()).then(|| Meaning::of(&json!({ "Statement": own }).to_string()))
}
