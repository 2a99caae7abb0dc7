//! SNS actions that manage topics, as in Ceph: a topic has one endpoint instead of subscriptions, and only
//! buckets publish to it.

mod attributes;

use cairn_identity::{Directory, IdentityError, IdentityService, Topic, Transaction};
use cairn_policy::Action;
use cairn_policy::requester::Requester;

use self::attributes::Attributes;
use crate::failure::access_denied;
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule, write_list};
use crate::{Call, IdentityApi};

type Result<T = Reply> = std::result::Result<T, QueryError>;

const NAME: Rule = Rule::new(1, 256, Alphabet::Word("_-"));
const TOPICS_PER_PAGE: usize = 100;

/// Part of the API that Cairn implements.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SnsAction {
    CreateTopic,
    DeleteTopic,
    GetTopicAttributes,
    ListTopics,
    SetTopicAttributes,
}

/// One call to SNS.
struct TopicCall<'a> {
    identities: &'a IdentityService,
    call: &'a Call<'a>,
    /// Account of the caller.
    account: &'a str,
    region: &'a str,
}

impl SnsAction {
    pub(crate) const ALL: [Self; 5] = [
        Self::CreateTopic,
        Self::DeleteTopic,
        Self::GetTopicAttributes,
        Self::ListTopics,
        Self::SetTopicAttributes,
    ];

    pub(crate) const fn permission(self) -> Action {
        Action::new(match self {
            Self::CreateTopic => "sns:CreateTopic",
            Self::DeleteTopic => "sns:DeleteTopic",
            Self::GetTopicAttributes => "sns:GetTopicAttributes",
            Self::ListTopics => "sns:ListTopics",
            Self::SetTopicAttributes => "sns:SetTopicAttributes",
        })
    }

    pub(crate) async fn run(self, api: &IdentityApi, call: &Call<'_>) -> Result {
        let call = TopicCall {
            identities: &api.identities,
            call,
            account: call.signer()?.credential.identity.account().as_str(),
            region: call.region().unwrap_or_default(),
        };
        let result = match self {
            Self::CreateTopic => call.create().await,
            Self::DeleteTopic => call.delete().await,
            Self::GetTopicAttributes => call.get_attributes().await,
            Self::ListTopics => call.list().await,
            Self::SetTopicAttributes => call.set_attribute().await,
        };
        result.map_err(with_sns_code)
    }
}

impl TopicCall<'_> {
    /// Creates a topic. As in Ceph, an existing one gets the given attributes.
    async fn create(&self) -> Result {
        let params = self.call.params;
        let name = params.required("Name", NAME)?;
        for unsupported in ["Tags", "DataProtectionPolicy"] {
            let members = params.members(unsupported, 0);
            members.map_err(|_| invalid(&format!("{unsupported} is not supported")))?;
        }
        let pairs = params.map("Attributes", attributes::COUNT_MAX)?;
        let attributes = Attributes::read(self.identities, &pairs).await?;
        let arn = Topic::format_arn(self.region, self.account, name);
        self.change(&arn, &|transaction, existing| {
            if existing.is_some() && !pairs.is_empty() {
                let action = SnsAction::SetTopicAttributes.permission();
                self.authorize(transaction.directory(), action, &arn)?;
            }
            let topic = existing.cloned().unwrap_or_else(|| Topic {
                region: self.region.to_owned(),
                ..transaction.create(self.account, name, "/")
            });
            let reply = Reply::new(|xml| xml.text("TopicArn", &topic.arn()));
            transaction.put(attributes.applied_to(topic))?;
            Ok(reply)
        })
        .await
    }

    async fn set_attribute(&self) -> Result {
        let arn = self.topic_arn()?;
        let params = self.call.params;
        let name = params.required("AttributeName", NAME)?;
        let value = params.get("AttributeValue").unwrap_or_default();
        let attributes = Attributes::read(self.identities, &[(name, value)]).await?;
        self.change(arn, &|transaction, topic| {
            transaction.put(attributes.applied_to(topic.ok_or_else(not_found)?.clone()))?;
            Ok(Reply::EMPTY)
        })
        .await
    }

    async fn delete(&self) -> Result {
        self.change(self.topic_arn()?, &|transaction, topic| {
            topic.map_or(Ok::<_, IdentityError>(()), |topic| {
                transaction.delete(topic)
            })?;
            Ok(Reply::EMPTY)
        })
        .await
    }

    async fn get_attributes(&self) -> Result {
        let arn = self.topic_arn()?;
        let directory = self.identities.latest().await?;
        self.authorize(&directory, self.call.action.permission(), arn)?;
        let topic = directory.topic(arn).ok_or_else(not_found)?;
        Ok(Reply::new(|xml| attributes::write(xml, topic)))
    }

    async fn list(&self) -> Result {
        let after = self.call.params.optional("NextToken", NAME)?;
        let directory = self.identities.latest().await?;
        let all = Topic::format_arn(self.region, self.account, "*");
        self.authorize(&directory, self.call.action.permission(), &all)?;
        let mut topics = directory.list::<Topic>(self.account, after);
        let page: Vec<_> = topics.by_ref().take(TOPICS_PER_PAGE).collect();
        let last = topics.next().and(page.last());
        Ok(Reply::new(|xml| {
            write_list(xml, "Topics", &page, |xml, topic| {
                xml.text("TopicArn", &topic.arn());
            });
            xml.optional_text("NextToken", last.map(|topic| topic.entity.name.as_str()));
        }))
    }

    /// Authorizes the call and runs `edit`, both on the same snapshot.
    async fn change(
        &self,
        arn: &str,
        edit: &(dyn Fn(&mut Transaction<'_>, Option<&Topic>) -> Result + Sync),
    ) -> Result {
        let action = self.call.action.permission();
        let change = self.identities.change(|transaction| {
            let directory = transaction.directory();
            self.authorize(directory, action, arn)?;
            edit(transaction, directory.topic(arn))
        });
        let reply = change.await?;
        let caller = self.call.signer()?.credential.identity.subject_arn();
        tracing::info!(%action, resource = arn, %caller, "changed a topic");
        Ok(reply)
    }

    /// Checks a permission. The error has no reason, which could show that another account's topic exists.
    fn authorize(&self, directory: &Directory, action: Action, arn: &str) -> Result<()> {
        let caller = self.identities.confirm(directory, self.call.signer()?)?;
        let requester = Requester::Principal(&caller);
        let decision = directory.decide_on_topic(&requester, action, arn, self.call.context);
        if !decision.is_allowed() {
            return Err(access_denied(&caller, action, arn));
        }
        Ok(())
    }

    fn topic_arn(&self) -> Result<&str> {
        let rule = Rule::new(1, 400, Alphabet::Graphic);
        let arn = self.call.params.required("TopicArn", rule)?;
        let parsed = Topic::parse_arn(arn).and(Some(arn));
        parsed.ok_or_else(|| invalid("TopicArn must be arn:aws:sns:REGION:ACCOUNT:NAME"))
    }
}

/// Replaces a code of IAM with its counterpart in SNS.
fn with_sns_code(error: QueryError) -> QueryError {
    let code = match error.code() {
        ErrorCode::AccessDenied => ErrorCode::AuthorizationError,
        ErrorCode::LimitExceeded => ErrorCode::TopicLimitExceeded,
        ErrorCode::EntityAlreadyExists
        | ErrorCode::MalformedPolicyDocument
        | ErrorCode::ValidationError => ErrorCode::InvalidParameter,
        _ => return error,
    };
    QueryError::new(code, error.message().to_owned())
}

fn invalid(reason: &str) -> QueryError {
    QueryError::new(
        ErrorCode::InvalidParameter,
        format!("Invalid parameter: {reason}"),
    )
}

fn not_found() -> QueryError {
    QueryError::new(ErrorCode::NotFound, "Topic does not exist")
}
