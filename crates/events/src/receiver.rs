//! Receivers of events, and the rights of buckets to use them.
//!
//! A consumer has the name of its target, or the ARN of its topic. Its right is checked again for each batch, so
//! that it can be withdrawn, and is not gained by skipping the validation of a configuration.

use cairn_identity::{DEFAULT_ACCOUNT, Directory, IdentityError, PushEndpoint, Topic};
use cairn_policy::CanonicalId;
use cairn_policy::authorization::Decision;
use cairn_policy::context::{Context, Value};
use cairn_policy::requester::Requester;
use cairn_s3::notification::{Destination, DestinationKind};
use cairn_targets::Target;

use crate::Notifier;
use crate::subscriber::Subscriber;

/// Principal of the server's own actions.
pub(crate) const S3_SERVICE: &str = "s3.amazonaws.com";

/// Receiver that a bucket may use.
pub(crate) struct Receiver {
    /// `None` for a topic without an endpoint, which discards its events.
    pub(crate) target: Option<Target>,
    /// Attribute of a topic; otherwise empty.
    pub(crate) opaque_data: String,
}

/// Reason why a bucket cannot send to a receiver.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReceiverError {
    #[error(
        "the server has no such target in [events.targets] that is open to the bucket's account"
    )]
    NoTarget,
    #[error("the topic does not exist")]
    NoTopic,
    #[error(
        "the bucket is not allowed to publish to the topic: the author of its rules needs sns:Publish, or the \
         topic's policy must admit the bucket"
    )]
    Denied,
    #[error(
        "the rules act as {author}, who could not store them now ({reason}): remove the rule to discard its \
         events, or store the rules again if you trust the topic's push-endpoint (aws sns get-topic-attributes)"
    )]
    AuthorDenied { author: String, reason: String },
    #[error("decide the rights of the rules' author: {0}")]
    AuthorUnknown(String),
    #[error("the topic's push-endpoint is unusable: {0}")]
    Endpoint(std::io::Error),
    #[error("read the topic: {0}")]
    Identities(#[from] IdentityError),
}

/// Returns the name of the consumers of an operator's target, from its name or any of its ARNs.
pub fn target_name(name_or_arn: &str) -> String {
    let mut kinds = DestinationKind::ALL.into_iter();
    let destination = kinds.find_map(|kind| Destination::parse(kind, name_or_arn));
    let name = destination
        .as_ref()
        .map_or(name_or_arn, |parsed| &parsed.name);
    name.to_ascii_lowercase().replace('_', "-")
}

pub(crate) fn is_topic(consumer: &str) -> bool {
    Topic::parse_arn(consumer).is_some()
}

impl Notifier {
    /// Returns the name of the consumer for an ARN. Only a topic of the bucket's own account takes precedence over
    /// a target, so that no other account can divert events by creating one.
    pub(crate) fn consumer_name(&self, directory: &Directory, account: &str, arn: &str) -> String {
        let target = target_name(arn);
        let has_target = self.open_target(&target, account).is_some();
        match (directory.topic(arn), Topic::parse_arn(arn)) {
            (Some(topic), _) if !has_target || topic.entity.account == account => topic.arn(),
            // Policies must see the ARN that the topic will have.
            (None, Some((owner, name))) if !has_target => {
                Topic::format_arn(&self.config.region, owner, name)
            }
            _ => target,
        }
    }

    /// Returns the receiver of a consumer, if the bucket may use it now.
    pub(crate) async fn receiver(
        &self,
        consumer: &str,
        subscriber: &Subscriber,
    ) -> Result<Receiver, ReceiverError> {
        if !is_topic(consumer) {
            let target = self.open_target(consumer, &subscriber.account);
            return Ok(Receiver {
                target: Some(target.ok_or(ReceiverError::NoTarget)?),
                opaque_data: String::new(),
            });
        }
        let directory = self.identities.current().await?;
        if !self.may_publish(&directory, consumer, subscriber)? {
            return Err(ReceiverError::Denied);
        }
        let topic = directory.topic(consumer).ok_or(ReceiverError::NoTopic)?;
        let target = match &topic.endpoint {
            Some(endpoint) => Some(self.webhook(endpoint).await?),
            None => None,
        };
        Ok(Receiver {
            target,
            opaque_data: topic.opaque_data.clone(),
        })
    }

    fn open_target(&self, name: &str, account: &str) -> Option<Target> {
        let target = self.config.targets.get(name)?;
        let is_open = target.is_open_to(Some(account))
            || (account == DEFAULT_ACCOUNT && target.is_open_to(None));
        is_open.then_some(target)
    }

    /// Whether the topic's policy admits S3 for this bucket, as on AWS, or a caller with the permission has stored
    /// the rules, as in Ceph. In the second case, a topic of another account must also admit the bucket's owner.
    fn may_publish(
        &self,
        directory: &Directory,
        topic: &str,
        subscriber: &Subscriber,
    ) -> Result<bool, IdentityError> {
        let context = self.conditions(subscriber);
        let decide = |requester: Requester<'_>| {
            directory.decide_on_topic(&requester, Topic::PUBLISH, topic, &context)
        };
        match decide(Requester::Service(S3_SERVICE)) {
            Decision::Allow(_) => return Ok(true),
            Decision::Deny(reason) if reason.is_final() || !subscriber.is_by_publisher => {
                return Ok(false);
            }
            Decision::Deny(_) => {}
        }
        if Topic::parse_arn(topic).is_some_and(|(account, _)| account == subscriber.account) {
            return Ok(true);
        }
        let root = &*self.identities.config().root.identity;
        let owner = CanonicalId::parse(&subscriber.owner).ok();
        let owner = match owner.and_then(|id| directory.stored_user(&id)) {
            _ if root.id.as_str() == subscriber.owner => root,
            Some(user) => &self.identities.user_identity(directory, user)?,
            None => return Ok(false),
        };
        Ok(decide(Requester::Principal(owner)).is_allowed())
    }

    fn conditions(&self, subscriber: &Subscriber) -> Context {
        let mut context = Context::new();
        let now = self.clock.now();
        context.add_text("aws:SourceArn", &subscriber.bucket_arn());
        context.add_text("aws:SourceAccount", &subscriber.account);
        context.add_text("aws:SourceOwner", &subscriber.account);
        context.add("aws:SecureTransport", Value::Flag(true));
        context.add("aws:CurrentTime", Value::Time(now));
        context.add("aws:EpochTime", Value::Number(now.as_secs().cast_signed()));
        context
    }

    async fn webhook(&self, endpoint: &PushEndpoint) -> Result<Target, ReceiverError> {
        if let Some(target) = self.endpoints.get(endpoint) {
            return Ok(target);
        }
        let url = self.identities.open_endpoint(endpoint).await?;
        let target = Target::guarded_webhook(
            url.expose(),
            self.config.guard.clone(),
            self.config.ca_file.as_deref(),
        )
        .map_err(ReceiverError::Endpoint)?;
        self.endpoints.insert(endpoint.clone(), target.clone());
        Ok(target)
    }
}
