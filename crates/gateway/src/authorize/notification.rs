//! Rights of the authors of notification rules, when the rules are stored and when events go to a topic.

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_events::{AuthorCheck, AuthorRights, AuthoredRules};
use cairn_identity::{Directory, Topic};
use cairn_policy::Action;
use cairn_policy::authorization::{Decision, decide_action};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::notification::{EventFormat, Rule};
use cairn_s3::operations::Operation;
use cairn_s3::route::RequestTarget;
use cairn_types::name::BucketName;
use futures::future::BoxFuture;

use super::context::RequestEnvironment;
use super::{BucketAccess, RequestCaller};
use crate::Gateway;
use crate::api_error::ApiError;

impl AuthorCheck for Gateway {
    fn rights<'a>(
        &'a self,
        stored: AuthoredRules<'a>,
    ) -> BoxFuture<'a, Result<AuthorRights, String>> {
        Box::pin(async move {
            match self.author_rights(stored).await {
                Err(error) if error.code() == Code::AccessDenied => {
                    Ok(AuthorRights::Lost(error.s3_error.message().to_owned()))
                }
                decided => decided.map_err(|error| error.s3_error.message().to_owned()),
            }
        })
    }
}

impl Gateway {
    async fn author_rights(&self, stored: AuthoredRules<'_>) -> Result<AuthorRights, ApiError> {
        let service = &self.identities.service;
        let directory = service.current().await?;
        let Some(identity) = service.delegated(&directory, &stored.author.delegation) else {
            let reason = "the author is deleted or suspended";
            return Ok(AuthorRights::Lost(reason.to_owned()));
        };
        let name = BucketName::parse(stored.bucket_name).map_err(|_| Code::InvalidBucketName)?;
        let environment = RequestEnvironment {
            client: stored.author.address,
            ..self.own_environment()
        };
        let target = RequestTarget::Bucket(name.clone());
        let caller = RequestCaller::of_background_work(
            Arc::new(identity),
            target,
            environment,
            self.config.compatibility,
        );
        let caller = Arc::new(caller);
        match self.fresh_access(&caller, &name).await {
            Ok(access) if access.entry().bucket == stored.bucket => {
                access.require(Operation::PutBucketNotificationConfiguration.row().action)?;
                access
                    .refuse_denied_notifications(&directory, stored.rules)
                    .await?;
            }
            Err(error) if error.code() != Code::NoSuchBucket => return Err(error),
            // The last events of a deleted bucket are still delivered.
            _ => {}
        }
        let requester = caller.requester();
        let context = caller.all_conditions();
        let decision = directory.decide_on_topic(&requester, Topic::PUBLISH, stored.topic, context);
        Ok(AuthorRights::Kept {
            may_publish: decision.is_allowed(),
        })
    }
}

impl BucketAccess {
    /// Rejects a caller who is explicitly denied what the events reveal, or publishing to their topic.
    ///
    /// # Errors
    /// `AccessDenied`, or the metadata is unavailable.
    pub(crate) async fn refuse_denied_notifications(
        &self,
        directory: &Directory,
        rules: &[Rule],
    ) -> Result<(), ApiError> {
        let caller = self.caller();
        let mut reads = BTreeSet::new();
        for rule in rules {
            for prefix in rule.prefixes() {
                self.refuse_denied_listing(prefix)?;
                // Only this format has the metadata of objects.
                if rule.destination.format == EventFormat::Minio {
                    reads.insert((Action::new("s3:GetObject"), prefix));
                }
            }
            let arn = &rule.destination.arn;
            let topic = directory.topic(arn).map_or_else(|| arn.clone(), Topic::arn);
            if let (Some(author), Some(_)) = (&caller.identity, Topic::parse_arn(arn))
                && let Decision::Deny(reason) =
                    decide_action(author, Topic::PUBLISH, &topic, caller.all_conditions())
                && reason.is_final()
            {
                let message = reason.message(author, Topic::PUBLISH, arn);
                return Err(S3Error::with_message(Code::AccessDenied, message).into());
            }
            tokio::task::yield_now().await;
        }
        self.refuse_denied(&reads).await
    }
}
