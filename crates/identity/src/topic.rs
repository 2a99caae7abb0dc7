//! SNS topics: receivers of events that users create themselves.

use cairn_policy::Action;
use cairn_policy::authorization::{Decision, decide_topic};
use cairn_policy::context::Context;
use cairn_policy::policy::{Attachment, Policy};
use cairn_policy::requester::Requester;
use prost::Message;

use crate::{DEFAULT_ACCOUNT, Directory, Entity};

/// Topic of an account, in its stored form. An empty text is an unset attribute.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Topic {
    /// Id and name.
    #[prost(message, required, tag = "1")]
    pub entity: Entity,
    /// Region in the ARN: that of the cluster when the topic was created.
    #[prost(string, tag = "2")]
    pub region: String,
    /// Policy that opens the topic to other accounts and to S3.
    #[prost(string, tag = "3")]
    pub policy: String,
    /// Receiver of the events. Without one, they are discarded.
    #[prost(message, optional, tag = "4")]
    pub endpoint: Option<PushEndpoint>,
    /// Text that each event repeats.
    #[prost(string, tag = "5")]
    pub opaque_data: String,
    /// Text for people.
    #[prost(string, tag = "6")]
    pub display_name: String,
}

/// URL of a webhook. Its credentials, path and query can be secrets.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct PushEndpoint {
    /// Scheme, host and port.
    #[prost(string, tag = "1")]
    pub server: String,
    /// Whole URL, sealed under the identity key.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) sealed: Vec<u8>,
}

impl Topic {
    /// Permission to send events to a topic.
    pub const PUBLISH: Action = Action::new("sns:Publish");

    /// Returns the ARN of the topic.
    pub fn arn(&self) -> String {
        Self::format_arn(&self.region, &self.entity.account, &self.entity.name)
    }

    /// Returns the ARN that a topic would have.
    pub fn format_arn(region: &str, account: &str, name: &str) -> String {
        format!("arn:aws:sns:{region}:{account}:{name}")
    }

    /// Returns the account and the name in a topic's ARN. An empty account is the default one, as in Ceph.
    pub fn parse_arn(arn: &str) -> Option<(&str, &str)> {
        match *arn.split(':').collect::<Vec<_>>() {
            ["arn", _, "sns", _, "", name] => Some((DEFAULT_ACCOUNT, name)),
            ["arn", _, "sns", _, account, name] => Some((account, name)),
            _ => None,
        }
    }
}

impl Directory {
    /// Returns the topic with the account and the name of this ARN.
    pub fn topic(&self, arn: &str) -> Option<&Topic> {
        let (account, name) = Topic::parse_arn(arn)?;
        self.find_exactly(account, name)
    }

    /// Decides an action of SNS. Policies see the stored ARN of an existing topic, however `arn` spells it.
    pub fn decide_on_topic(
        &self,
        requester: &Requester<'_>,
        action: Action,
        arn: &str,
        context: &Context,
    ) -> Decision {
        let topic = self.topic(arn);
        let policy = topic.filter(|topic| !topic.policy.is_empty()).map(|topic| {
            let parsed = Policy::parse(topic.policy.as_bytes(), Attachment::Topic);
            parsed.unwrap_or_else(|_| Policy::deny_all())
        });
        let mut context = context.clone();
        if let Some((account, _)) = Topic::parse_arn(arn) {
            context.remove("aws:ResourceAccount");
            context.add_text("aws:ResourceAccount", account);
        }
        let arn = topic.map_or_else(|| arn.to_owned(), Topic::arn);
        decide_topic(requester, action, &arn, policy.as_ref(), &context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_of_format_8_stays_readable() {
        let stored = b"\x0a\x06\x12\x011\x1a\x01n\x12\x01r\x1a\x01p\x22\x06\x0a\x01s\x12\x01u\x2a\x01o\x32\x01d";
        let topic = Topic::decode(stored.as_slice()).unwrap();
        assert_eq!(topic.arn(), "arn:aws:sns:r:1:n");
        let endpoint = topic.endpoint.unwrap();
        let texts = [
            topic.policy,
            endpoint.server,
            topic.opaque_data,
            topic.display_name,
        ];
        assert_eq!(texts, ["p", "s", "o", "d"]);
        assert_eq!(endpoint.sealed, b"u");
    }
}
