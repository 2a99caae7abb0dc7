//! Validation of a bucket's new rules, and the consumers that they call for.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_identity::{IdentityError, Topic};
use cairn_policy::context::Context;
use cairn_policy::requester::Requester;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::notification::{EventFormat, Rule};
use cairn_s3::xml::notification::write_notification;
use cairn_targets::{Message, Target};
use cairn_types::namespace::feed::{ChangeOrigin, ConsumerKind, Subscription};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::time::Timestamp;
use futures::future::{BoxFuture, join_all};

use crate::receiver::{ReceiverError, is_topic};
use crate::record::test_message;
use crate::subscriber::Subscriber;
use crate::{Author, Notifier};

/// Time for a test event, including the wait for a connection that other events use.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Elements for the failed receivers that an error lists.
const FAILURE_ELEMENTS: [(&str, &str); 5] = [
    ("ArgumentName1", "ArgumentValue1"),
    ("ArgumentName2", "ArgumentValue2"),
    ("ArgumentName3", "ArgumentValue3"),
    ("ArgumentName4", "ArgumentValue4"),
    ("ArgumentName5", "ArgumentValue5"),
];

/// Authorized request to replace the notification rules of a bucket.
#[derive(Debug)]
pub struct NewRules<'a> {
    /// Bucket to change.
    pub bucket: &'a BucketEntry,
    /// Number of the bucket's account.
    pub account: &'a str,
    /// Rules to store.
    pub rules: &'a [Rule],
    /// Rules that the bucket has. Their receivers get no test event, so that a dead one prevents no change.
    pub previous: &'a [Rule],
    /// Sender of the request.
    pub caller: Requester<'a>,
    /// Stored form of the sender; `None` if it is anonymous or has the root keys.
    pub author: Option<Author>,
    /// Condition keys of the request.
    pub context: &'a Context,
    /// Ids of the request.
    pub origin: &'a ChangeOrigin,
    /// Whether the request has `x-amz-skip-destination-validation`.
    pub skips_validation: bool,
}

/// Reason why rules must not be stored.
#[derive(Debug, thiserror::Error)]
pub enum ConfigureError {
    /// A receiver is unknown, closed to the bucket, or has not acknowledged the test event.
    #[error(transparent)]
    Refused(#[from] S3Error),
    /// The topics cannot be read.
    #[error(transparent)]
    Identities(#[from] IdentityError),
}

/// Consumer with the rules for its receiver.
struct PlannedConsumer<'a> {
    name: String,
    subscriber: Subscriber,
    rules: Vec<&'a Rule>,
}

impl Notifier {
    /// Checks the receivers of new rules, sends them the test event, and returns the consumers to store.
    pub fn subscribe<'a>(
        &'a self,
        new: &'a NewRules<'a>,
    ) -> BoxFuture<'a, Result<Vec<Subscription>, ConfigureError>> {
        Box::pin(async move {
            let consumers = self.plan(new).await?;
            if !new.skips_validation {
                let untested = self.check_receivers(new, &consumers).await?;
                let message = test_message(new.bucket.name.as_str(), new.origin, self.clock.now());
                let results = join_all(
                    untested
                        .iter()
                        .map(|(_, target)| send_test(target, &message)),
                )
                .await;
                let tested = untested.iter().zip(results);
                refuse_any(
                    tested
                        .filter_map(|((arn, _), result)| Some((*arn, result.err()?)))
                        .collect(),
                )?;
            }
            let subscriptions = consumers.into_iter().map(|consumer| Subscription {
                kind: ConsumerKind::Notification,
                name: consumer.name,
                rules: consumer.subscriber.encode(),
            });
            Ok(subscriptions.collect())
        })
    }

    async fn plan<'a>(
        &self,
        new: &NewRules<'a>,
    ) -> Result<Vec<PlannedConsumer<'a>>, IdentityError> {
        let directory = self.identities.current().await?;
        let mut by_name: BTreeMap<String, Vec<&Rule>> = BTreeMap::new();
        for rule in new.rules {
            let name = self.consumer_name(&directory, new.account, &rule.destination.arn);
            by_name.entry(name).or_default().push(rule);
        }
        let decide =
            |arn: &str| directory.decide_on_topic(&new.caller, Topic::PUBLISH, arn, new.context);
        let consumers = by_name.into_iter().map(|(name, rules)| PlannedConsumer {
            subscriber: Subscriber {
                bucket: new.bucket.name.to_string(),
                owner: new.bucket.owner.clone(),
                account: new.account.to_owned(),
                is_by_publisher: is_topic(&name) && decide(&name).is_allowed(),
                author: new.author.clone().filter(|_| is_topic(&name)),
                document: write_notification(rules.iter().copied()),
            },
            name,
            rules,
        });
        Ok(consumers.collect())
    }

    /// Checks that the bucket may use all receivers. Returns those that need the test event, with their ARNs.
    async fn check_receivers<'a>(
        &self,
        new: &NewRules<'_>,
        consumers: &[PlannedConsumer<'a>],
    ) -> Result<Vec<(&'a str, Target)>, ConfigureError> {
        let mut untested = Vec::new();
        let mut failures = Vec::new();
        for consumer in consumers {
            let mut destinations = consumer.rules.iter().map(|rule| &rule.destination);
            let target = match self.receiver(&consumer.name, &consumer.subscriber).await {
                Ok(receiver) => receiver.target,
                Err(ReceiverError::Identities(error)) => return Err(error.into()),
                Err(ReceiverError::Denied) => {
                    let message = format!(
                        "No policy allows sns:Publish on {} for this bucket",
                        consumer.name
                    );
                    return Err(S3Error::with_message(Code::AccessDenied, message).into());
                }
                Err(error) => {
                    failures.extend(
                        destinations
                            .next()
                            .map(|first| (first.arn.as_str(), error.to_string())),
                    );
                    continue;
                }
            };
            let Some(target) = target else { continue };
            let mut new_arn = None;
            for destination in destinations {
                let arn = destination.arn.as_str();
                let kind = target.kind().name();
                if destination
                    .target_type
                    .as_ref()
                    .is_some_and(|named| named != kind)
                {
                    failures.push((arn, format!("the type of the target is {kind}")));
                }
                // MinIO has no test event, so programs that were written for it would fail on one.
                let is_known = new.previous.iter().any(|rule| rule.destination.arn == arn);
                if !is_known && destination.format != EventFormat::Minio {
                    new_arn = Some(arn);
                }
            }
            untested.extend(new_arn.map(|arn| (arn, target)));
        }
        refuse_any(failures)?;
        Ok(untested)
    }
}

/// Sends `s3:TestEvent` for no particular bucket.
///
/// # Errors
/// The reason why the target has not acknowledged the event.
pub fn send_test_event(target: &Target, now: Timestamp) -> BoxFuture<'_, Result<(), String>> {
    Box::pin(
        async move { send_test(target, &test_message("", &ChangeOrigin::default(), now)).await },
    )
}

async fn send_test(target: &Target, message: &Message) -> Result<(), String> {
    let sending = tokio::time::timeout(TEST_TIMEOUT, target.send(std::slice::from_ref(message)));
    let delivery = sending.await.map_err(|_| "the test event timed out")?;
    delivery.error.map_or(Ok(()), Err)
}

/// Fails with the error of AWS if any ARN has a reason.
fn refuse_any(failures: Vec<(&str, String)>) -> Result<(), S3Error> {
    let Some((arn, reason)) = failures.first() else {
        return Ok(());
    };
    let message = "Unable to validate the following destination configurations";
    let mut error =
        S3Error::with_message(Code::InvalidArgument, message).hint(&format!("{arn}: {reason}"));
    for ((name, value), (arn, reason)) in FAILURE_ELEMENTS.into_iter().zip(failures) {
        error = error.detail(name, arn).detail(value, reason);
    }
    Err(error)
}
