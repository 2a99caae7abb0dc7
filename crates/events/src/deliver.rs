//! Feed handler: sends the selected entries, and moves the cursor up to the first unacknowledged one.

use std::sync::Arc;

use cairn_feed::{Handler, Step, Work};
use cairn_s3::notification::Rule;
use cairn_targets::Delivery;
use cairn_types::namespace::feed::{Entry, Payload};
use futures::future::BoxFuture;

use crate::receiver::{Receiver, ReceiverError, is_topic};
use crate::record::{Event, RecordWriter};
use crate::subscriber::Subscriber;
use crate::{AuthorCheck, AuthorRights, AuthoredRules, Notifier};

/// Consecutive entries with the rules of their time.
type Run<'a> = (&'a [Entry], Vec<Rule>);

pub(crate) struct EventHandler {
    pub(crate) notifier: Notifier,
    pub(crate) authors: Arc<dyn AuthorCheck>,
}

impl Handler for EventHandler {
    fn handle<'a>(&'a self, work: &'a Work) -> BoxFuture<'a, Step> {
        Box::pin(async move {
            let Some((mut subscriber, rules, runs)) = decode(work) else {
                return Step {
                    error: Some("the stored notification rules are unreadable".to_owned()),
                    ..Step::default()
                };
            };
            let events = select(&runs).await;
            let delivery = if events.is_empty() {
                Delivery::default()
            } else {
                let receiver = self.receiver(work, &mut subscriber, &rules).await;
                (self.notifier.deliver(work, &subscriber, receiver, &events)).await
            };
            let end = events
                .get(delivery.acknowledged)
                .map_or(u64::MAX, |event| event.sequence);
            let mut positions = work.entries.iter().map(|entry| entry.position);
            Step {
                cursor: positions.rfind(|position| position.sequence < end),
                error: delivery.error,
                ..Step::default()
            }
        })
    }
}

impl EventHandler {
    /// Returns the receiver of a consumer, if the bucket and the author of its rules may use it now.
    async fn receiver(
        &self,
        work: &Work,
        subscriber: &mut Subscriber,
        rules: &[Rule],
    ) -> Result<Receiver, ReceiverError> {
        let id = &work.consumer.id;
        if let Some(author) = &subscriber.author {
            let rights = self.authors.rights(AuthoredRules {
                author,
                bucket: id.bucket,
                bucket_name: &subscriber.bucket,
                topic: &id.name,
                rules,
            });
            match rights.await.map_err(ReceiverError::AuthorUnknown)? {
                AuthorRights::Kept { may_publish } => subscriber.is_by_publisher = may_publish,
                AuthorRights::Lost(reason) => {
                    let author = author.arn.clone();
                    return Err(ReceiverError::AuthorDenied { author, reason });
                }
            }
        }
        self.notifier.receiver(&id.name, subscriber).await
    }
}

impl Notifier {
    async fn deliver(
        &self,
        work: &Work,
        subscriber: &Subscriber,
        receiver: Result<Receiver, ReceiverError>,
        events: &[Event<'_>],
    ) -> Delivery {
        let discarded = Delivery {
            acknowledged: events.len(),
            error: None,
        };
        let name = work.consumer.id.name.as_str();
        let delivery = match receiver {
            Ok(receiver) => {
                let Some(target) = &receiver.target else {
                    return discarded;
                };
                let writer =
                    RecordWriter::new(subscriber, &self.config.region, &receiver.opaque_data);
                let headers = match self.read_headers(&subscriber.bucket, events).await {
                    Ok(headers) => headers,
                    Err(error) => {
                        return Delivery {
                            acknowledged: 0,
                            error: Some(format!("read the metadata of an object: {error}")),
                        };
                    }
                };
                let mut messages = Vec::with_capacity(events.len());
                for (event, headers) in events.iter().zip(headers) {
                    messages.push(writer.message(event, headers.as_ref()));
                    tokio::task::consume_budget().await;
                }
                target.send(&messages).await
            }
            // The bucket has ended the subscription, and the right to it has ended too.
            Err(
                ReceiverError::NoTopic | ReceiverError::Denied | ReceiverError::AuthorDenied { .. },
            ) if work.consumer.is_draining => {
                return discarded;
            }
            Err(error) => Delivery {
                acknowledged: 0,
                error: Some(error.to_string()),
            },
        };
        self.count(name, &delivery);
        delivery
    }

    fn count(&self, consumer: &str, delivery: &Delivery) {
        // Names that users choose would be labels without a limit.
        let label = match self.config.targets.get(consumer) {
            Some(_) => consumer,
            None if is_topic(consumer) => "sns",
            None => "unknown",
        };
        let counter = |name| self.metrics.counter(name, &[("target", label)]);
        counter("cairn_events_sent_total").inc_by(delivery.acknowledged as u64);
        counter("cairn_events_failures_total").inc_by(delivery.error.is_some().into());
    }
}

/// Returns the newest subscriber, whose rights count for all entries, its rules, and the entries that have rules.
fn decode(work: &Work) -> Option<(Subscriber, Vec<Rule>, Vec<Run<'_>>)> {
    let newest = work.periods.last()?.rules.as_ref()?;
    let (subscriber, newest_rules) = Subscriber::decode(newest)?;
    let stored_at = |entry: &Entry| work.rules_at(entry.position.sequence);
    let period_of = |entry: &Entry| stored_at(entry).map(std::ptr::from_ref);
    let mut runs = Vec::new();
    for entries in work
        .entries
        .chunk_by(|left, right| period_of(left) == period_of(right))
    {
        match entries.first().and_then(stored_at) {
            Some(stored) if stored == newest => runs.push((entries, newest_rules.clone())),
            Some(stored) => runs.push((entries, Subscriber::decode(stored)?.1)),
            None => {}
        }
    }
    Some((subscriber, newest_rules, runs))
}

/// Returns at most one event per entry, in the order of the feed.
async fn select<'a>(runs: &'a [Run<'a>]) -> Vec<Event<'a>> {
    let mut events = Vec::new();
    for (entries, rules) in runs {
        for entry in *entries {
            let Payload::Change(change) = &entry.payload else {
                continue;
            };
            events.extend(rules.iter().find_map(|rule| {
                Some(Event {
                    name: rule.event_name(change.kind, change.key.as_str())?,
                    rule,
                    sequence: entry.position.sequence,
                    time: entry.time,
                    change,
                })
            }));
            tokio::task::consume_budget().await;
        }
    }
    events
}
